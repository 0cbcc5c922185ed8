# SPDX-License-Identifier: Apache-2.0
#
# An open file shows one version to its readers, and a new file is not read before its first content is there.
# bats file_tags=kernel

load ../lib/mounts

: "${REPLICAS:=2}"

teardown()
{
    umount "$T"/bound-* 2>/dev/null || true
    ensemble_teardown
}

one_version() { timeout 900 python3 -S "$BATS_TEST_DIRNAME/one_version.py" "$@"; }

# bats test_tags=uml
@test "one version: every way to read keeps the old content of a file that is changed once, by any host" {
    one_version each_file_once "${CASE_STEP:-1}"
}

# bats test_tags=uml,uml_long
@test "one version: a reader through a bind mount keeps its content, and the next one gets the new" {
    one_version bind_mount
}

# bats test_tags=uml
@test "one version: no read is mixed while both hosts rewrite files with other lengths" {
    one_version crowd "${CROWD_READS:-4000}"
}

# bats test_tags=uml,uml_long
@test "one version: a reader sees appended bytes at once" {
    python <<'PYTHON'
for host in A, B:
    write(f'{A}/log', b'first')
    sync(B)
    with open(f'{B}/log', 'rb', buffering=0) as reader:
        assert reader.read() == b'first'
        for more in b'x', b'y' * 5000, b'z':
            write(f'{host}/log', more, 'a')
            sync(B)
            assert reader.read() == more
with open(f'{B}/log', 'ab', buffering=0) as writer, open(f'{B}/log', 'rb', buffering=0) as reader:
    reader.read()
    writer.write(b'not published')
    assert reader.read() == b'not published'
PYTHON
}

# bats test_tags=uml,uml_long
@test "one version: a file that this host has only emptied is read as it was" {
    python <<'PYTHON'
def both_read(content):
    assert read(f'{B}/f') == content
    assert os.system(f'test "$(cat "$B/f")" = {content.decode()}') == 0
write(f'{B}/f', b'old')
with open(f'{B}/f', 'wb', buffering=0) as writer:
    both_read(b'old')
    assert os.fstat(writer.fileno()).st_size == 0
    writer.write(b'half')
    both_read(b'half')  # Readers of this host see a slow writer at work, as on a local disk.
    assert os.stat(f'{B}/f').st_size == 4
PYTHON
}

# bats test_tags=uml
@test "one version: a locker sees the newest content, and readers beside it keep theirs" {
    python <<'PYTHON'
write(f'{A}/f', b'old')
sync(B)
with open(f'{B}/f', 'rb') as reader, open(f'{B}/f', 'rb') as locker:
    write(f'{A}/f', b'newer')
    fcntl.flock(locker, LOCK_SH)
    assert os.system('test "$(cat "$B/f")" = newer') == 0
    assert os.pread(reader.fileno(), 9, 0) == b'old'  # as beside `flock FILE COMMAND`
    assert os.pread(locker.fileno(), 9, 0) == b'newer'
with open(f'{B}/f', 'rb') as locker:
    fcntl.flock(locker, LOCK_SH)
    with open(f'{B}/f', 'rb') as reader:
        write(f'{A}/f', b'third')
        sync(B)
        assert os.pread(locker.fileno(), 9, 0) == b'third'
        assert os.pread(reader.fileno(), 9, 0) == b'newer'
PYTHON
}

# bats test_tags=uml,uml_long
@test "one version: all names of a file lead to the new content" {
    python <<'PYTHON'
write(f'{A}/one', b'old')
os.link(f'{A}/one', f'{A}/two')
for host, data in (A, b'from afar'), (B, b'near'):
    old = synced(B, 'two')
    with open(f'{B}/one', 'rb') as reader:
        write(f'{host}/one', data)
        sync(B)
        assert os.stat(f'{B}/two').st_size == len(data) and read(f'{B}/two') == data
        assert reader.read() == old
PYTHON
}

# bats test_tags=uml,uml_long
@test "one version: a script reads all lines of the old file" {
    local line seen=
    printf 'old%s\n' 1 2 3 4 >"$A/f"
    sync "$B"
    while read -r line; do
        seen+=$line
        printf 'newer%s\n' 1 2 3 4 5 >"$A/f"
        sync "$B"
    done <"$B/f"
    [ "$seen" = old1old2old3old4 ]
}

@test "tail -f follows a file that a program of its host writes anew" {
    echo old >"$B/log"
    exec 7>"$B/log"
    in_background sh -c "exec tail -s 0.05 -f '$B/log' >'$T/out' 2>&1 7>&-"
    wait_for 10 grep -q truncated "$T/out"
    echo new >&7
    wait_for 10 grep -qx new "$T/out"
    exec 7>&-
}

@test "a host that waits for a new file reads its content" {
    python <<'PYTHON'
writer = Program()
for name in range(60):
    writer.begins(f"with open('{A}/{name}', 'wb') as file: time.sleep({name % 3 / 200}); file.write(b'token')")
    while not os.path.exists(f'{B}/{name}'):
        time.sleep(0.0002)
    # The file may be empty only if its writer was delayed for more than a second.
    assert read(f'{B}/{name}') == b'token' or time.time() - os.stat(f'{B}/{name}').st_atime > 1, name
    assert writer.result() == 0
writer.ends()
PYTHON
}

@test "a new file that stays empty is read when it is closed or locked, or after a second" {
    : >"$A/closed"
    exec 7>"$A/locked" 9>"$A/open"
    flock 7
    sync "$B"
    [ -z "$(cat "$B/closed" "$B/locked" "$B/open")" ]
    [ "$(znode "$B/closed" version)" = 0 ]
    # Reads of these files must no longer wait. If the 60 reads waited, they would take two minutes.
    timeout 20 cat $(printf "$B/closed $B/locked $B/open %.0s" {1..20})
    exec 7>&- 9>&-
    run ! sh -c "set -C; : >'$B/open'"
}

# bats test_tags=uml
@test "one version: watchers and listeners of fanotify hear a writer beside a reader" {
    python <<'PYTHON'
import ctypes, select
MODIFY, CLOSE_WRITE, EXCL_UNLINK, MARK_ADD_MOUNT = 2, 8, 0x04000000, 0x11
write(f'{B}/f', b'a')
sync(B)
inotify = libc('inotify_init1', 0)
libc('inotify_add_watch', inotify, B, EXCL_UNLINK | CLOSE_WRITE)
with open(f'{B}/f', 'ab') as writer:
    assert read(f'{B}/f') == b'a'
    writer.write(b'b')
assert select.select([inotify], [], [], 30)[0]
os.close(inotify)
if os.path.exists('/proc/self/syscall'):  # User-mode Linux lacks it, so the mount recognizes no listener.
    fanotify = libc('fanotify_init', 0, O_RDONLY)
    libc('fanotify_mark', fanotify, MARK_ADD_MOUNT, ctypes.c_uint64(MODIFY), AT_FDCWD, B)
    with open(f'{B}/f', 'ab', buffering=0) as writer:
        writer.write(b'c')
        assert os.read(fanotify, 4096)
PYTHON
}

# bats test_tags=uml,uml_long
@test "one version: a server that keeps a descriptor and takes the length from the name gets the new content" {
    python <<'PYTHON'
write(f'{A}/f', b'old old old')
sync(B)
fd = os.open(f'{B}/f', O_RDONLY | os.O_NONBLOCK)
assert os.pread(fd, 100, 0) == b'old old old'
for content in b'new', b'longer than all before':
    write(f'{A}/f', content)
    sync(B)
    assert os.system('cmp "$A/f" "$B/f"') == 0
    assert os.pread(fd, os.stat(f'{B}/f').st_size, 0) == content
PYTHON
}

# bats test_tags=uml,uml_long
@test "one version: watches from before and after a change hear that the file is removed" {
    python <<'PYTHON'
import select
DELETE_SELF = 0x400
write(f'{A}/f', b'1')
sync(B)
before, after = libc('inotify_init1', 0), libc('inotify_init1', 0)
libc('inotify_add_watch', before, f'{B}/f', DELETE_SELF)
with open(f'{B}/f'):
    write(f'{A}/f', b'22')
    sync(B)
    libc('inotify_add_watch', after, f'{B}/f', DELETE_SELF)
os.unlink(f'{A}/f')
assert select.select([before], [], [], 30)[0] and select.select([after], [], [], 30)[0]
PYTHON
}
