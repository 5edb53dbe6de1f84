# shellcheck shell=sh
# How many connections the droplet has to database servers on other hosts.

# Prints the addresses and TCP sockets of the droplet and of its containers.
all_sockets() {
    list='ip -o address && ss -Htan'
    timeout 5 sh -c "$list"
    own=$(readlink /proc/self/ns/net)
    find /proc/[0-9]*/ns/net -maxdepth 0 -printf '%l %p\n' | sort -uk 1,1 |
        while read -r namespace path; do
            if [ -n "$path" ] && [ "$namespace" != "$own" ]; then
                timeout 2 nsenter --net="$path" sh -c "$list"
            fi
        done
}

connections() {
    all_sockets | awk "$CONNECTIONS_AWK"
}
