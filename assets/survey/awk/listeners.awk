# Prints the ports and Unix sockets in the output of `ss -Hlnptx`.

$2 == "LISTEN" {
    pid = match($0, /pid=[0-9]+/) ? substr($0, RSTART + 4, RLENGTH - 4) : 0
    if ($1 == "tcp") print "listener", pid, $5
    else if ($5 ~ /^\//) print "socket", pid
}
