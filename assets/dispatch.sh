#!/bin/sh
# The forced command of a restricted key. It allows dropscale's probe, and the commands that are its arguments:
#
#   restrict,command="/bin/sh /usr/local/bin/dropscale-dispatch 'systemctl stop worker'" ssh-ed25519 AAAA…
#
# A request is only compared with these. Nothing in it is ever run.

case $SSH_ORIGINAL_COMMAND in
'echo dropscale-ready
# dropscale-probe
'*)
    echo dropscale-ready
    exec /bin/sh "${0%/*}/dropscale-probe"
    ;;
esac

# How dropscale asks a shell for a command and for the proof of its end.
wrapper='"${SHELL:-sh}" -c "$(echo echo dropscale-ready; printenv DROPSCALE_COMMAND)"; echo dropscale-exit $?'

for allowed; do
    quoted=$(printf '%s\n' "$allowed" | sed "s/['\\!]/'\\\\&'/g")
    if [ "$SSH_ORIGINAL_COMMAND" = "exec env 'DROPSCALE_COMMAND=$quoted' sh -c '$wrapper'" ]; then
        DROPSCALE_COMMAND=$allowed exec /bin/sh -c "$wrapper" < /dev/null
    fi
done

echo 'the key does not allow this command. Compare its line in authorized_keys with the configuration' >&2
exit 1
