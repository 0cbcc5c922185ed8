# shellcheck shell=bash disable=SC2016,SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Changes on one mount cause the same inotify events on another mount as the same operations cause on a tmpfs.

load ../lib/mounts

# Creates the files on which the compared operations work, in an empty directory.
prepare()
{
    mkdir -p d/sub e other/deep
    echo one >f
    echo two >g
    echo three >d/h
    mkfifo p
    ln -s f l
    chmod 755 g
}

# As rm -r, in an order that does not depend on the file system.
remove() { find "$1" -depth | sort -r | xargs -d '\n' rm -d; }

operations='
echo more >f
echo more >>f
: >f
printf "" >>f
truncate -s 100 f
truncate -s 0 f
dd if=/dev/zero of=f bs=1 seek=50 count=1 conv=notrunc status=none
cp g f
echo new >n
cat f >n2
mkdir m
mkdir m/m2
echo in >m/x
ln -s x l2
mkfifo p2
mknod s p
chmod 600 f
chmod 700 d
chown 1:1 f
touch f
touch -d 2001-01-01 d/h
touch -h l
mv f f2
mv f2 d/f
mv d/f g
mv d e/d
mv e/d .
mv -n n n3
mv n3 d/sub
mv d/sub other/deep/sub
mv other/deep/sub d
python3 -c "import ctypes; ctypes.CDLL(None).renameat2(-100, b\"n2\", -100, b\"d/h\", 2)"
python3 -c "import ctypes; ctypes.CDLL(None).renameat2(-100, b\"d\", -100, b\"e\", 2)"
python3 -c "import ctypes; ctypes.CDLL(None).renameat2(-100, b\"n2\", -100, b\"n4\", 1)"
rm n4
ln g g2
mv g2 other/g3
ln other/g3 g2
rm other/g3 g2
rm l l2
rm p p2 s
rmdir d
remove e
remove m
sed -i s/two/2/ g
cp -r other copy
rm g
mkdir -p a/b/c
mv a z
remove z
setfattr -n user.x -v 1 other
printf whole >installed; chmod 640 installed
rm installed
remove other
remove copy
'

# Normalizes events: drops opens and reads, keeps a CLOSE_WRITE only after a MODIFY of the same file, and merges
# consecutive duplicates.
normalize()
{
    awk '
        { event = $1; $1 = ""; path = $0; sub(/sed[A-Za-z0-9]+$/, "sed-temporary", path) }
        event ~ /^(OPEN|ACCESS|CLOSE_NOWRITE)/ { next }
        event ~ /^CLOSE_WRITE/ { if (!modified[path]) next; modified[path] = 0 }
        event ~ /^MODIFY/ { modified[path] = 1 }
        { line = event path; if (line != last) print line; last = line }'
}

# watch DIR OUT ARGS...: starts inotifywait and waits until its watches are established.
watch()
{
    local dir=$1 out=$2
    shift 2
    rm -f "$out.err" # left by an earlier watch
    (cd "$dir" && exec inotifywait -m --format '%e %w%f' "$@" . >"$out" 2>"$out.err") 3>&- 8>&- &
    WATCHER=$!
    OTHERS+=("$WATCHER")
    wait_for 10 grep -q 'Watches established' "$out.err"
}

# does DIR WATCHED: runs all operations in DIR, and gives the watcher of WATCHED time to see each one.
does()
{
    local line
    while read -r line; do
        [ -n "$line" ] || continue
        (cd "$1" && eval "$line")
        sync "$2"
        wait_for 10 settled "$2"
        sleep 0.06
    done <<<"$operations"
    sleep 0.3
}

# settled MOUNT: the mount has replayed all changes that it knows. Also true of a directory that is no mount.
settled() { ! grep -q '^replay_waiting [1-9]' "$1/.quorumfs/status" 2>/dev/null; }

# bats test_tags=kernel
@test "54 operations give the events that they give on a tmpfs, in a watched tree" {
    mkdir "$T/tmpfs" "$A/w"
    mount -t tmpfs none "$T/tmpfs"
    (cd "$T/tmpfs" && prepare)
    (cd "$A/w" && prepare)
    sync "$B"
    watch "$T/tmpfs" "$T/expected" -r
    local first=$WATCHER
    does "$T/tmpfs" "$T/tmpfs"
    watch "$B/w" "$T/found" -r
    does "$A/w" "$B"
    for side in expected found; do
        wait_for 10 grep -q 'DELETE,ISDIR ./copy' "$T/$side"
    done
    kill "$first" "$WATCHER"
    umount "$T/tmpfs" || umount -l "$T/tmpfs"
    # A recursive watcher hears late, or never, of files that are created in a new directory.
    for side in expected found; do
        normalize <"$T/$side" | grep -vE '/(m|a|copy|z)/' >"$T/$side.lines"
    done
    [ "$(wc -l <"$T/expected.lines")" -gt 60 ]
    diff "$T/expected.lines" "$T/found.lines"
    [ "$(awk '$1 == "replay_dropped" { print $2 }' "$B/.quorumfs/status")" -eq 0 ]
}

@test "a watch on the file itself sees writes, attributes, renames and the removal" {
    for dir in "$T/local" "$A/w"; do
        mkdir "$dir"
        echo x >"$dir/f"
        mkdir "$dir/d"
    done
    sync "$B"
    acts()
    {
        for line in 'echo y >f' 'echo z >>f' 'chmod 600 f' 'mv f f2' 'mv f2 d/f' 'chmod 700 d' 'rm d/f' 'rmdir d'; do
            (cd "$1" && eval "$line")
            sync "$2"
            wait_for 10 settled "$2"
            sleep 0.06
        done
        sleep 0.3
    }
    (cd "$T/local" && exec inotifywait -m --format '%e %w' f d >"$T/expected" 2>"$T/e1") 3>&- 8>&- &
    OTHERS+=($!)
    (cd "$B/w" && exec inotifywait -m --format '%e %w' f d >"$T/found" 2>"$T/e2") 3>&- 8>&- &
    OTHERS+=($!)
    wait_for 10 grep -q established "$T/e1"
    wait_for 10 grep -q established "$T/e2"
    acts "$T/local" "$T/local"
    acts "$A/w" "$B"
    for side in expected found; do
        wait_for 10 grep -q 'DELETE_SELF d' "$T/$side"
    done
    normalize <"$T/expected" >"$T/expected.lines"
    normalize <"$T/found" >"$T/found.lines"
    diff "$T/expected.lines" "$T/found.lines"
}

@test "a watch on a file keeps working although the file was open when another host changed it" {
    echo 1 >"$A/c"
    inotifywait -m -e close_write --format '%e' "$A/c" >"$T/events" 2>"$T/events.err" 3>&- 8>&- &
    OTHERS+=($!)
    wait_for 10 grep -q established "$T/events.err"
    told() { [ "$(wc -l <"$T/events")" -ge "$1" ]; }
    exec 5<"$A/c"
    read -r _ <&5
    echo 22 >"$B/c"
    wait_for 5 told 1
    exec 5<&-
    [ "$(cat "$A/c")" = 22 ]
    echo 333 >"$B/c"
    wait_for 5 told 2
    echo 4 >"$A/c"
    wait_for 5 told 3
    echo 5 >"$B/c"
    wait_for 5 told 4
}

# bats test_tags=kernel,uml
@test "an event comes when the new state can be read, and never on the mount that made the change" {
    echo 0 >"$A/f"
    sync "$B"
    watch "$A" "$T/own" -e modify -e create -e delete -e move -e attrib
    python3 - "$A/f" "$B" "${EVENTS:-100}" <<'PYTHON'
import os, subprocess, sys
path, dir = sys.argv[1:3]
watcher = subprocess.Popen(['inotifywait', '-m', '-e', 'close_write', '--format', '%e', dir],
                           stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
while 'established' not in watcher.stderr.readline():
    pass
for i in range(1, int(sys.argv[3])):
    with open(path, 'w') as file:
        file.write('%d\n' % i)
    assert 'CLOSE_WRITE' in watcher.stdout.readline()
    with open(dir + '/f') as file:
        text = file.read()
    assert int(text) >= i, (text, i)
watcher.kill()
PYTHON
    for i in 1 2 3 4 5; do
        echo x >"$A/new$i"
        sync "$B"
    done
    # Mount A reports each of its own changes once.
    told() { [ "$(grep -c '^CREATE ./new' "$T/own")" -ge 5 ]; }
    wait_for 10 told
    [ "$(grep -c '^CREATE ./new' "$T/own")" -eq 5 ]
}

@test "inotify=off: remote changes are visible but cause no events" {
    OPTIONS="-o inotify=off" mount_tree quiet 2
    mkdir "$A/w"
    sync "$T/quiet"
    watch "$T/quiet/w" "$T/events" -r
    echo x >"$A/w/f"
    sync "$T/quiet"
    sleep 0.5
    [ "$(cat "$T/quiet/w/f")" = x ]
    [ "$(normalize <"$T/events" | wc -l)" -eq 0 ]
}

@test "changes made while no replica was reachable cause events afterwards" {
    mkdir "$A/w" "$A/w/d" "$A/w/e" "$A/outside"
    for name in written chmodded removed renamed moved d/inner ../outside/comes; do
        echo one >"$A/w/$name"
    done
    mkdir "$A/w/emptied"
    mkdir "$T/c"
    "$QUORUMFS_BIN/quorumfs" -f "unix:$T/2/sock" "$T/c" >>"$T/c.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes c $!
    ls -lR "$T/c" >/dev/null
    watch "$T/c/w" "$T/events" -r
    kill_replica 2
    no_replica() { grep -q '^state no replica' "$T/c/.quorumfs/status"; }
    wait_for 10 no_replica
    echo two >"$A/w/written"
    chmod 600 "$A/w/chmodded"
    rm "$A/w/removed"
    mv "$A/w/renamed" "$A/w/renamed2"
    mv "$A/w/moved" "$A/w/d/moved2"
    mv "$A/outside/comes" "$A/w/came"
    mv "$A/w/d/inner" "$A/outside/inner"
    rmdir "$A/w/emptied"
    echo new >"$A/w/new"
    mkdir "$A/w/e/newdir"
    ln -s x "$A/w/newlink"
    start_replica 2
    is_ok() { grep -q '^state ok' "$T/c/.quorumfs/status"; }
    wait_for 20 is_ok
    told()
    {
        local line
        while read -r line; do
            grep -qxF "$line" "$T/events" || { echo "not told: $line"; return 1; }
        done <<LINES
MODIFY ./written
CLOSE_WRITE,CLOSE ./written
ATTRIB ./chmodded
DELETE ./removed
MOVED_FROM ./renamed
MOVED_TO ./renamed2
MOVED_FROM ./moved
MOVED_TO ./d/moved2
MOVED_TO ./came
DELETE,ISDIR ./emptied
CREATE ./new
MODIFY ./new
CREATE,ISDIR ./e/newdir
CREATE ./newlink
LINES
    }
    wait_for 5 told || { told || cat "$T/events"; return 1; }
    diff -r --no-dereference "$A/w" "$T/c/w"
    [ "$(grep -c '^MODIFY ./written' "$T/events")" -le 2 ]
}

# bats test_tags=kernel
@test "a directory that another host moves into a watched one can be used at once" {
    mkdir "$A/w" "$A/w/from" "$A/w/to"
    ls "$B/w/to" # not the source directory: this host must not know the moved directories
    watch "$B/w/to" "$T/events" -e moved_to
    local i
    for i in {1..25}; do
        mkdir "$A/w/from/$i"
        echo "$i" >"$A/w/from/$i/file"
        mv "$A/w/from/$i" "$A/w/to"
        # The file may not exist yet, but no other error is allowed.
        until [ "$(cat "$B/w/to/$i/file" 2>"$T/err")" = "$i" ]; do
            cat "$T/err"
            grep -q 'No such file' "$T/err"
        done
        (cd "$B/w/to/$i" && pwd -P) >/dev/null
    done
    told() { [ "$(grep -c MOVED_TO "$T/events")" -eq 25 ]; }
    wait_for 10 told
}

# bats test_tags=kernel
@test "a watch gets every change, although the kernel has forgotten the directories above it" {
    mkdir "$T/tmpfs"
    mount -t tmpfs none "$T/tmpfs"
    local status=0
    python3 tests/mount/watched.py "$T/tmpfs" "$A" "$B" || status=$?
    umount "$T/tmpfs"
    [ "$status" -eq 0 ]
    [ "$(awk '$1 == "replay_dropped" { print $2 }' "$B/.quorumfs/status")" -eq 0 ]
}
