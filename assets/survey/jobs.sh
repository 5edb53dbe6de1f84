# shellcheck shell=sh
# What must exist only once.

# Jobs that look after their own machine, which each clone should run.
HOUSEKEEPING='certbot|acme\.sh|logrotate|fstrim|tmpreaper|apt(-get)? |docker .*prune'
HOUSEKEEPING=$HOUSEKEEPING'|journalctl|find [^ ]*(tmp|cache|log)[^ ]* .*(-delete|rm )'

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
