# shellcheck shell=bats
# SPDX-License-Identifier: Apache-2.0
#
# The option mirror=. $A is a plain mount of the whole tree, and $B mirrors its directory /etc.
# Long form: MIRROR_ROUNDS=50 MIRROR_SEED=n.

load ../lib/mounts

setup_file() { :; }
teardown_file() { :; }

setup()
{
    ensemble_setup
    export_folders
    start_ensemble 1
    mount_tree a
    mkdir "$A/etc"
}

teardown()
{
    signal_ours CONT "${MOUNT_PIDS[b]:-}"
    ensemble_teardown
}

# mount_mirror [OPTION,...]: mounts $B. SERVER replaces the replica's socket, and SUBTREE /etc.
mount_mirror() { mount_with b -o "mirror=$T/copy,soft,timeo=2${1:+,$1}" "${SERVER:-unix:$T/1/sock},${SUBTREE:-/etc}"; }

unmount_mirror()
{
    umount "$B"
    wait "${HOLDERS[b]}"
}

is_current() { sync "$B" && is_figure "$B" mirror current; }

# The file has all that the mirror shows.
is_saved() { is_current && is_figure "$B" mirror_saved_zxid "$(figure "$B" mirror_zxid)"; }

# The mirror shows what the plain mount shows, and asks no replica for that.
is_same()
{
    local calls
    sync "$A" && is_current && run_script mirrored.py show "$A/etc" >"$T/wanted" || return 1
    calls=$(figure "$B" calls)
    run_script mirrored.py show "$B" | diff "$T/wanted" - && is_figure "$B" calls "$calls"
}

# boot_alone [OPTION,...]: the power fails everywhere, and only the host of the mirror comes back.
boot_alone()
{
    wait_for 20 is_saved
    kill_mount b
    umount -l "$B"
    kill_replica 1
    mount_mirror "$@"
}

# Replaces the program, while the kernel knows all files.
reload_mirror()
{
    local old=${MOUNT_PIDS[b]}
    wait_for 20 is_same
    kill -HUP "${HOLDERS[b]}"
    wait_for 20 has_ended "$old"
    wait_for 20 is_current
    is_served b
}

replica_returns()
{
    start_replica 1
    wait_for 20 sync "$A"
}

# behind_its_back COMMAND...: starts the replica and runs the command, while the mirror's process is stopped.
behind_its_back()
{
    kill -STOP "${MOUNT_PIDS[b]}"
    replica_returns
    "$@"
    kill -CONT "${MOUNT_PIDS[b]}"
    wait_for 20 is_current
}

# has_health WORD: the mount and the list of hosts agree on the mirror's health.
has_health() { is_figure "$B" mirror_health "$1" && ctl 1 hosts | grep -Eq "connected +$1 +[0-9]"; }

# refuses_mount TEXT OPTIONS [SERVER]
refuses_mount()
{
    mkdir -p "$T/c"
    fails_with "$1" timeout 20 "$QUORUMFS_BIN/quorumfs" -f -o "$2" "${3:-unix:$T/1/sock}" "$T/c"
}

# follows_random_changes OPTION,...: the changes come from both mounts, and move nodes across the border of /etc.
follows_random_changes()
{
    local round seed=${MIRROR_SEED:-1}
    echo "seed $seed"
    mkdir "$A/other"
    run_script mirrored.py change "$seed" 30 "$A"
    mount_mirror "$1"
    for ((round = 0; round < ${MIRROR_ROUNDS:-1}; round++)); do
        run_script mirrored.py change "$seed.$round" 120 "$A" "$A" "$B"
        wait_for 20 is_same
        kill_replica 1
        behind_its_back run_script mirrored.py change "$seed.$round.away" 30 "$A"
        wait_for 20 is_same
    done
    boot_alone "$1"
    run_script mirrored.py show "$B" | diff "$T/wanted" -
    run -1 grep -E 'event=(differs|off)' "$T/b.log"
}

@test "a mirror follows random changes, also those that it has missed, and boots with the result" {
    follows_random_changes mirror_private
}

@test "a mirror whose key is confined to the subtree follows random changes" {
    ctl 1 key add web --path /etc >"$T/web.key"
    SERVER=127.0.0.1:${CLIENT_PORTS[1]} MIRROR_SEED=$((${MIRROR_SEED:-1} + 1)) \
        follows_random_changes "mirror_private,key=$T/web.key"
}

@test "a host that boots alone reads its copy, cannot change it, and then catches up with inotify events" {
    mkdir "$A/etc/sites" "$A/etc/registry"
    set_znode "$A/etc/registry" lifetime session
    for name in changed removed moved replaced; do
        echo old >"$A/etc/sites/$name"
    done
    head -c 3000000 /dev/urandom >"$T/large"
    cp "$T/large" "$A/etc/large"
    mount_mirror hard
    boot_alone hard
    is_figure "$B" mirror 'saved copy'
    [ "$(figure "$B" stale_ms)" -gt 0 ]
    cmp "$T/large" "$B/large"
    fails_with 'No such file' cat "$B/missing"
    fails_with 'Read-only' touch "$B/new"
    fails_with 'Read-only' tee "$B/large" </dev/null
    fails_with 'Read-only' flock "$B/large" true
    fails_with 'timed out' sync "$B/large"
    [ -d "$B/registry" ]
    fails_with 'timed out' ls "$B/registry"

    watch "$B/sites" "$T/events" -e create,close_write,delete,move .
    change()
    {
        cd "$A/etc/sites" || return
        echo new | tee changed created temporary >/dev/null
        mv temporary replaced
        mv moved here
        rm removed
        cd /
    }
    behind_its_back change
    for event in 'CLOSE_WRITE,CLOSE ./changed' 'CREATE ./created' 'DELETE ./removed' 'MOVED_TO ./here' \
        'MOVED_TO ./replaced'; do
        wait_for 20 contains "$T/events" "$event"
    done
    lists "$B/sites" changed created here replaced
    has "$B/sites/replaced" new
    is_figure "$B" stale_ms 0
    echo again >"$B/sites/changed"
}

@test "watchers that have missed changes get the events that lead from the old state to the new one" {
    mkdir -p "$A"/etc/{enabled,disabled,blue,green,gone/inner}
    echo old | tee "$A"/etc/{enabled/{away,out,log,log.1,mode},{blue,green,gone/inner}/file} >/dev/null
    mount_mirror
    boot_alone
    cat "$B"/{blue,green}/file
    watch "$B" "$T/events" -e create,delete,move,attrib . enabled disabled gone/inner
    rearrange()
    {
        mv enabled/away disabled/
        mv enabled/out ..
        mv enabled/log.1 enabled/log.2
        mv enabled/log enabled/log.1
        echo new | tee enabled/log green/file >/dev/null
        chmod 755 enabled/mode
        mv blue was && mv green blue && mv was green
        rm -r gone
    }
    cd "$A/etc"
    behind_its_back rearrange
    cd /
    # Applies the events to the old names. The last ones ask for a rescan.
    picture()
    {
        printf 'CREATE %s\n' ./{enabled,disabled,blue,green,gone} enabled/{away,out,log,log.1,mode} gone/inner/file |
            cat - "$T/events" |
            awk '/^(CREATE|MOVED_TO)/ { has[$2] } /^(DELETE|MOVED_FROM)/ { delete has[$2] } END { for (name in has) print name }' |
            LC_ALL=C sort | xargs
    }
    wait_for 20 grep -qx 'ATTRIB,ISDIR enabled/' "$T/events"
    wait_for 20 prints './blue ./disabled ./enabled ./green disabled/away enabled/log enabled/log.1 enabled/log.2 enabled/mode' picture
    for event in 'MOVED_FROM enabled/away' 'ATTRIB enabled/mode' 'MOVED_TO,ISDIR ./blue'; do
        wait_for 20 contains "$T/events" "$event"
    done
    is_figure "$B" replay_dropped 0
    wait_for 20 is_same
}

@test "a directory with a lifetime is not mirrored, and shows its changes like any other" {
    mkdir "$A/etc/registry"
    echo first >"$A/etc/registry/first"
    mount_mirror
    has "$B/registry/first" first
    set_znode "$A/etc/registry" lifetime session
    echo second | tee "$A/etc/registry/second" >"$A/etc/registry/first"
    sync "$B"
    lists "$B/registry" first second
    has "$B/registry/first" second
    wait_for 20 is_figure "$B" mirror_nodes 2
    set_znode "$A/etc/registry" lifetime persistent
    wait_for 20 is_same
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "private files reach the disk only on request, and leave it when they become private, change or go" {
    mkdir -m 700 "$A/etc/closed"
    for name in public key closed/inside denied later; do
        echo "secret of $name" >"$A/etc/$name"
    done
    chmod 600 "$A/etc/key"
    setfattr -n user.note -v 'secret of a note' "$A/etc/key"
    setfacl -m u:1234:- "$A/etc/denied"
    on_disk() { prints "$*" sh -c "cat $T/copy/* | grep -ao 'secret of [a-z/]*' | cut -c 11- | sort | xargs"; }
    mount_mirror
    wait_for 20 is_saved
    on_disk later public
    wait_for 20 has_health partial
    grep -q '^quorumfs_mount_mirror_left_out_files.* 3$' "$B/.quorumfs/metrics"
    contains "$T/b.log" "event=left_out path=$B/closed/inside"
    prints '700 600' sh -c "stat -c %a $T/copy $T/copy/* | xargs"
    chmod 640 "$A/etc/later"
    boot_alone
    on_disk public
    has "$B/public" 'secret of public'
    fails_with 'timed out' cat "$B/key"
    fails_with 'Permission denied' as 1234 cat "$B/denied"
    unmount_mirror

    replica_returns
    mount_mirror mirror_private
    wait_for 20 on_disk a closed/inside denied key later public
    echo 'secret of newer' >"$A/etc/key"
    boot_alone mirror_private
    on_disk a closed/inside denied later newer public
    has "$B/key" 'secret of newer'
    unmount_mirror
    mount_mirror
    wait_for 20 on_disk public
    replica_returns
    rm "$A/etc/public"
    wait_for 20 on_disk ''
}

@test "a mirror follows an ensemble that was restored or made anew while its host was off" {
    echo older >"$A/etc/file"
    stop_replica 1
    cp -a --sparse=always "$T/1/data" "$T/older"
    replica_returns
    echo newer | tee "$A/etc/file" >"$A/etc/lost"
    mount_mirror
    boot_alone
    has "$B/file" newer
    has "$B/lost" newer
    rm -r "$T/1/data"
    mv "$T/older" "$T/1/data"
    behind_its_back wait_for 20 mkdir "$A/etc/reused"
    has "$B/file" older
    lists "$B" file reused

    boot_alone
    has "$B/file" older
    umount "$A"
    rm -r "$T/1/data"
    start_replica 1
    wait_for 20 contains "$T/b.log" 'which is of another ensemble'
    has "$B/file" older
    kill -STOP "${MOUNT_PIDS[b]}"
    mount_tree a
    mkdir "$A/first" "$A/etc"
    echo another >"$A/etc/file"
    kill_replica 1
    behind_its_back true
    wait_for 20 is_same
    wait_for 20 is_saved
    grep -qa another "$T/copy/tree"
    grep -qa older "$T"/copy/tree.*
}

@test "the largest files are left out of a subtree that is too large, and the rest is mirrored" {
    echo old >"$A/etc/file"
    head -c 500000 /dev/urandom >"$A/etc/large"
    mount_mirror cache=1M
    wait_for 20 has_health whole
    head -c 600000 /dev/urandom >"$A/etc/larger"
    echo new >"$A/etc/file"
    wait_for 20 has_health partial
    contains "$T/b.log" "event=left_out path=$B/larger"
    cmp "$A/etc/larger" "$B/larger"
    cp "$A/etc/large" "$T/large"
    boot_alone cache=1M
    has "$B/file" new
    cmp "$T/large" "$B/large"
    fails_with 'timed out' cat "$B/larger"
    replica_returns
    rm "$A/etc/large"
    wait_for 30 has_health whole
}

@test "a subtree that gets too many nodes while its host is down loses its saved copy, until it is small again" {
    local i
    echo old >"$A/etc/file"
    mount_mirror
    wait_for 20 is_saved
    unmount_mirror
    umount "$A"
    ctl 1 create --dir /etc/big
    OPTIONS='-o inotify=off' mount_tree a
    for i in {1..26}; do
        { echo multi && seq -f "create /etc/big/$i-%.0f" 3900 && echo commit; } >"$A/.quorumfs/ctl"
    done
    mount_mirror
    wait_for 60 is_figure "$B" mirror off
    [[ $(grep ^mirror_error "$B/.quorumfs/status") == *'at most 100000 nodes' ]]
    prints '' find "$T/copy" -type f -size +0
    mv "$A/etc/big" "$A/big"
    wait_for 60 is_saved
}

@test "a full disk only stops the saving, even if it has no room for the directory" {
    mount_other disk -t tmpfs -o size=256k,nr_inodes=4 none
    touch "$T"/disk/{1,2,3}
    echo small >"$A/etc/file"
    mount_mirror "mirror=$T/disk/copy"
    wait_for 20 has_health failing
    is_figure "$B" mirror_error 'No space left on device'
    has "$B/file" small
    unmount_mirror

    rm "$T"/disk/{1,2,3}
    mount_mirror "mirror=$T/disk/copy"
    wait_for 20 is_saved
    head -c 500000 /dev/urandom >"$A/large"
    mv "$A/large" "$A/etc" # The mirror would have room for the file while that is still empty.
    wait_for 20 is_figure "$B" mirror_error 'No space left on device'
    wait_for 20 is_same
    unmount_mirror
    kill_replica 1
    mount_mirror "mirror=$T/disk/copy"
    lists "$B" file
    has "$B/file" small
    unmount_mirror
}

@test "a mirror follows its path when its directory or an ancestor is restored, moved or made again" {
    local target reader
    mkdir "$A/etc/app"
    echo saved >"$A/etc/app/file"
    ctl 1 snapshot save "$T/snapshot"
    SUBTREE=/etc/app mount_mirror
    for target in /etc/app /etc; do
        sync "$A"
        echo changed >"$A/etc/app/file"
        wait_for 20 has "$B/file" changed
        start_python <<'PYTHON'
while (data := read(f'{B}/file')) != b'saved\n':
    assert data == b'changed\n'
    time.sleep(0.001)  # poll
PYTHON
        reader=$!
        watch "$B" "$T/events" -e moved_to .
        ctl 1 restore --replace "$T/snapshot" "$target"
        wait "$reader"
        wait_for 20 contains "$T/events" 'MOVED_TO ./file'
        end_process "$!"
    done
    sync "$A"
    mv "$A/etc/app" "$A/etc/old"
    rm -r "$A/etc/old"
    wait_for 20 has_health failing
    has "$B/file" saved
    fails_with 'Read-only' touch "$B/new"
    mkdir "$A/etc/app"
    wait_for 20 has_health whole
    echo mine >"$B/new"
    sync "$A"
    lists "$A/etc/app" new
}

@test "the successor of a mount program that is killed in an outage serves the saved copy" {
    echo one >"$A/etc/file"
    mount_mirror hard
    wait_for 20 is_saved
    exec 7<"$B/file"
    kill_replica 1
    kill -9 "${MOUNT_PIDS[b]}"
    prints one timeout 20 cat "$B/file"
    prints one cat <&7
    exec 7<&-
    replica_returns
    echo two >"$A/etc/file"
    wait_for 20 is_same
}

@test "a mirror that was saved in format 1 boots a host" {
    install -d -m 700 "$T/copy"
    base64 -d "$BATS_TEST_DIRNAME/mirror_format_1.base64" | gunzip >"$T/copy/tree"
    kill_replica 1
    mount_mirror offline_max=36500d
    lists "$B" dir large
    has "$B/dir/file" newer
    cmp <(head -c 1200000 /dev/zero) "$B/large"
}

@test "the successor of a killed mount program mirrors again, and a copy that is too old is not shown" {
    echo one >"$A/etc/file"
    mount_mirror
    has "$B/file" one
    kill -9 "${MOUNT_PIDS[b]}"
    echo two >"$A/etc/file"
    wait_for 20 is_same
    wait_for 20 is_saved
    unmount_mirror
    kill_replica 1
    in_background "$QUORUMFS_BIN/quorumfs" -f -o "mirror=$T/copy,offline_max=0" "unix:$T/1/sock,/etc" "$B" 2>"$T/old.log"
    wait_for 20 contains "$T/old.log" event=too_old
    run -1 is_mounted b
}

@test "a reload keeps the names of hard links, and a directory that is gone only stops the saving" {
    mkdir "$T/var"
    echo one >"$A/etc/file"
    ln "$A/etc/file" "$A/etc/link"
    mount_mirror "mirror=$T/var/copy"
    reload_mirror
    wait_for 20 is_same
    is_figure "$B" mirror_nodes 2

    rm -r "${T:?}/var"
    reload_mirror
    wait_for 20 is_figure "$B" mirror_error 'No such file or directory'
    wait_for 20 is_same
    mkdir "$T/var"
    wait_for 30 test -s "$T/var/copy/tree"
    boot_alone "mirror=$T/var/copy"
    lists "$B" file link
    run -1 grep -E 'event=(differs|off)' "$T/b.log"
}

@test "a file that somebody has emptied, overwritten or removed is written anew, although the tree is unchanged" {
    echo precious >"$A/etc/file"
    mount_mirror
    for damage in 'truncate -s 0' 'shred --exact' rm; do
        wait_for 20 is_saved
        $damage "$T/copy/tree"
        wait_for 20 grep -q precious "$T/copy/tree"
    done
    boot_alone
    has "$B/file" precious
}

@test "a large log that never rests reaches the mirror's file" {
    local writer
    head -c 6000000 /dev/urandom >"$A/etc/log"
    start_python <<'PYTHON'
log = os.open(f'{A}/etc/log', os.O_WRONLY | os.O_APPEND)
while True:
    os.write(log, os.urandom(50))
    os.fsync(log)
PYTHON
    writer=$!
    mount_mirror
    wait_for 30 test -s "$T/copy/tree"
    end_process "$writer"
    kill_mount b
    umount -l "$B"
    cp "$A/etc/log" "$T/log"
    kill_replica 1
    mount_mirror
    [ "$(stat -c %s "$B/log")" -ge 6000000 ]
    cmp -n "$(stat -c %s "$B/log")" "$T/log" "$B/log"
}

@test "a mirror that cannot keep up with rewrites goes on switching, and leaves nothing out" {
    local writer
    mount_mirror
    start_python <<'PYTHON'
while True:
    for name, size in ('a', 9000), ('b', 70000), ('c', 1500000), ('d', 9000):
        write(f'{A}/etc/{name}', os.urandom(size))
    time.sleep(0.01)  # pace
PYTHON
    writer=$!
    # The tree changes between each request of the mirror and its answer.
    slow_down() { while kill -STOP "$1" && sleep 0.05 && kill -CONT "$1"; do sleep 0.001; done; } # duration: a slow host
    in_background slow_down "${MOUNT_PIDS[b]}"
    local brake=$! round
    for round in 1 2 3; do
        echo "$round" >"$A/etc/round"
        sync "$B"
        has "$B/round" "$round"
    done
    end_process "$brake"
    kill -STOP "${MOUNT_PIDS[b]}"
    end_process "$writer"
    kill_replica 1
    kill -CONT "${MOUNT_PIDS[b]}"
    cat "$B"/* >/dev/null
}

@test "a mirror shows a change in place of a file that was read, whether or not the event has its bytes" {
    local bytes
    head -c 20000 /dev/zero >"$A/etc/file"
    mount_mirror
    for bytes in 1 5000; do
        wait_for 20 is_current
        cmp "$A/etc/file" "$B/file"
        seq 2000 | dd of="$A/etc/file" bs="$bytes" count=1 seek=2 iflag=fullblock conv=notrunc,fsync
        sync "$B"
        cmp "$A/etc/file" "$B/file"
    done
}

@test "a reader keeps its content if one switch brings an append and then a replacement" {
    local reader
    seq 5000 >"$A/etc/file"
    mount_mirror
    wait_for 20 is_current
    exec {reader}<"$B/file"
    kill -STOP "${MOUNT_PIDS[b]}"
    echo 5001 >>"$A/etc/file"
    seq 10000 20000 >"$A/etc/file"
    kill -CONT "${MOUNT_PIDS[b]}"
    sync "$B"
    cmp <(seq 5001) - <&"$reader"
    exec {reader}<&-
    cmp "$A/etc/file" "$B/file"
}

@test "without a mirror, a file that was read stays readable in an outage, however it was edited since" {
    local names=(appended long rewritten renamed recreated large acl) name
    cd "$A/etc"
    seq 3 | tee "${names[@]}" >/dev/null
    seq 500000 >long
    setfacl -m u:1234:r acl
    mount_with b -o soft,timeo=2 "unix:$T/1/sock,/etc"
    as 1234 cat "${names[@]/#/$B/}" >/dev/null
    echo more | tee -a appended long acl >/dev/null
    seq 100 >rewritten
    sed -i "s/1/$(seq -s , 100)/" renamed
    rm recreated && seq 100 >recreated
    seq 5000 >large
    cat "${names[@]}" >"$T/wanted"
    cd /
    sync "$B"
    has_all() { [ "$(figure "$B" content_bytes)" -ge "$(stat -c %s "$T/wanted")" ]; }
    wait_for 20 has_all
    kill_replica 1
    as 1234 cat "${names[@]/#/$B/}" | cmp "$T/wanted" -
}

@test "a mirror refuses options, keys and directories with which it cannot keep its promises" {
    refuses_mount 'absolute path' mirror=copy
    refuses_mount 'needs mirror=DIR' mirror_private
    refuses_mount 'cannot be combined' "mirror=$T/copy,consistency=linearizable"
    refuses_mount 'a time such as' "mirror=$T/copy,offline_max=1y"
    refuses_mount 'below the mount point' "mirror=$T/c/copy"
    install -d -o 1234 "$T/foreign"
    refuses_mount 'other users own' "mirror=$T/foreign"
    ctl 1 key add guest --no-root >"$T/guest.key"
    refuses_mount 'without --no-root' "mirror=$T/copy,key=$T/guest.key" "127.0.0.1:${CLIENT_PORTS[1]}"
    refuses_mount 'without --no-root' "mirror=$T/copy" "127.0.0.1:${CLIENT_PORTS[1]}"
    mount_mirror
    refuses_mount 'another mount is using it' "mirror=$T/copy"
}

@test "a replica without a leader brings a mirror up to date, and gives it its private files" {
    end_replicas
    rm -r "$T/1/data"
    start_ensemble 3
    mount_tree c
    mkdir "$T/c/etc"
    install -m 600 <(echo old) "$T/c/etc/key"
    mount_mirror
    wait_for 20 is_saved
    unmount_mirror
    echo new >"$T/c/etc/key"
    ctl 1 sync
    kill_replica 2
    kill_replica 3
    mount_mirror
    wait_for 30 has "$B/key" new
}
