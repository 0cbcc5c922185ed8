# SPDX-License-Identifier: Apache-2.0
#
# The commands of docs/using/from-nfs.md. $T/export stands for the NFS server's directory.
#
# bats file_tags=large

load ../lib/mounts
load ../lib/recipes
load ../lib/cut

# step NAME [MOUNT]: runs that block of the guide.
step() { recipe "$@" | sed "s|/srv/shared|${SHARED_DIR:-$T/export}|g" | bash -e; }

# listing DIRECTORY: prints all that a user has stored.
listing()
(
    cd "$1" || exit
    find . -printf '%p %M %U:%G %l' \( -type d -printf '\n' -o -printf ' %n %T@\n' \) | sort
    find . -type f -exec sha1sum {} + | sort
    find . ! -type l -print0 | sort -z | xargs -0 getfattr -d -m '^(user\.note|system\.posix)'
)

fill_export()
{
    mkdir -p "$T"/export/{images,team,'with space'}
    cd "$T/export" || return 1
    echo secret | install -m 600 -o 1500 -g 1500 /dev/stdin team/key
    echo text >'with space/file'
    ln 'with space/file' second-name
    ln -s team/key link
    setfacl -m u:1501:r,d:g:1502:rx team
    setfattr -n user.note -v kept second-name
    chmod 2775 images
    cd "$T" || return 1
}

# switch_client MOUNT: $T/disk/shared is a client's old path, and $T/client leads there. It lies in a filesystem of its own, because it becomes immutable.
switch_client()
{
    truncate -s 4M "$T/image"
    mkfs.ext4 -q -O ^has_journal "$T/image"
    mount_other disk -o loop "$T/image"
    mkdir "$T/disk/shared"
    mount --bind "$T/export" "$T/disk/shared"
    MOUNTS=(disk/shared "${MOUNTS[@]}")
    SHARED_DIR=$T/disk/shared step nfs-switch "$1"
    ln -s disk/shared "$T/client"
}

@test "the survey finds what the tree refuses, and the owners" {
    needs_root
    fill_export
    truncate -s $((64 * 1024 * 1024 + 1)) export/images/base.qcow2
    truncate -s 64M export/images/largest
    touch export/team/.quorumfs
    run -0 step nfs-survey
    [ "$(head -n -1 <<<"$output" | sort)" = "$T/export/images/base.qcow2"$'\n'"$T/export/team/.quorumfs" ]
    run ! cp export/images/base.qcow2 "$A"
    run ! cp export/team/.quorumfs "$A"
    run -0 step nfs-owners
    [[ $output == '0:0 root:root'$'\n''1500:1500 '* ]]
}

@test "the copy, the switch and the way back keep all that is stored" {
    needs_root
    fill_export
    step nfs-copy
    echo later >export/later
    rm export/link
    [ -n "$(step nfs-compare)" ]
    step nfs-copy
    [ -z "$(step nfs-compare)" ]
    sync -d "$B"
    diff <(listing export) <(listing "$B/shared")

    switch_client "$B"
    tar c disk/shared | tar t | grep team/key
    # Its size and time stay, as they can with two changes in one second.
    touch -r client/later stamp
    echo newer >client/later
    touch -r stamp client/later
    rm client/team/key
    step nfs-back
    has export/later newer
    diff <(listing export) <(listing client/)
}

@test "after the switch, a lock of the tree protects the old path in a cut, and nothing is written beneath it" {
    needs_root
    cd "$T"
    mkdir export
    echo old >export/state
    step nfs-copy
    ctl 1 create --lifetime lock /locks
    mount_for_cut cut
    switch_client "$T/cut"
    # shellcheck disable=SC2016 # the inner shell expands them
    in_background setsid flock cut/locks/job sh -c 'echo $$ >"$0/job"; until [ -e "$0/go" ]; do sleep 0.1; done # poll
        echo late >"$0/client/state"; sync "$0/client/state"' "$T"
    wait_for 20 test -s job
    cut_off cut
    touch go
    flock "$A/locks/job" sh -c "echo next >$A/shared/state"
    is_refused cut
    wait_for 40 test ! -e "/proc/$(<job)/fd/0"
    sync -d cut "$A"
    has "$A/shared/state" next
    wait_for 20 has client/state next
    umount disk/shared
    fails_with 'not permitted' touch client/local
}
