# Finds the rules of nginx that a load balancer breaks: those that need the visitor's address, and
# redirects to HTTPS for a part of a site.

function read_access_rule(verdict, range, file) {
    set("rules", setting[block, "rules"] " " verdict ":" kind_of_range(range))
    if (kind_of_range(range) ~ /public|vpc/ || !(block in rules_file)) rules_file[block] = file
}

# Notes the variables that a geo or map block derives from the address of the connection.
function read_table_entry(entry,    is_by_address) {
    is_by_address = input[block] == "$remote_addr" || kind[block] == "geo" && input[block] == title[block]
    # With this entry, geo reads X-Forwarded-For itself.
    if (entry == "proxy" && kind[block] == "geo") reads_header[title[block]] = 1
    if (is_by_address && names_visitors(entry) || is_from_address(input[block])) from_address[title[block]] = 1
}

function is_from_address(variable) { return variable in from_address && !(variable in reads_header) }

function read_return(status, url, file) {
    if (status ~ /^[45]/) refusal_file[block] = file
    if (status ~ /^30/ && sub(/^https:\/\//, "", url) && sub(/\$request_uri$/, "", url)) {
        redirect_host[block] = url
        redirect_file[block] = file
    }
}

function report_access(at,    source, path, variable) {
    source = level(at, "rules")
    if (source) {
        path = kind[source] ~ /^(http|server)$/ ? "/" : title[source]
        # With "satisfy any", whoever no rule admits needs a password.
        report_rules(server[at], get(at, "rules"), get(at, "satisfy") == "any" ? "deny" : "allow", path, rules_file[source])
    }

    if (kind[at] != "if" || !(at in refusal_file) || !match(heading[at], /\$[A-Za-z0-9_]+/)) return
    variable = substr(heading[at], RSTART, RLENGTH)
    if (variable == "$remote_addr" && names_visitors(heading[at]) || is_from_address(variable)) {
        report_address_test(server[at], refusal_file[at])
    }
}

# A request for the front page shows whether the whole site is redirected.
function report_redirect(at,    location) {
    if (!(at in redirect_host) || !is_own_host(server[at], redirect_host[at])) return
    if (kind[at] == "if" && heading[at] !~ /\$(scheme|https|server_port) /) return
    location = kind[at] == "if" ? parent[at] : at
    if (kind[location] == "location" && title[location] ~ /^[^@]*[a-z]/) {
        fact("site-redirect " server[at] " " redirect_file[at])
    }
}

function is_own_host(site, host) { return host ~ /^\$(host|http_host|server_name)$/ || has_name(site, host) }
