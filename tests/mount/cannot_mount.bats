# SPDX-License-Identifier: Apache-2.0
#
# A mount that the host refuses says why and what helps, exits with 1, and leaves nothing behind.
#
# shellcheck disable=SC2016 # the inner shell expands these

load ../lib/mounts

: "${REPLICAS:=1}"

NOBODY=(setpriv --reuid 65534 --regid 65534 --clear-groups)

setup()
{
    join_replicas
    export_folders
    mkdir "$T/m" "$T/dev"
    cp "$QUORUMFS_BIN/quorumfs" "$T" # Other users may be unable to reach the build.
    ctl 1 key add "host-${BATS_TEST_TMPDIR##*/}" >"$T/host.key"
    chmod 600 "$T/host.key"
}

# mount_as COMMAND...: tries to mount $T/m under this command.
mount_as() { timeout 60 "$@" "$T/quorumfs" -o "key=$T/host.key" "127.0.0.1:${CLIENT_PORTS[1]}" "$T/m"; }

# mount_with_device MODE COMMAND...: like mount_as, with a /dev of its own. /dev/fuse has this mode, or is `missing`.
mount_with_device()
{
    mount_as unshare --mount sh -ec '
        mount -n -t tmpfs -o mode=755 none "$T/dev"
        cp -a /dev/null /dev/urandom "$T/dev"
        [ "$0" = missing ] || { cp -a /dev/fuse "$T/dev" && chmod "$0" "$T/dev/fuse"; }
        mount -n --move "$T/dev" /dev
        exec "$@"' "$@"
}

has_no_process() { ! pgrep -f "^$T/quorumfs"; }

# is_refused LINE COMMAND...: the command exits with 1, and ends with this line.
is_refused()
{
    run -1 "${@:2}"
    equals "${lines[-1]}" "quorumfs: $1"
    wait_for 10 has_no_process
    run ! is_mounted m
}

@test "a mount says that /dev/fuse is missing, or closed to its user" {
    local remedy='or give the container --device /dev/fuse'
    is_refused "cannot mount on '$T/m': there is no /dev/fuse; run 'modprobe fuse', $remedy" mount_with_device missing
    chown 65534 "$T/host.key" "$T/m"
    is_refused "cannot mount on '$T/m': this process may not open /dev/fuse; check its mode, $remedy" \
        mount_with_device 600 "${NOBODY[@]}"
}

@test "a mount by root says whether a capability is missing, or something else has refused" {
    is_refused "cannot mount on '$T/m': this process lacks the capability SYS_ADMIN; give the container --cap-add SYS_ADMIN" \
        mount_as setpriv --bounding-set -sys_admin --inh-caps -sys_admin
    is_refused "cannot mount on '$T/m': the mount was refused; check the options, and in a container try --security-opt apparmor=unconfined" \
        mount_as setpriv --securebits +noroot --inh-caps -all
}

@test "a mount by a user says what fusermount3 needs" {
    chown 65534 "$T/host.key"
    is_refused "cannot mount on '$T/m': fusermount3 is missing or has refused; a user needs write access to the directory, and user_allow_other in /etc/fuse.conf for allow_other" \
        mount_with_device 666 "${NOBODY[@]}"
}

@test "a mount says what is wrong with its mount point" {
    touch "$T/m/file"
    is_refused "mount point '$T/m' is not an empty directory: move its files away, because a mount would hide them" mount_as env
    mount_other m -t tmpfs none
    is_refused "something is already mounted on '$T/m'" mount_as env
    umount "$T/m"
    rm -r "$T/m"
    is_refused "cannot use mount point '$T/m': No such file or directory" mount_as env
    touch "$T/m"
    is_refused "mount point '$T/m' is not a directory" mount_as env
    mount_tree a
    run -1 timeout 60 "$T/quorumfs" "$(servers)" "$A"
    equals "$output" "quorumfs: something is already mounted on '$A'"
}
