# shellcheck shell=sh
# Finds the web server on the visitors' port, and reads its configuration.

# Prints the value that follows an OPTION in the command lines of the processes $pids.
option() {
    printf '%s\n' "$pids" | sed 's|.*|/proc/&/cmdline|' | xargs cat | tr ' \000' '[\n*]' |
        sed -n "/^$1\$/{n;p;q;}; /^$1=/{s///p;q;}"
}

# Sets pids to the processes that answer on the port, and port to its number in their container.
find_web_server() {
    sockets=$(timeout 10 ss -Hltnp "sport = :$port") || return
    servers=$(pids_named 'nginx|openresty|apache2|httpd|caddy')
    pids=$(printf '%s\n' "$sockets" | grep -o 'pid=[0-9]*' | cut -c 5- | sort -un)
    inner_address=$(option -container-ip)
    if [ -n "$inner_address" ]; then
        port=$(option -container-port)
        pids=$(for server in $servers; do
            grep -A 1 -e "-- $inner_address\$" "/proc/$server/net/fib_trie" | grep -q LOCAL && echo "$server"
        done)
    elif [ -z "$pids" ] && [ "$(id -u)" != 0 ]; then
        # Only root sees who listens, but a single server leaves no doubt.
        [ "$(for server in $servers; do cat "/proc/$server/comm"; done | sort -u | wc -l)" -le 1 ] || return
        pids=$servers
    fi
}

# Runs the reader for a SERVER on the first of some files that exists.
read_configuration() {
    case $1 in
    nginx) reader=$ACCESS_AWK$NGINX_RULES_AWK$NGINX_AWK ;;
    apache) reader=$ACCESS_AWK$APACHE_SECTIONS_AWK$APACHE_ACCESS_AWK$APACHE_REWRITE_AWK$APACHE_AWK ;;
    caddy) reader=$CADDY_AWK ;;
    esac
    shift
    for file; do
        case $file in [!/]*) file=$(readlink "/proc/$pid/cwd")/$file ;; esac
        [ -f "$root$file" ] || continue
        timeout 10 awk -v root="$root" -v main="$file" -v port="$port" -v address="$ADDRESS" \
            -v health_path="$HEALTH_PATH" "$CONFIGURATION_AWK$ADDRESSES_AWK$reader"
        return
    done
    return 1
}

sites() {
    [ "$SITE" != - ] || return
    port=${SITE#*:}
    find_web_server || return
    pid=${pids%%"$NEWLINE"*}
    root=/proc/$pid/root
    [ -d "$root/" ] || root=

    case $(cat "/proc/$pid/comm") in
    nginx | openresty)
        read_configuration nginx "$(option -c)" /etc/nginx/nginx.conf \
            /usr/local/nginx/conf/nginx.conf /usr/local/openresty/nginx/conf/nginx.conf
        ;;
    apache2 | httpd)
        read_configuration apache "$(option -f)" /etc/apache2/apache2.conf /etc/httpd/conf/httpd.conf
        ;;
    caddy)
        file=$(option --config)
        case $file in *.json) return ;; esac
        read_configuration caddy "$file" Caddyfile /etc/caddy/Caddyfile
        ;;
    esac && echo 'done sites'
}
