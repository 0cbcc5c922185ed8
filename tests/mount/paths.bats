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

# blind_b COMMAND...: mounts $B anew, with a mount program that this command starts.
blind_b()
{
    umount "$B"
    in_background "$@" "$QUORUMFS_BIN/quorumfs" -f -o "inotify=off,session_timeout=60,timeo=20,log=$T/b.log" "unix:$T/valve.sock" "$B"
    wait_for 10 test -e "$B/.quorumfs/status"
}

without_pids() { blind_b unshare --pid --fork --kill-child; }
without_ptrace() { blind_b setpriv --bounding-set -sys_ptrace; }

PRELUDE="
import contextlib, threading
sys.path.append('$BATS_TEST_DIRNAME')
from paths import as_user, deaf, in_same_thread, passed, start
"

scenario() { run_script paths.py "$@"; }

changes_reach_new_nodes()
{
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
    (lambda d: write(f'{d}/.znode-data', b'x'), lambda d: read(f'{d}/.znode-data') == b'x'),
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

new_rights_count()
{
    python <<'PYTHON'
CHANGES = [
    ('d/f', 0o644, lambda d: write(f'{d}/f', 'new')),
    ('d/f', 0o644, lambda d: os.truncate(f'{d}/f', 0)),
    ('d/f', 0o644, lambda d: os.setxattr(f'{d}/f', 'user.a', b'1')),
    ('d', 0o755, lambda d: os.mkdir(f'{d}/g')),
    ('d', 0o755, lambda d: write(f'{d}/g')),
    ('d', 0o755, lambda d: write(f'{d}/.znode-data', 'x')),
    ('d', 0o755, lambda d: os.unlink(f'{d}/f')),
    ('d', 0o755, lambda d: os.rename(f'{d}/f', f'{d}/g')),
    ('d', 0o755, lambda d: os.link(f'{d}/f', f'{d}/g')),
    ('d', 0o755, lambda d: os.mkdir('g')),
    ('.', 0o700, lambda d: write(f'{d}/f', 'new')),
    ('.', 0o700, lambda d: os.mkdir(f'{d}/g')),
]
from concurrent.futures import ThreadPoolExecutor
pool = ThreadPoolExecutor(1)  # Each call follows a second try of its thread that has ended in the kernel.
os.umask(0)
for number, (closed, mode, change) in enumerate(CHANGES):
    os.makedirs(f'{A}/{number}/d')
    write(f'{A}/{number}/d/f', 'old')
    sync(B)
    os.chdir(f'{B}/{number}/d')
    assert read('f') == b'old' and not os.path.exists('g')
    with deaf():
        os.chmod(f'{A}/{number}/{closed}', mode)
        result = start(lambda: pool.submit(as_user, change, f'{B}/{number}/d').result())
    assert result() == EACCES, (number, result())
PYTHON
}

last_names_count()
{
    python <<'PYTHON'
os.umask(0)
for number, remove in enumerate([os.unlink, lambda f: os.rename(f, f'{f}.1'), lambda f: os.rename(f'{f}.mine', f)]):
    top = f'sticky{number}'
    os.mkdir(f'{B}/{top}', 0o1777)
    for name, uid in ('f', 7), ('f.mine', 7), ('new', 0):
        write(f'{B}/{top}/{name}')
        os.chown(f'{B}/{top}/{name}', uid, uid)
    with deaf():
        sync(A)
        os.rename(f'{A}/{top}/new', f'{A}/{top}/f')
        result = start(as_user, remove, f'{B}/{top}/f')
    assert result() == EPERM, (top, result())

for number, remove in enumerate([os.rmdir, lambda job: os.rename(f'{job}.next', job)]):
    top = f'queue{number}'
    os.makedirs(f'{B}/{top}/job/result')
    os.mkdir(f'{B}/{top}/job.next')
    held = os.open(f'{B}/{top}/job', O_RDONLY)
    with deaf():
        sync(A)
        os.rename(f'{A}/{top}/job', f'{A}/{top}/done')
        os.mkdir(f'{A}/{top}/job')
        result = start(remove, f'{B}/{top}/job')
    assert not result() and os.listdir(f'{B}/{top}/done') == ['result'], top
PYTHON
}

@test "a change by path reaches the node that has the path now, although the host has not heard of the switch" {
    changes_reach_new_nodes
}

@test "a change goes by the rights and the last name that the host has not heard of" {
    new_rights_count
    last_names_count
}

@test "a mount without ptrace permission checks paths, rights and last names" {
    without_ptrace
    changes_reach_new_nodes
    new_rights_count
    last_names_count
}

@test "a mount that sees no pids checks paths, rights and last names" {
    without_pids
    changes_reach_new_nodes
    new_rights_count
    last_names_count
}

@test "a mount that sees no pids waits at each close, and leaves open files usable" {
    without_pids
    python <<'PYTHON'
for data in b'new', b'':
    write(f'{B}/f', 'old')
    fd = os.open(f'{B}/f', O_WRONLY | O_TRUNC)
    os.write(fd, data)
    os.close(os.dup(fd))
    assert synced(A, 'f') == data
    os.rename(f'{A}/f', f'{A}/g')
    sync(B)
    os.fchmod(fd, 0o600)
    os.close(fd)
    fd = os.open(f'{B}/scratch', O_WRONLY | O_CREAT)
    os.unlink(f'{B}/scratch')
    os.fchmod(fd, 0o644)
    write(f'/proc/self/fd/{fd}', 'again')
    os.close(fd)
PYTHON
}

@test "after a broken connection, a mount that sees no pids tells a replaced directory from its neighbour" {
    without_pids
    python <<'PYTHON'
for name in 'kept', 'replaced':
    os.mkdir(f'{B}/{name}')
fd = os.open(f'{B}/kept/f', O_WRONLY | O_CREAT)
with deaf():
    sync(A)
    os.rename(f'{A}/replaced', f'{A}/old')
    os.mkdir(f'{A}/replaced')
    results = start(os.fchmod, fd, 0o600), start(os.mkdir, f'{B}/replaced/new')
    passed[2] += 1
assert [result() for result in results] == [0, 0]
sync(A)
assert os.listdir(f'{A}/replaced') == ['new']
PYTHON
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a mount that sees no pids opens a lock file for reading although the link stalls after a reconnect" {
    without_pids
    python <<'PYTHON'
os.mkdir(f'{B}/locks')
write(f'{B}/locks/lock', '')
os.chdir(f'{B}/locks')
with deaf():
    os.mkdir(f'{A}/other')  # The mount misses this change, and must then confirm the name `locks`.
    passed[2] += 1
sync(B)
os.stat('lock')
with deaf():
    passed[1] += 1  # Only the answer to the barrier arrives.
    os.open('lock', O_RDONLY)
PYTHON
}

@test "ctl refuses a caller with unknown groups only where a group could be shut out" {
    without_pids
    for name in open acl mode; do
        install -m 666 /dev/null "$B/$name"
    done
    setfacl -m g:8:rw "$B/open"
    setfacl -m g:8:r "$B/acl"
    chmod 646 "$B/mode"
    as 7 tee "$B/.quorumfs/ctl" <<<'set /open x'
    fails_with 'Permission denied' as 7 tee "$B/.quorumfs/ctl" <<<'set /acl x'
    fails_with 'Permission denied' as 7 tee "$B/.quorumfs/ctl" <<<'set /mode x'
}

@test "an open that looks up no name goes by the new mode" {
    install -m 666 /dev/null "$B/f"
    python <<'PYTHON'
fd = os.open(f'{B}/f', os.O_PATH)
with deaf():
    sync(A)
    os.chmod(f'{A}/f', 0o644)
    result = start(as_user, write, f'/proc/self/fd/{fd}', 'x')
assert result() == EACCES
PYTHON
}

@test "a program of 32 bits changes the new file by path, and the old one by descriptor" {
    [ "$(uname -m)" = x86_64 ] || skip "needs programs of 32 bits"
    for call in '15, (int)"f"' '94, 0'; do
        cc -m32 -nostdlib -static -fno-pie -o "$T/call${call%,*}" -xc - <<C
static int call(int n, int a, int b) { __asm__ volatile("int \$0x80" : "+a"(n) : "b"(a), "c"(b) : "memory"); return n; }
void _start(void) { call(33 /* access */, (int)"f", 0); call(1 /* exit */, -call($call, 0600), 0); }
C
    done
    "$T/call94" >"$T/probe" <&1 || skip "needs programs of 32 bits"
    python <<'PYTHON'
for program, modes in ('call15', [0o644, 0o600]), ('call94', [0o600, 0o644]):
    os.mkdir(f'{B}/{program}')
    os.chdir(f'{B}/{program}')
    write('f', 'old')
    os.dup2(os.open('f', O_RDONLY), 0)
    time.sleep(0.3)  # duration: the barrier of an open file, which start would take for the call
    with deaf():
        sync(A)
        os.rename(f'{A}/{program}/f', f'{A}/{program}/old')
        write(f'{A}/{program}/f', 'new')
        result = start(os.system, f'{T}/{program}')
    result()
    assert [os.stat(name).st_mode & 0o777 for name in ('old', 'f')] == modes, program
PYTHON
}

@test "a file that was replaced before its open gets a shared lock, but no exclusive one" {
    python <<'PYTHON'
write(f'{B}/db', 'old')
write(f'{A}/new', 'new')
assert synced(B, 'db') == b'old'
with deaf():
    os.rename(f'{A}/new', f'{A}/db')
    fd = os.open(f'{B}/db', O_RDONLY)
fcntl.lockf(fd, LOCK_SH)
assert os.read(fd, 9) == b'old'
fails(ESTALE, fcntl.flock, fd, LOCK_EX)
PYTHON
}

@test "a program that looks at a moved directory and then enters it keeps its working directory" {
    mkdir -p "$B/stage/app" "$B/live"
    sync "$A"
    mv "$A/stage/app" "$A/live"
    sync "$B"
    python <<'PYTHON'
fails(EINVAL, os.readlink, f'{B}/live/app')
os.chdir(f'{B}/live/app')
join(fork(os.listdir, f'{B}/live/app'))
assert os.getcwd() == f'{B}/live/app'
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

@test "a link or rename into a directory that another host keeps replacing succeeds, or gives ENOENT" {
    python <<'PYTHON'
def keep_replacing(new):
    while True:
        os.makedirs(new, exist_ok=True)
        with contextlib.suppress(OSError):  # ENOTEMPTY
            os.rename(new, f'{A}/d')

os.mkdir(f'{B}/d')
replacers = [fork(keep_replacing, f'{A}/new{i}') for i in range(2)]
try:
    for call in os.link, os.rename:
        done = 0
        while done < 50:
            write(f'{B}/f')
            with contextlib.suppress(FileNotFoundError):
                call(f'{B}/f', f'{B}/d/g')
                done += 1
                os.unlink(f'{B}/d/g')
finally:
    kill(*replacers)
PYTHON
}

@test "the path of a change is checked, also after a call whose second try has ended in the kernel" {
    python <<'PYTHON'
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

@test "a rename in a loop goes by the newest directory, also after its last try has failed in the kernel" {
    scenario rename_in_loop
}

@test "a change goes by the newest names below a directory in which the thread's last second try has ended" {
    without_ptrace
    scenario change_after_second_try
}

@test "renameat succeeds if its source has moved, and a directory above it is renamed during the call" {
    scenario rename_below_moving_dir
}

@test "mkdir in a directory that another host has just removed gives ENOENT, also without ptrace permission or pids" {
    without_ptrace
    scenario mkdir_in_removed_dir
    without_pids
    scenario mkdir_in_removed_dir
    scenario mkdir_of_removed_name
}

@test "a mount that sees no pids finds a file in the new release, although the old one is removed already" {
    without_pids
    scenario read_in_removed_release
}

@test "chmod, chown and utimes by path cost one round trip each" {
    scenario attributes_cost_one_call
}

@test "a change remembers its path while it waits for a lock during a long outage" {
    umount "$B"
    mount_with b -o inotify=off,session_timeout=60,hard "unix:$T/valve.sock"
    scenario wait_in_outage
}

@test "a change remembers its cached names while it waits behind many slow changes" {
    umount "$B"
    QUORUMFS_NAME_CACHE=eager mount_with b -o inotify=off,session_timeout=60,timeo=20 "unix:$T/valve.sock"
    scenario wait_in_queue
}

@test "a change remembers its path through a reload" {
    scenario calls_span_reload "${HOLDERS[b]}" "${MOUNT_PIDS[b]}"
}

@test "a change remembers its cached names through a reload" {
    umount "$B"
    QUORUMFS_NAME_CACHE=eager mount_with b -o inotify=off,session_timeout=60,timeo=20 "unix:$T/valve.sock"
    scenario calls_span_reload "${HOLDERS[b]}" "${MOUNT_PIDS[b]}"
}

@test "a change that waits for a directory through a crash reaches no replaced one" {
    scenario crash_while_waiting "${MOUNT_PIDS[a]}" "${MOUNT_PIDS[b]}"
}

@test "a reload refuses no path that has stayed the same" {
    scenario bind_after_reload "${HOLDERS[b]}" "${MOUNT_PIDS[b]}"
}

@test "bind works in a working directory that another host has renamed, or given a new mode" {
    scenario bind_in_changed_dir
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

# with_moved_job: runs Python from stdin while the kernel of B still has taken/job under its former name.
with_moved_job()
{
    mkdir -p "$A/new/job" "$A/taken" "$A/done" "$A/next"
    sync "$B"
    python <<PYTHON
os.chdir(f'{B}/new/job')
os.rename(f'{A}/new/job', f'{A}/taken/job')
sync(B)
assert not os.path.exists(f'{B}/taken/other')  # This reads the directory ahead, without a lookup of the job.
assert not os.path.exists(f'{B}/done/job')
$(cat)
PYTHON
}

@test "a rename that spends its second try on a moved directory still reaches the newest target" {
    with_moved_job <<'PYTHON'
with deaf():
    exchange(f'{A}/done', f'{A}/next')
    result = start(os.rename, f'{B}/taken/job', f'{B}/done/job')
assert not result()
sync(A)
assert (os.listdir(f'{A}/done'), os.listdir(f'{A}/next')) == (['job'], [])
PYTHON
}

@test "the rename of a moved directory outlasts a long stall of the link" {
    with_moved_job <<'PYTHON'
with deaf():
    result = start(os.rename, f'{B}/taken/job', f'{B}/done/job')
    time.sleep(11)  # The mount forgets the lookups of an idle thread after 10 s.
assert not result()
assert os.listdir(f'{B}/done') == ['job']
PYTHON
}

@test "the rename of a moved directory can be killed while the link stalls" {
    with_moved_job <<'PYTHON'
with deaf():
    calls = figure(B, 'calls')
    pid = fork(os.rename, f'{B}/taken/job', f'{B}/done/job')
    wait_until(lambda: figure(B, 'calls') > calls)
    passed[2] += 1
    wait_until(lambda: b'replica_left' in read(f'{T}/b.log'))
    # Only the handshake passes. The mount cannot confirm its cache, so another lookup would wait again.
    while read(f'{T}/b.log').count(b'session_attached') < 2:
        passed[1] = passed[0] + 1
        time.sleep(0.2)  # poll
    os.kill(pid, 9)
    wait_until(lambda: os.waitpid(pid, os.WNOHANG)[0], seconds=5)  # The mount leaves the silent link after 10 s.
sync(B)
assert os.listdir(f'{B}/taken') + os.listdir(f'{B}/done') == ['job']
PYTHON
}

@test "a change that spends its second try on a moved directory still reaches the newest file" {
    mkdir "$A/one" "$A/two"
    python <<'PYTHON'
def state(path):
    return os.path.exists(path) and (os.stat(path).st_mode, read(path))

for i, (call, *arguments) in enumerate([(write, 'more', 'a'), (os.chmod, 0o600), (os.unlink,)]):
    for name in 'new/job', 'next', 'taken':
        os.makedirs(f'{A}/{i}/{name}')
        write(f'{A}/{i}/{name}/f', 'data')
    write(f'{B}/one/f')
    sync(B)
    os.chdir(f'{B}/{i}/new/job')
    before = state('f')
    os.rename(f'{A}/{i}/new/job', f'{A}/{i}/taken/job')
    sync(B)
    assert not os.path.exists(f'{B}/{i}/taken/other') and not os.path.exists(f'{B}/two/{i}')
    with deaf():
        exchange(f'{A}/{i}/taken/job', f'{A}/{i}/next')
        renamed = start(os.rename, f'{B}/one/f', f'{B}/two/{i}')  # It keeps the kernel from moving the dentry.
        result = start(call, f'{B}/{i}/taken/job/f', *arguments)
    assert not renamed() and not result(), call
    sync(B)
    assert state(f'{B}/{i}/next/f') == before != state(f'{B}/{i}/taken/job/f'), call
PYTHON
}

@test "a rename that spends its second try on a moved directory follows the newest symlink" {
    mkdir -p "$A/new/job" "$A/taken" "$A/done" "$A/next/job"
    ln -s taken "$A/current"
    ln -s next "$A/link"
    sync "$B"
    python <<'PYTHON'
os.chdir(f'{B}/new/job')
os.rename(f'{A}/new/job', f'{A}/taken/job')
sync(B)
assert not os.path.exists(f'{B}/current/other') and not os.path.exists(f'{B}/done/job')
with deaf():
    os.rename(f'{A}/link', f'{A}/current')
    result = start(os.rename, f'{B}/current/job', f'{B}/done/job')
assert not result()
sync(A)
assert (os.listdir(f'{A}/taken'), os.listdir(f'{A}/next')) == (['job'], [])
PYTHON
}

@test "a rename through a removed directory gives ENOENT, because the kernel would repeat only its second path" {
    mkdir -p "$A/current" "$A/next/out" "$A/spool"
    ln -s ../spool/out "$A/current/out"
    echo old >"$A/current/f"
    echo new >"$A/next/f"
    sync "$B"
    python <<'PYTHON'
assert os.stat(f'{B}/current/f') and os.readlink(f'{B}/current/out') and os.stat(f'{B}/spool')
with deaf():
    exchange(f'{A}/current', f'{A}/next')
    os.rmdir(f'{A}/spool')
    result = start(os.rename, f'{B}/current/f', f'{B}/current/out/g')
assert result() == ENOENT
assert [read(f'{B}/{name}/f') for name in ('current', 'next')] == [b'new\n', b'old\n']
PYTHON
}

@test "the rename of a moved directory succeeds although the paths of the thread's earlier calls have changed" {
    mkdir -p "$A/jobs/"{new/job,taken,done}
    ln -s v1 "$A/current"
    sync "$B"
    python <<'PYTHON'
held, root = os.open(f'{B}/jobs/new/job', O_RDONLY), os.open(B, O_RDONLY)
os.chdir(f'{B}/jobs')
os.readlink(f'{B}/current')
os.unlink(f'{A}/current')
os.rename(f'{A}/jobs/new/job', f'{A}/jobs/taken/job')
os.rename(f'{A}/jobs', f'{A}/queue')
os.fsync(root)
os.rename('taken/job', 'done/job')
assert os.path.samestat(os.stat('done/job'), os.fstat(held))
PYTHON
}

@test "a lookup whose reply is overtaken by a change on its own host does not bring the old name back" {
    [ -z "${NAME_CACHE:-}" ] || skip "freezes the invalidations for which paths wait with name_cache"
    python "${MOUNT_PIDS[b]}" <<'PYTHON'
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WALL = 17, 0x4206, 0x4207, 0x40000000

@contextlib.contextmanager
def without_invalidations():
    """Only the event loop of B runs meanwhile."""
    helpers = [int(tid) for tid in os.listdir(f'/proc/{ARGS[0]}/task') if tid != ARGS[0]]
    for tid in helpers:
        wait_until(lambda: b') S' in read(f'/proc/{tid}/stat'))
        libc('ptrace', PTRACE_SEIZE, tid, None, None)
        libc('ptrace', PTRACE_INTERRUPT, tid, None, None)
        os.waitpid(tid, WALL)
    yield
    for tid in helpers:
        libc('ptrace', PTRACE_DETACH, tid, None, None)

def wait_for_entry(zxid):
    wait_until(lambda: figure(B, 'zxid') > zxid)

for name in 'p/d', 'q', 'other':
    os.makedirs(f'{B}/{name}')
p, other = (os.open(f'{B}/{name}', O_RDONLY) for name in ('p', 'other'))
sync(A, B)
assert os.path.exists(f'{B}/p/d') and not os.path.exists(f'{B}/q/d')
zxid = figure(B, 'zxid')
with without_invalidations():
    try:
        with deaf():
            os.chmod(f'{A}/other', 0o700)
            sync(A)
            signal_replicas('STOP')
            result = start(os.rename, f'{B}/p/d', f'{B}/q/d')
        wait_for_entry(zxid)
        looker = fork(lambda: error_of(os.stat, 'd', dir_fd=p))
        wait_until(lambda: is_blocked(looker))
        zxid = figure(B, 'zxid')
    finally:
        signal_replicas('CONT')
    wait_for_entry(zxid)
join(looker)
assert not result()
os.rename(f'{B}/q/d', f'{B}/p/d')
assert os.listdir(f'{B}/p') == ['d']
PYTHON
}

@test "a rename onto a directory that another host keeps moving succeeds, and leaves that directory usable" {
    mkdir -p "$A/p/d" "$A/q/d"
    sync "$B"
    python <<'PYTHON'
held = [os.open(f'{B}/{name}/d', O_RDONLY) for name in 'pq']
exchange(f'{A}/p/d', f'{A}/q/d')
sync(B)
fails(EEXIST, libc, 'renameat2', AT_FDCWD, f'{B}/p/d', AT_FDCWD, f'{B}/q/d', 1)  # caches both names, and moves no dentry
with deaf():
    os.rename(f'{A}/q/d', f'{A}/done')
    write(f'{A}/done/result')
    result = start(os.rename, f'{B}/p/d', f'{B}/q/d')
assert not result(), result()
assert os.listdir(held[0]) == os.listdir(f'{B}/done') == ['result']
PYTHON
}

@test "a rename whose target has moved during a broken connection gives no EPERM" {
    mkdir -p "$A/old/d" "$A/p" "$A/q/d"
    sync "$B"
    python <<'PYTHON'
held = [os.open(f'{B}/{name}/d', O_RDONLY) for name in ('old', 'q')]
os.rename(f'{A}/old/d', f'{A}/p/d')  # The kernel spends its second try on this move.
sync(B)
fails(EEXIST, libc, 'renameat2', AT_FDCWD, f'{B}/p/d', AT_FDCWD, f'{B}/q/d', 1)  # caches both names, and moves no dentry
with deaf():
    os.rename(f'{A}/q/d', f'{A}/done')
    write(f'{A}/done/result')
    result = start(os.rename, f'{B}/p/d', f'{B}/q/d')
    passed[2] += 1
assert result() in (0, EBUSY, ESTALE), result()
assert os.listdir(held[1]) == ['result']
PYTHON
}

@test "the late answer to a rename does not hide the directory that has the name by then" {
    python <<'PYTHON'
def keep_looking(path):
    while True:
        os.path.exists(path)

for i in range(25):
    for name in 'ours', 'theirs/inside', 'target':
        os.makedirs(f'{A}/{i}/{name}')
    sync(B)
    os.stat(f'{B}/{i}/ours'), os.stat(f'{B}/{i}/target')
    looker = fork(keep_looking, f'{B}/{i}/target')
    try:
        with deaf():
            result = start(os.rename, f'{B}/{i}/ours', f'{B}/{i}/target')
            wait_until(lambda: not os.path.exists(f'{A}/{i}/ours'))
            os.rename(f'{A}/{i}/theirs', f'{A}/{i}/target')
            passed[2] += 1
        assert not result()
    finally:
        kill(looker)
    sync(B)
    assert os.path.exists(f'{B}/{i}/target/inside'), i
PYTHON
}

@test "a rename onto the name that an open file has lost during a broken connection leaves that file alone" {
    python <<'PYTHON'
write(f'{B}/log', 'old')
held = os.open(f'{B}/log', O_RDONLY)
with deaf():
    os.rename(f'{A}/log', f'{A}/log.1')
    passed[2] += 1
sync(B)
write(f'{B}/new')
os.rename(f'{B}/new', f'{B}/log')
assert os.stat(f'{B}/log.1').st_nlink == os.fstat(held).st_nlink == 1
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

@test "a mount without pids refuses a condition, logs that once, and still has set -v" {
    scenario condition_outlasts_other_write
    run ! grep condition_without_pid "$T/b.log"
    without_pids
    local version
    version=$(znode "$B/f" version)
    for _ in 1 2; do
        fails_with 'not supported' setfattr -n user.znode.if-version -v "$version" "$B/f"
    done
    prints 1 grep -c 'level=warn .*event=condition_without_pid .*--pid host' "$T/b.log"
    echo "set -v $version /f next" >"$B/.quorumfs/ctl"
    prints next cat "$B/f"
}
