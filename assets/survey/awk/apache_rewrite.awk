# Finds the rules of mod_rewrite that redirect a part of a site to HTTPS without asking the load
# balancer, and those that refuse visitors by their address. A rule in doubt is left out.

function read_rewrite(name, word, file) {
    if (name == "rewriteengine") is_engine_off[section] = tolower(word[2]) == "off"
    else if (name == "rewritecond") read_condition(tolower(word[2]), tolower(word[3]), tolower(word[4]))
    else if (name == "rewriterule") {
        if (!is_engine_off[section]) read_rule(word[2], tolower(word[3]), tolower(word[4]), file)
        alternatives = conditions = required_host = ""
    }
}

# Adds a word to conditions for each test that must hold. Of several with [OR], plain HTTP counts.
function read_condition(subject, pattern, flags) {
    alternatives = alternatives " " kind_of_condition(subject, pattern)
    if (subject == "%{http_host}") required_host = pattern
    if (flags ~ /[[,]or(next)?[],]/) return
    conditions = conditions (alternatives ~ /plain/ ? " plain" : alternatives)
    alternatives = ""
}

function kind_of_condition(subject, pattern) {
    if (subject == "%{remote_addr}") return names_visitors(pattern) ? "address" : "unknown"
    if (subject ~ /x.forwarded|cf-visitor/) return "header"
    if (subject == "%{http_host}") return "host"
    if (subject ~ /request_uri|the_request/) return pattern ~ /^[^!]*[a-z]/ ? "part" : "any"

    gsub(/[$=^]/, "", pattern)
    if (subject == "%{https}") return pattern ~ /^(off|!on)$/ ? "plain" : "unknown"
    # With such a name, Apache reports the port and the scheme of HTTPS.
    if (site in has_https_name) return "unknown"
    if (subject == "%{server_port}" && pattern ~ /^(80|!443)$/) return "plain"
    if (subject == "%{request_scheme}" && pattern ~ /^(http|!https)$/) return "plain"
    return "unknown"
}

function read_rule(pattern, target, flags, file,    host) {
    if (conditions ~ /address/ && conditions !~ /header/ && flags ~ /[[,](f|forbidden|r=[45]..)[],]/) {
        address_test_file[section] = file
    }
    # This rule lets the load balancer's requests skip the following ones.
    if (conditions ~ /header/ && target == "-" && flags ~ /[[,](l|last|end|s=[0-9]+)[],]/) is_skipped[section] = 1

    if (section in is_skipped || conditions !~ /plain/ || conditions ~ /header|address|unknown/) return
    if (!sub(/^https:\/\//, "", target) || target !~ /request_uri|\$[0-9]/) return
    host = match(target, /^(%\{(http_host|server_name)\}|[a-z0-9.-]+)/) ? substr(target, 1, RLENGTH) : "?"
    if (conditions ~ /host/ && host !~ /^%/ && !matches_host(required_host, host)) return

    redirect_section[++redirects] = section
    redirect_host[redirects] = host
    redirect_file[redirects] = file
    is_for_part[redirects] = conditions ~ /part/ || pattern ~ /^[^!]*[a-z]/
}

# A pattern from a file is never run, because one that awk does not understand would end it.
function matches_host(pattern, host) {
    gsub(/[\\$=^]/, "", pattern)
    if (sub(/^\(www\.\)\?/, "", pattern)) sub(/^www\./, "", host)
    return pattern == host
}

# A request for the front page shows whether the whole site is redirected.
function report_redirects(site,    i) {
    for (i = 1; i <= redirects; i++) {
        if (!applies_to(redirect_section[i], site)) continue
        if (redirect_host[i] !~ /^%/ && !has_name(site, redirect_host[i])) continue
        if (is_for_part[i] || path_in(redirect_section[i], site) != "/") fact("site-redirect " site " " redirect_file[i])
    }
}
