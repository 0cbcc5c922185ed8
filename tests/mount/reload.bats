# shellcheck shell=bats disable=SC2030,SC2031 # each test has its own HOLDERS
# SPDX-License-Identifier: Apache-2.0
#
# A working mount outlives reloads and crashes on a bad day: without replicas, with a bad key or program, and with the
# host's own files in the tree.

load ../lib/mounts

own_replicas

# Prints the pid of the process that now serves $A. A trial would be the holder's second child.
server() { cut -d ' ' -f 1 "/proc/${HOLDERS[a]}/task/${HOLDERS[a]}/children"; }

logs() { [ "$(grep -c "$1" "$T/a.log")" -ge "${2:-1}" ]; }

# Starts one replica with /conf, and makes the key $T/a.key.
start()
{
    start_ensemble 1
    ctl 1 create /conf text
    wait_for 20 ctl 1 key ls # waits until the feature level supports keys
    (umask 077 && ctl 1 key add a >"$T/a.key")
    SERVER=127.0.0.1:${CLIENT_PORTS[1]}
}

@test "a reload waits for a usable key, program and ensemble, and a crash uses the old key and program" {
    start
    cp "$QUORUMFS_BIN/quorumfs" "$T/a.key" "$BATS_TEST_TMPDIR"
    ln "$BATS_TEST_TMPDIR/quorumfs" "$BATS_TEST_TMPDIR/installed"
    PROGRAM=$BATS_TEST_TMPDIR/installed mount_with a -o "key=$T/a.key" "$SERVER"
    exec 7<"$A/conf"
    : >"$T/a.key"
    kill -HUP "${HOLDERS[a]}"
    wait_for 10 logs "at=trial event=failed reason=\"$T/a.key"
    rm "$BATS_TEST_TMPDIR/installed"
    kill -HUP "${HOLDERS[a]}"
    wait_for 10 logs "at=trial event=failed program="
    [ "$(server)" = "${MOUNT_PIDS[a]}" ]

    kill -9 "${MOUNT_PIDS[a]}"
    wait_for 20 logs event=mounted 2
    has "$A/conf" text

    cp "$BATS_TEST_TMPDIR/a.key" "$T/a.key"
    ln "$BATS_TEST_TMPDIR/quorumfs" "$BATS_TEST_TMPDIR/installed"
    kill_replica 1
    kill -HUP "${HOLDERS[a]}"
    has_trial() { pgrep -x -P "${HOLDERS[a]}" quorumfs-trial; }
    wait_for 10 has_trial
    has "$A/conf" text
    start_replica 1
    wait_for 30 logs event=mounted 3
    [ "$(cat <&7)" = text ]
    exec 7<&-
}

@test "with a --no-root key, an open file keeps the rights of its opener after a reload and a crash" {
    start
    chmod 755 "$T"
    mount_with b "unix:$T/1/sock"
    touch "$B/kept" "$B/revoked" "$B/crowded"
    chown 1001:2000 "$B/kept" "$B/revoked" "$B/crowded"
    chmod 664 "$B/kept" "$B/revoked" "$B/crowded"
    ctl 1 key add guest --no-root >"$T/a.key"
    mount_with a -o "key=$T/a.key" "$SERVER"
    python "${HOLDERS[a]}" <<'PYTHON'
import signal, time
holder = int(sys.argv[1])

def acting(uid, groups, call, *arguments):
    os.setgroups(groups), os.setegid(uid), os.seteuid(uid)
    try:
        return call(*arguments)
    finally:
        os.seteuid(0), os.setegid(0)

def append(fd, text):
    os.write(fd, text)
    os.fsync(fd)

def await_start(count):
    while open(f"{T}/a.log").read().count("event=mounted") < count:
        time.sleep(0.02)  # pace

kept, revoked = (acting(1000, [2000], os.open, f"{A}/{name}", O_WRONLY | O_APPEND) for name in ("kept", "revoked"))
many = range(977, 2001)  # as many groups as a caller can have; the last one counts
crowded = acting(1000, many, os.open, f"{A}/crowded", O_WRONLY | O_APPEND)

os.kill(holder, signal.SIGHUP)
await_start(2)
acting(1002, [], append, kept, b"1")
acting(1002, [], append, crowded, b"1")

os.kill(int(open(f"/proc/{holder}/task/{holder}/children").read().split()[0]), signal.SIGKILL)
await_start(3)
acting(1002, [], append, kept, b"2")
acting(1002, [], append, crowded, b"2")

os.chmod(f"{T}/b/revoked", 0o644)
fails(EACCES, acting, 1001, [], append, revoked, b"3")
PYTHON
    sync "$B"
    has "$B/kept" 12
    has "$B/crowded" 12
    [ ! -s "$B/revoked" ]
}

@test "a reload leaves no request of the old program in the queue of a lock" {
    local holder waiter
    start
    mount_with a -o "key=$T/a.key,session_timeout=600" "$SERVER"
    mount_with b "unix:$T/1/sock"
    in_background flock --no-fork "$B/lock" sleep 1000
    holder=$!
    wait_for 10 is_locked "$A/lock"
    in_background flock "$A/lock" touch "$T/had it"
    waiter=$!
    is_queued() { ctl 1 locks /lock | grep -q waits; }
    wait_for 10 is_queued
    kill -HUP "${HOLDERS[a]}"
    wait_for 20 logs event=mounted 2
    kill "$holder"
    wait_for 20 test -e "$T/had it"
    wait "$waiter"
}

@test "a mount and a watch say that their key was removed, and a reload gives the mount a new one" {
    local watcher status=0
    start
    mount_with a -o "key=$T/a.key" "$SERVER"
    has "$A/conf" text
    in_background "$QUORUMFS_BIN/quorumctl" --mount "$A" watch /conf --exec ": >'$T/runs'" 2>"$T/said"
    watcher=$!
    wait_for 10 test -e "$T/runs"
    ctl 1 key rm a
    wait_for 30 has_ended "$watcher"
    wait "$watcher" || status=$?
    [ "$status" = 1 ]
    contains "$T/said" "the key of this host was removed"
    wait_for 30 is_figure "$A" state "key refused"
    logs "level=error at=client event=key_refused key=a "
    has "$A/conf" text

    ctl 1 key add new >"$T/a.key"
    kill -HUP "${HOLDERS[a]}"
    wait_for 20 logs event=mounted 2
    echo more >>"$A/conf"
}

# bats test_tags=large
@test "key rm names the sessions that keep their locks, and session kill ends one at once" {
    local session
    start
    mount_with a -o "key=$T/a.key,session_timeout=600" "$SERVER"
    mount_with b "unix:$T/1/sock"
    mount_with_key other
    in_background flock --no-fork "$A/lock" sleep 1000
    wait_for 10 is_locked "$B/lock"
    session=$(figure "$A" session)
    [ "$(ctl 1 --json session ls | jq -c 'map(.key)')" = '["a",null,"other"]' ]
    [ "$("$QUORUMFS_BIN/quorumctl" --server "$SERVER" --key "$T/other.key" --json session ls | jq -c 'map(.key)')" = '[null,null,null]' ]

    run -0 ctl 1 key rm a
    [[ ${#lines[@]} == 3 && ${lines[0]} == "Session $session ends within 600 s: "* && ${lines[2]} == *"session kill ID"* ]]
    wait_for 30 is_figure "$A" state "key refused"
    is_locked "$B/lock"
    ctl 1 session kill "$session"
    flock -w 10 "$B/lock" true

    [ "$(ctl 1 --json key rm other | jq -c '[.name, .sessions[].timeout_ms]')" = '["other",10000]' ]
    ctl 1 key add unused >/dev/null
    prints '' ctl 1 key rm unused
}

# bats test_tags=large
@test "a reload revives a mount whose key was removed while it had locks, ephemeral nodes and unpublished data" {
    start
    mount_with a -o "key=$T/a.key,session_timeout=6" "$SERVER"
    mkdir "$A/members"
    wait_for 20 setfattr -n user.znode.lifetime -v session "$A/members"
    mkdir "$A/members/me"
    exec 7>"$A/lock" 6>>"$A/log"
    echo published >&6 # A first write would wait for the leader.
    sync "$A/log"
    flock 7
    ctl 1 key rm a
    echo unpublished >&6
    wait_for 30 is_figure "$A" state "key refused"

    ctl 1 key add new >"$T/a.key"
    kill -HUP "${HOLDERS[a]}"
    wait_for 60 logs event=mounted 2
    run ! bash -c 'echo late >&7'
    exec 7>&- 6>&-
    flock -w 20 "$A/lock" true
    wait_for 20 mkdir "$A/members/me"
}

@test "the successor of a killed program finds a subtree that was renamed" {
    start
    ctl 1 create -p /etc/file text
    mount_with a "unix:$T/1/sock,/etc"
    exec 7<"$A/file"
    ctl 1 mv /etc /moved
    kill -9 "${MOUNT_PIDS[a]}"
    wait_for 20 logs event=mounted 2
    [ "$(cat <&7)" = text ]
    exec 7<&-
    echo new >"$A/new"
    prints new ctl 1 get /moved/new
}

@test "no process of a mount waits for files of /etc that are links into the mount" {
    local name
    start
    mkdir "$T/etc"
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    in_background unshare --mount bash -ec '
        mount -t tmpfs tmpfs "$T/etc"
        mkdir "$T/etc/files" "$T/etc/work" "$A"
        mount -t overlay -o "lowerdir=/etc,upperdir=$T/etc/files,workdir=$T/etc/work" overlay /etc
        rm -f /etc/hosts /etc/nsswitch.conf
        echo "127.0.0.1 replica" >/etc/hosts
        echo "hosts: files" >/etc/nsswitch.conf
        exec "$@"' - "$QUORUMFS_BIN/quorumfs" -f -o "hard,key=$T/a.key" "replica:${CLIENT_PORTS[1]}" "$A" 2>"$T/a.log"
    HOLDERS[a]=$!
    inside() { timeout -s KILL 20 nsenter --mount --target "${HOLDERS[a]}" "$@"; }
    wait_for 20 logs event=mounted
    inside cp -L /etc/hosts /etc/nsswitch.conf /etc/ssl/openssl.cnf "$T/a.key" "$A"
    inside touch "$A/localtime" "$A/resolv.conf"
    inside mount --bind "$A" /etc/ssl
    for name in hosts nsswitch.conf localtime resolv.conf; do
        inside ln -sf "$A/$name" "/etc/$name"
    done
    ln -sf "$A/a.key" "$T/a.key"

    kill -HUP "${HOLDERS[a]}"
    wait_for 20 logs event=mounted 2
    kill -9 "$(server)"
    wait_for 20 logs event=mounted 3
    kill_replica 1
    start_replica 1
    inside mkdir "$A/new"
    inside umount /etc/ssl
}

# takes_key NAME OPTION...: replaces the key file of $A.
takes_key() { ctl 1 key add "$@" --output "$T/$1.key" && mv "$T/$1.key" "$T/a.key"; }

# keeps_root OPTIONS: a mount of /config meets a key for another directory, and then one for the whole tree.
keeps_root()
{
    local path starts=1
    start
    ctl 1 create -p /config/conf inner
    ctl 1 create -p /other/conf other
    takes_key narrow --path /config
    mount_with a -o "key=$T/a.key,$1" "$SERVER"
    for path in /other /; do
        takes_key "key$starts" --path "$path"
        wait_for 20 can_reload "${HOLDERS[a]}"
        kill -HUP "${HOLDERS[a]}"
        wait_for 20 logs "at=trial event=failed.*key is for '$path'.*systemctl restart"
        kill -9 "$(server)"
        wait_for 30 logs event=mounted $((++starts))
        logs "event=root_kept.*key is for '$path'"
        [[ $1 != mirror* ]] || wait_for 20 is_figure "$A" mirror current
        has "$A/conf" inner
        mkdir "$A/$starts"
        ctl 1 stat "/config/$starts"
    done
}

# bats test_tags=large
@test "neither a reload nor a crash gives a mount the directory of a new key" {
    keeps_root rw
    prints inner "$QUORUMFS_BIN/quorumctl" get "$A/conf"
    takes_key same --path /config
    kill -HUP "${HOLDERS[a]}"
    wait_for 20 logs event=mounted 4
}

# bats test_tags=large
@test "a mount with a mirror and a name of its own keeps its directory too" {
    keeps_root "mirror=$T/saved,fsname=mine"
}
