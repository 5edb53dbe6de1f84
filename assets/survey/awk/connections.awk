# Counts the connections to each database server in the output of `ip -o address` and `ss -Htan`.
# Pools listen on other ports: 6432 for PgBouncer, 6033 for ProxySQL, and 25061 at DigitalOcean.

function port(endpoint) {
    sub(/.*:/, "", endpoint)
    return endpoint
}

function host(endpoint) {
    sub(/:[0-9]+$/, "", endpoint)
    sub(/%.*/, "", endpoint)
    gsub(/\[|\]/, "", endpoint)
    sub(/^::ffff:/, "", endpoint)
    return endpoint
}

$3 == "inet" || $3 == "inet6" {
    sub(/\/.*/, "", $4)
    own[$4] = 1
}

$1 == "LISTEN" { listening[port($4)] = 1 }

# PHP and Django connect for each request, so often only their closed connections can be seen.
$1 ~ /^(ESTAB|TIME-WAIT)$/ && port($5) ~ /^(5432|3306|25060)$/ {
    state[NR] = $1
    local_port[NR] = port($4)
    peer[NR] = $5
}

END {
    for (line in peer) {
        address = host(peer[line])
        is_local = (address in own) || address ~ /^127\./
        # A visitor's port can be that of a database by chance.
        is_incoming = (local_port[line] in listening)
        if (is_local || is_incoming) continue

        server = address " " port(peer[line])
        if (state[line] == "ESTAB") count[server]++
        else has_closed[server] = 1
    }
    for (server in count) print "connections", server, count[server]
    for (server in has_closed) print "closed-connections", server
}
