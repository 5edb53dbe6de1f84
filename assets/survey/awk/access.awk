# Judges rules that admit or refuse visitors by their address, for any web server.

# Returns whom a range stands for: "all", "public", "vpc" for a network that has the load balancer,
# or "private" for machines that will keep connecting directly.
function kind_of_range(range,    bits) {
    if (range == "all" || range == "0.0.0.0/0") return "all"
    if (range ~ /^(127(\.|$)|::|localhost|unix:|f[cde][0-9a-f]*:|169\.254\.)/) return "private"
    # Tailscale uses these.
    if (range ~ /^100\.(6[4-9]|[7-9][0-9]|1[01][0-9]|12[0-7])\./) return "private"
    if (range !~ /^(10|172\.(1[6-9]|2[0-9]|3[01])|192\.168)([.\/]|$)/) return "public"

    bits = network_bits(range)
    if (bits > 28) return "private"
    if (address ~ /^127\./) return "vpc"
    return first_bits(range, bits) == first_bits(address, bits) ? "vpc" : "private"
}

# Apache also accepts 10.1 and 10.1.0.0/255.255.0.0 for 10.1.0.0/16.
function network_bits(range,    part, octet, i, bits) {
    sub(/\.$/, "", range)
    if (split(range, part, "/") < 2) return 8 * split(range, octet, ".")
    if (split(part[2], octet, ".") < 4) return part[2] + 0
    for (i = 1; i <= 4; i++) bits += 8 - int(log(256 - octet[i]) / log(2) + 0.5)
    return bits
}

# Returns true if a pattern or a condition has the address of visitors, or of the load balancer.
function names_visitors(text,    list, i) {
    gsub(/\\/, "", text)
    for (i = split(text, list, /[^0-9.\/]+/); i > 0; i--) {
        if (list[i] ~ /^[0-9]+\./ && kind_of_range(list[i]) ~ /public|vpc/) return 1
    }
}

# Reports what the load balancer does to rules such as "allow:vpc deny:all", of which the first
# that matches counts. They guard a path, and the fallback applies if none matches.
function report_rules(site, rules, fallback, path, file,    list, rule, i, balancer, stranger, exceptions) {
    # These are meant to admit the load balancer.
    if (path == health_path && path != "/") return

    balancer = stranger = fallback
    for (i = split(rules, list, " "); i > 0; i--) {
        split(list[i], rule, ":")
        if (rule[2] == "all") { balancer = stranger = rule[1]; exceptions = 0 }
        if (rule[2] == "vpc") balancer = rule[1]
        if (rule[2] == "public" && rule[1] != stranger) exceptions++
    }

    if (balancer == "allow" && stranger == "deny") {
        fact("site-rule " site " " (path == "/" ? "private-site" : "private-page") " " file)
    } else if (balancer != stranger || exceptions) report_address_test(site, file)
}

function report_address_test(site, file) { fact("site-rule " site " visitors " file) }

# Another header, such as Cloudflare's, is good enough for a rate limit. But whoever connects to
# the load balancer directly can leave it out, or choose its value.
function is_from_balancer(header) { return header ~ /^(x-forwarded-for|proxy_protocol)$/ }
