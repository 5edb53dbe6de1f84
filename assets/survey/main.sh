# shellcheck shell=sh disable=SC2034
# Collects the facts by which `init` and `doctor --ssh` judge whether a droplet can be cloned.
# It only reads, and sends a few GET requests to the droplet itself. It prints names, paths and
# counts, but never the contents of a file, a cron line or a command line.
#
# dropscale joins this folder into one script, with this file last. Each program awk/NAME.awk
# becomes the variable NAME_AWK. Only variables in capitals are shared between files.
#
#   sh -s -- SINCE SNAPSHOT ADDRESS SITE HEALTH PATH plain|proxy [DOMAIN...]
#
# Files count if they were written after the Unix time SINCE, and code counts as changed after the
# time SNAPSHOT, unless that is "-". ADDRESS is the private address.
# SITE and HEALTH say where visitors and health checks arrive, such as http:80, or are "-".
# "proxy" selects the PROXY protocol. The DOMAIN "found" stands for those that the droplet's web
# servers have, which are also the default.
#
# Each line is a keyword and its fields, and only the last field may contain spaces. A section
# that is complete ends with "done NAME", so a missing tool or a timeout never looks harmless.

dispatcher() {
    forced=$(sed -n 's/.*command="[^ ]*sh \([^ "]*\).*/\1/p' ~/.ssh/authorized_keys)
    for script in /usr/local/bin/dropscale-dispatch $forced; do
        grep -q 'printenv DROPSCALE_COMMAND' "$script" && ! grep -q dropscale-mark "$script" &&
            echo 'old-dispatcher'
    done
}

main() {
    SINCE=$1 SNAPSHOT=$2 ADDRESS=$3 SITE=$4 HEALTH=$5 HEALTH_PATH=$6 PROTOCOL=$7
    shift 7
    DOMAINS=$*

    export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin:/snap/bin"
    cd / || exit
    STARTED=$(date +%s)
    renice -n 19 -p $$ > /dev/null
    ionice -c 2 -n 7 -p $$

    # No request may leave the droplet.
    ip -o address | grep -qF " $ADDRESS/" || ADDRESS=127.0.0.1

    echo "user $(id -u)"
    dispatcher
    processes
    for section in listeners units containers network scheduled_jobs sites bans requests databases connections files; do
        $section | whole_lines &
    done
    wait
}

main "$@" < /dev/null 2> /dev/null
