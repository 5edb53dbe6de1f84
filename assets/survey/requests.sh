# shellcheck shell=sh
# Sends the requests of visitors and of the health check to the droplet itself.

DEFAULT_PAGE='<title>(Welcome to (nginx|OpenResty)|Apache2 .* Default Page|Caddy works'
DEFAULT_PAGE=$DEFAULT_PAGE'|Test Page for the|HTTP Server Test Page)|<h1>It works!</h1>'

# Prints the domains in the configurations and certificates of web servers, also in containers.
server_names() {
    pids_named 'nginx|caddy|apache2|httpd' | sed 's|.*|/proc/&/root|' | xargs stat -Lc '%d %n' / |
        sort -uk 1,1 | while read -r _ root; do
        cat "$root"/etc/nginx/nginx.conf "$root"/etc/nginx/conf.d/*.conf \
            "$root"/etc/nginx/sites-enabled/* "$root"/etc/apache2/sites-enabled/* \
            "$root"/etc/httpd/conf.d/*.conf |
            sed 's/#.*//' | grep -oE '(server_name|ServerName|ServerAlias)[[:space:]][^;]*'
        sed -nE 's|https?://||g; s/:[0-9]+//g; /^[a-z0-9-]+\./s/[{#].*|$//p' "$root/etc/caddy/Caddyfile"
        find "$root"/etc/letsencrypt/live/* "$root"/data/caddy/certificates/*/* \
            "$root"/var/lib/caddy/.local/share/caddy/certificates/*/* -maxdepth 0 -printf '%f\n'
    done | tr -s ', \t\r"' '\n' | sed 's/^\.//' | grep -xE '([a-zA-Z0-9-]+\.)+[a-zA-Z]{2,}' |
        awk '{ $0 = tolower($0) } !seen[$0]++'
}

# Requests SCHEME:PORT, HOST and PATH from this droplet, whatever the host's DNS says.
# Sets status, size, page and location. A page is a known "default" page, a "signal" such as OK,
# a static "file", or else the site's "own".
request_once() {
    url=${1%:*}://$2$3
    port=${1#*:}
    shift 3
    [ "$PROTOCOL" = proxy ] && set -- "$@" --haproxy-protocol
    answer=$(curl -q -gisk -m 5 --noproxy '*' --connect-to "::$ADDRESS:$port" "$@" "$url" |
        head -c 32768 | tr -d '\r\000' | awk -v known="$DEFAULT_PAGE" "$RESPONSE_AWK")
    read -r status size page location << END
$answer
END
}

# Our own requests can exceed a rate limit.
request() {
    request_once "$@"
    case $status in 429 | 503) sleep "$retry_seconds" && request_once "$@" ;; esac
}

# Requests HOST and PATH as the load balancer would, and prints the answer after a KEYWORD.
request_as_visitor() {
    request "$SITE" "$2" "$3" -H 'X-Forwarded-Proto: https' -H 'X-Forwarded-Port: 443'
    printf '%s\n' "$1 $2 $3 $status $page $location"
}

# Visits a domain, and follows its redirects within the site.
visit() {
    host=$1
    path=/
    for _ in 1 2 3; do
        request_as_visitor visit "$host" "$path"

        next=${location#http*://}
        case $next in /*) next=$host$next ;; */*) ;; *) next=$next/ ;; esac
        case $next in
        "$host$path" | /) return ;;
        "${1#www.}"/*[!?] | "www.${1#www.}"/*[!?] | "${1#www.}/" | "www.${1#www.}/") ;;
        *) break ;;
        esac
        host=${next%%/*}
        path=/${next#*/}
    done

    # Another name may be served here, too. A temporary redirect usually leads to a login service.
    next=${next%%[/?]*}
    case $location in http*://*) ;; *) return ;; esac
    case $next in "$host" | *[!a-zA-Z0-9.-]*) return ;; esac
    if [ "$status" = 301 ] || [ "$status" = 308 ] || has_line "$configured" "$next" ||
        [ "${next#www.}" = "${1#www.}" ]; then
        request_as_visitor other "$next" /
    fi
}

check_health() {
    request "$HEALTH" "$ADDRESS" "$HEALTH_PATH"
    printf '%s\n' "health $status $page $location"

    # A placeholder can answer every path.
    checked="$status $size"
    [ "$HEALTH_PATH" = / ] || request "$HEALTH" "$ADDRESS" /
    [ "$status $size" = "$checked" ] && echo 'health-is-front-page'
}

requests() {
    has curl || return

    if [ "$SITE" != - ]; then
        configured=$(server_names)
        printf '%s\n' "$configured" | head -n 200 | sed -n 's/^./name &/p'
        names=$(for name in ${DOMAINS:-found}; do
            if [ "$name" = found ]; then echo "$configured" | head -n 8; else echo "$name"; fi
        done | awk 'NF && !seen[$0]++')

        retry_seconds=2.2
        for name in ${names:-$ADDRESS}; do
            visit "$name" &
        done
        for name in $DOMAINS; do
            case $name in www.*) twin=${name#www.} ;; *.*) twin=www.$name ;; *) continue ;; esac
            has_line "$names" "$twin" || request_as_visitor other "$twin" / &
        done
    fi
    retry_seconds=1.1
    [ "$HEALTH" = - ] || check_health
    wait
    echo 'done requests'
}
