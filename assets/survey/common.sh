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

pids_named() {
    grep -lxE "$1" /proc/[0-9]*/comm | cut -d / -f 3
}

# Sections run side by side, so each line must be a single write.
whole_lines() {
    while IFS= read -r line; do
        printf '%s\n' "$line"
    done
}
