#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl put, and transactions of put and restore that are larger than a log entry. FILES=20000 is the long form.

load ../lib/cluster
load ../lib/slow_clock

# Starts a replica with a history on /config, and makes the local directory $T/new.
start()
{
    start_ensemble 1
    q create --dir /config
    q history --keep 1d /config
    mkdir -p "$T/new/sub/empty"
    echo one >"$T/new/a"
    echo two >"$T/new/sub/b"
}

put() { q put -r "$@" "$T/new" /config/app; }

user()
{
    chmod 755 "$T" "$T/1"
    [ -e "$T/quorumctl" ] || cp "$QUORUMFS_BIN/quorumctl" "$T" # The test user may have no access to the build folder.
    setpriv --reuid 1234 --regid 1234 --clear-groups "$T/quorumctl" --server "unix:$T/1/sock" "$@"
}

has_event_loop() { [ -n "$(find "/proc/$1/fd" -lname '*eventpoll*')" ]; }

of() { field "$2" q --json stat "$1"; }

describe() { (cd "$1" && find . -mindepth 1 -printf '%p %y %m %U:%G %l\n' -type f -exec cksum {} + | sort); }

# The mount $T/a shows /config/app exactly like the local directory.
is_equal() { sync "$T/a" && diff <(describe "$T/new") <(describe "$T/a/config/app"); }

@test "put copies one release if its source is switched meanwhile, and nothing if a file is replaced" {
    start
    cp -a "$T/new" "$T/next"
    echo ONE >"$T/next/a"
    touch -r "$T/new/a" "$T/next/a"
    ln -s new "$T/current"
    # while_stopped COMMAND...: runs the command when a put has read the names, and waits for a replica.
    while_stopped()
    {
        kill -STOP "${PIDS[1]}"
        start_ctl 1 --timeout 60 put -r "$T/current" /config/app >"$T/put.log" 2>&1
        wait_for 10 has_event_loop $!
        "$@"
        kill -CONT "${PIDS[1]}"
        wait $!
    }
    while_stopped ln -sfn next "$T/current"
    prints one q get /config/app/a
    not while_stopped cp -p "$T/new/a" "$T/next/a"
    grep 'current/a: it changed while it was read' "$T/put.log"
}

@test "put refuses more than 3 GiB before it copies anything" {
    start
    truncate -s 60M "$T/new/"{1..52}
    fails 1 '*at most 3 GiB*nothing was changed*' put -n
    fails 1 '*at most 3 GiB*nothing was changed*' put
    [ "$(applied 1)" -lt 20 ]
}

@test "put makes a path equal to a directory in one entry, and changes only what differs" {
    start
    mount_tree a 1
    head -c 2500000 /dev/urandom >"$T/new/large"
    ln -s a "$T/new/link"
    mkfifo "$T/new/fifo"
    echo data >"$T/new/sub/.znode-data"
    install -m 4750 -o 7 -g 8 /dev/null "$T/new/odd"$'\n'
    put
    is_equal
    [ "$(put)" = 'Nothing differs.' ]
    [ "$(q --json log /config/app | jq '.changes | map(.zxid) | unique | length')" = 1 ]

    same=$(of /config/app/sub/b azxid)
    ino=$(of /config/app/large ino)
    before=$(applied 1)
    echo ONE >"$T/new/a"
    printf x | dd of="$T/new/large" bs=1 seek=2499999 conv=notrunc oflag=append status=none
    ln -sfn sub "$T/new/link"
    rm -r "$T/new/fifo" "$T/new/sub/empty"
    echo now a file >"$T/new/sub/empty"
    chmod 700 "$T/new" "$T/new/sub"
    chmod 600 "$T/new/sub/.znode-data" # A mount shows it with the mode of its directory.
    fails 1 '*/config/app/sub/empty: is in the way*--delete; nothing was changed*' put
    diff - <(put --delete --dry-run) <<'END'
a           4 -> 4 bytes
fifo        removed
large       2500000 -> 2500001 bytes
link        removed
link        created, symlink
sub/        mode 0755 -> 0700
sub/empty/  removed
sub/empty   created, 11 bytes
This is a dry run. Nothing was changed.
END
    q diff --at "$before" /config
    put --delete
    is_equal
    [ "$(of /config/app/sub/b azxid) $(of /config/app/large ino) $(of /config/app mode)" = "$same $ino 0755" ]
    q restore --at "$before" /config/app
    q diff --at "$before" /config
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "put keeps other names, ACLs and ZooKeeper nodes, and --delete keeps what has no history" {
    start
    q create -p /config/app/other x
    q create --plain /config/app/a old
    q acl --set world:anyone:r /config/app/a
    q create -p /config/app/ssl/key secret
    q history --none /config/app/ssl
    start_ctl 1 run --register /config/app/pid=1 -- sleep 1000
    wait_for 10 q stat /config/app/pid
    : >"$T/new/a"
    put
    [ "$(put)" = 'Nothing differs.' ]
    [ "$(q get /config/app/other) $(q acl /config/app/a) $(q --json stat /config/app/a | jq .bytes)" = 'x world:anyone:r 0' ]
    diff - <(put --delete | sed '$d') <<'END'
other  removed
ssl/   stays: it has its own history setting
END
    mkdir "$T/new/ssl"
    echo new >"$T/new/ssl/key"
    put --delete
    [ "$(q get /config/app/ssl/key)" = new ]
    echo 2 >"$T/new/pid"
    fails 1 '*/config/app/pid: is in the way*ephemeral*' put --delete
}

@test "put changes nothing if a file is unreadable, too large or not allowed" {
    needs_root
    SETTINGS='file_bytes_max = 1M' start
    q create --dir -m 777 /config/app
    q create /config/app/a old
    q create --dir /config/app/sub
    before=$(applied 1)
    fails 1 '*/config/app/sub/*: permission denied; nothing was changed*' user put -r "$T/new" /config/app
    chmod 700 "$T/new/sub"
    fails 1 "*$T/new/sub: Permission denied*" user put -r --delete "$T/new" /config/app
    rm -r "$T/new/sub"
    chmod 600 "$T/new/a"
    fails 1 "*$T/new/a: Permission denied; nothing was changed*" user put -r "$T/new" /config/app
    chmod 644 "$T/new/a"
    truncate -s 2M "$T/new/large"
    fails 1 "*$T/new/large: *file_bytes_max*" put
    q quota --bytes 100K /config/app
    truncate -s 500K "$T/new/large"
    fails 1 '*/config/app/large: quota exceeded; nothing was changed*' put
    rm "$T/new/large"
    fails 1 '*No such file*' q put -r --delete "$T/none" /config/app
    fails 1 '*is a directory*' q put "$T/new/a" /config/app
    fails 1 '*not a directory*' q put -r "$T/new" /config/app/a
    fails 1 '*parent directory does not exist*' q put -r "$T/new" /config/no/app
    fails 2 '*needs -r*' q put "$T/new" /config/app
    q diff --at "$before" /config
    user put -r "$T/new" /config/app # It replaces root's file.
    [ "$(q get /config/app/a) $(of /config/app/a uid)" = 'one 1234' ]
}

@test "of two puts at once the later one wins completely" {
    start
    put
    cp -r "$T/new" "$T/rival"
    echo rival | tee "$T/rival/a" >"$T/rival/extra"
    head -c 300000 /dev/urandom >"$T/new/sub/marker" # Only the transaction names this path.
    # quorumctl must not give up its replica while the request is held.
    with_slow_clock 10 python3 "$BATS_TEST_DIRNAME/../lib/hold_request.py" "$T/proxy" "$T/1/sock" /config/app/sub/marker \
        "quorumctl --server unix:$T/1/sock put -r $T/rival /config/app" \
        quorumctl --server "unix:$T/proxy" put -r --delete "$T/new" /config/app >"$T/said"
    grep 'extra *removed' "$T/said"
    [ "$(put --delete)" = 'Nothing differs.' ]
}

@test "put and restore take a flat directory that needs several log entries" {
    q() { ctl 1 --timeout 300 "$@"; } # One transaction is seconds of work for a replica on a busy machine.
    start
    head -c $((${FILES:-2500} * 2000)) /dev/urandom | split -a 5 -b 2000 - "$T/new/$(printf 'n%.0s' {1..200})"
    q create --dir /config/app
    q quota --nodes $((${FILES:-2500} - 1)) /config/app
    fails 1 '*/config/app/nnn*: quota exceeded; nothing was changed*' put
    q quota --none /config/app
    put >/dev/null
    before=$(applied 1)
    q rm -r /config/app
    q restore --at "$before" /config/app >/dev/null
    [ "$(put --delete)" = 'Nothing differs.' ]
}

# in_parts COMMAND...: the command makes more entries than a session and a few whole writes need.
in_parts()
{
    local before
    before=$(applied 1)
    "$@"
    [ "$(applied 1)" -ge $((before + 8)) ]
}

@test "quorumctl begins with small parts, so that its data does not hold up others on a slow link" {
    start
    head -c 900000 /dev/urandom >"$T/data"
    in_parts q create /config/made - <"$T/data"
    q create /set x
    in_parts q set /set - <"$T/data"
    in_parts q put "$T/data" /put
    q snapshot save "$T/snapshot"
    in_parts q restore "$T/snapshot" /config /restored
    for path in /config/made /set /put /restored/made; do
        q get "$path" | cmp - "$T/data"
    done
    split -b 30000 "$T/data" "$T/new/"
    in_parts put
    mount_tree a 1
    is_equal
}
