#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What quorumctl shows to a user who cannot read the mount's key (docs/using/security.md, "Users without the key"). SEEDS='n ...' tries
# other random trees.

load ../lib/mounts

own_replicas

: "${SEEDS:=3}"

# start [REPLICAS]: mounts the tree at $A with a key. Its directory /team has a history.
start()
{
    umask 022
    REPLICAS='' start_ensemble "${1:-1}"
    cp "$QUORUMFS_BIN/quorumctl" "$BATS_TEST_DIRNAME"/{../mount/callers,keyless}.py "$T" # The users may be unable to reach the sources.
    wait_for 20 ctl 1 history --create /team
    ctl 1 key add a --output "$T/a.key"
    SERVER=127.0.0.1:${CLIENT_PORTS[1]}
    mount_with a -o "key=$T/a.key" "$SERVER"
}

user() { as "${AS_UID:-1000}" "$T/quorumctl" "$@"; }
now() { sync "$A" && ctl 1 sync; }

@test "on a replica's host, a user restores by the path in the mount, unless its key sees another root" {
    start
    ctl 1 key add b --path /team --output "$T/b.key"
    mount_with b -o "key=$T/a.key" "unix:$T/1/sock"
    mount_with c -o "key=$T/b.key" "unix:$T/1/sock"
    chmod 755 "$T/1"
    install -d -o 1000 "$A/team/deep"
    echo one | as 1000 tee "$A/team/deep/notes"
    echo one >"$A/team/roots"
    zxid=$(now)
    rm "$A/team/deep/notes" "$A/team/roots"
    now
    fails_with 'use sudo or --key' user restore --at "$zxid" "$T/c/deep/notes"
    fails_with '(ACCESS)' user restore --at "$zxid" "$T/b/team/roots"
    user restore --missing --at "$zxid" "$T/b/team/deep"
    prints one ctl 1 get /team/deep/notes
    mount_with d -o "key=$T/a.key" "unix:$T/1/sock,/team"
    ctl 1 set /team/deep/notes two
    user restore --at "$zxid" "$T/d/deep/notes"
    prints one ctl 1 get /team/deep/notes
}

@test "a user finds the holders of locks at any depth and the writer of a file, and gets its earlier version back" {
    start
    ctl 1 create --lifetime lock /locks
    install -d -o 1000 "$A/team/deep"
    mkdir -m 700 "$A/closed"
    echo one | as 1000 tee "$A/team/deep/notes"
    zxid=$(now)
    echo two >"$A/team/deep/notes"
    mkdir "$A/locks/job"
    held() { flock "$A/team/deep/held" flock "$A/closed/held" "$@" --json locks -r "$A" | jq -r '[.entries[].name] | join(" ")'; }
    prints 'closed/held locks/job team/deep/held' held "$T/quorumctl"
    prints 'locks/job team/deep/held' held setpriv --reuid 1000 "$T/quorumctl"
    user log "$A/team/deep/notes" | grep ' 1000 tee '
    run -1 user diff --at "$zxid" "$A/team"
    [[ $output == *-one*+two* ]]
    fails_with 'use sudo or --key, or in a mount: cp from' user restore --at "$zxid" "$A/team/deep/notes"
    as 1000 cp "$A/team/.quorumfs/at/$zxid/deep/notes" "$A/team/deep"
    prints one user get "$A/team/deep/notes"
}

# bats file_tags=large

@test "on random trees the commands show what the kernel shows, in the present and the past" {
    start
    mkdir "$A/team/top"
    mount_with sub -o "key=$T/a.key" "$SERVER,/team/top"
    mount_other bind --bind "$A/team/top"
    rm "$T/a.key" # Root without capabilities could read it.
    cd "$T"
    for seed in $SEEDS; do
        echo "seed $seed"
        python3 -S keyless.py "$seed"
    done
}

@test "each command that needs the key names sudo, and changes nothing" {
    start
    install -o 1000 /dev/null "$A/team/f"
    zxid=$(now)
    cd "$A/team"
    for command in 'set f x' 'create g' 'rm f' 'mv f g' 'put /etc/passwd f' 'watch f' 'acl -d f' 'quota -n 1 .' 'history --forget .' \
        'rollout only x .' 'rollout wait --undo .' "deploy --at $zxid ." '--mount . '{hosts,members,verify,slow,'key ls','session ls'}; do
        # shellcheck disable=SC2086 # a list of words
        fails_with 'use sudo' user $command
    done
    "$T/quorumctl" diff --at "$zxid" .
    cd /
}

@test "a closed history hides its past and its log, and a directory that cannot be searched its data" {
    start
    echo old >"$A/team/f"
    ctl 1 set /team data
    zxid=$(now)
    echo new >"$A/team/f"
    prints old user get --at "$zxid" "$A/team/f"
    prints data user get "$A/team"
    chmod 744 "$A/team"
    fails_with 'Permission denied' as 1000 cat "$A/team/.quorumfs/at/$zxid/f"
    fails_with '(ACCESS)' user get --at "$zxid" "$A/team/f"
    fails_with '(ACCESS)' user log "$A/team"
    fails_with '(ACCESS)' user get "$A/team"
}

@test "a directory that allows only search keeps the names of its subdirectories out of log and rollout status" {
    start
    mkdir -m 711 "$A/team/homes"
    install -D /dev/null "$A/team/homes/SECRET/file"
    mv "$A/team/homes/SECRET/file" "$A/team/moved"
    in_background "$T/quorumctl" watch -r --exec true "$A/team/homes/SECRET"
    user rollout wait -w 60 "$A/team/homes/SECRET"
    user log "$A/team/homes/SECRET" | grep file
    run -0 user log --all "$A/team"
    [[ $output == *moved* && $output != *SECRET* ]]
    run -4 user rollout status "$A/team"
    [[ $output != *SECRET* ]]
}

@test "a read-only mount of one directory shows large files and listings, but no name outside" {
    start
    mount_other local -t tmpfs tmpfs
    touch "$T/local/$(printf '%0240d' 0)"{1..600}
    for dir in {1..12}; do # Together their listings are more than a relay holds.
        ctl 1 put -r "$T/local" "/team/$dir" >/dev/null
    done
    user diff --at "$(now)" "$A/team"
    user locks -r "$A/team/1"
    head -c 5M /dev/urandom >"$A/team/outside"
    mv "$A/team/outside" "$A/team/1/large"
    ctl 1 key add narrow --read-only --path /team --output "$T/narrow.key"
    mount_with sub -o "key=$T/narrow.key" "$SERVER,/team/1"
    user get "$T/sub/large" | cmp - "$A/team/1/large"
    run -0 user log "$T/sub/large"
    [[ $output == *large*created* && $output != *outside* ]]
    user history "$T/sub"
    user --mount "$T/sub" status
    fails_with '(ACCESS)' user --mount "$T/sub" ls /team
    mount_other ro --bind -o ro "$A/team"
    fails_with 'a read-only bind mount passes on no requests; use sudo' user ls "$T/ro"
}

@test "the output of a failed check is only for users who may read all files, although the agent has the mount's key" {
    start
    install -m 600 -o 1001 /etc/passwd "$A/team/private"
    now
    in_background "$T/quorumctl" watch -r --check 'echo SECRET; false' --exec true "$A/team"
    AS_UID=1001 run -3 user rollout wait -w 60 "$A/team"
    [[ $output == *SECRET* ]]
    for uid in 1000 65534; do
        AS_UID=$uid run -3 user rollout status "$A/team"
        [[ $output == *'output is hidden'* && $output != *SECRET* ]]
    done
}

@test "status names no address, and says why the mount does not work" {
    start 2
    wait_for 30 user --mount "$A" status
    kill -STOP "${MOUNT_PIDS[a]}"
    # The leak check would wait for the thread that the frozen mount holds.
    ASAN_OPTIONS=detect_leaks=0 run user --timeout 1 --mount "$A" status
    kill -CONT "${MOUNT_PIDS[a]}"
    [[ $status == 1 && $output == *'its program does not answer'* ]]
    kill_replica 2
    wait_for 30 is_figure "$A" state 'no leader'
    run -1 user --mount "$A" status
    [[ $output == *'member 2 is unreachable'*'has no leader'* && $output != *127.0.0.1* ]]
    kill_replica 1
    wait_for 30 is_figure "$A" state 'no replica'
    fails_with 'no replica answers' user --mount "$A" status
    fails_with 'no replica answers' user --timeout 5 ls "$A"
}
