# shellcheck shell=sh
# Whether pm2 would start at boot what it runs now.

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
        [ -r "$1/dump.pm2" ] && awk "$PM2_DUMP_AWK" "$1/dump.pm2"
    } | awk -F = -v user="$(stat -c %U "$1")" "$PM2_COMPARE_AWK" | sort -u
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
