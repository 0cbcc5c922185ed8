# SPDX-License-Identifier: Apache-2.0
#
# Tests the replay of remote changes for inotify under stress: many changes at full speed, concurrent local programs,
# killed processes, and symlinks or other file systems on the replayed paths. For a long run, set CHANGES=2000 TURNS=60.

load ../lib/mounts

: "${REPLICAS:=2}"
: "${CHANGES:=40}" # changes of each kind
: "${TURNS:=20}"   # rounds of putting a link in the way

teardown()
{
    umount "$B/d" "$B/app/private" "$B/app/covered" 2>/dev/null || true
    ensemble_teardown
}

# watch_b ARGUMENT...: waits until $B shows all changes, then starts writing the inotify events of $B to $T/events.
watch_b()
{
    sync "$B"
    watch "$B" "$T/events" "$@"
}

is_idle() { is_figure "$B" replay_waiting 0; }
queues_at_most() { [ "$(figure "$B" replay_waiting)" -le "$1" ]; }

# has_events COUNT START: true if at least COUNT events begin with START.
has_events() { [ "$(grep -c "^$2" "$T/events")" -ge "$1" ]; }

@test "no event is lost or repeated during many changes of each kind at full speed" {
    mkdir "$A/d" "$A/e"
    watch_b d e
    python "$CHANGES" <<'PYTHON'
os.chdir(A)
count = range(int(ARGS[0]))
for i in count: os.close(os.open(f'd/f{i}', O_CREAT | O_WRONLY))
for i in count: os.mkdir(f'd/d{i}')
for i in count: os.symlink('x', f'd/l{i}')
for i in count: os.mkfifo(f'd/p{i}')
for i in count: os.rename(f'd/f{i}', f'd/g{i}')
for i in count: os.rename(f'd/g{i}', f'e/f{i}')
for i in count: os.chmod(f'e/f{i}', 0o600)
for i in count: write(f'e/f{i}', 'text')
for i in count: os.unlink(f'e/f{i}')
for i in count: os.unlink(f'd/l{i}')
for i in count: os.unlink(f'd/p{i}')
for i in count: os.rmdir(f'd/d{i}')
PYTHON
    sync "$B"
    wait_for 20 is_idle
    wait_for 20 has_events "$CHANGES" 'DELETE,ISDIR d/d'
    is_figure "$B" replay_dropped 0
    lists "$B/d"
    lists "$B/e"
    for kind in "CREATE d/"{f,l,p} {CREATE,DELETE}",ISDIR d/d" "MOVED_FROM d/"{f,g} "MOVED_TO "{d/g,e/f} \
        {ATTRIB,"CLOSE_WRITE,CLOSE",DELETE}" e/f" "DELETE d/"{l,p}; do
        prints "$(seq -f "$kind%g" 0 $((CHANGES - 1)))" sort -V < <(grep "^$kind" "$T/events")
    done
}

@test "a mount on a directory that another host has just made stays, also beside programs that look it up" {
    mkdir "$A/d"
    watch_b -e create,attrib d
    run_script new_dirs.py "$QUORUMFS_BIN/quorumctl" "unix:$T/1/sock"
    wait_for 20 has_events 300 'CREATE,ISDIR d/'
    is_figure "$B" replay_dropped 0
    fails_with 'Invalid argument' mkdir "$B/d/.quorumfs?parked"
}

@test "a mount on a directory stays, and older watchers get their events, if another host writes into that directory" {
    mkdir "$A/d"
    watch_b d
    mount -t tmpfs hiding "$B/d"
    mkdir "$A/d/new"
    sync "$B"
    wait_for 20 is_idle
    umount "$B/d"
    wait_for 20 has_events 1 'CREATE,ISDIR d/new'
}

@test "an event that cannot be delivered leaves the mounts and working directories in its directory alone" {
    mkdir -p "$B/app/private"
    touch "$B/app/private/key" "$B/app/covered"
    sync "$A"
    mount -t tmpfs hiding "$B/app/private"
    mount --bind /dev/null "$B/app/covered"
    (
        cd "$B/app"
        mv "$A/app/covered" "$A/app/moved" # The kernel refuses to repeat this on a mount point.
        sync "$B"
        wait_for 20 is_idle
        [ "$(env pwd -P)" = "$B/app" ]
    )
    [ ! -e "$B/app/private/key" ]
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "programs of this host that use the same names meanwhile see no error" {
    mkdir "$A/d"
    watch_b d
    python "$CHANGES" <<'PYTHON'
import random

def name():
    return f'n{random.randrange(20)}'

def create():
    os.close(os.open(name(), O_CREAT | O_EXCL | O_WRONLY))

def use(seed):
    os.chdir(f'{B}/d')
    random.seed(seed)
    calls = [lambda: os.stat(name()), lambda: read(name()), os.listdir, create, lambda: os.unlink(name()),
             lambda: os.rename(name(), name()), lambda: [entry.stat() for entry in os.scandir()]]
    while not os.path.exists(f'{T}/done'):
        may_fail((ENOENT, EEXIST), random.choice(calls))

users = [fork(use, seed) for seed in (1, 2, 3)]
os.chdir(f'{A}/d')
random.seed(4)
calls = [lambda: write(name(), f'text {i}'), lambda: write(name(), 'more', 'a'), create, lambda: os.unlink(name()),
         lambda: os.rename(name(), name()), lambda: os.chmod(name(), random.choice([0o600, 0o644]))]
try:
    for i in range(2 * int(ARGS[0])):
        may_fail((ENOENT, EEXIST), random.choice(calls))
finally:
    tell('done')
join(*users)
PYTHON
    sync "$A" "$B"
    wait_for 20 is_idle
    diff -r "$A/d" "$B/d"
    diff <(find "$A/d" -type f -printf '%P %m %s\n' | sort) <(find "$B/d" -type f -printf '%P %m %s\n' | sort)
}

# True if no process of this test is in uninterruptible sleep.
nothing_hangs() { ! ps -eo stat=,args= | grep -q "^D.*$T"; }

@test "workers, their parent and the mount itself are killed while they replay: nothing hangs" {
    mkdir "$A/d"
    watch_b d
    start_python <<'PYTHON'
while True:
    write(f'{A}/d/f', 'x')
    os.rename(f'{A}/d/f', f'{A}/d/g')
    os.unlink(f'{A}/d/g')
    time.sleep(0.005)  # pace
PYTHON
    local writer=$!
    has_two_workers() { [ "$(pgrep -cP "$zygote")" -eq 2 ]; }
    are_replaced() { [ "$(pgrep -P "$zygote" | grep -cvxF "$killed")" -eq 2 ]; }
    for round in 1 2; do
        zygote=$(pgrep -P "${MOUNT_PIDS[b]}" | head -n 1)
        wait_for 10 has_two_workers
        killed=$(pgrep -P "$zygote")
        kill -9 $killed
        wait_for 5 are_replaced
        wait_for 5 has_lines "$T/events" $(($(wc -l <"$T/events") + 1))
    done
    for round in 1 2 3; do
        pause "0.$((RANDOM % 20 + 10))" # duration: chooses the step at which the mount dies
        kill_mount b
        wait_for 10 nothing_hangs
        umount "$B" || umount -l "$B"
        mount_tree b 2
        ls "$B/d"
        watch_b d
    done
    kill "$writer"
}

@test "a replay follows no link and enters no other file system" {
    mkdir -m 777 "$A/d" "$A/others"
    mkdir "$T/victim"
    echo precious >"$T/victim/f"
    chmod 600 "$T/victim/f"
    touch -d @1000000000 "$T/victim/f" "$T/victim"
    watch_b d
    python "$TURNS" <<'PYTHON'
MS_BIND = 4096
shared = mmap.mmap(-1, 2)  # the writer's turns, and whether it must stop
os.chdir(f'{A}/d')

# This writer uses only relative names, so the links can mislead only the replays.
def keep_writing():
    while not shared[1]:
        for call in (write, 'f', 'x'), (os.chmod, 'f', 0o644), (os.mkdir, 'x'), (os.rmdir, 'x'), \
                    (os.rename, 'f', 'g'), (os.unlink, 'g'):
            error_of(*call)
        shared[0] = min(shared[0] + 1, 255)
        time.sleep(0.005)  # pace

writer, rounds = fork(keep_writing), 0
try:
    while min(rounds := rounds + 1, shared[0]) <= int(ARGS[0]):
        assert rounds < 2000
        os.rename(f'{B}/d', f'{B}/others/d')
        os.symlink(f'{T}/victim', f'{B}/d')
        time.sleep(0.01)  # duration: replays meet the link
        os.unlink(f'{B}/d')
        os.rename(f'{B}/others/d', f'{B}/d')
    for _ in range(20):
        libc('mount', f'{T}/victim', f'{B}/d', None, MS_BIND, None)
        time.sleep(0.02)  # duration: replays meet the other file system
        error_of(libc, 'umount', f'{B}/d')  # The bind mount may have vanished; see docs/reference/filesystem.md.
finally:
    shared[1] = 1
join(writer)
PYTHON
    lists "$T/victim" f
    has "$T/victim/f" precious
    prints "600 1000000000" stat -c '%a %Y' "$T/victim/f"
    prints 1000000000 stat -c %Y "$T/victim"
}

# events_come NAME: remote changes cause events on the mount $B, and are applied only once.
events_come()
{
    mkdir "$A/$1"
    watch_b "$1"
    mkdir "$A/$1/d"
    echo text >"$A/$1/f"
    rm "$A/$1/f"
    wait_for 10 has_events 1 "DELETE $1/f"
    has_events 1 "CREATE,ISDIR $1/d"
    sync "$A"
    lists "$A/$1" d
    lists "$B/$1" d
}

@test "callers of another pid namespace are never taken for workers" {
    export ASAN_OPTIONS=detect_leaks=0 # The leak check cannot stop threads across pid namespaces.
    mkdir "$T/c" "$T/d"
    MOUNTS+=(c d)
    in_background unshare --pid --fork --kill-child "$QUORUMFS_BIN/quorumfs" -f "$(servers 2)" "$T/c" 2>"$T/c.log"
    wait_for 20 is_mounted c
    B=$T/c
    events_come one
    # Kill the workers while their parent is stopped, so that no new ones start.
    daemon=$(pgrep -P "$(pgrep -P "${OTHERS[0]}")")
    zygote=$(pgrep -P "$daemon" quorumfs-zygote)
    kill -STOP "$zygote"
    kill -9 $(pgrep -P "$zygote" quorumfs-replay)
    mkdir "$B/two"
    for i in {1..30}; do
        echo "$i" >"$B/two/f"
        mv "$B/two/f" "$B/two/g"
        rm "$B/two/g"
        pause 0.05 # pace
    done
    kill -CONT "$zygote"
    events_come three
    # The process that stays in the background is pid 1 of its namespace.
    unshare --pid "$QUORUMFS_BIN/quorumfs" "$(servers 2)" "$T/d"
    B=$T/d
    events_come four
}

@test "the replay of a write does not remove a capability that was set after the write" {
    echo one >"$A/f"
    watch_b f
    # The write removes the old capability, and the new one stays.
    python <<'PYTHON'
none = struct.pack('<5I', 0x02000000, 0, 0, 0, 0)
with open(f'{A}/f', 'r+b', 0) as file:
    for i in range(100):
        file.write(b'x')
        os.setxattr(f'{A}/f', 'security.capability', none)
        assert os.getxattr(f'{A}/f', 'security.capability') == none, i
PYTHON
    wait_for 10 is_idle
    getfattr -n security.capability "$A/f"
}

@test "lost events are counted and logged with their path, and the directory gets ATTRIB afterwards" {
    mkdir "$A/a dir"
    watch_b -e attrib "a dir"
    zygote=$(pgrep -P "${MOUNT_PIDS[b]}")
    kill -STOP $(pgrep -P "$zygote")
    python <<'PYTHON'
ctl = os.open(f'{A}/.quorumfs/ctl', O_RDWR)
for _ in range(9):
    os.write(ctl, b'multi\n' + b'create -s /a\\x20dir/f x\n' * 500 + b'commit\n')
    assert os.read(ctl, 1 << 20).startswith(b'ok')
PYTHON
    sync "$B"
    kill -CONT $(pgrep -P "$zygote")
    # A busy machine needs minutes for the full queue, so only a lack of progress fails.
    for events in {4000..0..200}; do
        wait_for 60 queues_at_most "$events"
    done
    wait_for 60 has_events 1 'ATTRIB,ISDIR a dir/$'
    [ "$(figure "$B" replay_dropped)" -gt 0 ]
    # On a busy machine the stopped workers time out, which also loses events (reason EIO).
    grep -qE "event=event_lost path=$B/a.x20dir/f[0-9]* reason=(too_many|EIO)" "$T/b.log"
    [ "$(grep -c event=event_lost "$T/b.log")" -lt 100 ]
}

@test "a creation in a directory that the kernel has forgotten meanwhile counts as no lost event" {
    needs_root
    mkdir "$A/old" "$A/d"
    events_come one
    stat "$B/old" "$B/d"
    zygote=$(pgrep -P "${MOUNT_PIDS[b]}")
    kill -STOP $(pgrep -P "$zygote")
    mv "$A/old" "$A/new" # All later replays wait for this one.
    mkdir "$A/d/dir"
    echo x >"$A/d/file"
    sync "$B"
    mount -i -o remount "$B" # This drops all names that are not in use.
    sync "$B"
    kill -CONT $(pgrep -P "$zygote")
    wait_for 20 is_figure "$B" replay_waiting 0
    is_figure "$B" replay_dropped 0
}

@test "a write gives its events, although the file is removed while its replay asks the replica" {
    umount "$B"
    ln -s "$T/1/sock" "$T/valve.to"
    in_background python3 -S "$BATS_TEST_DIRNAME/valve.py"
    wait_for 10 test -S "$T/valve.sock"
    mount_with b "unix:$T/valve.sock"
    mkdir "$A/d"
    echo one >"$A/d/f"
    sync "$B"
    wait_for 10 is_idle
    watch_b -e close_write,delete d
    mkdir "$A/d/first"
    rmdir "$A/d/first"
    wait_for 10 has_events 1 'DELETE,ISDIR d/first'
    wait_for 10 is_idle
    PYTHONPATH=$PYTHONPATH:$BATS_TEST_DIRNAME python $(pgrep -P "$(pgrep -P "${MOUNT_PIDS[b]}")") <<'PYTHON'
import signal, valve
count = valve.counters()
for pid in ARGS: os.kill(int(pid), signal.SIGSTOP)
write(f'{A}/d/f', 'two')
sync(B)
count[1] = count[0]
os.unlink(f'{A}/d/f')
wait_for_call(B, lambda: [os.kill(int(pid), signal.SIGCONT) for pid in ARGS])
count[1] = 0
PYTHON
    wait_for 10 has_events 1 'DELETE d/f'
    has_events 1 'CLOSE_WRITE,CLOSE d/f'
}

@test "a program that another host has just written can be run, and its watchers get CLOSE_WRITE" {
    cp /bin/true "$A/program"
    watch_b -e close_write .
    for i in {1..30}; do
        cp /bin/true "$A/program"
        sync "$B"
        "$B/program"
    done
    wait_for 10 has_events 30 CLOSE_WRITE,CLOSE
}

# bats test_tags=large
@test "umount succeeds while the changes of another host are replayed, and the mount then ends" {
    local round holder
    mkdir "$A/busy"
    start_python <<'PYTHON'
for number in range(10 ** 9):
    write(f'{A}/busy/{number % 50}', 'x')
PYTHON
    for round in {1..10}; do
        wait_for 20 test -e "$B/busy/1"
        ls "$B/busy" >/dev/null
        wait_for 20 has_replayed
        holder=${HOLDERS[b]}
        umount "$B" || { echo "in round $round" && false; }
        wait "$holder"
        mount_tree b
    done
}

has_replayed() { ! is_figure "$B" replayed 0; }
