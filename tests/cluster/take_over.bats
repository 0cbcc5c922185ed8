#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A new ensemble from a snapshot, while the hosts of the lost one keep running (docs/using/disasters.md, "Restoring the
# whole tree").

load ../lib/cluster

# Replaces the only replica by the snapshot.
restore()
{
    wipe 1
    daemon 1 --restore "$T/snapshot" "$@" >"$T/said"
    revive 1
}

fence() { ctl 1 lock /job -- printenv QUORUMFS_FENCE; }
shows() { [ "$(timeout 5 cat "$T/$1")" = "$2" ]; }
writes() { timeout 5 sh -c "echo $2 >$T/$1"; }
all_show() { shows a/app/conf "$1" && shows m/app/conf "$1" && shows installed "$1"; }

# Starts a mount, a mirror and a watch with a key. They have the state "new", and the snapshot has "old".
start_hosts()
{
    start_ensemble 1
    (umask 077 && ctl 1 key add web >"$T/web.key")
    ctl 1 create --dir /app
    ctl 1 create /app/conf old
    ctl 1 history --keep 1d /app
    mount_tree a 1
    OPTIONS="-o mirror=$T/mirror" mount_tree m 1
    in_background quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/web.key" watch -r /app \
        --exec "cp \"\$QUORUMFS_DIR/conf\" $T/installed" 2>"$T/watch.log"
    wait_for 20 all_show old
    ctl 1 snapshot save --with-keys "$T/snapshot"
    ctl 1 set /app/conf new
    wait_for 20 all_show new
}

@test "fences grow across two restores of one file, and ZooKeeper sessions expire" {
    start_ensemble 1
    session=$(zk_connect 1)
    ctl 1 snapshot save "$T/snapshot"
    prints "$session" zk_connect 1 "$session"
    for _ in 1 2; do
        create_texts 1 3
        before=$(fence)
        restore
        [ "$(fence)" -gt "$before" ]
        prints expired zk_connect 1 "$session"
    done
}

@test "mounts, mirrors and watches follow each take-over, and lose their locks" {
    start_hosts
    echo lost >"$T/a/lost"
    exec 7<>"$T/a/lost"
    for round in 1 2; do
        exec 9>>"$T/a/app/conf"
        flock 9
        restore --take-over 7>&- 9>&-
        grep 'agents will install its older state' "$T/said"
        create_texts 1 3
        wait_for 30 all_show old
        ctl 1 rollout wait -n 1 /app
        [ ! -e "$T/a/lost" ]
        not sh -c 'echo x >&9'
        exec 9>&- # This ends the fence.
        sh -c 'echo x >&7' || true
        wait_for 20 writes a/app/conf "round$round"
        wait_for 20 all_show "round$round"
        holds /n1 'text 1' 1
    done
    exec 7>&-
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a program in a lost directory never gets into a new one, also after a second restore of one file" {
    start_ensemble 1
    mount_tree a 1
    ctl 1 snapshot save "$T/snapshot"
    mkdir "$T/a/0"
    for round in 1 2; do
        lost=$T/a/$((round - 1))
        in_background env -C "$lost" tail -f /dev/null
        cwd=/proc/$!/cwd
        wait_for 10 test "$cwd" -ef "$lost"
        restore --take-over
        ctl 1 create --dir "/$round"
        ctl 1 create "/$round/conf" new
        wait_for 30 shows "a/$round/conf" new
        not rm "$cwd/conf"
        not touch "$cwd/stray"
        prints conf ctl 1 ls "/$round"
    done
}

@test "hosts follow no drill, and do not return after a take-over" {
    start_hosts
    refusals() { [ "$(grep -c event=another_ensemble "$T/a.log")" = "$1" ]; }
    kill -STOP "${PIDS[1]}"
    cp -a --sparse=always "$T/1/data" "$T/former"
    restore
    wait_for 20 refusals 1
    shows m/app/conf new
    shows installed new
    restore --take-over
    wait_for 30 all_show old
    wipe 1
    mv "$T/former" "$T/1/data"
    revive 1
    wait_for 20 refusals 2
    shows m/app/conf old
    shows installed old
    : >"$T/a.log"
    kill -9 "${MOUNT_PIDS[a]}" # The next process gets the same state as after a reload.
    wait_for 20 grep 'event=refused .*another ensemble' "$T/a.log"
    not grep event=session_attached "$T/a.log"
    kill_mount a
}

@test "a snapshot that does not name its ensemble takes over with the id from a mount" {
    start_hosts
    zcat "$T/snapshot" | LC_ALL=C sed '/^lineage /d' | gzip >"$T/older"
    mv "$T/older" "$T/snapshot"
    wipe 1
    fails 2 '*needs --restore*' daemon 1 --take-over
    refuses 2 '*--take-over=ID*' daemon 1 --restore "$T/snapshot" --take-over
    refuses 2 '*32 hexadecimal*' daemon 1 --restore "$T/snapshot" --take-over=12
    daemon 1 --restore "$T/snapshot" --take-over="$(sed -n 's/^lineage //p' "$T/a/.quorumfs/status")"
    revive 1
    wait_for 30 all_show old
}

@test "a mount and a watch leave a lone survivor for the ensemble that takes over, which can grow" {
    start_ensemble 2
    ctl 2 create /conf old
    ctl 2 snapshot save "$T/snapshot"
    ctl 2 set /conf new
    mount_tree a 2 1
    in_background quorumctl --server "$(servers 2 1)" watch /conf --exec "cp \"\$QUORUMFS_FILE\" $T/installed"
    wait_for 20 shows installed new
    restore --take-over
    wait_for 30 shows installed old
    wait_for 30 shows a/conf old
    stop_replica 2
    sed -i '/^2 = /d' "$T/1/conf" # new_member copies this file
    add_member 4 1
    ctl 4 snapshot save "$T/later"
    ctl 4 snapshot show "$T/later" | grep -x "$(grep ^lineage "$T/a/.quorumfs/status")"
}

@test "a restore names the keys that it revives, and the manual's steps correct them before a host can connect" {
    load ../lib/manual # Only here: its function `quorumctl` would hide the pid of a watch.
    reads() { quorumctl --timeout 2 --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$1.key" get /secret; }
    start_ensemble 1
    cd "$T" && umask 077
    ctl 1 create /secret hidden
    ctl 1 snapshot save without-keys
    ctl 1 key add laptop >laptop.key
    ctl 1 key add web1 >retired.key
    ctl 1 snapshot save --with-keys snapshot
    ctl 1 key rm laptop
    ctl 1 key replace web1 >web1.key
    ctl 1 key retire web1
    wipe 1
    prints '*has no keys*key add*' daemon 1 --restore without-keys
    rm -r 1/data
    prints $'*these keys*\n    laptop\n    web1\nWarning: *listen = none*' daemon 1 --restore snapshot --take-over

    cp 1/conf open.conf
    sed -i 's/^listen = .*/listen = none/' 1/conf
    revive 1
    not reads laptop
    on 1 keys-correct /^systemctl/d
    cp open.conf 1/conf
    restart_replica 1
    prints hidden reads web1
    fails 1 '*key*' reads laptop
    fails 1 '*key*' reads retired
}
