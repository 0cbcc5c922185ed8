# SPDX-License-Identifier: Apache-2.0
#
# quorumctl lock and flock(1) on mounts share one lock and one queue.

load ../lib/mounts
load ../lib/programs

setup()
{
    mounts_setup
    : >"$A/file"
    wait_for 5 test -e "$B/file"
}

# locks PATH COMMAND...: runs `quorumctl lock` on a path in a mount.
locks() { "$QUORUMFS_BIN/quorumctl" lock "$@"; }

is_refused() { ! locks --nowait "$@" -- true; }

@test "quorumctl lock and flock exclude each other, as writers and as readers" {
    hold "$T/in" lock /file --
    is_locked "$A/file"
    is_locked -s "$B/file"
    kill -9 $!
    wait_for 1 flock -n "$B/file" true
    in_background flock "$A/file" sh -c 'echo >"$0"; exec sleep 1000' "$T/in2"
    local holder=$!
    wait_for 10 test -s "$T/in2"
    is_refused "$B/file"
    is_refused --shared "$B/file"
    is_refused "$A/file"
    kill_all "$holder"
    wait_for 1 locks --nowait "$B/file" -- true
    hold "$T/in3" lock -s /file --
    flock -n -s "$B/file" true
    is_locked "$A/file"
}

# Kills flock(1) and its children, which share the lock.
kill_all() { kill -9 "$1" $(pgrep -P "$1"); }

@test "quorumctl lock and flock wait in one queue" {
    hold "$T/in" lock /file --
    local holder=$! pids=() i
    for i in 1 2 3 4 5 6; do
        case $((i % 3)) in
        0) in_background flock "$A/file" sh -c 'echo "$0" >>"$1"' "$i" "$T/order" ;;
        1) in_background flock "$B/file" sh -c 'echo "$0" >>"$1"' "$i" "$T/order" ;;
        2) in_background locks "$B/file" -- sh -c 'echo "$0" >>"$1"' "$i" "$T/order" ;;
        esac
        pids+=($!)
        wait_for 10 waiters $((i + 1))
    done
    kill "$holder"
    wait "${pids[@]}"
    has "$T/order" {1..6}
}

@test "the program gets the same fence as the mounts show" {
    locks "$A/file" -- sh -c 'echo "$QUORUMFS_LOCK $QUORUMFS_FENCE"
        sync "$0"
        getfattr --absolute-names --only-values -n user.znode.fence "$0"' "$B/file" >"$T/out"
    [ "$(cat "$T/out")" = "/file $(tail -n 1 "$T/out")
$(tail -n 1 "$T/out")" ]
}

@test "a counter under both quorumctl lock and flock stays exact when a holder or a replica is killed" {
    local turn='sync "$0"; n=$(cat "$0"); echo $((n + 1)) >"$0.new" && mv "$0.new" "$0" && echo "$1" >>"$2"'
    local round pids i mount
    mkdir "$A/lock" && echo 0 >"$A/counter"
    : >"$A/lock/l"
    wait_for 5 test -e "$B/lock/l"
    for round in 1 2 3 4; do
        pids=()
        for i in 1 2 3 4; do
            mount=$(mount_of "$i")
            if [ "$i" -le 2 ]; then
                in_background flock "$mount/lock/l" sh -c "$turn" "$mount/counter" "$i" "$T/done"
            else
                in_background locks "$mount/lock/l" -- sh -c "$turn" "$mount/counter" "$i" "$T/done"
            fi
            pids+=($!)
        done
        [ "$round" -ne 2 ] || kill -9 "${pids[3]}"
        [ "$round" -ne 3 ] || kill_replica 3
        for i in "${pids[@]}"; do
            wait "$i" || true
        done
    done
    # A killed process may have incremented the counter without recording that in $T/done.
    sync "$A/counter"
    [ "$(cat "$A/counter")" -ge "$(wc -l <"$T/done")" ]
    [ "$(cat "$A/counter")" -le $(($(wc -l <"$T/done") + 1)) ]
    [ "$(wc -l <"$T/done")" -ge 15 ]
}

# query FILTER: applies a jq filter to the output of `quorumctl locks` for the file.
query() { "$QUORUMFS_BIN/quorumctl" --json locks "$A/file" | jq -r "$1"; }

has_locks() { "$QUORUMFS_BIN/quorumctl" locks "$A/file" | prints "$1" grep -cE '^(holds|waits) '; }

@test "quorumctl locks lists holders and waiters of every kind of lock, with host and time" {
    local host begin
    host=$(hostname)
    begin=$(date +%s%N)
    in_background flock --no-fork "$A/file" sleep 1000
    local holder=$!
    wait_for 10 has_locks 1
    under lock /file -- true
    wait_for 10 has_locks 2
    in_background flock "$B/file" true
    wait_for 10 has_locks 3
    [ "$(query '.locks | map("\(.state) \(.kind) \(.host) \(.program)") | join(",")')" = \
        "holds flock $host flock,waits flock $host quorumctl,waits flock $host flock" ]
    [ "$(query '.locks[0].pid')" -eq "$holder" ]
    [ "$(query '.locks | map("\(.uid) \(.command)") | join(",")')" = "$UID sleep,$UID null,$UID true" ]
    query '.locks[].since_ns' | while read -r since; do
        ((since >= begin - 1000000000 && since <= $(date +%s%N)))
    done
    # Also check the listing of an fcntl lock, and of a directory that serves as a lock.
    start_python <<<"fcntl.lockf(os.open(f'{B}/file', O_RDWR), LOCK_EX, 10, 5); time.sleep(1000)"
    local other=$!
    wait_for 10 has_locks 4
    "$QUORUMFS_BIN/quorumctl" locks "$A/file" | grep -E "^holds +fcntl +write +20..-.* $host $other python3 .bytes 5 to 14.$"
    mkdir "$B/lock"
    "$QUORUMFS_BIN/quorumctl" locks "$B/lock" | grep -E "^made +node .* $host [0-9]+ mkdir$"
    # A client without read permission is refused.
    chmod 600 "$A/file"
    run -1 "$QUORUMFS_BIN/quorumctl" --server "127.0.0.1:${CLIENT_PORTS[1]}" locks /file
    [[ $output == *"(ACCESS)" ]]
}

# bats test_tags=large
@test "quorumctl lock and elect fail while a job holds the name by mkdir, O_EXCL or a symlink, and leave nothing behind" {
    local name
    ctl 1 create --lifetime lock /locks
    sync "$A"
    in_background setsid sh -c 'cd "$0" && mkdir dir && set -C && : >file && ln -s 4711 link && exec sleep 1000' "$A/locks"
    wait_for 10 test -L "$B/locks/link"
    for name in dir file link; do
        run -122 locks -w 600 "$B/locks/$name" -- true
        [[ $output == *"/locks/$name: a job holds this name as its lock"* ]]
    done
    run -122 "$QUORUMFS_BIN/quorumctl" elect "$B/locks/dir" -- true
    sync "$B"
    prints $'dir\nfile\nlink' ls "$B/locks"
}
