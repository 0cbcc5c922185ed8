# SPDX-License-Identifier: Apache-2.0
#
# Changes on one mount cause the same inotify events on another mount as the same operations cause on a tmpfs.

load ../lib/mounts

: "${REPLICAS:=2}"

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

# Like rm -r, but removes the files in an order that does not depend on the file system.
remove() { find "$1" -depth | sort -r | xargs -d '\n' rm -d; }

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

# compare_events LAST IGNORED <<OPERATIONS: runs each line in $T/local and in $A/w, with a pause for the watchers. Both
# watchers must report the same events up to the event LAST, except for paths that match IGNORED.
compare_events()
{
    local line side
    while read -r line; do
        for side in "$T/local" "$A/w"; do
            cd "$side"
            eval "$line"
        done
        cd /
        sync "$B"
        wait_for 10 is_figure "$B" replay_waiting 0
        pause 0.06 # duration: the kernel does not merge events that a watcher has read
    done
    for side in expected found; do
        wait_for 10 contains "$T/$side" "$1"
        normalize <"$T/$side" | grep -vE "$2" >"$T/$side.lines"
    done
    diff "$T/expected.lines" "$T/found.lines"
}

# watch_both ARGUMENT...: fills a tmpfs and $A/w alike, and watches the tmpfs and $B/w.
watch_both()
{
    mount_other local -t tmpfs none
    mkdir "$A/w"
    (cd "$T/local" && prepare)
    (cd "$A/w" && prepare)
    sync "$B"
    watch "$T/local" "$T/expected" "$@"
    watch "$B/w" "$T/found" "$@"
}

@test "54 operations give the events that they give on a tmpfs, in a watched tree" {
    watch_both -r .
    # A recursive watcher may get late events, or none, for files that are created in a new directory.
    compare_events 'DELETE,ISDIR ./copy' '/(m|a|copy|z)/' <<'END'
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
python <<<"exchange('n2', 'd/h')"
python <<<"exchange('d', 'e')"
mv -n n2 n4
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
END
    has_lines "$T/expected.lines" 61
    is_figure "$B" replay_dropped 0
}

@test "a watch on the file itself sees writes, attributes, renames and the removal" {
    watch_both --format '%e %w' f e
    compare_events 'DELETE_SELF e' '^$' <<'END'
echo y >f
echo z >>f
chmod 600 f
mv f f2
mv f2 e/f
chmod 700 e
rm e/f
rmdir e
END
}

@test "a watch on a file keeps working although the file was open when another host changed it" {
    echo 1 >"$A/c"
    watch "$A" "$T/events" -e close_write c
    exec 5<"$A/c"
    read -r _ <&5
    echo 22 >"$B/c"
    wait_for 5 has_lines "$T/events" 1
    exec 5<&-
    has "$A/c" 22
    echo 333 >"$B/c"
    wait_for 5 has_lines "$T/events" 2
    echo 4 >"$A/c"
    wait_for 5 has_lines "$T/events" 3
    echo 5 >"$B/c"
    wait_for 5 has_lines "$T/events" 4
}

# bats test_tags=uml
@test "an event comes when the new state can be read, and never on the mount that made the change" {
    echo 0 >"$A/f"
    sync "$B"
    watch "$A" "$T/own" -e modify -e create -e delete -e move -e attrib .
    python "${EVENTS:-100}" <<'PYTHON'
CLOSE_WRITE = 8
inotify = libc('inotify_init1', 0)
libc('inotify_add_watch', inotify, B, CLOSE_WRITE)
for i in range(1, int(ARGS[0])):
    write(f'{A}/f', str(i))
    assert struct.unpack_from('iI', os.read(inotify, 32))[1] == CLOSE_WRITE
    assert int(read(f'{B}/f')) >= i, i
for i in range(5):
    write(f'{A}/new{i}', 'x')
    sync(B)
PYTHON
    # Mount A reports each of its own changes once.
    wait_for 10 contains "$T/own" 'CREATE ./new4'
    prints 5 grep -c '^CREATE ./new' "$T/own"
}

@test "inotify=off: remote changes are visible but cause no events" {
    OPTIONS="-o inotify=off" mount_tree quiet 2
    mkdir "$A/w"
    sync "$T/quiet"
    watch "$T/quiet/w" "$T/events" -r .
    echo x >"$A/w/f"
    sync "$T/quiet"
    has "$T/quiet/w/f" x
    is_figure "$T/quiet" replay_waiting 0
    mkdir "$T/quiet/w/last" # A change of this host does cause an event.
    wait_for 10 contains "$T/events" last
    prints 'CREATE,ISDIR ./last' normalize <"$T/events"
}

@test "a directory that another host moves into a watched one can be used at once" {
    mkdir "$A/w" "$A/w/from" "$A/w/to"
    # Do not list the source directory, because mount B must not have cached the directories that will be moved.
    ls "$B/w/to"
    watch "$B/w/to" "$T/events" -e moved_to .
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
    wait_for 10 prints 25 grep -c MOVED_TO "$T/events"
}

@test "a watch gets every change, although the kernel has forgotten the directories above it" {
    mount_other local -t tmpfs none
    run_script watched.py "$T/local"
    is_figure "$B" replay_dropped 0
}

@test "a plain node that changes its type appears as removed and created, although this host has never seen it" {
    mkdir "$A/w"
    ctl 1 create --plain /w/filled
    ctl 1 create --plain /w/emptied data
    ctl 1 create --plain /w/written data
    sync "$B"
    watch "$B/w" "$T/events" -e create,delete,close_write .
    ctl 1 set /w/filled data
    ctl 1 set /w/emptied ''
    ctl 1 set /w/written other
    wait_for 10 contains "$T/events" 'CLOSE ./written'
    diff - "$T/events" <<'END'
DELETE,ISDIR ./filled
CREATE ./filled
CLOSE_WRITE,CLOSE ./filled
DELETE ./emptied
CREATE,ISDIR ./emptied
CLOSE_WRITE,CLOSE ./written
END
}
