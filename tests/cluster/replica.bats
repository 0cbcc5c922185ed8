#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A single replica, and the reaction of replicas to bad input of any kind.

load ../lib/cluster

@test "without a configuration quorumd runs a single replica in ./quorum-data" {
    cd "$T"
    quorumd >log 2>&1 3>&- 8>&- &
    PIDS[1]=$!
    socket=(--server "unix:$T/quorum-data/quorumd.sock")
    if ! wait_for 10 quorumctl "${socket[@]}" --timeout 1 status; then
        grep -q "cannot listen on 127.0.0.1:2181" log
        skip "port 2181 is in use"
    fi
    quorumctl "${socket[@]}" create /a "some text"
    prints "some text" quorumctl "${socket[@]}" get /a
    stop_replica 1
}

@test "acknowledged writes survive kill -9, and SIGTERM stops the daemon with status 0" {
    start_ensemble 1
    ctl 1 create /a one
    ctl 1 set /a two
    kill_replica 1
    revive 1
    [ "$(ctl 1 get /a)" = two ]
    restart_replica 1
    [ "$(ctl 1 get /a)" = two ]
}

@test "quorumd exits with status 0 on SIGINT and after --help, --version and --check" {
    start_ensemble 1
    kill -INT "${PIDS[1]}"
    exits_with 0 1
    quorumd --help
    quorumd --version
    daemon 1 --check
}

@test "quorumctl: exits with 0 on success, 1 and a one-line error on failure, 2 for wrong usage" {
    start_ensemble 1
    ctl 1 create /a
    refuses 1 'quorumctl: create /a: the node exists (EXISTS)' ctl 1 create /a
    refuses 1 'quorumctl: create /a/b/c: not a directory (NOT_DIR)' ctl 1 create -p /a/b/c
    refuses 1 'quorumctl: mv /b/a: no such node (NO_NODE)' ctl 1 mv /a /b/a
    refuses 1 'quorumctl: mv /b: no such node (NO_NODE)' ctl 1 mv /b /a
    refuses 1 'quorumctl: get a: invalid path: it must begin with /*' ctl 1 get a
    refuses 1 'quorumctl: standard output: No space left on device*' eval 'ctl 1 ls / >/dev/full'
    refuses 1 '*(NO_LEADER)*' quorumctl --server "unix:$T/none" --timeout 1 create /b
    for wrong in jump "create" "create /b x y" "ls --colour /" "--timeout soon ls /"; do
        fails 2 '*quorumctl*--help*' ctl 1 $wrong
    done
}

@test "quorumctl: concurrent runs of rm -r on one tree do not disturb each other" {
    start_ensemble 1
    fill_tree 1000
    for i in {1..8}; do
        in_background ctl 1 rm -r /fill 2>>"$T/said"
    done
    wait "${OTHERS[@]}" || true
    # The only error allowed is that another run has already removed the top directory.
    prints 'quorumctl: rm /fill: no such node (NO_NODE)' sort -u "$T/said"
    [ "$(ctl 1 ls /)" = "" ]
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "quorumctl: a change with an unknown outcome fails with TIMEOUT" {
    start_ensemble 1
    ctl 1 create /file
    # The proxy freezes the replica just before this data reaches it.
    fails 1 '*(TIMEOUT)*' python3 "$BATS_TEST_DIRNAME/../lib/hold_request.py" "$T/proxy" "$T/1/sock" marker \
        "kill -STOP ${PIDS[1]}" quorumctl --server "unix:$T/proxy" --timeout 3 set /file marker
}

@test "quorumd: exits with status 1 at the first failed disk write" {
    # A file size limit stands in for any disk error other than a full disk.
    without_signal() { echo "env --ignore-signal=XFSZ"; }
    PREFIX=without_signal start_ensemble 1
    ctl 1 create /a x
    prlimit --pid "${PIDS[1]}" --fsize=0
    not ctl 1 --timeout 1 create /b x
    exits_with 1 1
    revive 1
    [ "$(ctl 1 get /a)" = x ]
}

# start_fails STATUS PATTERN EDIT: quorumd refuses the configuration of replica 1 after this edit by sed.
start_fails()
{
    sed "$3" "$T/1/conf" >"$T/bad"
    refuses "$1" "$2" timeout 10 quorumd --config "$T/bad"
}

@test "a bad configuration gives one clear line and status 2" {
    write_configs 1
    daemon 1 --check
    start_fails 2 '*bad:2: colour: unknown key*' 's/^id = .*/&\ncolour = blue/'
    start_fails 2 '*id = one: must be a number*' 's/^id = .*/id = one/'
    start_fails 2 '*not among the [members]*' 's/^id = .*/id = 7/'
    start_fails 2 '*must be an address that clients can connect to*' '1i advertise = 0.0.0.0'
    refuses 2 '*No such file*' quorumd --config "$T/nothing"
    chmod 644 "$T/key"
    refuses 2 '*lets other users access it*' daemon 1
    fails 2 '*quorumd --help*' daemon 1 more
    fails 2 '*quorumd --help*' daemon 1 --colour
}

@test "a port in use, a folder in use or an unwritable folder gives one line and status 1" {
    needs_namespaces
    start_ensemble 1
    mkdir "$T/2" "$T/3" "$T/ro"
    echo file >"$T/plain"
    mount -t tmpfs -o ro none "$T/ro"
    DISKS+=("$T/ro")
    free="s|:${CLIENT_PORTS[1]}|:$(free_ports 1)|; s|/1/sock|/x.sock|"
    start_fails 1 "*cannot listen on 127.0.0.1:${CLIENT_PORTS[1]}*" 's|/1/data|/2/data|; s|/1/sock|/2/sock|'
    start_fails 1 '*in use by another replica*' "$free"
    start_fails 1 "*cannot listen on $T/plain: File exists*" "s|/1/data|/3/data|; s|/1/sock|/plain|; $free"
    prints file cat "$T/plain"
    start_fails 1 '*Not a directory*' "$free; s|/1/data|/plain/data|"
    start_fails 1 '*Read-only file system*' "$free; s|/1/data|/ro/data|"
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
    seed=$RANDOM
    echo "seeds from $seed"
    for i in 1 2 3; do
        "$QUORUMFS_TESTS/cluster/strange_client" "unix:$T/$i/sock" $((seed + i)) 300
        "$QUORUMFS_TESTS/cluster/strange_client" "127.0.0.1:${CLIENT_PORTS[i]}" $((seed + 10 + i)) 150
    done
    for i in 1 2 3; do
        kill -0 "${PIDS[i]}"
    done
    wait_for 20 agree
    [ "$(applied 1)" -gt 500 ]
    # The replicas also agree after they replay their logs.
    end_replicas
    revive 1 2 3
    wait_for 20 agree
}

copy_whole()
{
    rm -rf "$T/1/data"
    cp -a --sparse=always "$T/whole" "$T/1/data"
}

@test "a replica recovers from a truncated last group, and refuses to start after a flipped bit in any group" {
    SETTINGS=$SMALL_SEGMENTS start_ensemble 1
    create_texts 1 6
    kill_replica 1
    log=$(echo "$T"/1/data/log/*.log)
    end=$(written_bytes "$log")
    mv "$T/1/data" "$T/whole"
    for cut in 1 9 30; do
        copy_whole
        truncate -s $((end - cut)) "$log"
        : >"$T/1/log"
        revive 1
        has_logged 1 torn_group_dropped
        for i in 1 2 3 4 5; do
            prints "text $i" ctl 1 get "/n$i"
        done
        ctl 1 create /after "cut $cut"
        kill_replica 1
    done
    for at in $((end - 1)) $((end - 400)) $((end / 2)); do
        copy_whole
        flip_bit "$log" "$at"
        refuses 1 '*offset*after entry*' daemon 1
        matches "$stderr" "*$log*"
    done
    # --recover-alone drops the damaged part and keeps all earlier entries.
    daemon 1 --recover-alone --yes | grep "The log was damaged"
    revive 1
    prints $'n1\nn2*' ctl 1 ls /
    ctl 1 create /after
}

@test "a log that is damaged before the applied index is discarded, and the tree stays whole" {
    SETTINGS=$SMALL_SEGMENTS start_ensemble 1
    create_texts 1 3
    stop_replica 1
    flip_bit "$(ls "$T"/1/data/log/*.log)" $((2 * 512 + 40))
    daemon 1 --recover-alone --yes 2>&1 | grep event=log_damaged
    revive 1
    [ "$(ctl 1 get /n3)" = "text 3" ]
    ctl 1 create /after
}

@test "a replica with 100,000 nodes needs less than a second of processor time for its start" {
    [ -z "${QUORUMFS_SAN:-}" ] || skip "sanitizers are slow"
    start_ensemble 1
    fill_tree 100000
    for end in stop_replica kill_replica; do
        "$end" 1
        revive 1
        [ "$(processor_ms "${PIDS[1]}")" -lt 1000 ]
        [ "$(ctl 1 get /fill/000099/000999 | wc -c)" -eq 100 ]
    done
    gives '.nodes >= 100000' ctl 1 status --json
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
    give_http_ports 1
    SETTINGS='zk_words = envi' write_configs 1
    PREFIX=with_names start_replicas
    curl -fsS -m 10 -o /dev/null "http://${HTTP[1]}/metrics"
    exec 7<>"/dev/tcp/127.0.0.1/${CLIENT_PORTS[1]}"
    printf envi >&7
    grep -x user.name=somebody <&7
    [ "$(grep -c 'the name service is asked' "$T/1/log")" -eq 1 ]
}

@test "create --lifetime makes a directory for locks, or nothing" {
    start_ensemble 1
    prints /app/locks ctl 1 create --parents --lifetime lock --mode 1777 /app/locks
    gives '.lifetime == "lock" and .kind == "dir"' ctl 1 --json stat /app/locks
    gives '.stat.lifetime == "job"' ctl 1 --json create --lifetime job /jobs
    fails 1 '*EXISTS*' ctl 1 create --lifetime lock /jobs
    gives '.lifetime == "job"' ctl 1 --json stat /jobs
    fails 2 "*'locks' is not a lifetime*" ctl 1 create --lifetime locks /other
    fails 2 '*ordinary directory*' ctl 1 create --lifetime lock --ephemeral /other
}
