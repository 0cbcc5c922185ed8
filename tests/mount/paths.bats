# shellcheck shell=bash disable=SC2016,SC2034
# SPDX-License-Identifier: Apache-2.0
#
# Paths lead to the right nodes while other hosts change names (docs/reference/filesystem.md, "Names").

load ../lib/mounts

: "${REPLICAS:=1}"

setup()
{
    join_replicas
    export_folders
    mount_tree a
    ln -s "$T/1/sock" "$T/valve.to"
    in_background python3 -S "$BATS_TEST_DIRNAME/valve.py"
    wait_for 10 test -S "$T/valve.sock"
    mount_with b -o inotify=off,session_timeout=60,timeo=20 "unix:$T/valve.sock"
}

PRELUDE='
import contextlib, threading
passed = memoryview(mmap.mmap(os.open(f"{T}/valve.bytes", O_RDWR), 16)).cast("q")

@contextlib.contextmanager
def deaf():
    """B hears nothing from its replica meanwhile."""
    sync(B)
    passed[1] = passed[0]
    try:
        yield
    finally:
        passed[1] = 0

def start(*call):
    """Starts a call on B, and returns when it waits for the replica or has ended. The result waits for its errno."""
    errors, calls = [], figure(B, "calls")
    thread = threading.Thread(target=lambda: errors.append(error_of(*call)))
    thread.start()
    wait_until(lambda: errors or figure(B, "calls") > calls)
    return lambda: thread.join() or errors[0]
'

@test "a change by path reaches the node that has the path now, although the host has not heard of the switch" {
    python <<'PYTHON'
def replace_file(top):
    os.rename(f'{top}/new/f', f'{top}/old/f')

def rotate_file(top):
    os.rename(f'{top}/old/f', f'{top}/old/f.1')
    replace_file(top)

def replace_directory(top):
    exchange(f'{top}/old', f'{top}/new')

def switch_link(top):
    os.symlink('new', f'{top}/next')
    os.rename(f'{top}/next', f'{top}/now')

CHANGES = [
    (lambda d: os.chmod(f'{d}/f', 0o600), lambda d: os.stat(f'{d}/f').st_mode & 0o777 == 0o600),
    (lambda d: os.chown(f'{d}/f', 7, 7), lambda d: os.stat(f'{d}/f').st_uid == 7),
    (lambda d: os.utime(f'{d}/f', (5, 5)), lambda d: os.stat(f'{d}/f').st_mtime == 5),
    (lambda d: os.truncate(f'{d}/f', 1), lambda d: read(f'{d}/f') == b'n'),
    (lambda d: os.setxattr(f'{d}/f', 'user.a', b'1'), lambda d: os.getxattr(f'{d}/f', 'user.a') == b'1'),
    (lambda d: os.link(f'{d}/f', f'{d}/g'), lambda d: read(f'{d}/g') == b'new'),
    (lambda d: write(f'{d}/f', b'er', 'a'), lambda d: read(f'{d}/f') == b'newer'),
    (lambda d: os.rename(f'{d}/f', f'{d}/g'), lambda d: read(f'{d}/g') == b'new'),
    (lambda d: os.unlink(f'{d}/f'), lambda d: not os.path.exists(f'{d}/f')),
    (lambda d: write(f'{d}/g', b'x'), lambda d: read(f'{d}/g') == b'x'),
    (lambda d: os.mkdir(f'{d}/g'), lambda d: os.path.isdir(f'{d}/g')),
]
for switch in replace_file, rotate_file, replace_directory, switch_link:
    for number, (change, is_done) in enumerate(CHANGES):
        top = f'{switch.__name__}{number}'
        for name in 'old', 'new':
            os.makedirs(f'{A}/{top}/{name}')
            write(f'{A}/{top}/{name}/f', name)
        os.symlink('old', f'{A}/{top}/now')
        sync(B)
        assert read(f'{B}/{top}/now/f') == b'old' and not os.path.exists(f'{B}/{top}/now/g')
        with deaf():
            switch(f'{A}/{top}')
            result = start(change, f'{B}/{top}/now')
        assert not result(), (top, result())
        sync(A)
        assert is_done(f'{A}/{top}/now'), top
PYTHON
}

@test "a new name in a directory that another host has just removed goes where the path leads now, or gives ENOENT" {
    python <<'PYTHON'
import socket

def bind(path):
    with socket.socket(socket.AF_UNIX) as unix:
        unix.bind(path)

write(f'{B}/f')
MAKERS = [os.mkdir, os.mkfifo, lambda path: os.symlink('f', path), lambda path: os.link(f'{B}/f', path), write, bind]
for is_replaced in False, True:
    for number, make in enumerate(MAKERS):
        top = f'{is_replaced}{number}'
        os.mkdir(f'{A}/{top}')
        sync(B)
        os.stat(f'{B}/{top}')
        with deaf():
            os.rmdir(f'{A}/{top}')
            if is_replaced:
                os.mkdir(f'{A}/{top}')
            result = start(make, f'{B}/{top}/new')
        is_made = is_replaced and make is not bind  # The kernel walks the path of bind only once.
        assert result() == (0 if is_made else ENOENT), (top, result())
        sync(A)
        assert os.path.lexists(f'{A}/{top}/new') == is_made, top
PYTHON
}

@test "the path of a change is checked, also after a call whose second try has ended in the kernel" {
    python <<'PYTHON'
from concurrent.futures import ThreadPoolExecutor

def in_same_thread(*call):
    return pool.submit(*call).result()

pool = ThreadPoolExecutor(1)
os.mkdir(f'{A}/old')
os.makedirs(f'{A}/new/lock')
write(f'{A}/log', 'old')
write(f'{A}/next', 'new')
sync(B)
assert read(f'{B}/log') == b'old' and not os.path.exists(f'{B}/old/lock')
with deaf():
    exchange(f'{A}/old', f'{A}/new')
    result = start(in_same_thread, os.mkdir, f'{B}/old/lock')
assert result() == EEXIST
with deaf():
    os.rename(f'{A}/next', f'{A}/log')
    result = start(in_same_thread, write, f'{B}/log', 'er', 'a')
assert not result()
sync(A)
assert read(f'{A}/log') == b'newer'
PYTHON
}

@test "a change through a descriptor reaches its file, also right after a stat of the replaced name" {
    python <<'PYTHON'
def stat_and_change(fd):
    os.stat(f'{B}/f')
    os.fchmod(fd, 0o600)

write(f'{B}/f', 'old')
fd = os.open(f'{B}/f', O_RDONLY)
with deaf():
    sync(A)
    os.rename(f'{A}/f', f'{A}/f.1')
    write(f'{A}/f', 'new')
    result = start(stat_and_change, fd)
assert not result()
sync(A)
assert [os.stat(f'{A}/{name}').st_mode & 0o777 for name in ('f.1', 'f')] == [0o600, 0o644]
PYTHON
}

@test "a directory that another host has moved is found while a rename on this host waits for the replica" {
    mkdir -p "$A/new/job/sub" "$A/taken" "$A/one" "$A/two"
    echo data >"$A/new/job/sub/input"
    touch "$A/one/f"
    sync "$B"
    python <<'PYTHON'
os.chdir(f'{B}/new/job/sub')
assert read('input') == b'data\n'
os.rename(f'{A}/new/job', f'{A}/taken/job')
sync(B)
assert not os.path.exists(f'{B}/taken/other')  # This reads the directory ahead, without a lookup of the job.
assert os.path.exists(f'{B}/one/f') and not os.path.exists(f'{B}/two/f')
sync(B)
with deaf():
    result = start(os.rename, f'{B}/one/f', f'{B}/two/f')
    for _ in range(3):
        assert read(f'{B}/taken/job/sub/input') == b'data\n'
        assert os.path.samestat(os.stat(f'{B}/taken/job/sub'), os.stat('.'))
assert not result()
os.stat(f'{B}/taken/job/sub/input')
assert os.getcwd() == f'{B}/taken/job/sub'
PYTHON
}

@test "making the name of a directory that another host has moved gives EEXIST while a rename waits for the replica" {
    mkdir -p "$A/new/job" "$A/taken" "$A/one" "$A/two"
    touch "$A/one/f" "$A/file"
    sync "$B"
    python <<'PYTHON'
os.chdir(f'{B}/new/job')
os.rename(f'{A}/new/job', f'{A}/taken/job')
sync(B)
assert not os.path.exists(f'{B}/taken/other')  # This reads the directory ahead, without a lookup of the job.
assert os.path.exists(f'{B}/one/f') and os.path.exists(f'{B}/file') and not os.path.exists(f'{B}/two/f')
with deaf():
    result = start(os.rename, f'{B}/one/f', f'{B}/two/f')
    for call in (os.mkdir,), (os.mkfifo,), (os.symlink, 'target'), (os.link, f'{B}/file'):
        assert error_of(*call, f'{B}/taken/job') == errno.EEXIST, call
assert not result()
PYTHON
}

@test "two directories that another host has exchanged can be renamed over each other" {
    mkdir -p "$A/p/d" "$A/q/d"
    sync "$B"
    python <<'PYTHON'
held = [os.open(f'{B}/{name}/d', O_RDONLY) for name in 'pq']
exchange(f'{A}/p/d', f'{A}/q/d')
sync(B)
os.rename(f'{B}/p/d', f'{B}/q/d')  # The rename itself holds the lock that the kernel needs for their dentries.
assert os.path.samestat(os.stat(f'{B}/q/d'), os.fstat(held[1]))
PYTHON
}

@test "a former parent that another host has moved below the working directory is found" {
    mkdir -p "$A/outer/inner"
    sync "$B"
    cd "$B/outer/inner"
    mv "$A/outer/inner" "$A/inner"
    mv "$A/outer" "$A/inner/outer"
    sync "$B"
    test -d outer
    cd /
}

@test "a new name is found although the host has read its directory ahead and has not heard of the name" {
    mkdir "$A/jobs"
    touch "$A/jobs/first"
    sync "$B"
    stat "$B/jobs/first"
    python <<'PYTHON'
sync(B)
with deaf():
    write(f'{A}/jobs/second', 'job')
    result = start(os.stat, f'{B}/jobs/second')
assert not result()
PYTHON
}

@test "a mount on a directory and a working directory outlast changes of other names" {
    mkdir -p "$A/app/private" "$A/locks"
    touch "$A/app/private/key"
    sync "$B"
    unshare --mount bash -ec '
        mount -t tmpfs none "$B/app/private"
        cd "$B/app"
        for i in {1..20}; do
            mkdir "$A/locks/a$i" "$B/locks/b$i"
            [ ! -e "$B/app/private/key" ]
            [ "$(pwd -P)" = "$B/app" ]
        done'
}
