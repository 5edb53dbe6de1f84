# shellcheck shell=sh
# What runs, and what listens.

labels() {
    grep -Hz '' /proc/[0-9]*/cmdline | tr '\n\000' ' \n' | awk "$LABELS_AWK"
}

processes() {
    # A process can put its arguments into its name, so only the first word is printed.
    grep -HE '^(Name:|State:|PPid:|Uid:|0::|[0-9]+:name=systemd:)' \
        /proc/[0-9]*/status /proc/[0-9]*/cgroup | awk "$PROCESSES_AWK"
    find /proc/[0-9]*/cwd -maxdepth 0 ! -lname / ! -lname "*$NEWLINE*" -printf '%h %l\n' |
        sed -n 's|^/proc/\([0-9]* /\)|workdir \1|p'
    labels

    [ -r /proc/1/status ] && echo 'done processes'
}

listeners() {
    sockets=$(timeout 10 ss -Hlnptx) || return
    printf '%s\n' "$sockets" | awk "$LISTENERS_AWK"
    echo 'done listeners'
}
