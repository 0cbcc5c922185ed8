#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumd --check reports the errors that a start would report, in the same words, and changes nothing.

load ../lib/cluster

SETTINGS=$SMALL_SEGMENTS
AS=() # a command prefix for the daemon

# run_daemon CONF OPTION...
run_daemon() { "${AS[@]}" timeout 20 "$QUORUMFS_BIN/quorumd" --config "$@" </dev/null 3>&- 8>&-; }

check() { run_daemon "${1:-$T/1/conf}" --check; }

# Prints the state of all files below $T/1, except the daemon's log.
files()
{
    find "$T/1" -not -name log -printf '%P %y %m %s %T@\n' | sort
    find "$T/1/data" -type f -size -10M -exec sha1sum {} + 2>/dev/null | sort
}

# both_refuse WORDS [CONF]: checks that `quorumd --check` and a real start fail with the same status and the same
# message, and that the message contains WORDS.
both_refuse()
{
    local words=$1 conf=${2:-$T/1/conf} before checked=0 started=0
    before=$(files)
    check "$conf" >"$T/out" 2>"$T/checked" || checked=$?
    diff <(echo "$before") <(files)
    run_daemon "$conf" >"$T/out" 2>"$T/started" || started=$?
    cat "$T/checked" "$T/started" >&2
    [ "$checked" -ne 0 ]
    [ "$checked" -eq "$started" ]
    grep -q -e "$words" "$T/checked"
    diff <(grep ^quorumd: "$T/checked") <(grep ^quorumd: "$T/started")
}

# with KEY VALUE: writes the configuration to $T/bad with KEY set to VALUE.
with() { sed "s|^$1 = .*|$1 = $2|" "$T/1/conf" >"$T/bad"; }

# both_refuse_value KEY VALUE WORDS: runs both_refuse on a configuration in which KEY has this value.
both_refuse_value()
{
    with "$1" "$2"
    both_refuse "$3" "$T/bad"
}

# Starts a replica, writes a node and stops the replica. `undo_damage` brings this state back.
run_and_stop()
{
    start_ensemble 1
    ctl 1 create /a x
    stop_replica 1
    check
    data=$T/1/data
    cp -a "$data" "$T/good"
}

undo_damage() { rm -rf "$data" && cp -a "$T/good" "$data"; }

@test "--check refuses a data folder that cannot be created or belongs to another replica" {
    write_configs 1
    check
    [ ! -e "$T/1/data" ]
    both_refuse_value data "$T/none/data" "cannot make .*No such file or directory"
    echo x >"$T/file"
    both_refuse_value data "$T/file" "Not a directory"
    both_refuse_value data "$T/file/data" "Not a directory"
    run_and_stop
    sed 's|^id = 1|id = 2|; s|^1 = |2 = |' "$T/1/conf" >"$T/bad"
    both_refuse "belongs to replica 1, not to 2" "$T/bad"
    mv "$T/1/data" "$T/1/data # tree"
    both_refuse "holds no replica, but \"data # tree\" beside it does"
    with data "'$T/1/data # tree'"
    check "$T/bad"
}

@test "--check refuses a data folder, a log or a store that is a link to nothing" {
    write_configs 1
    ln -s "$T/disk" "$T/1/data"
    both_refuse "data is a link to $T/disk, which does not exist: mount its disk"
    both_refuse_value data "$T/1/data/" "data/ is a link to $T/disk"
    mkdir "$T/disk"
    check
    for name in log store; do
        ln -s "$T/none" "$T/disk/$name"
        both_refuse "data/$name is a link to $T/none"
        rm "$T/disk/$name"
    done
    mkdir "$T/disk/lock"
    both_refuse "lock: Is a directory"
}

# both_lack WORDS: checks that --check fails with these words, and that a start fails for lack of space.
both_lack()
{
    fails 1 "*$1*" check
    run -1 run_daemon "$T/1/conf"
    [[ $output == *"No space left"* || $output == *"disk is full"* ]]
}

@test "--check refuses a disk without the space or the inodes for a start" {
    write_configs 1
    mkdir "$T/disk"
    needs_namespaces
    mount -t tmpfs -o size=64k,nr_inodes=100 tmpfs "$T/disk"
    DISKS+=("$T/disk")
    configure 1 data "$T/disk/data"
    both_lack "the disk of $T/disk is full"
    both_lack "the disk of $T/disk/data/store is full" # The failed start has made this folder.
    rm -r "$T/disk/data"
    mount -o remount,size=32m,nr_inodes=6 "$T/disk"
    both_lack "too few free inodes"
    mount -o remount,nr_inodes=100 "$T/disk"
    check
    start_replicas
    stop_replica 1
    fill_folder "$T/disk"
    check # A replica that has run has a reserve for its next start.
    mount -o "remount,nr_inodes=$(($(df --output=iused "$T/disk" | tail -n 1)))" "$T/disk"
    both_lack "too few free inodes"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "--check finds damage in the identity, the vote and the log" {
    run_and_stop
    echo x >>"$data/identity"
    both_refuse "identity is damaged"
    rm "$data/identity"
    both_refuse "has no identity"
    undo_damage
    rm "$data/log/vote"
    check # A single replica can start without its vote file.
    undo_damage
    rm "$data"/log/*
    both_refuse "is empty, but the identity file says that it held data"
    undo_damage
    segment=$(find "$data/log" -name '*.log')
    printf x | dd of="$segment" bs=1 seek=600 conv=notrunc status=none
    before=$(files)
    check 2>&1 | grep event=log_damaged # The store holds that entry.
    diff <(echo "$before") <(files)
    rm -r "$data/store"
    both_refuse "the log is damaged"
}

# Like both_refuse, for errors that the daemon reports in its log at startup.
both_refuse_tree()
{
    local before
    before=$(files)
    fails 1 "*$1*" check
    diff <(echo "$before") <(files)
    run -1 run_daemon "$T/1/conf"
}

@test "--check refuses a tree that is damaged, comes from a newer release or does not match the log" {
    run_and_stop
    rm "$data/store/CURRENT"
    both_refuse "it has tables but no CURRENT"
    undo_damage
    echo nonsense >"$data/store/CURRENT"
    both_refuse "cannot open the data directory"
    undo_damage
    configure 1 feature_level 24
    both_refuse_tree "a newer quorumd is needed"
    configure 1 feature_level
    start_replica 1
    ctl 1 --timeout 20 create /later x
    stop_replica 1
    rm -rf "$data/log" && cp -a "$T/good/log" "$data/log"
    both_refuse_tree "do not match"
}

@test "--check refuses addresses that are in use, are not local or cannot be created" {
    needs_namespaces
    write_configs 1
    configure 1 peer_listen "127.0.0.1:${PEER_PORTS[1]}"
    in_background python3 -c '
import socket, sys
s = [socket.create_server(("127.0.0.1", int(p)), reuse_port=False) for p in sys.argv[2:]]
u = socket.socket(socket.AF_UNIX)
u.bind(sys.argv[1])
u.listen()
open(sys.argv[1] + ".ready", "w")
while True: u.accept()' "$T/taken" "${CLIENT_PORTS[1]}" "${PEER_PORTS[1]}"
    wait_for 10 [ -e "$T/taken.ready" ]
    both_refuse "cannot listen on 127.0.0.1:${CLIENT_PORTS[1]}: Address already in use"
    configure 1 listen none
    both_refuse "cannot listen on 127.0.0.1:${PEER_PORTS[1]}: Address already in use"
    both_refuse_value peer_listen 192.0.2.1:2888 "Cannot assign requested address"
    both_refuse_value socket "$T/taken" "taken: Address already in use"
    both_refuse_value socket "$T/key" "key: File exists"
    both_refuse_value socket "$T/none/none/sock" "sock: No such file or directory"
    ln -s none "$T/link"
    both_refuse_value socket "$T/link/sock" "sock: No such file or directory"
    AS=(unshare -n) # Without a network, the daemon queries no name server.
    both_refuse_value peer_listen no-such-host.invalid "cannot listen on no-such-host.invalid:2888: "
}

@test "--check refuses two listen addresses that overlap, also while the replica runs" {
    start_ensemble 1
    port=${CLIENT_PORTS[1]}
    sed "1i listen = 127.0.0.2:$port" "$T/1/conf" >"$T/bad"
    check "$T/bad"
    sed "1i listen = 0.0.0.0:$port" "$T/1/conf" >"$T/bad"
    fails 1 '*listen already uses this port on 0.0.0.0*' check "$T/bad"
    stop_replica 1
    both_refuse "listen already uses this port on 0.0.0.0" "$T/bad"
    for line in "peer_listen = 0.0.0.0:$port" "http = 0.0.0.0:$port" "http = 127.0.0.1:$port"; do
        sed "/^http/d; 1a $line" "$T/1/conf" >"$T/bad"
        both_refuse "(${line%% *}): listen already uses this port on 127.0.0.1" "$T/bad"
    done
}

# Runs --check without a network, so that no name server is asked.
check_offline() { unshare -n sh -c 'ip link set lo up && exec "$@"' - quorumd --check --config "$1"; }

@test "a member's name that does not resolve is an error before the first start, and a warning later" {
    needs_namespaces
    write_configs 1
    { cat "$T/1/conf" && echo "2 = no-such-host.invalid:2888"; } >"$T/bad"
    fails 1 '*member 2: cannot resolve no-such-host.invalid*' check_offline "$T/bad"
    start_replicas
    stop_replica 1
    run -0 check_offline "$T/bad"
    matches "$output" '*level=warn*cannot resolve no-such-host.invalid*'
}

@test "--check finds the files that the calling user cannot read or write" {
    needs_root
    write_configs 1
    AS=(setpriv --reuid=65534 --regid=65534 --clear-groups)
    # The clone may be in /root, which that user cannot enter.
    install -D -t "$T/bin" "$QUORUMFS_BIN"/quorum{d,ctl}
    QUORUMFS_BIN=$T/bin
    chmod 755 "$T"
    configure 1 key_file
    both_refuse "cannot make $T/1/data: Permission denied"
    mkdir -m 755 "$T/1/data"
    both_refuse "cannot write $T/1/data/lock: Permission denied"
    chown 65534 "$T/1/data"
    both_refuse "cannot listen on $T/1/sock: Permission denied"
    with socket none
    check "$T/bad"
    rm -r "${T:?}/1/data"
    start_replicas
    stop_replica 1
    data=$T/1/data
    for name in log/end store/LOCK store; do # as root leaves them behind
        chown -R 65534 "$data"
        chown root "$data/$name"
        fails 1 "*${name#log/}*Permission denied*" check "$T/bad"
        run -1 run_daemon "$T/bad"
    done
    chown -R 65534 "$data"
    quorumctl ca server db1 -d "$T" | cat - "$T/bad" >"$T/tls"
    both_refuse "db1.key: cannot read a private key that matches the certificate: Permission denied" "$T/tls"
    rm "$T/ca.pem"
    chown 65534 "$T/db1.key"
    both_refuse "ca.pem: cannot read any certificates: No such file" "$T/tls"
}

@test "--check beside a running replica accepts that replica's addresses and refuses those of others" {
    start_ensemble 3
    for i in 1 2 3; do
        prints '*the replica runs*' check "$T/$i/conf"
    done
    with listen "127.0.0.1:${CLIENT_PORTS[2]}"
    fails 1 '*Address already in use*' check "$T/bad"
    with socket "$T/2/sock"
    run -1 check "$T/bad"
    ctl 1 create /still x
    stop_replica 1
    truncate -s 0 "$T/1/data/log/vote"
    both_refuse "has lost its vote"
}
