# Reads the configuration of nginx. configuration.awk explains the output.

function read_line(line, file,    token) {
    line = unclosed line
    unclosed = ""
    while (sub(/^[ \t]*/, "", line) && line != "" && line !~ /^#/) {
        if (line ~ /^["\047]/) {
            if (!match(line, /^("([^"\\]|\\.)*"|\047([^\047\\]|\\.)*\047)/)) { unclosed = line; return }
            word[++words] = substr(line, 2, RLENGTH - 2)
        } else if (!match(line, /^[;{}]/)) {
            if (!match(line, /^(\$\{|[^ \t;{])+/)) return
            word[++words] = substr(line, 1, RLENGTH)
        }
        token = substr(line, 1, RLENGTH)
        line = substr(line, RLENGTH + 1)

        if (token == "{") open_block()
        else if (token == "}") { block = parent[block]; words = 0 }
        else if (token == ";" && word[1] == "include") { words = 0; include(word[2], folder_of(main)) }
        else if (token == ";") { if (words > 0) directive(word[1], word[2], file); words = 0 }
    }
}
function open_block(    i) {
    parent[++blocks] = block
    for (i = 1; i <= words; i++) heading[blocks] = heading[blocks] word[i] " "
    kind[blocks] = word[1]
    title[blocks] = word[1] == "if" ? title[block] : word[words]
    input[blocks] = word[2]
    server[blocks] = word[1] == "server" && kind[block] == "http" ? blocks : server[block]
    block = blocks
    words = 0
}
function directive(name, value, file,    i) {
    if (kind[block] ~ /^(map|geo)$/) read_table_entry(name)
    if (value == "SCRIPT_FILENAME") script_folder[block] = folder_of(word[3])

    if (kind[block] == "map") {
        if (value ~ /remote_addr/) made_from[title[block]] = input[block]
    } else if (kind[block] == "geo") {
        if (has_balancer(name)) spares_balancer[title[block]] = 1
    } else if (kind[block] == "upstream") {
        if (name == "server" && !(title[block] in upstream)) upstream[title[block]] = value
    } else if (name == "listen") {
        listens[block] = 1
        for (i = 3; i <= words; i++) value = value " " word[i]
        if (value ~ /^\[::\]/ && value ~ /ipv6only=off/) sub(/^\[::\]/, "*", value)
        sub(/^[0-9]+\.[0-9.]+( |$)/, "0.0.0.0:80 ", value)
        if (value ~ "^((\\*|0\\.0\\.0\\.0):)?" port "( |$)") {
            is_on[block] = 1
            if (value ~ / default/) default_site = block
        }
    } else if (name == "server_name") {
        for (i = 2; i <= words; i++) add_name(block, word[i])
    } else if (name ~ /^(proxy_set_header|(fastcgi|uwsgi)_param)$/) {
        sub(/_.*/, "", name)
        set(name " headers", 1)
        if (is_scheme_header(value) && word[3] ~ /^(\$\{?scheme\}?|http|)$/) {
            set(name (tolower(value) ~ /proto$/ ? " says http" : " hints http"), file)
        } else if (tolower(value) ~ /forwarded.proto$/) set(name " says https", 1)
    } else if (name ~ /^(proxy|fastcgi|uwsgi)_pass$/) {
        sub(/_.*/, "", name)
        protocol[block] = name
        target[block] = value
        if (name != "fastcgi" && title[block] == "/") proxies_all[server[block]] = 1
    } else if (name ~ /^limit_(req|conn)_zone$/) {
        for (i = 2; i <= words; i++) if (word[i] ~ /^zone=/) key[zone_of(word[i])] = word[i == 2 ? words : 2]
    } else if (name ~ /^limit_(req|conn)$/) {
        for (i = 2; i <= words; i++) if (word[i] ~ /^zone=/) value = word[i]
        set(name, setting[block, name] " " zone_of(value))
        limit_file[block, zone_of(value)] = file
    } else if (name == "set_real_ip_from") {
        set(name, setting[block, name] || has_balancer(value))
    } else if (name ~ /^real_ip_(header|recursive)$/) {
        if ((block, name) in is_set) { is_invalid = 1; fact("repeated " name " " file) }
        set(name, value)
    } else if (name ~ /^(allow|deny)$/) {
        read_access_rule(name, value, file)
    } else if (name == "return") {
        read_return(value, word[3], file)
    } else if (name == "error_page") {
        set(name, 1)
        if (word[words - 1] ~ /^=[0-9]/) {
            for (i = 2; i < words - 1; i++) new_status[block, word[i]] = substr(word[words - 1], 2)
        }
    } else if (name ~ /^(root|satisfy|limit_(req|conn)_(dry_run|status))$/) set(name, value)
}
function zone_of(text) { sub(/^zone=/, "", text); sub(/:.*/, "", text); return text }
function set(name, value) { setting[block, name] = value; is_set[block, name] = 1 }
# A block only inherits a setting if it has none of that name.
function level(at, name) {
    while (at && !((at, name) in is_set)) at = parent[at]
    return at
}
function get(at, name) { return setting[level(at, name), name] }

function is_shared(text) {
    if (text ~ /\$\{?(http_|proxy_add_x|cookie_|arg_)/) return 0
    if (text in made_from) return made_from[text] !~ /forwarded|_ip$/ && !(made_from[text] in spares_balancer)
    return text ~ /\$\{?(binary_)?remote_addr/
}
function report_limits(at, name,    zones, i) {
    if (get(at, name "_dry_run") == "on") return
    for (i = split(get(at, name), zones, " "); i > 0; i--) {
        if (is_shared(key[zones[i]])) fact("site-limit " server[at] " " limit_file[level(at, name), zones[i]])
    }
}
function refusal_status(at, name,    status, pages) {
    status = get(at, name "_status")
    if (status == "") status = 503
    pages = level(at, "error_page")
    if ((pages, status) in new_status) return new_status[pages, status]
    return status
}
function report_limit_status(at, name,    zones, i) {
    if (get(at, name "_dry_run") == "on" || refusal_status(at, name) !~ /^5/) return
    for (i = split(get(at, name), zones, " "); i > 0; i--) {
        # A limit for the whole site says that the droplet is full, and more droplets do help.
        if (key[zones[i]] ~ /^\$(server_name|host)$/) continue
        fact("site-limit-error " server[at] " " name " " limit_file[level(at, name), zones[i]])
    }
}
function report_application(at,    name, source, file) {
    name = protocol[at]
    source = target[at]
    sub(/^[a-z]+:\/\//, "", source)
    if (source !~ /^unix/) sub(/[\/$].*/, "", source)
    if (source in upstream) source = upstream[source]
    else if (source ~ /\.[a-z]+$/ && source !~ /^unix/ && title[at] != "/") return
    add_source(server[at], name == "fastcgi" && get(at, "root") != "" ? get(at, "root") : source)

    # No form is sent to these.
    if (title[at] ~ /(^|[^a-z])(wss?|(web)?sockets?|cable|healthz?|static|assets)([^a-z]|$)/) return
    file = setting[level(at, name " headers"), name " says http"]
    if (file == "" && !setting[level(at, name " headers"), name " says https"]) {
        file = setting[level(at, name " headers"), name " hints http"]
    }
    if (file != "") fact("site-scheme " server[at] " " file)
}
function report_visitors(at,    header) {
    # A server whose configuration is invalid keeps running with an earlier one.
    if (!is_invalid && get(at, "set_real_ip_from")) header = tolower(get(at, "real_ip_header"))
    if (!is_from_balancer(header)) report_access(at)

    # The load balancer sends no X-Real-IP, which is the default.
    if (header !~ /^(x-real-ip)?$/) {
        fact("site-sees-visitors " server[at])
        return
    }
    report_limits(at, "limit_req")
    report_limits(at, "limit_conn")
}
BEGIN {
    block = 0
    read_file(main)
    for (at = 1; at <= blocks; at++) {
        if (!server[at] || title[at] ~ /well-known/) continue
        if (server[at] == at) {
            reach[at] = at in is_on || !(at in listens) && port == 80 ? "on" : "off"
            if (reach[at] == "on" && !default_site) default_site = at
        }
        if (at in target) report_application(at)
        if ((at, "root") in is_set && !(server[at] in proxies_all)) add_source(server[at], get(at, "root"))
        if ((at, "root") in is_set) add_folder(server[at], get(at, "root"))
        if (at in script_folder) add_folder(server[at], script_folder[at])
        report_redirect(at)
        report_visitors(at)
        report_limit_status(at, "limit_req")
        report_limit_status(at, "limit_conn")
    }
    if (default_site) reach[default_site] = "default"
    finish()
}
