# SPDX-License-Identifier: Apache-2.0
#
# Readers keep the content of a file that is replaced, and see all other changes as on a local disk. A new file
# is not read before its first content is there.
load ../lib/mounts

: "${REPLICAS:=2}"

teardown()
{
    umount "$T"/bound-* 2>/dev/null || true
    ensemble_teardown
}

one_version() { timeout $((900 * ${SLOWNESS:-1})) python3 -S "$BATS_TEST_DIRNAME/one_version.py" "$@"; }

# bats test_tags=uml
@test "one version: every way to read keeps the old content of a file that is replaced once, by any host" {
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

@test "one version: no read is mixed while some readers come through a bind mount" {
    one_version crowd 1000 1
}

# bats test_tags=uml,uml_long
@test "a reader sees appended bytes at once" {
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
@test "a lock moves the descriptors of its process on, and they keep their content at the next replacement" {
    python <<'PYTHON'
write(f'{A}/f', b'old')
sync(B)
other, lock = Program(), os.open(f'{B}/lock', O_CREAT | O_RDWR)
reader = os.open(f'{B}/f', O_RDONLY)
for old, new in (b'old', b'newer'), (b'newer', b'3'), (b'3', b'fourth'):
    write(f'{A}/f', new)
    other.does(f"with open('{B}/lock') as file: fcntl.flock(file, LOCK_SH); fcntl.flock(file, LOCK_UN)")
    assert os.pread(reader, 9, 0) == old
    fcntl.flock(lock, LOCK_SH)
    assert os.pread(reader, 9, 0) == new
other.ends()
def inherits():
    fcntl.flock(os.open(f'{B}/lock', O_RDONLY), LOCK_SH)
    assert os.pread(reader, 9, 0) == b'inherited'
write(f'{A}/f', b'inherited')
join(fork(inherits))
PYTHON
    exec 7<"$B/f" 9<"$B/lock"
    echo shell >"$A/f"
    flock -s 9 7<&-
    prints shell cat <&7
    exec 7<"$B/f"
    echo subshell >"$A/f"
    (flock -s 5 && prints subshell cat <&7) 5<"$B/lock"
    exec 7<&- 9<&-
}

# bats test_tags=uml
@test "descriptors and mappings of several processes behave as on a local disk, on one host" {
    run_script descriptors.py 1 "${STEPS:-700}"
}

# `make test` runs only the main cases above.
# bats file_tags=large

# bats test_tags=uml
@test "descriptors and mappings of several processes behave as on a local disk, on two hosts" {
    run_script descriptors.py 2 "${STEPS:-700}"
}

# bats test_tags=uml,uml_long
@test "a program that polls with fstat gets the new content, and the status counts old versions" {
    python <<'PYTHON'
write(f'{A}/f', b'old')
sync(B)
poller = os.open(f'{B}/f', O_RDONLY)
write(f'{A}/f', b'newer')
sync(B)
began = time.monotonic()
assert os.fstat(poller).st_size == 3
assert (figure(B, 'old_versions'), figure(B, 'old_version_bytes')) == (1, 3)
wait_until(lambda: os.fstat(poller).st_size == 5)
assert time.monotonic() - began > 0.99 and os.read(poller, 9) == b'newer' and figure(B, 'old_versions') == 0
PYTHON
}

# bats test_tags=uml,uml_long
@test "a descriptor that was opened after O_TRUNC and not read shows what is written then" {
    echo old >"$B/f"
    exec 5<"$B/f" 6>"$B/f" 7<"$B/f" 9<"$B/f"
    prints old cat <&9
    echo the new one >&6
    prints 'the new one' cat <&7
    prints old cat <&5
    exec 5<&- 6>&- 7<&- 9<&-
}

# bats test_tags=uml,uml_long
@test "a shell block that closes a copy of its output publishes no half file" {
    local flag
    for flag in +C -C; do
        [ $flag = -C ] || echo old >"$A/f$flag"
        set $flag
        {
            echo first
            echo note >&2
            ctl 1 get "/f$flag" >"$T/seen$flag"
            echo second
        } >"$A/f$flag"
        set +C
        run ! grep first "$T/seen$flag"
        prints $'first\nsecond' ctl 1 get "/f$flag"
    done
    exec 7>"$A/pid"
    flock 7
    echo $$ >&7
    prints $$ ctl 1 get /pid
    exec 7>&-
    # Other descriptors of the file are no copies, even if they are inherited or stand at the same offset.
    python <<'PYTHON'
def replaces():
    version = int(os.getxattr(f'{A}/g', 'user.znode.version'))
    os.setxattr(f'{A}/g', 'user.znode.if-version', b'%d' % version)
    fd = os.open(f'{A}/g', O_WRONLY | O_TRUNC)
    os.write(fd, b'new')
    write(f'{B}/g', b'far')
    fails(ESTALE, os.close, fd)
other = os.open(f'{A}/g', O_WRONLY | O_CREAT)
os.write(other, b'old'), os.dup(other), os.fsync(other)
sync(B)
join(fork(replaces))
# Neither is a descriptor on another filesystem that has the same inode number and offset.
os.setxattr(f'{B}/g', 'user.znode.if-version', os.getxattr(f'{B}/g', 'user.znode.version'))
fd = os.open(f'{B}/g', O_WRONLY | O_TRUNC)
os.write(fd, b'new')
write(f'{A}/g', b'longer')
fails(ESTALE, os.close, fd)
PYTHON
}

# bats test_tags=uml,uml_long
@test "a follower gets each line once while both hosts append" {
    python "${LINES_APPENDED:-300}" <<'PYTHON'
def append(host, name):
    log = os.open(f'{host}/log', O_WRONLY | O_APPEND)
    for i in range(int(ARGS[0])):
        os.write(log, f'{name} {i}\n'.encode())
        os.fsync(log) if i % 3 == 0 and host == B else time.sleep(0.0005)  # pace
    os.close(log)
write(f'{A}/log')
sync(B)
follower, seen = os.open(f'{A}/log', O_RDONLY), b''
writers, end = [fork(append, A, 'near'), fork(append, B, 'far')], time.monotonic() + 3 * PATIENCE
while seen.count(b'\n') < 2 * int(ARGS[0]) and time.monotonic() < end:
    seen += os.read(follower, 9999) or time.sleep(0.0002) or b''  # poll
join(*writers)
log = synced(A, 'log')
at = len(os.path.commonprefix([seen, log]))
assert seen == log, f'{len(seen)} of {len(log)} bytes; at {at} comes {seen[at:at + 60]} instead of {log[at:at + 60]}'
PYTHON
}

# The reply to a lookup has a length too. It is greater than the kernel's while appends of both hosts are on their way.
@test "a follower gets no zeros while both hosts append and other programs look at the file" {
    python "${FOLLOW_SECONDS:-3}" <<'PYTHON'
end = time.monotonic() + int(ARGS[0])
def append(path, flags):
    log = os.open(path, flags | O_APPEND)
    while time.monotonic() < end:
        os.write(log, b'line\n')
        os.fsync(log) if path.startswith(B) else time.sleep(0.0005)  # pace
def look(path):
    while time.monotonic() < end:
        os.close(os.open(path, os.O_PATH))
        os.stat(path)
def follow(path):
    log, seen = os.open(path, O_RDONLY), b''
    while time.monotonic() < end:
        seen += os.read(log, 9999) or time.sleep(0.0002) or b''  # poll
    assert seen and b'\0' not in seen, f'{seen.count(0)} zeros in {len(seen)} bytes of {path}'
programs = []
for name, flags in ('write-only', O_WRONLY), ('read-write', O_RDWR):
    write(f'{A}/{name}', b'first\n')
    sync(B)
    programs += [fork(follow, f'{A}/{name}'), *(fork(look, f'{A}/{name}') for _ in range(4))]
    programs += [fork(append, f'{host}/{name}', flags) for host in (A, B)]
join(*programs)
PYTHON
}

# The more pages the kernel has, the longer it shows a new length beside the old last page.
# bats test_tags=large
@test "followers of a long file get no zeros while another host appends, also after a truncation" {
    python "${FOLLOW_SECONDS:-3}" <<'PYTHON'
import random
def append(path):
    log = os.open(path, O_WRONLY | O_APPEND)
    while time.monotonic() < end:
        os.write(log, b'line\n')
        os.fsync(log)
def look(path):
    while time.monotonic() < end:
        os.close(os.open(path, os.O_PATH))
def fill_pages(path):
    log = os.open(path, O_RDONLY)
    while time.monotonic() < end:
        os.pread(log, 690000, 0)
        time.sleep(0.0003)  # pace
def follow(path):
    log, zeros = os.open(path, O_RDONLY), 0
    while time.monotonic() < end:
        zeros += (os.read(log, 9999) or time.sleep(random.random() * 0.0004) or b'').count(0)  # poll
    assert zeros == 0, f'{zeros} zeros in {path}'
for name, length in ('new', 700000), ('truncated', 900000):
    write(f'{A}/{name}', b'x' * length)
    sync(B)
    os.truncate(f'{B}/{name}', 700000)
    sync(A)
    for _ in range(200):  # The kernel gets the lengths of the first lookups after a truncation.
        os.close(os.open(f'{A}/{name}', os.O_PATH))
    end = time.monotonic() + int(ARGS[0])
    join(fork(append, f'{B}/{name}'), *[fork(program, f'{A}/{name}') for program in (follow, follow, follow, fill_pages, look, look)])
PYTHON
}

@test "a followed file shows another host's truncation and chmod while programs look it up" {
    python <<'PYTHON'
def look():
    while not os.path.exists(f'{T}/end'):
        os.close(os.open(f'{A}/log', os.O_PATH))
write(f'{A}/log')
sync(B)
far, lookers = os.open(f'{B}/log', O_WRONLY), [fork(look) for _ in range(2)]
try:
    for flags in (0, O_APPEND) * 8:
        os.pwrite(far, b'x' * 3000, 0)
        os.fchmod(far, 0o644)
        os.fsync(far)
        sync(A)
        follower, near = os.open(f'{A}/log', O_RDONLY), os.open(f'{A}/log', O_WRONLY | flags)
        os.ftruncate(far, 10)
        os.fsync(far)
        sync(A)
        os.write(near, b'x')
        assert os.read(follower, 9999) == b'x' * (11 if flags else 10)
        os.fchmod(far, 0o600)
        sync(A)
        os.write(near, b'x')
        os.seteuid(1234)
        is_readable = os.access(f'{A}/log', os.R_OK, effective_ids=True)
        os.seteuid(0)
        assert not is_readable
        os.close(follower)
        os.close(near)
        sync(B)
finally:
    write(f'{T}/end')
    join(*lookers)
PYTHON
}

@test "a follower that only calls sendfile gets each line that one host appends" {
    python <<'PYTHON'
for host, name in (A, 'near'), (B, 'far'):
    write(f'{host}/{name}', b'first\n')
    sync(A)
    follower, log = os.open(f'{A}/{name}', O_RDONLY), os.open(f'{host}/{name}', O_WRONLY | O_APPEND)
    sink = os.memfd_create('sink')
    assert os.sendfile(sink, follower, None, 99) == 6
    for _ in range(5):
        os.write(log, b'line\n')
        os.fsync(log)
        sync(A)
        assert os.sendfile(sink, follower, None, 99) == 5
PYTHON
}

# bats test_tags=uml,uml_long
@test "readers and writers share one kernel inode: no copies, no deleted names, and working leases" {
    python <<'PYTHON'
def name_of(fd):
    return os.readlink(f'/proc/self/fd/{fd}')
os.mkdir(f'{B}/d')
write(f'{B}/d/log', bytes(1 << 20))
writer, readers = os.open(f'{B}/d/log', O_WRONLY | O_APPEND), []
for i in range(10):
    readers.append(os.open(f'{B}/d/log', O_RDONLY))
    os.write(writer, b'line\n')
write(f'{A}/d/log', b'far\n', 'a')
sync(B)
assert os.stat(f'{B}/d/log').st_size == (1 << 20) + 54 and figure(B, 'old_versions') == 0
assert {name_of(fd) for fd in [writer, *readers]} == {f'{B}/d/log'}
fails(EAGAIN, fcntl.fcntl, readers[0], fcntl.F_SETLEASE, fcntl.F_RDLCK)

path = f'{B}/d/rotated'
write(path)
fd = os.open(path, O_RDONLY)
replayed = figure(B, 'replayed')
os.rename(path.replace(B, A), path.replace(B, A) + '.1')
sync(B)
wait_until(lambda: figure(B, 'replayed') > replayed and figure(B, 'replay_waiting') == 0)
assert os.stat(path + '.1') and name_of(fd) == path + '.1'
PYTHON
}

# bats test_tags=uml,uml_long
@test "an ioctl that opens the file again gives no ESTALE and ends no version" {
    python <<'PYTHON'
FS_IOC_GETFLAGS = 0x80086601
write(f'{B}/f', b'old')
with open(f'{B}/f', 'rb') as reader, open(f'{B}/f', 'wb') as writer:
    fails((ENOTTY, EOPNOTSUPP), fcntl.ioctl, writer, FS_IOC_GETFLAGS, bytes(8))
    writer.write(b'new')
    writer.close()
    fails((ENOTTY, EOPNOTSUPP), fcntl.ioctl, reader, FS_IOC_GETFLAGS, bytes(8))
    assert reader.read() == b'old'
PYTHON
}

# bats test_tags=uml,uml_long
@test "a lock moves mapped data on, but no mapped code" {
    python <<'PYTHON'
maps = {}
for name, protection in ('data', mmap.PROT_READ), ('code', mmap.PROT_READ | mmap.PROT_EXEC):
    write(f'{B}/{name}', b'old')
    maps[name] = mmap.mmap(os.open(f'{B}/{name}', O_RDONLY), 0, mmap.MAP_SHARED, protection)
    write(f'{A}/{name}', b'new')
fcntl.flock(os.open(f'{B}/lock', O_CREAT), LOCK_SH)
assert (maps['data'][:], maps['code'][:]) == (b'new', b'old')
PYTHON
}

# bats test_tags=uml,uml_long
@test "the kernel knows each new length, although sendfile and mappings do not ask for it" {
    OPTIONS='-o inotify=off' mount_tree quiet
    python <<'PYTHON'
def sent(fd):
    with open(f'{T}/sent', 'wb') as out:
        return os.sendfile(out.fileno(), fd, 0, 1 << 20)
write(f'{A}/f', b'short')
sync(f'{T}/quiet')
reader = os.open(f'{T}/quiet/f', O_RDONLY)
write(f'{A}/f', bytes(9000))
write(f'{A}/f', b'in place', 'r+')
sync(f'{T}/quiet')
assert sent(reader) == 9000
def append():
    log = os.open(f'{A}/f', O_WRONLY | O_APPEND)
    for i in range(150):
        os.write(log, b'a' * 4100)
    os.close(log)
appender = fork(append)
near = os.open(f'{A}/f', O_RDONLY)
while len(pages := mmap.mmap(near, 0, mmap.MAP_SHARED, mmap.PROT_READ)) < 9000 + 150 * 4100:
    assert len(pages) == 9000 or pages[-1:] == b'a'
    time.sleep(0.001)  # poll
join(appender)
PYTHON
}

@test "a program can map all that fstat shows while another one on its host appends" {
    python <<'PYTHON'
def append():
    log = os.open(f'{A}/f', O_WRONLY | O_APPEND)
    for i in range(200):
        os.write(log, b'a' * 4100)
    os.close(log)
for _ in range(2):
    write(f'{A}/f', b'a')
    fd = os.open(f'{A}/f', O_RDONLY)
    appender = fork(append)
    while len(pages := mmap.mmap(fd, 0, mmap.MAP_SHARED, mmap.PROT_READ)) < 1 + 200 * 4100:
        assert pages[-1:] == b'a'
    join(appender)
    pages.close()
    os.close(fd)
    os.unlink(f'{A}/f')
PYTHON
}

@test "versions=off keeps no old content" {
    OPTIONS='-o versions=off' mount_tree off
    python <<'PYTHON'
OFF = f'{T}/off'
write(f'{OFF}/f', b'old')
reader = os.open(f'{OFF}/f', O_RDONLY)
for host, data in (A, b'from afar'), (OFF, b'near'):
    write(f'{host}/f', data)
    sync(OFF)
    assert os.pread(reader, 99, 0) == data and os.readlink(f'/proc/self/fd/{reader}') == f'{OFF}/f'
with open(f'{OFF}/f', 'w'):
    assert read(f'{OFF}/f') == b''
PYTHON
    fails_with "versions must be on or off, not 'no'" "$QUORUMFS_BIN/quorumfs" -o versions=no localhost "$T/off"
}

@test "many scattered writes in place are no replacement for readers on another host" {
    python <<'PYTHON'
write(f'{A}/f', bytes(40000))
sync(B)
reader, writer = os.open(f'{B}/f', O_RDONLY), os.open(f'{A}/f', O_WRONLY)
for i in range(5000):
    os.pwrite(writer, b'x', 2 * i)
os.close(writer)
sync(B)
assert os.read(reader, 4) == b'x\0x\0'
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
    wait_for 10 grep -qx old "$T/out"
    echo n >&7
    wait_for 10 grep -qx n "$T/out"
    exec 7>&-
}

@test "a host that waits for a new file reads its content" {
    python <<'PYTHON'
writer = Program()
for name in range(60):
    writer.begins(f"with open('{A}/{name}', 'wb') as file: time.sleep({name % 3 / 200}); file.write(b'token')")  # duration: a slow writer
    while not os.path.exists(f'{B}/{name}'):
        time.sleep(0.0002)  # poll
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
