# shellcheck shell=bash disable=SC2030,SC2031,SC2153
# SPDX-License-Identifier: Apache-2.0
#
# A single replica, and the reaction of replicas to bad input of any kind.

load ../lib/ensemble

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

QUORUMD=$QUORUMFS_BIN/quorumd

# expect STATUS TEXT COMMAND...
expect()
{
    local wanted=$1 text=$2
    shift 2
    run timeout 10 "$@"
    printf 'status %s: %s\n' "$status" "$output"
    [ "$status" -eq "$wanted" ] && [ "${#lines[@]}" -eq 1 ] && [[ $output == *"$text"* ]]
}

@test "without a configuration quorumd runs a single replica in ./quorum-data" {
    cd "$T"
    # The default port may be in use by others: only the socket is tried then.
    "$QUORUMD" >log 2>&1 3>&- 8>&- &
    PIDS[1]=$!
    if ! wait_for 10 "$QUORUMFS_BIN/quorumctl" --timeout 1 --server "unix:$T/quorum-data/quorumd.sock" status; then
        grep -q "cannot listen on 127.0.0.1:2181" log
        skip "port 2181 is in use"
    fi
    run "$QUORUMFS_BIN/quorumctl" --server "unix:$T/quorum-data/quorumd.sock" create /a "some text"
    [ "$status" -eq 0 ]
    run "$QUORUMFS_BIN/quorumctl" --server "unix:$T/quorum-data/quorumd.sock" get /a
    [ "$output" = "some text" ]
    kill "${PIDS[1]}"
    wait "${PIDS[1]}"
}

@test "acknowledged writes survive kill -9, and SIGTERM stops the daemon with status 0" {
    start_ensemble 1
    ctl 1 create /a one
    ctl 1 set /a two
    kill_replica 1
    start_replica 1
    wait_for 10 serves 1
    [ "$(ctl 1 get /a)" = two ]
    stop_replica 1
    start_replica 1
    wait_for 10 serves 1
    [ "$(ctl 1 get /a)" = two ]
}

@test "quorumd exits with status 0 on SIGINT and after --help, --version and --check" {
    start_ensemble 1
    kill -INT "${PIDS[1]}"
    wait "${PIDS[1]}"
    local wanted
    for wanted in --help --version "--config $T/1/conf --check"; do
        # shellcheck disable=SC2086 # words are wanted
        run "$QUORUMD" $wanted
        [ "$status" -eq 0 ]
    done
}

@test "quorumctl: exits with 0 on success, 1 and a one-line error on failure, 2 for wrong usage" {
    start_ensemble 1
    local quorumctl=("$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock")
    "${quorumctl[@]}" create /a
    expect 1 "quorumctl: create /a: the node exists (EXISTS)" "${quorumctl[@]}" create /a
    expect 1 "quorumctl: create /a/b/c: not a directory (NOT_DIR)" "${quorumctl[@]}" create -p /a/b/c
    expect 1 "quorumctl: mv /b/a: no such node (NO_NODE)" "${quorumctl[@]}" mv /a /b/a
    expect 1 "quorumctl: mv /b: no such node (NO_NODE)" "${quorumctl[@]}" mv /b /a
    expect 1 "quorumctl: get a: invalid path: it must begin with /" "${quorumctl[@]}" get a
    expect 1 "quorumctl: standard output: No space left on device" \
        sh -c '"$@" >/dev/full' full "${quorumctl[@]}" ls /
    expect 1 "(NO_LEADER)" "$QUORUMFS_BIN/quorumctl" --server "unix:$T/none" --timeout 1 create /b
    local wrong
    for wrong in jump "create" "create /b x y" "ls --colour /" "--timeout soon ls /"; do
        # shellcheck disable=SC2086 # words are wanted
        run "${quorumctl[@]}" $wrong
        [ "$status" -eq 2 ]
        [[ $output == *"quorumctl"*"--help"* ]]
    done
}

@test "quorumctl: concurrent runs of rm -r on one tree do not disturb each other" {
    local i pids=()
    start_ensemble 1
    "$QUORUMFS_TESTS/bench/bench_native" fill --server "unix:$T/1/sock" --nodes 1000
    for i in {1..8}; do
        in_background ctl 1 rm -r /fill 2>>"$T/said"
        pids+=($!)
    done
    wait "${pids[@]}" || true
    # The only error allowed is that another run has already removed the top directory.
    sort "$T/said" | uniq -c >&2
    [ "$(sort -u "$T/said")" = "quorumctl: rm /fill: no such node (NO_NODE)" ]
    [ "$(ctl 1 ls /)" = "" ]
}

@test "quorumctl: a change with an unknown outcome fails with TIMEOUT" {
    SETTINGS='feature_level = 11' start_ensemble 1 # rm -r then needs an entry for each node, and takes long enough
    local status=0
    "$QUORUMFS_TESTS/bench/bench_native" fill --server "unix:$T/1/sock" --nodes 20000 --outstanding 256
    ctl 1 --timeout 3 rm -r /fill >"$T/out" 2>"$T/err" 3>&- &
    OTHERS+=($!)
    some_are_gone() { [ "$(ctl 1 --json stat /fill | jq .children)" -lt 20 ]; }
    wait_for 10 some_are_gone
    kill -STOP "${PIDS[1]}"
    wait $! || status=$?
    kill -CONT "${PIDS[1]}"
    cat "$T/err" >&2
    [ "$status" -eq 1 ]
    grep -q "(TIMEOUT)" "$T/err"
}

@test "quorumd: exits with status 1 at the first failed disk write" {
    # A file size limit stands in for any disk error other than a full disk.
    without_signal() { echo "env --ignore-signal=XFSZ"; }
    PREFIX=without_signal start_ensemble 1
    ctl 1 create /a x
    prlimit --pid "${PIDS[1]}" --fsize=0
    ctl 1 --timeout 1 create /b x && return 1
    local status=0
    wait "${PIDS[1]}" || status=$?
    [ "$status" -eq 1 ]
    start_replica 1
    wait_for 20 serves 1
    [ "$(ctl 1 get /a)" = x ]
}

@test "a bad configuration gives one clear line and status 2" {
    write_configs 1
    local conf=$T/1/conf
    "$QUORUMD" --config "$conf" --check
    sed 's/^id = .*/&\ncolour = blue/' "$conf" >"$T/bad"
    expect 2 "bad:2: colour = blue: unknown key" "$QUORUMD" --config "$T/bad"
    sed 's/^id = .*/id = one/' "$conf" >"$T/bad"
    expect 2 "id = one: must be a number" "$QUORUMD" --config "$T/bad"
    sed 's/^id = .*/id = 7/' "$conf" >"$T/bad"
    expect 2 "not among the [members]" "$QUORUMD" --config "$T/bad"
    sed 's/^id = .*/&\nadvertise = 0.0.0.0/' "$conf" >"$T/bad"
    expect 2 "must be an address that clients can connect to" "$QUORUMD" --config "$T/bad"
    expect 2 "No such file" "$QUORUMD" --config "$T/nothing"
    chmod 644 "$T/key"
    expect 2 "lets other users access it" "$QUORUMD" --config "$conf"
    for wrong in more --colour; do
        run "$QUORUMD" --config "$conf" $wrong
        [ "$status" -eq 2 ]
        [[ $output == *"quorumd --help"* ]]
    done
}

@test "a port in use, a folder in use or an unwritable folder gives one line and status 1" {
    start_ensemble 1
    mkdir "$T/2" "$T/3"
    sed "s|/1/data|/2/data|; s|/1/sock|/2/sock|" "$T/1/conf" >"$T/taken"
    expect 1 "cannot listen on 127.0.0.1:${CLIENT_PORTS[1]}" "$QUORUMD" --config "$T/taken"
    local ports
    read -ra ports <<<"$(free_ports 2)"
    sed "s|:${CLIENT_PORTS[1]}|:${ports[0]}|; s|/1/sock|/x.sock|" "$T/1/conf" >"$T/used"
    expect 1 "in use by another replica" "$QUORUMD" --config "$T/used"
    sed "s|/1/data|/3/data|; s|/1/sock|/plain|; s|:${CLIENT_PORTS[1]}|:${ports[0]}|" \
        "$T/1/conf" >"$T/socket"
    echo file >"$T/plain"
    expect 1 "cannot listen on $T/plain: File exists" "$QUORUMD" --config "$T/socket"
    [ "$(cat "$T/plain")" = file ]
    sed "s|:${CLIENT_PORTS[1]}|:${ports[0]}|; s|/1/sock|/x.sock|; s|$T/1/data|$T/plain/data|" \
        "$T/1/conf" >"$T/unwritable"
    expect 1 "Not a directory" "$QUORUMD" --config "$T/unwritable"
    mkdir "$T/ro"
    mount -t tmpfs -o ro none "$T/ro"
    sed "s|:${CLIENT_PORTS[1]}|:${ports[0]}|; s|/1/sock|/x.sock|; s|$T/1/data|$T/ro/data|" \
        "$T/1/conf" >"$T/unwritable"
    expect 1 "Read-only file system" "$QUORUMD" --config "$T/unwritable" || {
        umount "$T/ro"
        false
    }
    umount "$T/ro"
    wait_for 5 serves 1
}

@test "bad bytes on every port close that connection with one log line and nothing else" {
    start_ensemble 3
    ctl 1 create /a x
    python3 "$BATS_TEST_DIRNAME/bad_bytes.py" "$QUORUMFS_TESTS/cluster/make_frame" \
        "127.0.0.1:${CLIENT_PORTS[2]}" "$T/2/sock" "127.0.0.1:${PEER_PORTS[2]}" "$T/2/log"
    kill -0 "${PIDS[2]}"
    [ "$(ctl 2 get /a)" = x ]
    ctl 2 set /a y
}

# Prints a one-line summary of the tree of replica I.
summary()
{
    ctl "$1" --timeout 5 status | grep -E '^(applied index|nodes|data bytes|sessions) ' | xargs
}

agree()
{
    local first
    first=$(summary 1)
    [ "$(summary 2)" = "$first" ] && [ "$(summary 3)" = "$first" ]
}

@test "well-formed but unusual messages crash no replica, and the replicas still agree" {
    start_ensemble 3
    local i seed=$RANDOM
    echo "seeds from $seed"
    for i in 1 2 3; do
        "$QUORUMFS_TESTS/cluster/strange_client" "unix:$T/$i/sock" $((seed + i)) 1000
        "$QUORUMFS_TESTS/cluster/strange_client" "127.0.0.1:${CLIENT_PORTS[i]}" \
            $((seed + 10 + i)) 500
    done
    for i in 1 2 3; do
        kill -0 "${PIDS[i]}"
    done
    wait_for 20 agree
    summary 1
    [ "$(applied 1)" -gt 500 ]
    # The replicas also agree after they replay their logs.
    for i in 1 2 3; do
        kill_replica "$i"
        start_replica "$i"
    done
    for i in 1 2 3; do
        wait_for 20 serves "$i"
    done
    wait_for 20 agree
    summary 1
}

@test "a replica recovers from a truncated last group, and refuses to start after a flipped bit in any group" {
    start_ensemble 1
    # Each create makes at least one group, because it is answered before the next begins.
    for i in 1 2 3 4 5 6; do
        ctl 1 create "/n$i" "text $i"
    done
    kill_replica 1
    local log
    log=$(echo "$T"/1/data/log/*.log)
    cp -a "$T/1/data" "$T/whole"
    # Find the end of the written data; only zeros follow it.
    local end
    end=$(python3 -c 'import sys; print(len(open(sys.argv[1], "rb").read().rstrip(b"\0")))' "$log")
    for cut in 1 9 30; do
        rm -rf "$T/1/data"
        cp -a "$T/whole" "$T/1/data"
        truncate -s $((end - cut)) "$log"
        start_replica 1
        wait_for 10 serves 1
        grep -q torn_group_dropped "$T/1/log"
        for i in 1 2 3 4 5; do
            [ "$(ctl 1 get "/n$i")" = "text $i" ]
        done
        ctl 1 create /after "cut $cut"
        kill_replica 1
        : >"$T/1/log"
    done
    local at
    for at in $((end - 1)) $((end - 400)) $((end / 2)); do
        rm -rf "$T/1/data"
        cp -a "$T/whole" "$T/1/data"
        flip_bit "$log" "$at"
        run timeout 10 "$QUORUMD" --config "$T/1/conf"
        echo "$output"
        [ "$status" -eq 1 ]
        [ "${#lines[@]}" -eq 1 ]
        [[ $output == *"$log"* ]]
        [[ $output == *offset*"after entry"* ]]
    done
    # --recover-alone drops the damaged part and keeps all earlier entries.
    "$QUORUMD" --config "$T/1/conf" --recover-alone --yes
    start_replica 1
    wait_for 10 serves 1
    [[ $(ctl 1 ls / | xargs) == "n1 n2"* ]]
    ctl 1 create /after
}

@test "a log that is damaged before the applied index is discarded, and the tree stays whole" {
    start_ensemble 1
    local i
    for i in 1 2 3; do
        ctl 1 create "/n$i" "text $i"
    done
    stop_replica 1
    flip_bit "$(ls "$T"/1/data/log/*.log)" $((2 * 512 + 40))
    "$QUORUMD" --config "$T/1/conf" --recover-alone --yes | grep "The log was damaged"
    start_replica 1
    wait_for 10 serves 1
    [ "$(ctl 1 get /n3)" = "text 3" ]
    ctl 1 create /after
}

@test "an idle replica needs less than 64 MiB" {
    start_ensemble 3
    local i rss
    for i in 1 2 3; do
        rss=$(awk '/^VmRSS/ { print $2 }' "/proc/${PIDS[i]}/status")
        echo "replica $i: $rss KiB"
        [ -n "${QUORUMFS_SAN:-}" ] || [ "$rss" -lt 65536 ]
    done
}

@test "a replica with 100,000 nodes serves in less than a second after its start" {
    [ -z "${QUORUMFS_SAN:-}" ] || skip "sanitizers are slow"
    start_ensemble 1
    "$QUORUMFS_TESTS/bench/bench_native" fill --server "unix:$T/1/sock" --nodes 100000 \
        --outstanding 256
    for how in stop_replica kill_replica; do
        $how 1
        begin=$(date +%s%N)
        start_replica 1
        wait_for 10 serves 1
        took=$((($(date +%s%N) - begin) / 1000000))
        echo "$how: served after $took ms"
        [ "$took" -lt $((1000 + BUSY_MS)) ]
        [ "$(ctl 1 get /fill/000099/000999 | wc -c)" -eq 100 ]
    done
    [ "$(ctl 1 status --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["nodes"] >= 100000)')" = True ]
}

@test "metrics are served without the name service, which may take seconds" {
    cc -shared -fPIC -o "$T/names.so" -x c - <<'SOURCE'
#include <pwd.h>
#include <stdio.h>
int getpwuid_r(uid_t uid, struct passwd *user, char *bytes, size_t len, struct passwd **found)
{
    fputs("the name service is asked\n", stderr);
    *user = (struct passwd){.pw_name = "somebody", .pw_dir = "/"};
    *found = user;
    return 0;
}
SOURCE
    with_names() { echo "env LD_PRELOAD=$T/names.so"; }
    HTTP=(x "127.0.0.1:$(free_ports 1)")
    SETTINGS='zk_words = envi' write_configs 1
    PREFIX=with_names start_replicas
    curl -fsS -m 10 -o /dev/null "http://${HTTP[1]}/metrics"
    exec 7<>"/dev/tcp/127.0.0.1/${CLIENT_PORTS[1]}"
    printf envi >&7
    grep -x user.name=somebody <&7
    [ "$(grep -c 'the name service is asked' "$T/1/log")" -eq 1 ]
}
