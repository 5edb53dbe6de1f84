# shellcheck shell=sh
# What starts at boot.

units() {
    [ -d /run/systemd/system ] || return
    properties=Id,UnitFileState,FragmentPath,WantedBy,RequiredBy,TriggeredBy
    running=$(grep -ohE '[^/]+\.service' /proc/[0-9]*/cgroup | sort -u)
    # shellcheck disable=SC2086
    shown=$(timeout 14 systemctl show -p $properties -- $running '*.socket') || return
    printf '%s\n\n' "$shown" | awk -F = "$UNITS_AWK"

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
