# Prints a line for each process. Reads lines of /proc/PID/status and cgroup as "FILE:LINE".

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
}
