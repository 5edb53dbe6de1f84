# shellcheck shell=sh
# How much data the database servers hold.

# Prints how many keys a Redis server saves, or else the size of what it has saved.
redis() {
    port=$(ss -Hltnp | awk -v pid="pid=$1," 'index($0, pid) { sub(/.*:/, "", $4); print $4; exit }')
    client=$(command -v redis-cli || command -v valkey-cli)
    if [ -n "$port" ]; then
        printf 'INFO\nCONFIG GET save\n' | timeout 4 "$client" -p "$port" |
            awk -F '[=,]' -v pid="$1" "$REDIS_AWK" && return
    fi
    find "/proc/$1/cwd/" -maxdepth 2 \( -name '*.rdb' -o -name '*.aof' \) -size +200c \
        -newermt "@$SINCE" -printf "size $1 %s\n"
}

databases() {
    for pid in $(pids_named 'redis-server|valkey-server'); do
        redis "$pid"
    done
    # These servers work in their data folder.
    pids_named 'postgres|postmaster|mysqld|mariadbd' | sed 's|.*|/proc/&/cwd|' |
        xargs -r stat -Lc '%d:%i %n' | sort -uk 1,1 | while IFS=/ read -r _ _ pid _; do
        [ -e "/proc/$pid/cwd/PG_VERSION" ] || [ -e "/proc/$pid/cwd/mysql" ] || continue
        timeout 3 du -sxb "/proc/$pid/cwd/" | awk -v pid="$pid" '{ print "size", pid, $1 }'
    done
}
