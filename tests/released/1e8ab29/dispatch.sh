#!/bin/sh
# The forced command of a restricted key. It allows dropscale's probe, and the commands that are its arguments:
#
#   restrict,command="/bin/sh /usr/local/bin/dropscale-dispatch 'systemctl stop worker'" ssh-ed25519 AAAA…
#
# The argument --last-words also allows the end of the journal and of the output of cloud-init.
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
run='"${SHELL:-sh}" -c "$(echo echo dropscale-ready; printenv DROPSCALE_COMMAND)"; echo dropscale-exit $?'
ask='echo dropscale-ready; echo dropscale-exit 0'

for allowed; do
    quoted=$(printf '%s\n' "$allowed" | sed "s/['\\!]/'\\\\&'/g")
    for script in "$run" "$ask"; do
        if [ "$SSH_ORIGINAL_COMMAND" = "exec env 'DROPSCALE_COMMAND=$quoted' sh -c '$script'" ]; then
            DROPSCALE_COMMAND=$allowed exec /bin/sh -c "$script" < /dev/null
        fi
    done
done

echo 'the key does not allow this command. Compare its line in authorized_keys with the configuration' >&2
exit 1
