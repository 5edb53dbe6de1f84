# Prints the inbound rules in user.rules of ufw, with the kind of each address in its place.

function scope(address) {
    if (address == "0.0.0.0/0") return "any"
    if (address !~ /^(10|172\.(1[6-9]|2[0-9]|3[01])|192\.168)\./) return "public"
    return address ~ /\// ? "private" : "host"
}
{ sub(/ comment=.*/, "") }
$2 == "tuple" && $4 !~ /^route/ && $5 ~ /^(tcp|any)$/ && $NF ~ /^in(_eth1|_ens4)?$/ {
    sub(/_.*/, "", $4)
    print "ufw", $4, $6, scope($9), scope($7)
}
