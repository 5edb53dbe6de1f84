# shellcheck shell=sh
# What all sections use.

NEWLINE='
'

has() {
    command -v "$1" > /dev/null
}

has_line() {
    case $NEWLINE$1$NEWLINE in *"$NEWLINE$2$NEWLINE"*) return 0 ;; esac
    return 1
}

# Prints the oldest process first, because a server's workers can end at any moment.
pids_named() {
    grep -hE "^[0-9]+ \(($1)\) " /proc/[0-9]*/stat | sed 's/ (.*)//' | sort -k 21,21n -k 1,1n |
        cut -d ' ' -f 1
}

# Sections run side by side, so each line must be a single write.
whole_lines() {
    while IFS= read -r line; do
        printf '%s\n' "$line"
    done
}
