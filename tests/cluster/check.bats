#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumd --check reports the errors that a start would report, in the same words, and changes nothing.

load ../lib/ensemble

setup()
{
    ensemble_setup
    AS=() # command prefix for the daemon
}

teardown() { ensemble_teardown; }

quorumd() { "${AS[@]}" "$QUORUMFS_BIN/quorumd" "$@"; }

# Prints the state of all files below $T/1, except the daemon's log.
files()
{
    find "$T/1" -not -name log -printf '%P %y %m %s %T@\n' | sort
    find "$T/1/data" -type f -size -10M -exec sha1sum {} + 2>/dev/null | sort
}

# refuses WORDS [CONF]: --check and a start fail with the same status and message, which contains WORDS.
refuses()
{
    local words=$1 conf=${2:-$T/1/conf} before checked=0 started=0
    before=$(files)
    quorumd --config "$conf" --check >"$T/out" 2>"$T/checked" || checked=$?
    diff <(echo "$before") <(files)
    "${AS[@]}" timeout 20 "$QUORUMFS_BIN/quorumd" --config "$conf" >"$T/out" 2>"$T/started" </dev/null 3>&- 8>&- || started=$?
    cat "$T/checked" "$T/started" >&2
    [ "$checked" -ne 0 ]
    [ "$checked" -eq "$started" ]
    grep -q -e "$words" "$T/checked"
    diff <(grep ^quorumd: "$T/checked") <(grep ^quorumd: "$T/started")
}

# with KEY VALUE: writes the configuration to $T/bad with KEY set to VALUE.
with()
{
    sed "s|^$1 = .*|$1 = $2|" "$T/1/conf" >"$T/bad"
}

# Starts a replica, writes a node and stops the replica.
left_replica()
{
    start_ensemble 1
    ctl 1 create /a x
    kill "${PIDS[1]}"
    wait "${PIDS[1]}"
    quorumd --config "$T/1/conf" --check
}

@test "--check refuses a data folder that cannot be created or belongs to another replica" {
    write_configs 1
    quorumd --config "$T/1/conf" --check
    [ ! -e "$T/1/data" ]
    with data "$T/none/data"
    refuses "cannot make .*No such file or directory" "$T/bad"
    echo x >"$T/file"
    with data "$T/file"
    refuses "Not a directory" "$T/bad"
    with data "$T/file/data"
    refuses "Not a directory" "$T/bad"
    left_replica
    sed 's|^id = 1|id = 2|; s|^1 = |2 = |' "$T/1/conf" >"$T/bad"
    refuses "belongs to replica 1, not to 2" "$T/bad"
    mv "$T/1/data" "$T/1/data # tree"
    refuses "holds no replica, but \"data # tree\" beside it does"
    with data "$T/1/data # tree"
    quorumd --config "$T/bad" --check
}

@test "--check finds damage in the identity, the vote and the log" {
    left_replica
    local data=$T/1/data segment
    cp -a "$data" "$T/good"
    again() { rm -rf "$data" && cp -a "$T/good" "$data"; }
    echo x >>"$data/identity"
    refuses "identity is damaged"
    rm "$data/identity"
    refuses "has no identity"
    again
    rm "$data/log/vote"
    quorumd --config "$T/1/conf" --check # A single replica needs no vote.
    again
    rm "$data"/log/*
    refuses "is empty, but the identity file says that it held data"
    again
    segment=$(find "$data/log" -name '*.log')
    printf x | dd of="$segment" bs=1 seek=600 conv=notrunc status=none
    refuses "the log is damaged"
}

# Like refuses, for errors that a start reports in its log.
refuses_tree()
{
    local before
    before=$(files)
    run quorumd --config "$T/1/conf" --check
    diff <(echo "$before") <(files)
    [ "$status" -eq 1 ]
    [[ "$output" == *"$1"* ]]
    run "${AS[@]}" timeout 20 "$QUORUMFS_BIN/quorumd" --config "$T/1/conf" </dev/null 3>&- 8>&-
    [ "$status" -eq 1 ]
}

@test "--check refuses a tree that is damaged, comes from a newer release or does not match the log" {
    left_replica
    local data=$T/1/data
    cp -a "$data" "$T/good"
    rm "$data/store/CURRENT"
    refuses "it has tables but no CURRENT"
    rm -rf "$data" && cp -a "$T/good" "$data"
    echo nonsense >"$data/store/CURRENT"
    refuses "cannot open the data folder"
    rm -rf "$data" && cp -a "$T/good" "$data"
    sed -i 's/^id = 1/&\nfeature_level = 1/' "$T/1/conf"
    refuses_tree "a newer quorumd is needed"
    sed -i '/^feature_level/d' "$T/1/conf"
    start_replica 1
    ctl 1 --timeout 20 create /later x
    kill "${PIDS[1]}"
    wait "${PIDS[1]}"
    rm -rf "$data/log" && cp -a "$T/good/log" "$data/log"
    refuses_tree "do not match"
}

@test "--check refuses addresses that are in use, are not local or cannot be created" {
    write_configs 1
    sed -i "s|^\[members\]|peer_listen = 127.0.0.1:${PEER_PORTS[1]}\n&|" "$T/1/conf"
    in_background python3 -c '
import socket, sys
s = [socket.create_server(("127.0.0.1", int(p)), reuse_port=False) for p in sys.argv[2:]]
u = socket.socket(socket.AF_UNIX)
u.bind(sys.argv[1])
u.listen()
open(sys.argv[1] + ".ready", "w")
while True: u.accept()' "$T/taken" "${CLIENT_PORTS[1]}" "${PEER_PORTS[1]}"
    wait_for 10 [ -e "$T/taken.ready" ]
    refuses "cannot listen on 127.0.0.1:${CLIENT_PORTS[1]}: Address already in use"
    sed -i "s|^listen = .*|listen = none|" "$T/1/conf"
    refuses "cannot listen on 127.0.0.1:${PEER_PORTS[1]}: Address already in use"
    with peer_listen 192.0.2.1:2888
    refuses "Cannot assign requested address" "$T/bad"
    with peer_listen no-such-host.invalid
    refuses "cannot listen on no-such-host.invalid:2888: " "$T/bad"
    with socket "$T/taken"
    refuses "taken: Address already in use" "$T/bad"
    with socket "$T/key"
    refuses "key: File exists" "$T/bad"
    with socket "$T/none/none/sock"
    refuses "sock: No such file or directory" "$T/bad"
}

@test "--check refuses two listen addresses that overlap, also while the replica runs" {
    start_ensemble 1
    local port=${CLIENT_PORTS[1]} line
    sed "1i listen = 127.0.0.2:$port" "$T/1/conf" >"$T/bad"
    quorumd --config "$T/bad" --check
    sed "1i listen = 0.0.0.0:$port" "$T/1/conf" >"$T/bad"
    run quorumd --config "$T/bad" --check
    [[ $status -eq 1 && $output == *"listen has this port on 0.0.0.0"* ]]
    stop_replica 1
    refuses "listen has this port on 0.0.0.0" "$T/bad"
    for line in "peer_listen = 0.0.0.0:$port" "http = 0.0.0.0:$port" "http = 127.0.0.1:$port"; do
        sed "/^http/d; 1a $line" "$T/1/conf" >"$T/bad"
        refuses "(${line%% *}): listen has this port on 127.0.0.1" "$T/bad"
    done
}

# Runs --check without a network, so that no name server is asked.
check_offline() { unshare -n sh -c 'ip link set lo up && exec "$@"' - "$QUORUMFS_BIN/quorumd" --check --config "$1"; }

@test "a member's name that does not resolve is an error before the first start, and a warning later" {
    unshare -n true || skip "needs a network namespace"
    write_configs 1
    { cat "$T/1/conf" && echo "2 = no-such-host.invalid:2888"; } >"$T/bad"
    run check_offline "$T/bad"
    [[ $status -eq 1 && $output == *"member 2: cannot resolve no-such-host.invalid"* ]]
    start_replicas
    stop_replica 1
    run check_offline "$T/bad"
    [[ $status -eq 0 && $output == *"level=warn"*"cannot resolve no-such-host.invalid"* ]]
}

@test "--check finds the files that the calling user cannot read or write" {
    write_configs 1
    AS=(setpriv --reuid=65534 --regid=65534 --clear-groups)
    "${AS[@]}" test -x "$QUORUMFS_BIN/quorumd" || skip "nobody cannot run the programs where they lie"
    chmod 755 "$T"
    sed -i '/^key_file/d' "$T/1/conf"
    refuses "cannot make $T/1/data: Permission denied"
    mkdir -m 755 "$T/1/data"
    refuses "cannot write $T/1/data/lock: Permission denied"
    chown 65534 "$T/1/data"
    refuses "cannot listen on $T/1/sock: Permission denied"
    with socket none
    quorumd --config "$T/bad" --check
    "$QUORUMFS_BIN/quorumctl" ca server db1 -d "$T" | cat - "$T/bad" >"$T/tls"
    refuses "db1.key: cannot read a private key that matches the certificate: Permission denied" "$T/tls"
    rm "$T/ca.pem"
    chown 65534 "$T/db1.key"
    refuses "ca.pem: cannot read any certificates: No such file" "$T/tls"
}

@test "--check beside a running replica accepts that replica's addresses and refuses those of others" {
    start_ensemble 3
    local i
    for i in 1 2 3; do
        run quorumd --config "$T/$i/conf" --check
        [ "$status" -eq 0 ]
        [[ "$output" == *"the replica runs"* ]]
    done
    with listen "127.0.0.1:${CLIENT_PORTS[2]}"
    run quorumd --config "$T/bad" --check
    [ "$status" -eq 1 ]
    [[ "$output" == *"Address already in use"* ]]
    with socket "$T/2/sock"
    run quorumd --config "$T/bad" --check
    [ "$status" -eq 1 ]
    ctl 1 create /still x
    stop_replica 1
    truncate -s 0 "$T/1/data/log/vote"
    refuses "has lost its vote"
}
