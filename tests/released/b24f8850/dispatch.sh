#!/bin/sh
# The forced command of a restricted key. It allows dropscale's probe, and the commands that are its arguments:
#
#   restrict,command="/bin/sh /usr/local/bin/dropscale-dispatch 'systemctl stop worker'" ssh-ed25519 AAAA…
#
# The argument --last-words also allows the end of the journal and of the output of cloud-init.
# dropscale may also wait for cloud-init, and ask whether a hook is still running.
# A request is only compared with these. Nothing in it is ever run.

case $SSH_ORIGINAL_COMMAND in
'echo dropscale-ready
# dropscale-probe
'*)
    echo dropscale-ready
    exec /bin/sh "${0%/*}/dropscale-probe"
    ;;
'echo dropscale-ready
# dropscale-last-words
'*)
    for allowed; do
        [ "$allowed" = --last-words ] || continue
        echo dropscale-ready
        tail -n 20 /var/log/cloud-init-output.log 2>/dev/null
        printf '\ndropscale-log-follows\n'
        exec journalctl -q --no-pager -o short-iso -n 100 2>&1
    done
    echo 'the key lacks --last-words in authorized_keys' >&2
    exit 1
    ;;
esac

# How dropscale asks for a command and the proof of its end, and how `doctor --ssh` asks whether it may.
run='echo dropscale-ready >&2; "${SHELL:-sh}" -c "echo dropscale-ready$IFS$DROPSCALE_COMMAND"; echo dropscale-exit $?'
ask='echo dropscale-ready; echo dropscale-exit 0'
# How it looks for a command that it has marked.
find='echo dropscale-ready; code=1; [ -r /proc/$$/cmdline ] && code=0; for file in /proc/[0-9]*/cmdline; do words=; read -r words 2>/dev/null <"$file"; case $words in *dropscale-mark-"$1"*) code=75;; esac; done; echo dropscale-exit $code'

# The hexadecimal digits at the end of the request.
mark=${SSH_ORIGINAL_COMMAND##*[!0123456789abcdef]}
if [ "$SSH_ORIGINAL_COMMAND" = "exec sh -c '$find' sh $mark" ]; then
    exec /bin/sh -c "$find" sh "$mark" < /dev/null
fi

for allowed in "$@" 'cloud-init status --wait'; do
    quoted=$(printf '%s\n' "$allowed" | sed "s/['\\!]/'\\\\&'/g") || exit
    start="exec env 'DROPSCALE_COMMAND=$quoted' sh -c"
    case $SSH_ORIGINAL_COMMAND in
    "$start '$run'" | "$start '$run' sh dropscale-mark-$mark") script=$run ;;
    "$start '$ask'") script=$ask ;;
    *) continue ;;
    esac
    DROPSCALE_COMMAND=$allowed exec /bin/sh -c "$script" sh "dropscale-mark-$mark" < /dev/null
done

echo 'the key does not allow this command. Compare its line in authorized_keys with the configuration' >&2
exit 1
