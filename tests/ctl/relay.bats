#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # inner shells expand these
#
# quorumctl lock, run and elect for a user who sees a mount, but has neither its key nor a network.

load ../lib/mounts
load ../lib/programs

# $K is a mount with a key. User 1000 owns $K/team, and can only read $K/roots.
setup()
{
    join_replicas
    export_folders
    KEY=host-${BATS_TEST_TMPDIR##*/}
    ctl 1 key add "$KEY" >"$T/k.key"
    chmod 600 "$T/k.key"
    mount_k
    K=$T/k
    install -d -o 1000 "$K/team" "$T/out"
    mkdir "$K/roots"
    cp "$QUORUMFS_BIN/quorumctl" "$T" # The user may be unable to reach the build.
    GUEST=(unshare --net setpriv --reuid 1000 --regid 1000 --groups 77 "$T/quorumctl")
}

mount_k()
{
    local all
    printf -v all '127.0.0.1:%s,' "${CLIENT_PORTS[@]:1}"
    mount_with k -o "key=$T/k.key,name=node1" "$@" "${all%,}"
}

# The commands then lock in sessions of their own, which pass through the relay.
refuse_locks()
{
    umount "$K"
    wait "${HOLDERS[k]}"
    mount_k -o nolock
}

guest() { "${GUEST[@]}" "$@"; }

# guest_holds ARGUMENT... : starts a program that runs until it is killed. $! is the launcher.
guest_holds()
{
    rm -f "$T/out/pid"
    in_background "${GUEST[@]}" "$@" -- sh -c 'echo "$$" >"$0"; exec sleep 1000' "$T/out/pid"
    wait_for 20 test -s "$T/out/pid"
}

is_held() { fails_with LOCKED ctl_any lock --nowait "$1" -- true; }

@test "a user without the key waits in the queue of a lock, and takes slots" {
    guest_holds lock "$K/team/l"
    local holder=$! waiter
    sync "$K"
    is_locked "$K/team/l"
    [ "$(stat -c %u:%g "$K/team/l")" = 1000:1000 ]
    ctl_any sync
    ctl_any locks /team/l | grep -E '^holds .* node1 '
    in_background "${GUEST[@]}" lock "$K/team/l" -- sh -c 'test "$QUORUMFS_FENCE" -gt 0'
    waiter=$!
    wait_for 20 waiters 2
    kill "$holder"
    ends_with 0 "$waiter"
    guest_holds lock --slots 1 "$K/team/l"
    run -122 guest lock --slots 1 --nowait "$K/team/l" -- true
    guest lock --slots 2 --nowait "$K/team/l" -- true
}

@test "run and elect work without the key, and run waits for the node of another session" {
    guest_holds run --register "$K/team/web=first"
    local first=$!
    wait_for 10 prints first ctl_any get /team/web
    run -125 guest run --session-timeout 1 --register "$K/team/web" -- true
    [[ $output == *"(EXISTS)"* ]]
    in_background "${GUEST[@]}" run --session-timeout 60 --register "$K/team/web=second" -- sleep 1000
    kill "$first"
    wait_for 20 prints second ctl_any get /team/web
    guest_holds elect "$K/team/e"
    [[ $(guest elect "$K/team/e") == "$HOSTNAME $! "* ]]
}

@test "the caller's user and groups decide, not the mount's key" {
    install -m 640 -g 77 /dev/null "$K/roots/of-group"
    install -m 600 /dev/null "$K/roots/private"
    install -D -m 666 /dev/null "$K/closed/l"
    chmod 700 "$K/closed"
    guest lock "$K/roots/of-group" -- true
    fails_with "(ACCESS)" guest lock "$K/roots/private" -- true
    fails_with "(ACCESS)" guest lock "$K/roots/new" -- true
    fails_with "(ACCESS)" guest lock "$K/closed/l" -- true
    fails_with "(ACCESS)" guest run --register "$K/roots/new" -- true
    lists "$K/roots" of-group private
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a bind mount of one directory is enough and reaches nothing else; a read-only one says why not" {
    mount_other part --bind "$K/team"
    guest lock "$T/part/l" -- true
    wait_for 10 ctl_any stat /team/l
    fails_with "(ACCESS)" guest --mount "$T/part" lock /roots -- true
    mount -o remount,bind,ro "$T/part"
    fails_with "the mount is read-only; use --key, or flock(1)" guest lock "$T/part/l" -- true
    fails_with "use --key, or read the runs in the job's file" guest once --check 1h "$T/part/l"
}

@test "a user without the key adds jobs of up to 1 MiB to a queue, in order with root's, if the modes allow it" {
    local put=("${GUEST[@]:0:9}" env PATH="$T:$PATH" "$T/work-queue.sh" put)
    cp "$BATS_TEST_DIRNAME/../../packaging/examples/work-queue.sh" "$T"
    head -c 1M /dev/urandom >"$T/data"
    "${put[@]}" "$K/team" first
    ctl_any create --sequential /team/job- second
    "${put[@]}" "$K/team" - <"$T/data"
    sync -d "$K"
    cat "$K"/team/job-* | cmp - <(printf 'first\nsecond' && cat "$T/data")
    [ "$(stat -c %u "$K"/team/job-* | xargs)" = '1000 0 1000' ]
    fails_with '(ACCESS)' "${put[@]}" "$K/roots" data
    lists "$K/roots"
}

@test "a mount without a key passes requests on when its socket is out of reach" {
    mount_tree a
    unshare --mount sh -ec 'for folder in "$SHARED"/[0-9]; do mount -t tmpfs tmpfs "$folder"; done; exec "$@"' - \
        "${GUEST[@]}" lock "$A/team/l" -- true
    wait_for 10 ctl_any stat /team/l
}

@test "in a session of its own, a lock and a place in its queue outlast the mount's replica and the mount itself" {
    refuse_locks
    guest_holds lock --session-timeout 120 "$K/team/l"
    local holder=$! waiter
    in_background "${GUEST[@]}" lock --session-timeout 120 "$K/team/l" -- true
    waiter=$!
    wait_for 20 waiters 2
    kill_replica "$(figure "$K" replica)"
    kill_mount k
    mount_k
    wait_for 20 is_held /team/l
    kill "$holder"
    ends_with 143 "$holder"
    ends_with 0 "$waiter"
}

@test "the program ends before its lock is free, although the mount is frozen" {
    refuse_locks
    guest_holds lock --session-timeout 8 "$K/team/l"
    local holder=$!
    kill -STOP "${MOUNT_PIDS[k]}"
    run ctl_any lock --wait 30 /team/l -- test ! -e "/proc/$(<"$T/out/pid")"
    kill -CONT "${MOUNT_PIDS[k]}"
    [ "$status" -eq 0 ]
    ends_with 123 "$holder"
}

@test "other bytes than frames end the relay, and the mount goes on" {
    fails_with "Broken pipe" bash -ec 'exec 3<>"$0"; while :; do printf nonsense >&3; done' "$K/.quorumfs?relay"
    guest lock "$K/team/l" -- true
}

@test "root without the capability to override modes gets no more than the modes allow" {
    local pod=(setpriv --bounding-set -all --inh-caps -all)
    install -m 600 -o 1000 /dev/null "$K/team/private"
    sync "$K/team/private"
    chown 1000 "$T/k.key"
    fails_with "Permission denied" "${pod[@]}" cat "$K/team/private"
    fails_with "(ACCESS)" "${pod[@]}" "$T/quorumctl" lock "$K/team/private" -- true
    fails_with "(ACCESS)" "${pod[@]}" "$T/quorumctl" lock "$K/team/new" -- true
    "${pod[@]}" "$T/quorumctl" lock "$K/roots/new" -- true
    rm "$T/k.key"
    "$T/quorumctl" lock "$K/team/private" -- true
}

@test "a mount whose rights the replica cannot check passes on no request of another user" {
    install -m 600 -o 65534 /dev/null "$K/of-nobody"
    mount_with anonymous "127.0.0.1:${CLIENT_PORTS[1]}"
    run -125 guest --timeout 1 lock "$T/anonymous/of-nobody" -- true
    mount_with shown -o "key=$T/k.key,uid=0" "127.0.0.1:${CLIENT_PORTS[1]}"
    fails_with "Permission denied; use --key" guest lock "$T/shown/team/l" -- true
    lists "$K/team"
}

@test "no file takes the name of the relay" {
    echo text >"$K/file"
    run -1 mv "$K/file" "$K/.quorumfs?relay"
    has "$K/file" text
    ctl_any create '/.quorumfs?relay' text
    sync "$K"
    ls -l "$K"
    [ "$(stat -c %s "$K/.quorumfs?relay")" = 0 ]
    guest lock "$K/team/l" -- true
    rm "$K/.quorumfs?relay"
    wait_for 10 fails_with "(NO_NODE)" ctl_any stat '/.quorumfs?relay'
}

@test "one user takes neither all relays nor much of the mount's memory" {
    install -d -o 1001 "$K/other"
    python3 - "$K" "$T/quorumctl" <<'END'
import os, resource, struct, subprocess, sys
mount, quorumctl = sys.argv[1:]
resource.setrlimit(resource.RLIMIT_NOFILE, (2048, 2048))
os.seteuid(1000)
relays = []
try:
    while True:
        relays.append(os.open(mount + "/.quorumfs?relay", os.O_RDWR))
except OSError as error:
    assert error.strerror == "Too many open files in system", error
unfinished_frame = b"\xd1QF\x01" + struct.pack(">I", 2 << 20) + bytes(1 << 20)
held = 0
for relay in relays[:48]:
    try:
        held += os.write(relay, unfinished_frame)
    except BrokenPipeError:
        pass
print(len(relays), "relays hold", held, "bytes")
os.seteuid(0)
subprocess.run([quorumctl, "lock", mount + "/other/l", "--", "true"], user=1001, check=True)
assert 1 << 20 < held < 40 << 20
END
}

@test "a lock outlasts the replacement of the mount's key, and the host keeps its version" {
    refuse_locks
    guest_holds lock --session-timeout 120 "$K/team/l"
    local holder=$!
    ctl_any key replace "$KEY" >"$T/k.key"
    ctl_any key retire "$KEY"
    guest lock "$K/team/other" -- true
    is_held /team/l
    guest_holds lock "$K/team/other"
    ctl_any --json hosts | jq -e --arg key "$KEY" '.hosts[] | select(.key == $key).version'
    kill "$holder"
    ends_with 143 "$holder"
}

# The count need not be exact: on a busy machine a program gives up a request for a session, which then counts too.
@test "the sessions of killed programs count against their user, and those of ended ones do not" {
    refuse_locks
    install -d -o 1001 "$K/other"
    python3 - "$K" "$T/quorumctl" <<'END'
import os, signal, subprocess, sys
from concurrent.futures import ThreadPoolExecutor
mount, quorumctl = sys.argv[1:]
command = [quorumctl, "lock", "-s", "--session-timeout", "10m", mount + "/team/l", "--", "sh", "-c", "echo $PPID; exec cat"]
def run_to_end(_):
    subprocess.run(command, user=1000, input=b"", stdout=subprocess.PIPE, check=True)
def is_killed(_):
    with subprocess.Popen(command, user=1000, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as launcher:
        said = launcher.stdout.readline()
        if b"too many sessions" in said:
            return False
        keeper = int(said)
        launcher.send_signal(signal.SIGSTOP)  # It would end the keeper's session.
        os.kill(keeper, signal.SIGKILL)
        launcher.kill()
    return True
with ThreadPoolExecutor(16) as pool:
    list(pool.map(run_to_end, range(64)))
    killed = sum(pool.map(is_killed, range(257)))
assert 256 - 64 < killed <= 256, killed
END
    as 1001 "$T/quorumctl" lock "$K/other/l" -- true
}
