# Prints the jails of fail2ban that would ban the load balancer from the visitors' port.
# Reads the files of jails, of which later ones take precedence.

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
}
