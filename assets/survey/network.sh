# shellcheck shell=sh
# What keeps a clone off the network, or the load balancer out.

network() {
    grep -lE '^[^#]*config:[ "]*disabled' /etc/cloud/cloud.cfg /etc/cloud/cloud.cfg.d/*.cfg |
        sed 's/^/network-off /'
    [ -e /etc/cloud/cloud-init.disabled ] && echo 'network-off /etc/cloud/cloud-init.disabled'

    if grep -q '^ENABLED=yes' /etc/ufw/ufw.conf; then
        [ -r /etc/ufw/user.rules ] || return
        awk "$UFW_AWK" /etc/ufw/user.rules
        grep -q '^DEFAULT_INPUT_POLICY="ACCEPT"' /etc/default/ufw || echo 'ufw deny any any any'
    fi
    echo 'done network'
}
