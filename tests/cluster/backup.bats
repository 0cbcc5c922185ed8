#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Saving a snapshot to a file, and starting a new ensemble from that file.

load ../lib/cluster

# restore FILE: restores the snapshot into a new single replica in $T/9.
restore()
{
    local ports
    read -ra ports <<<"$(free_ports 2)"
    mkdir -p "$T/9"
    sed -e "s|$T/1|$T/9|g" -e "s/^listen = .*/listen = 127.0.0.1:${ports[0]}/" -e '/^[23] =/d' \
        -e "s/^1 = .*/1 = 127.0.0.1:${ports[1]}/" "$T/1/conf" >"$T/9/conf"
    daemon 9 --restore "$1"
}

# Prints the names, attributes, ACLs and links of a tree, without the files that keep changing.
tree_of()
{
    (cd "$1" && find . -path ./.quorumfs -prune -o -path ./busy -prune -o ! -path . -printf '%P %y %m %U %G %n %s %T@ %l\n' | sort)
    (cd "$1" && getfattr -Rhd -m user. . 2>/dev/null | grep -v zxid)
}

@test "a snapshot taken under load becomes an ensemble with the same tree" {
    start_ensemble 3
    mount_tree a 1 2 3
    mkdir -p "$T/a/d" "$T/a/busy"
    for i in {1..30}; do
        echo "$i" >"$T/a/d/$i"
    done
    chmod 640 "$T/a/d/1"
    chown 7:8 "$T/a/d/2"
    ln "$T/a/d/3" "$T/a/three"
    ln -s nowhere "$T/a/link"
    setfattr -n user.color -v blue "$T/a/d/4"
    head -c 900000 /dev/urandom >"$T/a/large"
    ctl 1 create --plain /zk hello
    ctl 1 acl --set world:anyone:r /zk
    mkdir "$T/a/q"
    ctl 1 quota --nodes 100 /q
    ctl 1 key add web1 >/dev/null
    tree_of "$T/a" >"$T/before"
    # Write two files in turn. The snapshot must never have a write to the second without the write to the first.
    in_background bash -c 'while echo "$((++i))" >"$0/1" && echo "$i" >"$0/2"; do :; done' "$T/a/busy"
    writer=$!
    wait_for 10 test -s "$T/a/busy/2"
    ctl 2 snapshot save "$T/snapshot"
    kill "$writer"
    prints 600 stat -c %a "$T/snapshot"
    restore "$T/snapshot"
    revive 9
    mount_tree n 9
    tree_of "$T/n" | diff "$T/before" -
    cmp "$T/a/large" "$T/n/large"
    [ "$(ctl 9 get /zk)" = hello ]
    [ "$(ctl 9 acl /zk)" = "$(ctl 1 acl /zk)" ]
    [ "$(ctl 9 quota /q)" = "$(ctl 1 quota /q)" ]
    first=$(cat "$T/n/busy/1")
    second=$(cat "$T/n/busy/2")
    [ "$first" = "$second" ] || [ "$first" = $((second + 1)) ]
    # Host keys are secret, so the snapshot omits them.
    [[ $(ctl 1 key ls) == *web1* ]]
    prints "*web1 *no secret*" ctl 9 key ls
    # The restored ensemble accepts writes.
    echo new >"$T/n/d/new"
    [ "$(ctl 9 get /d/new)" = new ]
    # Nothing stays in the data folder.
    [ ! -e "$T/2/data/saved" ]
    [ ! -e "$T/2/data/saving" ]
}

@test "a snapshot under 5,000 changes a second has all nodes as they were at one moment" {
    start_ensemble 3
    coproc LOAD { timeout 60 python3 "$BATS_TEST_DIRNAME/prefix.py" write "127.0.0.1:${CLIENT_PORTS[1]}" 3>&- 8>&-; }
    read -r -u "${LOAD[0]}"
    wait_for 20 has_applied 2 3000
    ctl 2 snapshot save "$T/snapshot"
    echo >&"${LOAD[1]}"
    read -r -u "${LOAD[0]}" rate
    echo "# $rate" >&3
    restore "$T/snapshot"
    revive 9
    python3 "$BATS_TEST_DIRNAME/prefix.py" check "$(sed -n 's/^listen = //p' "$T/9/conf")"
}

@test "a damaged or truncated snapshot is refused, and a data folder in use is left unchanged" {
    start_ensemble 1
    ctl 1 create /a x
    ctl 1 snapshot save --with-keys "$T/good"
    [[ $(ctl 1 snapshot show "$T/good") == *"nodes 2"*"has_keys 1"* ]]
    gives '.nodes == 2 and .has_keys == true and (.lineage | length) == 32' ctl 1 --json snapshot show "$T/good"
    ctl 1 snapshot save - | cmp -n 10 "$T/good" -
    head -c 300 "$T/good" >"$T/cut"
    head -c -1 "$T/good" >"$T/shorter"
    printf 'quorumfs-snapshot 1\n\n' >"$T/empty"
    cp "$T/good" "$T/flipped"
    flip_bit "$T/flipped"
    echo no snapshot >"$T/text"
    for bad in cut shorter empty flipped text; do
        run -1 ctl 1 snapshot show "$T/$bad"
        fails 1 "*$T/$bad*" restore "$T/$bad"
    done
    restore "$T/good" # the failed restores have left no files behind
    fails 1 '*already holds data of a replica*' daemon 1 --restore "$T/good"
    [ "$(ctl 1 get /a)" = x ]
    fails 1 '*No such file*' ctl 1 snapshot save "$T/no/such/folder"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a killed save does not block the next one" {
    start_ensemble 1
    mount_tree a 1
    head -c 8M /dev/urandom | split -b 1M - "$T/a/"
    start_ctl 1 snapshot save "$T/killed"
    wait_for 10 test -e "$T/1/data/saving"
    kill -9 "$!"
    echo "of another host" >"$T/snapshot.partial"
    ctl 1 snapshot save "$T/snapshot"
    [ "$(stat -c '%a %u %h' "$T/snapshot")" = "600 0 1" ]
    ctl 1 snapshot show "$T/snapshot" | grep "^nodes 9"
    [ ! -e "$T/1/data/saved" ]
    [ "$(cat "$T"/snapshot.*)" = "of another host" ]
}

@test "a save that was stopped during another save starts again; pipes and links are written to, not replaced" {
    start_ensemble 1
    mount_tree a 1
    head -c 8M /dev/urandom | split -b 1M - "$T/a/"
    start_ctl 1 --timeout 120 snapshot save "$T/first" # Its timeout runs while it is stopped.
    first=$!
    wait_for 10 test -e "$T/1/data/saving"
    kill -STOP "$first"
    mkfifo "$T/pipe"
    in_background timeout 20 cp "$T/pipe" "$T/second"
    copies=$!
    ctl 1 snapshot save "$T/pipe"
    wait "$copies"
    [ -p "$T/pipe" ]
    kill -CONT "$first"
    wait "$first"
    ln -s third "$T/link"
    touch "$T/third"
    ctl 1 snapshot save "$T/link"
    [ -L "$T/link" ]
    for file in first second third; do
        ctl 1 snapshot show "$T/$file" | grep "^nodes 9"
    done
}

@test "the name of a saved snapshot is synced" {
    start_ensemble 1
    mkdir "$T/backups"
    # LeakSanitizer does not work under ptrace.
    ASAN_OPTIONS=detect_leaks=0 strace -y -o "$T/calls" -e trace=fsync,/^rename \
        quorumctl --server "unix:$T/1/sock" snapshot save "$T/backups/snapshot"
    grep -A 1 ^rename "$T/calls" | grep '^fsync(.*/backups>) *= 0'
}

@test "a reader that pauses keeps its save, and a failed write is reported with its own cause" {
    start_ensemble 1
    mount_tree a 1
    head -c 4M /dev/urandom | split -b 1M - "$T/a/"
    # The other save retries for longer than the replica waits for a silent client.
    ctl 1 snapshot save - | { head -c 1 && fails 1 '*BUSY*' ctl 1 snapshot save "$T/other" >&2 && cat; } >"$T/slow"
    ctl 1 snapshot show "$T/slow" | grep "^nodes 5"
    mkdir "$T/a/backups"
    ctl 1 quota --bytes 1000 /backups
    fails 1 '*Disk quota exceeded' ctl 1 snapshot save "$T/a/backups/snapshot"
    not grep -wE 'open|pread|write|fsync' <(nm --defined-only --extern-only "$QUORUMFS_BIN/quorumctl")
}

@test "an admin key gets a snapshot only through the data folder, and not from that of another replica" {
    needs_namespaces
    start_ensemble 1
    ctl 1 key add --admin admin >"$T/admin.key"
    chmod 600 "$T/admin.key"
    local save=(quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/admin.key" snapshot save "$T/snapshot")
    mkdir "$T/other"
    echo "half of another one" >"$T/other/saved"
    run -1 unshare --mount sh -c 'mount --bind "$0/other" "$0/1/data" && "$@"' "$T" "${save[@]}"
    [[ $output == *"the file belongs to another replica"*"on the host of the replica that answers"* ]]
    [ ! -e "$T/snapshot" ]
    "${save[@]}"
    ctl 1 snapshot show "$T/snapshot"
    [ ! -e "$T/1/data/saved" ]
}

@test "a replica without a majority saves only with --stale, also after a restart" {
    start_ensemble 2
    ctl 1 create /a acknowledged
    run -0 ctl 2 snapshot save --current "$T/good"
    [ -z "$output" ]
    kill_replica 1
    refuses 1 '*not saved*no majority*--stale*' ctl 2 --timeout 3 snapshot save "$T/old"
    fails 2 '*exclude each other*' ctl 2 snapshot save --stale --current "$T/old"
    [ ! -e "$T/old" ]
    stop_replica 2
    start_replica 2
    logs 2 event=serving_stale
    refuses 0 '*warning*no majority*' ctl 2 --timeout 3 snapshot save --stale "$T/old"
    zgrep -aq acknowledged "$T/old"
}
