# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Files that another host replaces or removes while local programs use them behave as on a local disk.

load ../lib/ensemble

setup()
{
    ensemble_setup
    start_ensemble 1
    mount_tree a 1
    mount_tree b 1
    A=$T/a
    B=$T/b
}

teardown()
{
    umount "$T/bound" 2>/dev/null || true
    ensemble_teardown
}

@test "a name that others replace all the time can always be opened, changed, mapped and run" {
    python3 - "$A" "$B" 3>&- 8>&- <<'PYTHON'
import errno, mmap, os, subprocess, sys, threading
a, b = sys.argv[1:]
f, text = a + '/f', '#!/bin/sh\nexit 0\n'
stop = False

def replace():
    with open(b + '/new', 'w') as new:
        new.write(text)
    os.chmod(b + '/new', 0o755)
    os.rename(b + '/new', b + '/f')
    os.symlink('f', b + '/new')
    os.rename(b + '/new', b + '/link')

def remake():
    try:
        os.unlink(b + '/made')
    except FileNotFoundError:
        pass
    os.close(os.open(b + '/made', os.O_CREAT | os.O_WRONLY))

def replacer():
    while not stop:
        replace()
        remake()

def read():
    assert open(f).read() == text

def mapped():
    with open(f) as file:
        with mmap.mmap(file.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ) as view:
            assert view[:] == text.encode()

def append():
    with open(f, 'a') as file:
        file.write('#\n')

def run():
    try:
        subprocess.run([f], check=True)
    except OSError as error:
        # as on a local disk, a file that is open for writing cannot be executed
        assert error.errno == errno.ETXTBSY, error

replace()
os.system(f'sync {a}')
thread = threading.Thread(target=replacer)
thread.start()
try:
    for what, times in (
            (read, 150), (mapped, 150), (append, 50), (run, 25),
            (lambda: os.stat(f), 500),
            (lambda: os.close(os.open(f, os.O_CREAT | os.O_RDWR)), 150),
            (lambda: os.close(os.open(a + '/made', os.O_CREAT | os.O_RDWR)), 500),
            (lambda: os.chmod(f, 0o755), 50), (lambda: os.utime(f), 50),
            (lambda: os.truncate(f, len(text)), 50), (lambda: os.setxattr(f, 'user.a', b'x'), 50),
            (lambda: os.readlink(a + '/link'), 500), (lambda: open(a + '/link').close(), 150)):
        for i in range(times):
            what()
finally:
    stop = True
    thread.join()
PYTHON
}

@test "a write to a name that another host has just removed, replaced or renamed is not lost" {
    python3 - "$A" "$B" 3>&- 8>&- <<'PYTHON'
import os, sys
a, b = sys.argv[1:]

def write(path, text):
    with open(path, 'w') as file:
        file.write(text)

def remove(i):
    os.unlink(a + '/f')

def replace(i):
    write(a + '/new', 'theirs')
    os.rename(a + '/new', a + '/f')

def rotate(i):
    os.rename(a + '/f', a + '/f.old')
    write(a + '/f', 'theirs')

def overwrite(i):
    write(b + '/f', str(i))
    return str(i)

def append(i):
    with open(b + '/f', 'a') as file:
        file.write(str(i))
    return str(i)

def touch(i):
    os.close(os.open(b + '/f', os.O_CREAT | os.O_WRONLY))
    return ''

lost = []
for i in range(72):
    change = (remove, replace, rotate)[i % 3]
    use = (overwrite, append, touch)[i // 3 % 3]
    write(b + '/f', 'old')
    change(i)
    wanted = use(i)
    if change != remove and use != overwrite:
        wanted = 'theirs' + wanted
    directory = os.open(a, os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)
    try:
        with open(a + '/f') as file:
            found = file.read()
    except FileNotFoundError:
        found = None
    if found != wanted:
        lost.append((i, change.__name__, use.__name__, found, wanted))
assert not lost, (len(lost), lost[:10])
PYTHON
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a lock file that another host has just removed is made anew, and excludes" {
    python3 - "$A" "$B" 3>&- 8>&- <<'PYTHON'
import fcntl, os, sys
a, b = sys.argv[1:]

def lock(path): # as flock(1) does
    descriptor = os.open(path, os.O_RDONLY | os.O_CREAT)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return descriptor, True
    except BlockingIOError:
        return descriptor, False

both = 0
for i in range(50):
    os.close(os.open(b + '/lock', os.O_CREAT | os.O_WRONLY))
    os.unlink(a + '/lock')
    theirs, has_first = lock(b + '/lock')
    ours, has_second = lock(a + '/lock')
    assert has_first
    both += has_second
    os.close(theirs)
    os.close(ours)
assert both == 0, both
PYTHON
}

@test "no program locks or writes a file through a name that another host has removed" {
    python3 - "$A" "$B" "${ROUNDS:-3}" 3>&- 8>&- <<'PYTHON'
import fcntl, os, struct, sys
a, b, rounds = sys.argv[1], sys.argv[2], int(sys.argv[3])

def write(path, text):
    with open(path, 'w') as file:
        file.write(text)

def sync():
    descriptor = os.open(b, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)

def flock(descriptor):
    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)

def of_process(descriptor):
    fcntl.lockf(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)

def of_descriptor(descriptor):
    F_OFD_SETLK = 37
    fcntl.fcntl(descriptor, F_OFD_SETLK, struct.pack('hhqqi4x', fcntl.F_RDLCK, 0, 0, 0, 0))

# Each of these functions removes the name d/sub/lock, and returns the file's new location.
def remove(d):
    os.unlink(a + d + '/sub/lock')

def replace(d):
    write(a + d + '/sub/new', 'x')
    os.rename(a + d + '/sub/new', a + d + '/sub/lock')
    return d + '/sub/lock'

def move(d):
    os.rename(a + d + '/sub/lock', a + d + '/sub/old')
    return d + '/sub/old'

def move_above(d):
    os.rename(a + d + '/sub', a + d + '/elsewhere')
    return d + '/elsewhere/lock'

def move_far_above(d):
    os.rename(a + d, a + d + '-moved')
    return d + '-moved/sub/lock'

made = 0
# A shared lock checks the path only if the file is empty.
for lock, content in (flock, '4711'), (of_process, ''), (of_descriptor, ''):
    for take_away in remove, replace, move, move_above, move_far_above:
        for mode in [os.O_RDONLY] * rounds + [os.O_RDWR]:
            made += 1
            d = '/%d' % made
            os.makedirs(a + d + '/sub')
            write(a + d + '/sub/lock', content)
            sync()
            with open(b + d + '/sub/lock') as file:
                file.read()
            where = take_away(d)
            what = '%s %s %o' % (lock.__name__, take_away.__name__, mode)
            try:
                descriptor = os.open(b + d + '/sub/lock', mode)
            except FileNotFoundError:
                descriptor = -1
            if descriptor >= 0:
                try:
                    lock(descriptor)
                    has_lock = True
                except OSError:
                    has_lock = False
                sync()
                is_named = (os.path.exists(b + d + '/sub/lock') and
                            os.path.samestat(os.stat(b + d + '/sub/lock'), os.fstat(descriptor)))
                assert is_named or (not has_lock and mode == os.O_RDONLY), what
                os.close(descriptor)
            if where: # The file can be locked at once under its new name.
                sync()
                descriptor = os.open(b + where, mode)
                lock(descriptor)
                os.close(descriptor)
PYTHON
}

@test "a file without a name can be opened for writing, through /proc and through a bind mount" {
    echo old >"$A/f"
    touch "$T/bound"
    mount --bind "$A/f" "$T/bound"
    exec 4<"$A/f"
    rm "$A/f"
    echo more >>/proc/self/fd/4
    echo still >>"$T/bound"
    [ "$(tr '\n' ' ' <"$T/bound")" = "old more still " ]
    exec 4<&-
}

@test "many threads open a file for writing without error while another host keeps replacing it" {
    python3 - "$A" "$B" 3>&- 8>&- <<'PYTHON'
import os, sys, threading, time
a, b = sys.argv[1:]
failed = []
end = time.monotonic() + 2

def use():
    try:
        while time.monotonic() < end:
            os.close(os.open(a + '/f', os.O_RDWR | os.O_CREAT))
    except OSError as error:
        failed.append(error)

open(b + '/f', 'w').close()
threads = [threading.Thread(target=use) for _ in range(40)]
for thread in threads:
    thread.start()
while time.monotonic() < end:
    open(b + '/new', 'w').close()
    os.rename(b + '/new', b + '/f')
for thread in threads:
    thread.join()
assert not failed, failed
PYTHON
}

content_bytes() { awk '$1 == "content_bytes" { print $2 }' "$A/.quorumfs/status"; }
is_copied() { [ "$(content_bytes)" -gt 0 ]; }
is_forgotten() { [ "$(content_bytes)" -eq 0 ]; }

@test "a file that is mounted elsewhere stays as it was when others replace or remove it" {
    local how round
    touch "$T/bound"
    for round in 1 2 3 4; do
        mkdir "$B/$round"
        echo old >"$B/$round/f"
        : >"$B/$round/new" # It is empty, because the mount caches the file that replaces a cached one.
    done
    mount_tree c 1
    A=$T/c round=0
    for how in "mv $B/1/new $B/1/f" "rm $B/2/f" "mv $A/3/new $A/3/f" "rm $A/4/f"; do
        echo "$how"
        mount --bind "$A/$((++round))/f" "$T/bound"
        $how
        sync "$A"
        [ "$(cat "$T/bound")" = old ]
        [ "$(stat -c %h "$T/bound")" -eq 0 ]
        # The replica keeps the data of a removed file for a minute. The mount must copy the data within that time.
        wait_for 10 is_copied
        kill_replica 1
        start_replica 1
        wait_for 20 sync "$A"
        [ "$(cat "$T/bound")" = old ]
        umount "$T/bound"
        wait_for 10 is_forgotten
    done
}

@test "unused removed files take no memory" {
    mkdir "$B/d"
    for i in $(seq 20); do
        echo "$i" >"$B/d/f$i"
    done
    sync "$A"
    cat "$A/d"/* >/dev/null
    is_copied
    rm -r "$B/d"
    wait_for 10 is_forgotten
}

@test "stat, open and ls give no ESTALE while another host moves a directory to and fro" {
    mkdir -p "$A/one/dir/sub" "$A/two"
    echo text >"$A/one/dir/sub/f"
    sync "$B"
    python3 - "$A" "$B" "${MOVES:-300}" <<'PYTHON'
import contextlib, multiprocessing, os, sys, time
a, b, moves = sys.argv[1:]
def move():
    for i in range(int(moves)):
        os.rename(*[f'{a}/one/dir', f'{a}/two/dir'][::1 - i % 2 * 2])
        time.sleep(0.005)  # pace
mover = multiprocessing.Process(target=move, daemon=True)
mover.start()
calls = os.stat, lambda path: open(path).close(), lambda path: os.listdir(os.path.dirname(path))
while mover.is_alive():
    for call in calls:
        for parent in 'one', 'two':
            with contextlib.suppress(FileNotFoundError):
                call(f'{b}/{parent}/dir/sub/f')
assert mover.exitcode == 0
PYTHON
}

@test "none of 200 threads opens a lock file that another host has removed" {
    python3 - "$A/f" "$B/f" "$(cat "/proc/${HOLDERS[b]}/task/${HOLDERS[b]}/children")" <<'PYTHON'
import concurrent.futures, os, signal, sys, time
here, there, server = sys.argv[1:]
open(here, 'w').close()
os.system(f'sync {os.path.dirname(there)}')
open(there, 'r+').close()
with concurrent.futures.ThreadPoolExecutor(200) as threads:
    os.kill(int(server), signal.SIGSTOP)  # so that all opens are in the kernel before the mount sees the removal
    try:
        os.unlink(here)
        opens = [threads.submit(open, there, 'r+') for _ in range(200)]
    finally:
        os.kill(int(server), signal.SIGCONT)
assert all(isinstance(one.exception(), FileNotFoundError) for one in opens)
PYTHON
}
