# SPDX-License-Identifier: Apache-2.0
#
# Programs from Debian that wait for inotify events on one mount are woken by changes made on another mount. The
# exception is tail, which polls on every FUSE mount.

load ../lib/mounts
load ../lib/programs

: "${REPLICAS:=1}"

setup()
{
    mounts_setup
    mkdir "$A/d"
    echo "line 0" >"$A/d/f"
    sync "$B"
}

@test "tail -F follows appends, a truncation, a new file by rename, and a removed one that comes again" {
    local i
    in_background tail -n +1 -s 0.1 -F "$B/d/f" >"$T/out" 2>"$T/err"
    for i in 1 2 3 4 5; do
        echo "line $i" >>"$A/d/f"
        wait_for 5 has_lines "$T/out" $((i + 1))
    done
    # Rotate the log file.
    mv "$A/d/f" "$A/d/f.1"
    echo "line 6" >"$A/d/f"
    wait_for 5 has_lines "$T/out" 7
    echo "line 7" >>"$A/d/f"
    wait_for 5 has_lines "$T/out" 8
    # Replace the log file.
    echo "line 8" >"$A/d/new"
    mv "$A/d/new" "$A/d/f"
    wait_for 5 has_lines "$T/out" 9
    rm "$A/d/f"
    wait_for 5 grep -q "has become inaccessible" "$T/err"
    echo "line 9" >"$A/d/f"
    wait_for 5 has_lines "$T/out" 10
    : >"$A/d/f"
    wait_for 5 grep -q "file truncated" "$T/err"
    echo "line 10" >>"$A/d/f"
    wait_for 5 has_lines "$T/out" 11
    diff "$T/out" <(seq -f 'line %g' 0 10)
}

# watches PID FILE: true if the process has an inotify watch on the inode that FILE currently names.
watches() { grep -qs "inotify .* ino:$(printf %x "$(stat -c %i "$2")") " "/proc/$1/fdinfo/"*; }

# entr_waits PID FILE: true if entr watches the file and is blocked in poll(2) without a timeout. Tests must wait for
# this state. Even on a tmpfs, entr misses changes in the 50 ms after each run of its command, and while it starts to
# watch a replaced file.
entr_waits() { watches "$@" && grep -q '^7 0x[0-9a-f]* 0x[0-9a-f]* 0xffffffff* ' "/proc/$1/syscall"; }

# bats test_tags=large
@test "entr runs its command for each change of a file, by > and by rename, and for a new file with -d" {
    local i
    echo "$B/d/f" >"$T/list"
    in_background sh -c 'exec entr -n sh -c "cat \"$1\" >>\"$2\"" <"$3"' - "$B/d/f" "$T/out" "$T/list"
    local entr=$!
    wait_for 5 has_lines "$T/out" 1
    for i in 1 2 3 4; do
        wait_for 5 entr_waits "$entr" "$B/d/f"
        if [ $((i % 2)) -eq 0 ]; then
            echo "line $i" >"$A/d/f"
        else
            echo "line $i" >"$A/d/f.new"
            mv "$A/d/f.new" "$A/d/f"
        fi
        wait_for 5 has_lines "$T/out" $((i + 1))
    done
    diff "$T/out" <(seq -f 'line %g' 0 4)
    # With -d, entr exits with 2 when a file appears in the directory of a watched file.
    in_background sh -c 'exec entr -n -d echo watching <"$1" >"$2"' - "$T/list" "$T/end"
    wait_for 5 grep -q watching "$T/end"
    wait_for 5 entr_waits $! "$B/d"
    echo 1 >"$A/d/another"
    wait_for 5 has_ended $!
    ends_with 2 $!
}

@test "a shell loop around inotifywait sees each of 50 values in turn, and none twice" {
    local i
    cat >"$T/loop.sh" <<'SCRIPT'
inotifywait -q -m -e close_write,moved_to --format %f "$1" | while read -r name; do
    [ "$name" != f ] || cat "$1/f" >>"$2"
done &
trap 'kill $(pgrep -P $$)' TERM # both of its processes
wait
SCRIPT
    in_background sh "$T/loop.sh" "$B/d" "$T/out"
    wait_for 5 has_watch $!
    : >>"$T/out"
    for i in $(seq 50); do
        echo "line $i" >"$A/d/f"
        wait_for 5 has_lines "$T/out" "$i"
    done
    diff "$T/out" <(seq -f 'line %g' 50)
}

@test "a watcher like systemd's path units is woken when a path is created component by component" {
    # Like systemd (PathExists, PathChanged): watch each directory on the path for new entries, and the last component
    # for a close after writing.
    start_python "$B/x/y/state" >"$T/out" <<'PYTHON'
import select
ATTRIB, CLOSE_WRITE, MOVED_FROM, MOVED_TO, CREATE, DELETE_SELF, MOVE_SELF = 4, 8, 0x40, 0x80, 0x100, 0x400, 0x800
parts, before = ARGS[0].split('/'), None
while True:
    fd = libc('inotify_init1', 0)
    for i in range(2, len(parts) + 1):
        mask = CLOSE_WRITE if i == len(parts) else CREATE | MOVED_TO | MOVED_FROM
        if error_of(libc, 'inotify_add_watch', fd, '/'.join(parts[:i]), mask | DELETE_SELF | MOVE_SELF | ATTRIB):
            break
    try:
        now = read(ARGS[0])
    except (FileNotFoundError, NotADirectoryError):
        now = b'missing\n'
    if now != before:
        os.write(1, before := now)
    assert select.select([fd], [], [], 20)[0], 'not woken'
    os.close(fd)
PYTHON
    wait_for 5 has_lines "$T/out" 1
    mkdir "$A/x"
    mkdir "$A/x/y"
    echo first >"$A/x/y/state"
    wait_for 5 grep -q first "$T/out"
    echo second >"$A/x/y/state"
    wait_for 5 grep -q second "$T/out"
    mv "$A/x/y" "$A/x/z"
    wait_for 5 has_lines "$T/out" 4
    mv "$A/x/z" "$A/x/y"
    wait_for 5 has_lines "$T/out" 5
    rm -r "$A/x"
    wait_for 5 has_lines "$T/out" 6
    [ -z "$(grep -v -e missing -e first -e second "$T/out")" ]
    [ "$(tail -n 1 "$T/out")" = missing ]
}
