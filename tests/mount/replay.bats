# shellcheck shell=bash disable=SC2016,SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Replay under stress: thousands of changes at full speed, local programs in between, killed processes, and links and
# other file systems put in the way. COUNT=2000 TURNS=60 for the long form.

load ../lib/mounts

: "${COUNT:=200}"
: "${TURNS:=20}" # rounds of putting a link in the way

teardown()
{
    umount "$T/b/d" 2>/dev/null || true
    ensemble_teardown
}

figure() { awk -v name="$1" '$1 == name { print $2 }' "$B/.quorumfs/status"; }
is_idle() { [ "$(figure replay_waiting)" -eq 0 ]; }

# events KIND: prints the number of events of this kind.
events() { grep -c "^$1 " "$T/events"; }

watch()
{
    rm -f "$T/watch.err" # left by an earlier watch
    (cd "$B" && exec inotifywait -m --format '%e %w%f' "$@" >"$T/events" 2>"$T/watch.err") 3>&- 8>&- &
    WATCHER=$!
    OTHERS+=("$WATCHER")
    wait_for 10 grep -q 'Watches established' "$T/watch.err"
}

# bats test_tags=kernel
@test "no event is lost or repeated during many changes of each kind at full speed" {
    mkdir "$A/d" "$A/e"
    sync "$B"
    watch d e
    python3 - "$A" "$COUNT" <<'PYTHON'
import os, sys
os.chdir(sys.argv[1])
count = range(int(sys.argv[2]))
for i in count: os.close(os.open('d/f%d' % i, os.O_CREAT | os.O_WRONLY))
for i in count: os.mkdir('d/d%d' % i)
for i in count: os.symlink('x', 'd/l%d' % i)
for i in count: os.mkfifo('d/p%d' % i)
for i in count: os.rename('d/f%d' % i, 'd/g%d' % i)
for i in count: os.rename('d/g%d' % i, 'e/f%d' % i)
for i in count: os.chmod('e/f%d' % i, 0o600)
for i in count: open('e/f%d' % i, 'w').write('text')
for i in count: os.unlink('e/f%d' % i)
for i in count: os.unlink('d/l%d' % i)
for i in count: os.unlink('d/p%d' % i)
for i in count: os.rmdir('d/d%d' % i)
PYTHON
    sync "$B"
    wait_for 20 is_idle
    told() { [ "$(grep -c '^DELETE,ISDIR d/d' "$T/events")" -ge "$COUNT" ]; }
    wait_for 20 told
    [ "$(figure replay_dropped)" -eq 0 ]
    [ -z "$(ls -A "$B/d")$(ls -A "$B/e")" ]
    for kind in "CREATE d/f" "CREATE,ISDIR d/d" "CREATE d/l" "CREATE d/p" "MOVED_FROM d/f" "MOVED_TO d/g" "MOVED_FROM d/g" "MOVED_TO e/f" \
        "ATTRIB e/f" "CLOSE_WRITE,CLOSE e/f" "DELETE e/f" "DELETE d/l" "DELETE d/p" "DELETE,ISDIR d/d"; do
        [ "$(grep -c "^$kind" "$T/events")" -eq "$COUNT" ] || { echo "$kind: $(grep -c "^$kind" "$T/events")"; return 1; }
        [ "$(grep "^$kind" "$T/events" | sort -u | wc -l)" -eq "$COUNT" ]
    done
}

# bats test_tags=kernel
@test "programs of this host that use the same names meanwhile see no error" {
    mkdir "$A/d"
    sync "$B"
    watch d
    cat >"$T/local.py" <<'PYTHON'
import errno, os, random, sys
dir, done, seed = sys.argv[1:]
random.seed(seed)
expected = {errno.ENOENT, errno.EEXIST, errno.ENOTEMPTY, errno.EISDIR, errno.ENOTDIR}
count = 0
while not os.path.exists(done):
    name = '%s/n%d' % (dir, random.randrange(20))
    try:
        what = random.randrange(7)
        if what == 0: os.stat(name)
        elif what == 1: open(name).read()
        elif what == 2: os.listdir(dir)
        elif what == 3: os.close(os.open(name, os.O_CREAT | os.O_EXCL | os.O_WRONLY))
        elif what == 4: os.unlink(name)
        elif what == 5: os.rename(name, '%s/n%d' % (dir, random.randrange(20)))
        else: [e.stat(follow_symlinks=False) for e in os.scandir(dir)]
        count += 1
    except OSError as error:
        if error.errno not in expected:
            sys.exit('%s: %s' % (name, error))
print(count, 'operations')
PYTHON
    for seed in 1 2 3; do
        python3 "$T/local.py" "$B/d" "$T/done" "$seed" >"$T/local.$seed" 2>&1 3>&- 8>&- &
        local_pids[seed]=$!
    done
    python3 - "$A/d" "$COUNT" <<'PYTHON'
import os, random, sys
os.chdir(sys.argv[1])
random.seed(4)
for i in range(int(sys.argv[2]) * 4):
    name, other = ('n%d' % random.randrange(20) for _ in range(2))
    try:
        what = random.randrange(6)
        if what == 0: open(name, 'w').write('text %d' % i)
        elif what == 1: os.unlink(name)
        elif what == 2: os.rename(name, other)
        elif what == 3: os.chmod(name, random.choice([0o600, 0o644]))
        elif what == 4: os.close(os.open(name, os.O_CREAT | os.O_EXCL | os.O_WRONLY))
        else: open(name, 'a').write('more')
    except FileNotFoundError:
        pass
    except FileExistsError:
        pass
    except OSError as error:
        if error.errno != 116:
            raise
PYTHON
    touch "$T/done"
    for seed in 1 2 3; do
        wait "${local_pids[seed]}" || { cat "$T/local.$seed"; return 1; }
    done
    sync "$A" "$B"
    wait_for 20 is_idle
    ls "$A/d" >"$T/on-a"
    ls "$B/d" >"$T/on-b"
    diff "$T/on-a" "$T/on-b"
    while read -r name; do
        cmp "$A/d/$name" "$B/d/$name"
        [ "$(stat -c '%a %s' "$A/d/$name")" = "$(stat -c '%a %s' "$B/d/$name")" ]
    done <"$T/on-a"
}

# True if a process of this test hangs in the kernel and cannot be killed.
# shellcheck disable=SC2009 # the state is wanted
hangs() { ps -eo stat=,args= | grep -E '^D' | grep -q "$T"; }
moves() { ! hangs; }

@test "workers, their parent and the mount itself are killed while they replay: nothing hangs" {
    mkdir "$A/d"
    sync "$B"
    (while [ ! -e "$T/done" ]; do echo x >"$A/d/f"; mv "$A/d/f" "$A/d/g"; rm "$A/d/g"; done) 3>&- 8>&- &
    OTHERS+=($!)
    watch d
    for round in 1 2 3 4 5; do
        local zygote killed
        zygote=$(pgrep -P "${MOUNT_PIDS[b]}" | head -n 1)
        sleep 0.2
        killed=$(pgrep -P "$zygote")
        for pid in $killed; do
            kill -9 "$pid"
        done
        replaced() { [ "$(pgrep -P "$zygote" | grep -cvxF "$killed")" -eq 2 ]; }
        wait_for 5 replaced
        before=$(wc -l <"$T/events")
        more() { [ "$(wc -l <"$T/events")" -gt "$before" ]; }
        wait_for 5 more
        [ "$round" -lt 2 ] || break
    done
    for round in 1 2 3; do
        sleep 0.$((RANDOM % 9 + 1))
        kill_mount b
        wait_for 10 moves
        umount "$B" || umount -l "$B"
        mount_tree b 2 3 1
        ls "$B/d" >/dev/null
        (cd "$B" && exec inotifywait -q -m d >/dev/null 2>&1) 3>&- 8>&- &
        OTHERS+=($!)
    done
    touch "$T/done"
}

@test "a replay follows no link and enters no other file system" {
    mkdir "$A/d" "$T/victim" "$A/others"
    chmod 777 "$A/d" "$A/others"
    echo precious >"$T/victim/f"
    chmod 600 "$T/victim/f"
    touch -d 2001-01-01 "$T/victim/f" "$T/victim"
    sync "$B"
    watch d
    : >"$T/turns"
    # This writer uses only relative names, so the links can mislead only the replays.
    (set +e
        cd "$A/d" || exit
        while [ ! -e "$T/done" ]; do
            echo x >f
            chmod 644 f
            mkdir x
            rmdir x
            mv f g
            rm g
            echo >>"$T/turns"
        done) 2>/dev/null 3>&- 8>&- &
    OTHERS+=($!)
    for ((round = 0; round < TURNS || $(wc -l <"$T/turns") < TURNS; round++)); do
        [ "$round" -lt 2000 ]
        mv "$B/d" "$B/others/d" && ln -s "$T/victim" "$B/d"
        sleep 0.01
        rm "$B/d" && mv "$B/others/d" "$B/d"
    done
    # The bind mount may vanish before it is unmounted; see quorumfs(8).
    for round in $(seq 1 20); do
        mount --bind "$T/victim" "$B/d"
        sleep 0.02
        umount "$B/d" || true
    done
    touch "$T/done"
    [ "$(ls -A "$T/victim")" = f ]
    [ "$(cat "$T/victim/f")" = precious ]
    [ "$(stat -c '%a %Y' "$T/victim/f")" = "600 $(date -d 2001-01-01 +%s)" ]
    [ "$(stat -c '%Y' "$T/victim")" = "$(date -d 2001-01-01 +%s)" ]
}

# Remote changes cause events on the mount $B, and are applied only once.
events_come()
{
    mkdir "$A/$1"
    sync "$B"
    watch "$1"
    mkdir "$A/$1/d"
    echo text >"$A/$1/f"
    rm "$A/$1/f"
    wait_for 10 grep -q "^DELETE $1/f" "$T/events"
    grep -q "^CREATE,ISDIR $1/d" "$T/events"
    sync "$A"
    [ "$(ls "$A/$1") $(ls "$B/$1")" = "d d" ]
}

@test "callers of another pid namespace are never taken for workers" {
    export ASAN_OPTIONS=detect_leaks=0 # The leak check cannot stop threads across pid namespaces.
    mkdir "$T/c" "$T/d"
    MOUNTS+=(c d)
    in_background unshare --pid --fork --kill-child "$QUORUMFS_BIN/quorumfs" -f "$(servers 3)" "$T/c" 2>"$T/c.log"
    local daemon zygote
    wait_for 20 is_mounted c
    B=$T/c
    events_come one
    # Kill the workers while their parent is stopped, so that no new ones start.
    daemon=$(pgrep -P "$(pgrep -P "${OTHERS[0]}")")
    zygote=$(pgrep -P "$daemon" quorumfs-zygote)
    kill -STOP "$zygote"
    for pid in $(pgrep -P "$zygote" quorumfs-replay); do
        kill -9 "$pid"
    done
    mkdir "$B/two"
    for i in {1..30}; do
        echo "$i" >"$B/two/f"
        mv "$B/two/f" "$B/two/g"
        rm "$B/two/g"
        read -r -t 0.05 -u "$IDLE" || true
    done
    kill -CONT "$zygote"
    events_come three
    # The process that stays in the background is pid 1 of its namespace.
    unshare --pid "$QUORUMFS_BIN/quorumfs" "$(servers 3)" "$T/d"
    B=$T/d
    events_come four
}

@test "the replay of a write does not remove a capability that was set after the write" {
    echo one >"$A/f"
    sync "$B"
    watch f
    # The old capability goes with the write, the new one stays.
    python3 - "$A/f" <<'PYTHON'
import os, struct, sys
none = struct.pack('<5I', 0x02000000, 0, 0, 0, 0)
with open(sys.argv[1], 'r+b', 0) as file:
    for i in range(100):
        file.write(b'x')
        os.setxattr(sys.argv[1], 'security.capability', none)
        assert os.getxattr(sys.argv[1], 'security.capability') == none, i
PYTHON
    wait_for 10 is_idle
    getfattr -n security.capability "$A/f"
}

@test "lost events are counted and logged with their path, and the directory gets ATTRIB afterwards" {
    local zygote
    mkdir "$A/a dir"
    sync "$B"
    watch -e attrib "a dir"
    zygote=$(pgrep -P "$(pgrep -P "${HOLDERS[b]}")")
    # shellcheck disable=SC2046 # several numbers
    kill -STOP $(pgrep -P "$zygote")
    python3 - "$A/.quorumfs/ctl" <<'PYTHON'
import os, sys
ctl = os.open(sys.argv[1], os.O_RDWR)
for _ in range(9):
    os.write(ctl, b'multi\n' + b'create -s /a\\x20dir/f x\n' * 500 + b'commit\n')
    assert os.read(ctl, 1 << 20).startswith(b'ok')
PYTHON
    sync "$B"
    # shellcheck disable=SC2046
    kill -CONT $(pgrep -P "$zygote")
    wait_for 120 grep -qx 'ATTRIB,ISDIR a dir/' "$T/events"
    [ "$(figure replay_dropped)" -gt 0 ]
    # On a busy machine the stopped workers time out, which is a loss too.
    grep -qE "event=event_lost path=$B/a.x20dir/f[0-9]* reason=(too_many|EIO)" "$T/b.log"
    [ "$(grep -c event=event_lost "$T/b.log")" -lt 100 ]
}

@test "a program that another host has just written can be run, and its watchers hear CLOSE_WRITE" {
    local i
    cp /bin/true "$A/program"
    sync "$B"
    watch -e close_write .
    for i in {1..30}; do
        cp /bin/true "$A/program"
        sync "$B"
        "$B/program"
    done
    heard_all() { [ "$(events CLOSE_WRITE,CLOSE)" -ge 30 ]; }
    wait_for 10 heard_all
}
