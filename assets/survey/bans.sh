# shellcheck shell=sh
# Whether fail2ban would ban the load balancer.

# Prints the jails in the FOLDER of fail2ban that would ban the load balancer for what visitors do.
jails() {
    folder=$1
    set --
    for file in "$folder"/jail.conf "$folder"/jail.d/*.conf "$folder"/jail.local "$folder"/jail.d/*.local; do
        [ -f "$file" ] && set -- "$@" "$file"
    done
    awk -v port="${SITE#*:}" -v address="$ADDRESS" "$ADDRESSES_AWK$JAILS_AWK" "$@"
}

bans() {
    [ "$SITE" != - ] || return
    if [ -n "$(pids_named fail2ban-server)" ] ||
        [ -e /etc/systemd/system/multi-user.target.wants/fail2ban.service ]; then
        jails /etc/fail2ban || return
    fi
    echo 'done bans'
}
