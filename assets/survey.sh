#!/bin/sh
# Collects the facts by which `init` and `doctor --ssh` judge whether a droplet can be cloned.
# It only reads, and sends a few GET requests to the droplet itself. It prints names, paths and
# counts, but never the contents of a file, a cron line or a command line.
#
#   sh -s -- SINCE ADDRESS SITE HEALTH PATH plain|proxy [DOMAIN...] < survey.sh
#
# Files count if they were written after the Unix time SINCE. ADDRESS is the private address.
# SITE and HEALTH say where visitors and health checks arrive, such as http:80, or are "-".
# "proxy" selects the PROXY protocol. The DOMAIN "found" stands for those that the droplet's web
# servers have, which are also the default.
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

# Prints "saved" and the settings of each application. pm2 indents this JSON, except when it stops.
read_pm2_list() {
    awk 'BEGIN { RS = "\"" }
        in_string {
            text = text $0
            if (match($0, /\\+$/) && RLENGTH % 2) next
            in_string = 0
            if (depth == 1 && is_value) print key "=" text
            key = text
            next
        }
        {
            is_value = /^[ \n]*:[ \n]*$/
            if (depth == 1 && /^[ \n]*:/ && match($0, /true|false/)) print key "=" substr($0, RSTART, RLENGTH)
            for (rest = $0; match(rest, /[{}]/); rest = substr(rest, RSTART + 1)) {
                if (substr(rest, RSTART, 1) == "}") depth--
                else if (++depth == 1) print "saved"
            }
            in_string = 1
            text = ""
        }' "$1"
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
        [ -r "$1/dump.pm2" ] && read_pm2_list "$1/dump.pm2"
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

# --- The web server's configuration ---
#
# Each reader prints "site ID default|on|off", which says how a site is reached on the visitors'
# port, and then the site's facts. "source" numbers the folders and programs that it serves.

CONFIGURATION='
    # Returns the files that a pattern names, one on each line.
    function expand(pattern, folder,    command, file) {
        if (pattern !~ /^\//) pattern = folder "/" pattern
        if (pattern in expanded) return expanded[pattern]
        if (pattern ~ /[^]A-Za-z0-9_.\/*?@+[-]/) { is_incomplete = 1; return "" }
        command = "for f in " root pattern " " root pattern "/*; do [ -f \"$f\" ] && echo \"$f\"; done"
        if (pattern ~ /[*?]/) command = "for f in " root pattern "; do [ -f \"$f\" ] && echo \"$f\"; done"
        while ((command | getline file) > 0) {
            expanded[pattern] = expanded[pattern] substr(file, length(root) + 1) "\n"
        }
        close(command)
        return expanded[pattern]
    }
    function include(pattern, folder,    files, count, i) {
        count = split(expand(pattern, folder), files, "\n")
        for (i = 1; i < count; i++) if (!(files[i] in is_open)) read_file(files[i])
    }
    function read_file(file,    line, result) {
        is_open[file] = 1
        while ((result = (getline line < (root file))) > 0) {
            sub(/\r$/, "", line)
            read_line(line, file)
        }
        if (result < 0) is_incomplete = 1
        close(root file)
        delete is_open[file]
    }
    function folder_of(file) { sub(/\/[^\/]*$/, "", file); return file }

    function fact(text) { if (!seen[text]++) facts[++fact_count] = text }
    function add_name(site, name) {
        name = tolower(name)
        if (name == address || name ~ /^~([^a-z]|\\d)+$/) fact("site-gets-check " site)
        else if (name ~ /^(\*?\.)?[a-z0-9-]+(\.[a-z0-9-]+)+$/) fact("site-name " site " " name)
        else if (name ~ /[~*?{$]/) fact("site-name " site " ?")
    }
    function add_source(site, source) {
        sub(/^[a-z0-9]+:\/\//, "", source)
        sub(/^(localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]):/, ":", source)
        sub(/\/$/, "", source)
        if (source !~ /^(\/|unix)/) sub(/[\/$].*/, "", source)
        # This can be any other site.
        if (source ~ /^(:80|:443|localhost|127\.0\.0\.1|)$/) { fact("site-source " site " 0"); return }
        if (!(source in number)) number[source] = ++source_count
        fact("site-source " site " " number[source])
    }
    function is_scheme_header(name) {
        return tolower(name) ~ /^(http_)?x.(forwarded.(proto|protocol|scheme)|(url.)?scheme)$/
    }
    function finish(    site, i) {
        for (site in reach) print "site", site, reach[site]
        for (i = 1; i <= fact_count; i++) print facts[i]
        exit is_incomplete
    }'

ADDRESSES='
    function first_bits(ip, bits,    part) {
        split(ip, part, ".")
        return int((((part[1] * 256 + part[2]) * 256 + part[3]) * 256 + part[4]) / 2 ^ (32 - bits))
    }
    # The address of the load balancer is unknown, but it is in the same private network.
    function has_balancer(range,    part, bits) {
        if (range == "private_ranges" || range == "0.0.0.0/0") return 1
        if (range !~ /^(10|127|172\.(1[6-9]|2[0-9]|3[01])|192\.168)\./) return 0
        if (address ~ /^127\./) return 1
        bits = split(range, part, "/") > 1 && part[2] < 16 ? part[2] : 16
        if (range ~ /^[0-9]+\.\*/) bits = 8
        return first_bits(part[1], bits) == first_bits(address, bits)
    }'

NGINX='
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
    function open_block() {
        parent[++blocks] = block
        kind[blocks] = word[1]
        title[blocks] = word[1] == "if" ? title[block] : word[words]
        input[blocks] = word[2]
        server[blocks] = word[1] == "server" && kind[block] == "http" ? blocks : server[block]
        block = blocks
        words = 0
    }
    function directive(name, value, file,    i) {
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
        } else if (name ~ /^(root|real_ip_header|limit_(req|conn)_dry_run)$/) set(name, value)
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

            # The load balancer sends no X-Real-IP, which is the default.
            if (get(at, "set_real_ip_from") && tolower(get(at, "real_ip_header")) !~ /^(x-real-ip)?$/) {
                fact("site-sees-visitors " server[at])
            } else {
                report_limits(at, "limit_req")
                report_limits(at, "limit_conn")
            }
        }
        if (default_site) reach[default_site] = "default"
        finish()
    }'

APACHE='
    function read_line(line, file,    word, words, name, i) {
        gsub(/[">]/, "", line)
        words = split(line, word, " ")
        name = tolower(word[1])
        if (name == "serverroot") folder = word[2]
        else if (name ~ /^include(optional)?$/) include(word[2], folder)
        else if (name == "loadmodule") module[word[2]] = file
        else if (name == "<virtualhost") {
            reach[site = ++sites] = "off"
            if (line !~ "[ \t](\\*|_default_|0\\.0\\.0\\.0)(:(\\*|" port "))?([ \t]|$)") return
            reach[site] = has_default++ ? "on" : "default"
        } else if (name == "</virtualhost") site = 0
        else if (name ~ /^server(name|alias)$/ && site) {
            for (i = 2; i <= words; i++) { gsub(/^https?:\/\/|:[0-9]+$/, "", word[i]); add_name(site, word[i]) }
        } else if (name == "documentroot") documents[site] = word[2]
        else if (name ~ /^(proxypass(match)?|wsgiscriptalias)$/ && word[words] != "!") {
            targets[site] = targets[site] " " word[word[2] ~ /:\/\// ? 2 : 3]
            if (word[2] == "/") proxies_all[site] = 1
        } else if (name == "requestheader" && tolower(word[2] " " word[3]) == "set x-forwarded-proto") {
            # A fifth word is a condition.
            says_http[site] = word[4] ~ /^(http|expr=%\{REQUEST_SCHEME\})$/ && words == 4 ? file : ""
        } else if (name ~ /^remoteip(header|proxyprotocol)$/) reads_header[site] = 1
        else if (name ~ /^(remoteip(internal|trusted)proxy(list)?|doswhitelist)$/) {
            if (name != "doswhitelist") has_proxies[site] = 1
            for (i = 2; i <= words; i++) if (has_balancer(word[i]) || name ~ /proxylist/) {
                if (name == "doswhitelist") is_spared = 1
                else trusts[site] = 1
            }
        }
    }
    BEGIN {
        site = 0
        folder = folder_of(main)
        read_file(main)
        if (!has_default) reach[0] = "default"
        for (site in reach) {
            for (i = split(targets[0] " " targets[site], list, " "); i > 0; i--) add_source(site, list[i])
            if (site in documents && !(site in proxies_all)) add_source(site, documents[site])
            file = site in says_http ? says_http[site] : says_http[0]
            if (file != "" && "headers_module" in module) fact("site-scheme " site " " file)

            is_trusted = trusts[0] || trusts[site] || !has_proxies[0] && !has_proxies[site]
            if ("remoteip_module" in module && (reads_header[0] || reads_header[site]) && is_trusted) {
                fact("site-sees-visitors " site)
            } else if ("evasive20_module" in module && !is_spared) {
                fact("site-limit " site " " module["evasive20_module"])
            }
        }
        finish()
    }'

CADDY='
    function read_line(line, file,    word, words, lines, count, i) {
        sub(/(^|[ \t])#.*/, "", line)
        if (!(words = split(line, word, " "))) return
        if (word[1] == "}" && --depth == 0) { snippet = ""; site = 0; return }
        if (snippet != "") {
            snippets[snippet] = snippets[snippet] line "\n"
        } else if (word[1] == "import" && word[2] in snippets) {
            count = split(snippets[word[2]], lines, "\n")
            if (++imports < 1000) for (i = 1; i < count; i++) read_line(lines[i], file)
        } else if (word[1] == "import") include(word[2], folder_of(file))
        else if (depth > 0) directive(word, words, file)
        else if (word[1] ~ /^\(/) snippet = substr(word[1], 2, length(word[1]) - 2)
        else if (word[1] != "{") open_site(line)
        if (word[words] == "{") depth++
    }
    function open_site(line,    list, i, host, its_port) {
        if (!site) reach[site = ++sites] = "off"
        # A single site needs no braces.
        if (line !~ /[,{][ \t]*$/) depth++
        for (i = split(line, list, /[ \t,]+/); i > 0; i--) {
            if ((host = list[i]) ~ /^\{?$/) continue
            its_port = sub(/^http:\/\//, "", host) ? 80 : 443
            gsub(/^https:\/\/|\/.*/, "", host)
            if (match(host, /:[0-9]+$/)) { its_port = substr(host, RSTART + 1); host = substr(host, 1, RSTART - 1) }
            add_name(site, host)
            if (its_port + 0 == port && reach[site] != "default") reach[site] = host == "" ? "default" : "on"
        }
    }
    function directive(word, words, file,    i) {
        if (word[words] == "{") words--
        if (word[1] ~ /^(reverse_proxy|php_fastcgi)$/) proxy_file[site] = file
        if (word[1] ~ /^(reverse_proxy|to|root)$/ && words > 1) add_source(site, word[words])
        if (word[1] == "trusted_proxies") for (i = 2; i <= words; i++) if (has_balancer(word[i])) trusts[site] = 1
        if (word[1] == "header_up" && tolower(word[2]) == "x-forwarded-proto") {
            says_http[site] = word[3] ~ /^(http|\{(http\.request\.)?scheme\})$/
        }
        if (word[1] == "env" && word[2] == "HTTPS") says_http[site] = 0
        if (word[1] == "key" && word[2] ~ /remote[._]host/) limit_file[site] = file
    }
    BEGIN {
        site = 0
        read_file(main)
        for (site in reach) {
            # Caddy replaces the headers of a proxy that it does not trust, and always logs its address.
            is_trusted = trusts[0] || trusts[site]
            if (site in proxy_file && (site in says_http ? says_http[site] : !is_trusted)) {
                fact("site-scheme " site " " proxy_file[site])
            }
            if (site in limit_file) fact("site-limit " site " " limit_file[site])
        }
        finish()
    }'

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

# Runs a READER on the first of some files that exists.
read_configuration() {
    reader=$1
    shift
    for file; do
        case $file in [!/]*) file=$(readlink "/proc/$pid/cwd")/$file ;; esac
        [ -f "$root$file" ] || continue
        timeout 10 awk -v root="$root" -v main="$file" -v port="$port" -v address="$address" \
            "$CONFIGURATION$ADDRESSES$reader"
        return
    done
    return 1
}

sites() {
    [ "$site" != - ] || return
    port=${site#*:}
    find_web_server || return
    pid=${pids%%"$NEWLINE"*}
    root=/proc/$pid/root
    [ -d "$root/" ] || root=

    case $(cat "/proc/$pid/comm") in
    nginx | openresty)
        read_configuration "$NGINX" "$(option -c)" /etc/nginx/nginx.conf \
            /usr/local/nginx/conf/nginx.conf /usr/local/openresty/nginx/conf/nginx.conf
        ;;
    apache2 | httpd)
        read_configuration "$APACHE" "$(option -f)" /etc/apache2/apache2.conf /etc/httpd/conf/httpd.conf
        ;;
    caddy)
        file=$(option --config)
        case $file in *.json) return ;; esac
        read_configuration "$CADDY" "$file" Caddyfile /etc/caddy/Caddyfile
        ;;
    esac && echo 'done sites'
}

# Prints the jails in the FOLDER of fail2ban that would ban the load balancer for what visitors do.
jails() {
    folder=$1
    set --
    for file in "$folder"/jail.conf "$folder"/jail.d/*.conf "$folder"/jail.local "$folder"/jail.d/*.local; do
        [ -f "$file" ] && set -- "$@" "$file"
    done
    awk -v port="${site#*:}" -v address="$address" "$ADDRESSES"'
        function get(name) { return (jail, name) in value ? value[jail, name] : value["DEFAULT", name] }
        function bans_port(    ports, list, range, i, is_web) {
            if (get("action") !~ /^$|%\((action_|banaction)|tables|ipset|ufw|firewall|route|shorewall/) return 0
            is_web = jail get("filter") get("logpath") ~ /nginx|apache|http|caddy|www|wordpress|php|access/
            if (get("banaction") get("action") ~ /allports|route/ && is_web) return 1

            ports = get("port")
            if (match(get("action"), /port *= *("[^"%]+"|[^]",%]+)/)) ports = substr(get("action"), RSTART, RLENGTH)
            for (i = split(ports, list, /[ \t,="]+/); i > 0; i--) {
                if (list[i] == port || list[i] ~ /^(http|www)$/ && port == 80) return 1
                if (list[i] == "https" && port == 443 || list[i] ~ /^(all|any)/ && is_web) return 1
                if (split(list[i], range, ":") < 2 || port < range[1] + 0 || port > range[2] + 0) continue
                if (is_web || range[2] < 65535) return 1
            }
        }
        function spares_balancer(    ranges, list, i) {
            ranges = get("ignoreip")
            if (ranges ~ /%\(/) ranges = ranges " " value["DEFAULT", "ignoreip"]
            for (i = split(ranges, list, /[ \t,]+/); i > 0; i--) {
                if (list[i] !~ /^127\./ && has_balancer(list[i])) return 1
            }
        }
        { sub(/\r$/, ""); sub(/[ \t];.*/, "") }
        /^[ \t]*([#;]|$)/ { next }
        /^\[/ { jail = substr($0, 2, index($0, "]") - 2); is_jail[jail] = 1; name = ""; next }
        /^[ \t]/ && name != "" && !/^[ \t]+[a-z]+[ \t]*=/ { value[jail, name] = value[jail, name] $0; next }
        match($0, /[ \t]*[=:][ \t]*/) {
            name = tolower(substr($0, 1, RSTART - 1))
            sub(/^[ \t]+/, "", name)
            value[jail, name] = substr($0, RSTART + RLENGTH)
        }
        END {
            for (jail in is_jail) {
                if (jail ~ /^(DEFAULT|INCLUDES)$/ || jail get("filter") ~ /ssh|dropbear|recidive/) continue
                if (tolower(get("enabled")) !~ /^(true|yes|on|1)/) continue
                if (bans_port() && !spares_balancer()) print "jail", jail
            }
        }' "$@"
}

bans() {
    [ "$site" != - ] || return
    if [ -n "$(pids_named fail2ban-server)" ] ||
        [ -e /etc/systemd/system/multi-user.target.wants/fail2ban.service ]; then
        jails /etc/fail2ban || return
    fi
    echo 'done bans'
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
        awk '{ $0 = tolower($0) } !seen[$0]++'
}

# Requests SCHEME:PORT, HOST and PATH from this droplet, whatever the host's DNS says.
# Sets status, size, page and location. A page is a known "default" page, a "signal" such as OK,
# a static "file", or else the site's "own".
request_once() {
    url=${1%:*}://$2$3
    port=${1#*:}
    shift 3
    [ "$protocol" = proxy ] && set -- "$@" --haproxy-protocol
    answer=$(curl -q -gisk -m 5 --noproxy '*' --connect-to "::$address:$port" "$@" "$url" |
        head -c 32768 | tr -d '\r\000' | awk -v known="$DEFAULT_PAGE" '
            status < 200 && /^HTTP\// { status = $2 + 0 }
            in_body { body = body tolower($0) }
            status >= 200 && $0 == "" { in_body = 1 }
            !in_body { header[tolower($1)] = $2 }
            $0 ~ known { is_default = 1 }
            END {
                page = body == "" ? "signal" : "own"
                if (header["etag:"] ~ /^"/ && "last-modified:" in header && "accept-ranges:" in header) page = "file"
                says_ok = body ~ /(^|[^a-z])(ok|okay|health[a-z]*|alive|pong|up|ready|status)([^a-z]|$)/
                if (says_ok && length(body) <= 64) page = "signal"

                location = header["location:"]
                sub(/[?;#].*/, "?", location)
                sub(/\/\/[^\/]*@/, "//", location)
                print status + 0, length(body), (is_default ? "default" : page), location
            }')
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
    request "$site" "$2" "$3" -H 'X-Forwarded-Proto: https' -H 'X-Forwarded-Port: 443'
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
    request "$health" "$address" "$health_path"
    printf '%s\n' "health $status $page $location"

    # A placeholder can answer every path.
    checked="$status $size"
    [ "$health_path" = / ] || request "$health" "$address" /
    [ "$status $size" = "$checked" ] && echo 'health-is-front-page'
}

requests() {
    has curl || return

    if [ "$site" != - ]; then
        configured=$(server_names)
        printf '%s\n' "$configured" | head -n 200 | sed -n 's/^./name &/p'
        names=$(for name in ${domains:-found}; do
            if [ "$name" = found ]; then echo "$configured" | head -n 8; else echo "$name"; fi
        done | awk 'NF && !seen[$0]++')

        retry_seconds=2.2
        for name in ${names:-$address}; do
            visit "$name" &
        done
        for name in $domains; do
            case $name in www.*) twin=${name#www.} ;; *.*) twin=www.$name ;; *) continue ;; esac
            has_line "$names" "$twin" || request_as_visitor other "$twin" / &
        done
    fi
    retry_seconds=1.1
    [ "$health" = - ] || check_health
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

    # No request may leave the droplet.
    ip -o address | grep -qF " $address/" || address=127.0.0.1

    echo "user $(id -u)"
    dispatcher
    processes
    for section in listeners units containers network scheduled_jobs sites bans requests databases files; do
        $section | whole_lines &
    done
    wait
}

main "$@" < /dev/null 2> /dev/null
