# shellcheck shell=sh
# Which files were written lately.

# Lists the files below the arguments that were written lately. Prints "cut" if time runs out.
recent_files() {
    set -f
    IFS=$NEWLINE
    set -- "$@" \( -name "*$NEWLINE*"
    for path in $skipped_paths; do
        set -- "$@" -o -path "$path"
    done
    timeout "$search_seconds" stdbuf -oL find "$@" -o -type d \( \
        -name node_modules -o -name .git -o -name vendor \
        -o -name '*-packages' -o -name __pycache__ -o -name cache -o -name .cache -o -name .npm \
        -o -name .nvm -o -name .rbenv -o -name .cargo -o -name .rustup \) \) -prune \
        -o -type f -newermt "@$oldest" -perm /222 -printf '%Ts %Cs %U %s %p\n'
    [ $? -le 1 ] || echo cut
}

# A compiled application has no file that its name would give away as code.
changed_programs() {
    find -L /proc/[0-9]*/exe -maxdepth 0 -newermt "@$SNAPSHOT.999" -exec readlink {} + | sort -u |
        sed -n 's|^\(/.*\)/[^/]*$|changed 1 \1|p'
}

files() {
    find / -maxdepth 0 -newermt "@$SINCE" -printf '' || return

    oldest=$SINCE
    if [ "$SNAPSHOT" != - ]; then
        [ "$SNAPSHOT" -lt "$SINCE" ] && oldest=$SNAPSHOT
        changed_programs
    fi

    # Clones share network mounts. The other paths have no data of an application.
    skipped_paths=$(
        awk "$MOUNTS_AWK" /proc/mounts
        printf '%s\n' /proc /sys /dev /run /boot /etc /snap /usr /bin /sbin /lib /lib64 /var/log \
            /var/lib/dpkg /var/lib/systemd /var/lib/docker /var/lib/containerd /var/lib/containers
    )
    # What a container writes outside its volumes is in its top layer.
    layers=$(sed -n '/^[^ ]* \/[^ ]*\(docker\|container\)/s/.*upperdir=\([^, ]*\).*/\1/p' /proc/mounts)
    for layer in $layers; do
        echo "layer $layer"
    done

    # The counting must still fit into the time, even if the start was slow.
    search_seconds=$((STARTED + 13 - $(date +%s)))
    [ "$search_seconds" -gt 0 ] || return

    # One huge folder must not use up the time of the others.
    counted=$({
        # shellcheck disable=SC2086
        recent_files /var/lib/docker/volumes/*/_data /var/lib/containers/storage/volumes $layers &
        recent_files /usr/share/nginx /usr/src/app /usr/local &
        for folder in /var/www /var/lib/php /var/lib /srv /home /opt /root; do
            recent_files $folder &
            skipped_paths=$skipped_paths$NEWLINE$folder
        done
        recent_files /
    } | awk -v since="$SINCE" -v snapshot="$SNAPSHOT" "$COUNT_FILES_AWK")

    printf '%s\n' "$counted" | sed -n 's/^paged //p' | xargs -rd '\n' head -vc 15 | tr -d '\000' |
        awk "$SQLITE_AWK"
    printf '%s\n' "$counted" | grep -v '^paged '
}
