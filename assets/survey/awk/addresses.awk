# Compares ranges of addresses with the droplet's private one, which is in the variable address.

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
}
