#!/bin/sh
# Collects the facts by which `init` and `doctor --ssh` judge whether a droplet can be cloned.
# It only reads, and sends a few GET requests to the droplet itself. It prints names, paths and
# counts, but never the contents of a file, a cron line or a command line.
#
#   sh -s -- SINCE ADDRESS SITE HEALTH PATH plain|proxy [DOMAIN...] < survey.sh
#
# Files count if they were written after the Unix time SINCE. ADDRESS is the private address.
# SITE and HEALTH say where visitors and health checks arrive, such as http:80, or are "-".
# "proxy" selects the PROXY protocol.
#
# Each line is a keyword and its fields, and only the last field may contain spaces. A section
# that is complete ends with "done NAME", so a missing tool or a timeout never looks harmless.

# shellcheck disable=SC2016

NEWLINE='
'
# Jobs that look after their own machine, which each clone should run.
HOUSEKEEPING='certbot|acme\.sh|logrotate|fstrim|tmpreaper|apt(-get)? |docker .*prune'
HOUSEKEEPING=$HOUSEKEEPING'|journalctl|find [^ ]*(tmp|cache|log)[^ ]* .*(-delete|rm )'
DEFAULT_PAGE='<title>(Welcome to (nginx|OpenResty)|Apache2 .* Default Page|Caddy works'
DEFAULT_PAGE=$DEFAULT_PAGE'|Test Page for the|HTTP Server Test Page)|<h1>It works!</h1>'

has() {
    command -v "$1" > /dev/null
}

has_line() {
    case $NEWLINE$1$NEWLINE in *"$NEWLINE$2$NEWLINE"*) return 0 ;; esac
    return 1
}

pids_named() {
    grep -lxE "$1" /proc/[0-9]*/comm | cut -d / -f 3
}

# Sections run side by side, so each line must be a single write.
whole_lines() {
    while IFS= read -r line; do
        printf '%s\n' "$line"
    done
}

# --- Processes ---

# Prints a label of our own for the programs that only their command line identifies.
labels() {
    grep -Hz '' /proc/[0-9]*/cmdline | tr '\n\000' ' \n' | awk '
        function label(name, pattern) { if (words[pid] ~ pattern) print "label", pid, name }
        { split($0, path, "/"); sub(/^[^:]*:/, ""); words[path[3]] = words[path[3]] $0 " " }
        END {
            for (pid in words) {
                # These only mention a program, as this one does.
                if (words[pid] ~ /^([^ ]*\/)?(awk|grep|tail|less|vim?|nano|journalctl) /) continue
                label("celery-beat", "celery.* (beat|-B|--beat)[] ]")
                label("schedule:work", "artisan schedule:work")
                label("airflow-scheduler", "airflow scheduler")
                label("apscheduler", " runapscheduler")
                label("clockwork", "bin/clockwork")
                label("queue:work", "artisan (queue:work|horizon)")
                label("sidekiq", "^sidekiq ")
                label("elasticsearch", "org.(elastic|open)search.bootstrap")
                label("rabbitmq", "beam.*rabbit")
                label("couchdb", "beam.*couchdb")
                label("editor", "(vscode|cursor)-server/|/JetBrains/")
            }
        }'
}

processes() {
    # A process can put its arguments into its name, so only the first word is printed.
    grep -HE '^(Name:|State:|PPid:|Uid:|0::|[0-9]+:name=systemd:)' \
        /proc/[0-9]*/status /proc/[0-9]*/cgroup | awk '
        { split($1, path, "/"); pid = path[3] }
        $1 ~ /:Name:$/ { name[pid] = $2; sub(/:.*/, "", name[pid]); next }
        $1 ~ /:State:$/ { state[pid] = $2; next }
        $1 ~ /:PPid:$/ { parent[pid] = $2; next }
        $1 ~ /:Uid:$/ { user[pid] = $2; next }
        !(pid in group) { sub(/^[^:]*:[^:]*:[^:]*:/, "", $1); group[pid] = $1 }
        END {
            for (pid in group) {
                if (name[pid] == "" || state[pid] == "Z" || name[parent[pid]] == "kthreadd") continue
                print "process", pid, parent[pid], user[pid], name[pid], group[pid]
            }
        }'
    find /proc/[0-9]*/cwd -maxdepth 0 ! -lname / ! -lname "*$NEWLINE*" -printf '%h %l\n' |
        sed -n 's|^/proc/\([0-9]* /\)|workdir \1|p'
    labels

    [ -r /proc/1/status ] && echo 'done processes'
}

listeners() {
    sockets=$(timeout 10 ss -Hlnptx) || return
    printf '%s\n' "$sockets" | awk '$2 == "LISTEN" {
        pid = match($0, /pid=[0-9]+/) ? substr($0, RSTART + 4, RLENGTH - 4) : 0
        if ($1 == "tcp") print "listener", pid, $5
        else if ($5 ~ /^\//) print "socket", pid
    }'
    echo 'done listeners'
}

# --- What starts at boot ---

# Prints the folder of each pm2 that an enabled service restores.
restored_pm2_homes() {
    {
        grep -l '^ExecStart=.*pm2 resurrect' /etc/systemd/system/*.wants/*.service
        grep -L '^ExecStart=.*pm2[^ ]* start' /etc/systemd/system/*.wants/pm2-*.service
    } | while read -r file; do
        home=$(sed -n 's/^Environment=.*PM2_HOME=\([^ "]*\).*/\1/p' "$file")
        user=$(sed -n 's/^User=//p' "$file")
        [ -n "$user" ] || user=$(echo "$file" | sed -n 's|.*/pm2-\(.*\)\.service|\1|p')
        realpath -e "${home:-$(getent passwd "${user:-root}" | cut -d : -f 6)/.pm2}"
    done | sort -u
}

# Compares the list in the folder HOME with the applications that the DAEMON runs, if there is one.
compare_pm2_list() {
    {
        grep -lx "PPid:.${2:-none}" /proc/[0-9]*/status | while read -r child; do
            echo 'running'
            # In cluster mode, a single variable has all settings as JSON.
            tr '\000' '\n' < "${child%status}environ" | sed '/^pm2_env=/s/[,{]"/\n"/g' |
                sed -E 's/^"([a-z_]+)":"?([^"}]*).*/\1=\2/'
        done
        [ -r "$1/dump.pm2" ] &&
            sed -nE 's/^  \{$/saved/p; s/^    "([a-z_]+)": "?(.*[^",])"?,?$/\1=\2/p' "$1/dump.pm2"
    } | awk -F = -v user="$(stat -c %U "$1")" '
        function program(app) { return value[app, "pm_exec_path"] " " value[app, "pm_cwd"] }
        function has_match(app, side,    other) {
            for (other in list) {
                if (list[other] != side || program(other) != program(app)) continue
                # The second case is an application that was renamed.
                if (value[other, "name"] == value[app, "name"]) return 1
                if (!((list[app], value[other, "name"]) in named)) return 1
            }
        }
        # The name of a command is its whole line.
        function report(keyword, app) {
            split(value[app, "name"], words, " ")
            print keyword, user, words[1]
        }
        $0 == "running" || $0 == "saved" { list[++count] = $0; next }
        !((count, $1) in value) { value[count, $1] = substr($0, length($1) + 2) }
        END {
            for (app = 1; app <= count; app++) {
                is_module = value[app, "pmx_module"] == "true"
                is_stopped = list[app] == "saved" && value[app, "status"] ~ /^(stopped|errored)$/
                is_job = value[app, "autorestart"] == "false"
                if (is_module || is_stopped || is_job || value[app, "pm_exec_path"] == "") delete list[app]
                else named[list[app], value[app, "name"]] = 1
            }
            for (app in list) {
                if (list[app] == "running" && !has_match(app, "saved")) report("pm2-unsaved", app)
                if (list[app] == "saved" && !has_match(app, "running")) report("pm2-stale", app)
            }
        }' | sort -u
}

pm2_lists() {
    homes=$(restored_pm2_homes)
    running_homes=
    for pid in $(pids_named 'PM2 .*'); do
        # A container starts its own.
        [ "$(stat -Lc %d:%i "/proc/$pid/root")" = "$(stat -c %d:%i /)" ] || continue
        home=$(tr '\000' '\n' < "/proc/$pid/environ" | sed -n 's/^PM2_HOME=//p')
        home=$(realpath -e "$home") || continue
        if has_line "$homes" "$home"; then
            echo "pm2 $pid restored $(stat -c %U "$home")"
            compare_pm2_list "$home" "$pid"
        else
            echo "pm2 $pid forgotten $(stat -c %U "$home")"
        fi
        running_homes=$running_homes$NEWLINE$home
    done
    # Only root sees whose daemon runs.
    [ "$(id -u)" = 0 ] || return
    for home in $homes; do
        has_line "$running_homes" "$home" || compare_pm2_list "$home"
    done
}

units() {
    [ -d /run/systemd/system ] || return
    properties=Id,UnitFileState,FragmentPath,WantedBy,RequiredBy,TriggeredBy
    running=$(grep -ohE '[^/]+\.service' /proc/[0-9]*/cgroup | sort -u)
    # shellcheck disable=SC2086
    shown=$(timeout 14 systemctl show -p $properties -- $running '*.socket') || return
    printf '%s\n\n' "$shown" | awk -F = '
        $1 == "Id" { id = $2 }
        $1 == "UnitFileState" { state = $2 }
        $1 == "FragmentPath" { origin = $2 ~ /^\/etc\// ? "own" : "package" }
        $1 ~ /By$/ && $2 != "" { starters = starters " " $2 }
        $0 == "" {
            print "unit", id, (state == "" ? "unknown" : state), origin starters
            starters = ""
        }'

    for file in /etc/systemd/system/*.wants/*.service; do
        [ -f "$file" ] && echo "enabled ${file##*/}"
    done
    grep -qE '^ExecStart=.*docker(-compose)? ' /etc/systemd/system/*.wants/*.service &&
        echo 'starts-containers'
    pm2_lists
    for file in /var/lib/systemd/linger/*; do
        [ -f "$file" ] && echo "lingers $(id -u "${file##*/}")"
    done
    grep -lE '^[[:space:]]*@reboot' /var/spool/cron/crontabs/* /var/spool/cron/* /etc/crontab |
        sed 's/^/boot-script /'
    [ -x /etc/rc.local ] && grep -qvE '^(#|exit|$)' /etc/rc.local && echo 'boot-script /etc/rc.local'
    echo 'done units'
}

containers() {
    # Asking without need would start a daemon that is not running.
    ids=$(grep -ohE 'docker[-/][0-9a-f]{64}' /proc/[0-9]*/cgroup | cut -c 8- | sort -u)
    if [ -n "$ids" ]; then
        policy='{{if index .Config.Labels "com.docker.swarm.task.id"}}always'
        policy=$policy'{{else}}{{or .HostConfig.RestartPolicy.Name "no"}}{{end}}'
        # shellcheck disable=SC2086
        timeout 14 docker -H unix:///var/run/docker.sock inspect \
            -f "container {{.Id}} $policy {{.Name}}" $ids || return
    fi
    echo 'done containers'
}

network() {
    grep -lE '^[^#]*config:[ "]*disabled' /etc/cloud/cloud.cfg /etc/cloud/cloud.cfg.d/*.cfg |
        sed 's/^/network-off /'
    [ -e /etc/cloud/cloud-init.disabled ] && echo 'network-off /etc/cloud/cloud-init.disabled'

    if grep -q '^ENABLED=yes' /etc/ufw/ufw.conf; then
        [ -r /etc/ufw/user.rules ] || return
        awk '
            function scope(address) {
                if (address == "0.0.0.0/0") return "any"
                if (address !~ /^(10|172\.(1[6-9]|2[0-9]|3[01])|192\.168)\./) return "public"
                return address ~ /\// ? "private" : "host"
            }
            { sub(/ comment=.*/, "") }
            $2 == "tuple" && $4 !~ /^route/ && $5 ~ /^(tcp|any)$/ && $NF ~ /^in(_eth1|_ens4)?$/ {
                sub(/_.*/, "", $4)
                print "ufw", $4, $6, scope($9), scope($7)
            }' /etc/ufw/user.rules
        grep -q '^DEFAULT_INPUT_POLICY="ACCEPT"' /etc/default/ufw || echo 'ufw deny any any any'
    fi
    echo 'done network'
}

# --- What must exist only once ---

is_from_package() {
    # /lib is a link to /usr/lib, and a package can list either.
    case $packaged$NEWLINE in *"${1#/usr}$NEWLINE"*) return 0 ;; esac
    has rpm && rpm -qf "$1" > /dev/null
}

# Counts the lines that are neither housekeeping nor tied to one host name.
count_jobs() {
    grep -cvE "$HOUSEKEEPING"'|run-parts|@reboot|(hostname( -s)?[)`]|HOSTNAME)"? *=|hostname *\| *grep'
}

scheduled_jobs() {
    packaged=$(grep -hF -e /etc/cron. -e .timer /var/lib/dpkg/info/*.list)

    for file in /etc/crontab /etc/cron.d/* /var/spool/cron/* /var/spool/cron/crontabs/*; do
        [ -f "$file" ] || continue
        [ "$file" != /etc/crontab ] && is_from_package "$file" && continue
        echo "cron $(grep -E '^[[:space:]]*[0-9*@]' "$file" | count_jobs) $file"
    done
    for file in /etc/cron.*ly/*; do
        [ -x "$file" ] || continue
        is_from_package "$file" && continue
        echo "cron $(tr '\n' ' ' < "$file" | count_jobs) $file"
    done
    readlink -e /etc/systemd/system/*.wants/*.timer /root/.config/systemd/user/*.wants/*.timer \
        /home/*/.config/systemd/user/*.wants/*.timer | while read -r file; do
        is_from_package "$file" && continue
        grep -qE "^ExecStart=.*($HOUSEKEEPING)" "${file%.timer}.service" || echo "timer ${file##*/}"
    done
    grep -rl '^ConditionHost=[^!]' /etc/systemd/system /root/.config/systemd /home/*/.config/systemd |
        sed 's|\.d/[^/]*$||; s|.*/|one-host |'

    grep -l '^ *PrivateKey' /etc/wireguard/*.conf | sed 's|.*/\(.*\)\.conf|vpn-key wg-quick@\1.service &|'
    find /var/lib/tailscale/tailscaled.state -size +2c -printf 'vpn-key tailscaled.service %p\n'
    find /var/lib/zerotier-one/identity.secret -printf 'vpn-key zerotier-one.service %p\n'
    find /var/lib/cloud/scripts/per-instance -type f -perm -100 -printf 'first-boot %p\n'
    echo 'done jobs'
}

# --- Requests ---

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
        awk '!seen[$0]++' | head -n 8
}

# Requests SCHEME:PORT, HOST and PATH from this droplet, whatever the host's DNS says.
# Sets status, page and location.
request() {
    url=${1%:*}://$2$3
    port=${1#*:}
    shift 3
    [ "$protocol" = proxy ] && set -- "$@" --haproxy-protocol
    answer=$(curl -q -gisk -m 5 --noproxy '*' --connect-to "::$address:$port" "$@" "$url" |
        head -c 32768 | tr -d '\r\000' | awk -v known="$DEFAULT_PAGE" '
            status < 200 && /^HTTP\// { status = $2 + 0 }
            status >= 200 && $0 == "" { in_body = 1 }
            !in_body && tolower($1) == "location:" { location = $2 }
            $0 ~ known { is_default = 1 }
            END {
                sub(/[?;#].*/, "?", location)
                sub(/\/\/[^\/]*@/, "//", location)
                print status + 0, (is_default ? "default" : "own"), location
            }')
    status=${answer%% *}
    location=${answer##* }
    page=${answer#* }
    page=${page%% *}
}

# Visits a domain as the load balancer would, and follows its redirects within the site.
visit() {
    host=$1
    path=/
    for _ in 1 2 3; do
        request "$site" "$host" "$path" -H 'X-Forwarded-Proto: https' -H 'X-Forwarded-Port: 443'
        printf '%s\n' "visit $host $path $status $page $location"

        next=${location#http*://}
        case $next in /*) next=$host$next ;; esac
        case $next in
        "$host$path" | *\?) return ;;
        "${1#www.}"/* | "www.${1#www.}"/*) ;;
        *) return ;;
        esac
        host=${next%%/*}
        path=/${next#*/}
    done
}

requests() {
    has curl || return
    # No request may leave the droplet.
    ip -o address | grep -qF " $address/" || address=127.0.0.1

    if [ "$site" != - ]; then
        names=${domains:-$(server_names)}
        for name in ${names:-$address}; do
            visit "$name" &
        done
    fi
    if [ "$health" != - ]; then
        request "$health" "$address" "$health_path"
        printf '%s\n' "health $status $page $location"
    fi
    wait
    echo 'done requests'
}

# --- Data ---

# Prints how many keys a Redis server saves, or else the size of what it has saved.
redis() {
    port=$(ss -Hltnp | awk -v pid="pid=$1," 'index($0, pid) { sub(/.*:/, "", $4); print $4; exit }')
    client=$(command -v redis-cli || command -v valkey-cli)
    if [ -n "$port" ]; then
        printf 'INFO\nCONFIG GET save\n' | timeout 4 "$client" -p "$port" | awk -F '[=,]' -v pid="$1" '
            /^aof_enabled:1/ || previous == "save" && $0 != "" { saves = 1 }
            /^maxmemory_policy:allkeys/ { is_cache = 1 }
            /^db[0-9]+:keys=/ { keys += $2 }
            $0 == "save" { has_answered = 1 }
            { previous = $0 }
            END {
                if (!has_answered) exit 1
                print "saved-keys", pid, (saves && !is_cache ? keys + 0 : 0)
            }' && return
    fi
    find "/proc/$1/cwd/" -maxdepth 2 \( -name '*.rdb' -o -name '*.aof' \) -size +200c \
        -newermt "@$since" -printf "size $1 %s\n"
}

databases() {
    for pid in $(pids_named 'redis-server|valkey-server'); do
        redis "$pid"
    done
    # These servers work in their data folder.
    pids_named 'postgres|postmaster|mysqld|mariadbd' | sed 's|.*|/proc/&/cwd|' |
        xargs -r stat -Lc '%d:%i %n' | sort -uk 1,1 | while IFS=/ read -r _ _ pid _; do
        [ -e "/proc/$pid/cwd/PG_VERSION" ] || [ -e "/proc/$pid/cwd/mysql" ] || continue
        timeout 3 du -sxb "/proc/$pid/cwd/" | awk -v pid="$pid" '{ print "size", pid, $1 }'
    done
}

# Lists the files below the arguments that were written lately. Prints "cut" if time runs out.
recent_files() {
    set -f
    IFS=$NEWLINE
    set -- "$@" \( -name "*$NEWLINE*"
    for path in $skipped_paths; do
        set -- "$@" -o -path "$path"
    done
    timeout "$search_seconds" stdbuf -oL find "$@" -o -type d \( \
        -name node_modules -o -name .git -o -name vendor \
        -o -name '*-packages' -o -name __pycache__ -o -name cache -o -name .cache -o -name .npm \
        -o -name .nvm -o -name .rbenv -o -name .cargo -o -name .rustup \) \) -prune \
        -o -type f -newermt "@$since" -perm /222 -printf '%Ts %Cs %U %s %p\n'
    [ $? -le 1 ] || echo cut
}

# Counts files by folder and owner. A file is "apart" unless it was copied here, or arrived within
# a second of some code, as in a deployment.
count_files() {
    awk '
        function near_code(time) { return (time - 1) in code || time in code || (time + 1) in code }
        function report(is_first,    key) {
            for (key in count) {
                if ((apart[key] > 0 || key ~ /^session|[Uu]pload/) != is_first) continue
                if (++rows <= 800) print "files", count[key], apart[key] + 0, key
                else if (is_first) is_cut = 1
            }
        }
        BEGIN {
            split("php py pyc rb erb js mjs cjs ts tsx jsx vue go rs java jar class dll so sh pl " \
                "html htm css scss map woff woff2 ttf yml yaml toml ini conf cfg service " \
                "mts cts svelte astro ex exs heex beam cs cshtml kt scala twig ejs hbs pug j2 " \
                "haml slim jbuilder sass less proto graphql rsc", words)
            for (i in words) is_code[words[i]] = 1
            split("log out err pid lock tmp swp cache pem crt key env init opts", words)
            for (i in words) is_noise[words[i]] = 1
        }
        $0 == "cut" { is_cut = 1; next }
        {
            path = substr($0, index($0, "/"))
            name = parts[split(path, parts, "/")]
            dots = split(name, parts, ".")
            extension = dots > 1 ? parts[dots] : ""
            parent = substr(path, 1, length(path) - length(name) - 1)

            if (name == "manage.py") print "django", parent
            if (extension in is_code && tolower(parent) ~ /upload|attachments|userfiles/) {
                # An empty index only hides the other files, and visitors can upload pages.
                if (name != "index.php" && extension !~ /^(html?|css)$/) programs[parent]++
            }
            if (extension in is_code) { code[$1] = code[$2] = 1; next }
            if (extension in is_noise || name ~ /^\.|[._]log([.-]|$)|-shm$/) next
            if (name ~ /^(package.*json|celerybeat-schedule.*)$/) next

            # An SQLite file consists of whole pages.
            if ($4 > 0 && (sub(/-wal$/, "", path) || $4 % 1024 == 0) && name !~ /^[0-9]+(_[a-z]+)?$/) {
                if (extension ~ /db|sqlite/ ? ++named <= 300 : ++unnamed <= 300) print "paged", path
            }

            # Folders that are named after dates or hashes count as their parent.
            if (parent != previous) {
                previous = folder = parent
                while (sub(/\/([0-9-]+|[0-9a-z][0-9a-z]?|[0-9a-f]*[0-9][0-9a-f-]*)$/, "", folder)) {}
                if (folder !~ /.\/./) folder = parent "/"
            }
            key = (name ~ /^(sess_|sessionid|ci_session)/ ? "session " : "other ") $3 " " folder
            if (!(key in count) && ++keys > 50000) { is_cut = 1; next }
            count[key]++
            if ($2 - $1 <= 2 && ((key, $1) in written || ++moments <= 100000)) written[key, $1]++
        }
        END {
            for (pair in written) {
                split(pair, parts, SUBSEP)
                if (!near_code(parts[2])) apart[parts[1]] += written[pair]
            }
            for (folder in programs) if (++program_rows <= 300) print "code", programs[folder], folder
            report(1)
            report(0)
            if (!is_cut) print "done files"
        }'
}

files() {
    find / -maxdepth 0 -newermt "@$since" -printf '' || return

    # Clones share network mounts. The other paths have no data of an application.
    skipped_paths=$(
        awk '$3 ~ /^(nfs|cifs|smb|ceph|9p|lustre|fuse\.|autofs|squashfs|proc|sysfs)/ {
            gsub(/\\040/, " ", $2)
            print $2
        }' /proc/mounts
        printf '%s\n' /proc /sys /dev /run /boot /etc /snap /usr /bin /sbin /lib /lib64 /var/log \
            /var/lib/dpkg /var/lib/systemd /var/lib/docker /var/lib/containerd /var/lib/containers
    )
    # What a container writes outside its volumes is in its top layer.
    layers=$(sed -n '/^[^ ]* \/[^ ]*\(docker\|container\)/s/.*upperdir=\([^, ]*\).*/\1/p' /proc/mounts)
    for layer in $layers; do
        echo "layer $layer"
    done

    # The counting must still fit into the time, even if the start was slow.
    search_seconds=$((started + 13 - $(date +%s)))
    [ "$search_seconds" -gt 0 ] || return

    # One huge folder must not use up the time of the others.
    counted=$({
        # shellcheck disable=SC2086
        recent_files /var/lib/docker/volumes/*/_data /var/lib/containers/storage/volumes $layers &
        recent_files /usr/share/nginx /usr/src/app /usr/local &
        for folder in /var/www /var/lib/php /var/lib /srv /home /opt /root; do
            recent_files $folder &
            skipped_paths=$skipped_paths$NEWLINE$folder
        done
        recent_files /
    } | count_files)

    printf '%s\n' "$counted" | sed -n 's/^paged //p' | xargs -rd '\n' head -vc 15 | tr -d '\000' | awk '
        /^==> .* <==$/ { path = substr($0, 5, length($0) - 8) }
        $0 == "SQLite format 3" { print "sqlite", path }'
    printf '%s\n' "$counted" | grep -v '^paged '
}

dispatcher() {
    forced=$(sed -n 's/.*command="[^ ]*sh \([^ "]*\).*/\1/p' ~/.ssh/authorized_keys)
    for script in /usr/local/bin/dropscale-dispatch $forced; do
        grep -q 'printenv DROPSCALE_COMMAND' "$script" && ! grep -q dropscale-mark "$script" &&
            echo 'old-dispatcher'
    done
}

main() {
    since=$1 address=$2 site=$3 health=$4 health_path=$5 protocol=$6
    shift 6
    domains=$*

    export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin:/snap/bin"
    cd / || exit
    started=$(date +%s)
    renice -n 19 -p $$ > /dev/null
    ionice -c 2 -n 7 -p $$

    echo "user $(id -u)"
    dispatcher
    processes
    for section in listeners units containers network scheduled_jobs requests databases files; do
        $section | whole_lines &
    done
    wait
}

main "$@" < /dev/null 2> /dev/null
