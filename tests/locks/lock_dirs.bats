# shellcheck shell=bats disable=SC2016
# SPDX-License-Identifier: Apache-2.0
#
# The rules of the lifetime `lock`, and what all mkdir locks share (docs/reference/locks.md, "The lock directory").

load ../lib/mounts

: "${REPLICAS:=1}"

setup()
{
    mounts_setup
    mkdir "$A/locks"
    set_znode "$A/locks" lifetime lock
    sync "$B"
}

# job SCRIPT ARGUMENT...: runs the script in its own process group.
job() { setsid -w sh -ec "$@"; }

# start_holder FIRST LAST: starts a job in the lock directory, and returns when it has run FIRST. end_holder makes it run LAST.
start_holder()
{
    mkfifo "$T/end"
    in_background job "cd \$A/locks; $1; : >\$T/held; read -r _ <\$T/end; $2"
    JOB=$!
    wait_for 20 test -e "$T/held"
}

end_holder() { echo >"$T/end" && wait "$JOB"; }

@test "other jobs on any host get EBUSY from a lock, but can remove its files" {
    prints lock znode "$B/locks" lifetime
    start_holder 'mkdir -p l/d; touch l/a l/b ../file' 'flock l/own true; mv l aside; rm -r aside'
    sync "$B"
    python <<'PYTHON'
os.setpgid(0, 0)
for mount in A, B:
    os.chdir(f'{mount}/locks')
    os.mkdir('mine')
    file = f'l/{mount[-1]}'
    fd, ctl = os.open(file, O_RDWR), os.open('../.quorumfs/ctl', O_RDWR)
    for call in [(os.rmdir, 'l'), (os.rmdir, 'l/d'), (os.rename, 'l', 'x'), (os.rename, 'l/d', 'x'),
                 (os.rename, 'mine', 'l'), (exchange, 'mine', 'l'), (exchange, file, '../file'), (os.mkdir, 'l/d/x'),
                 (write, 'l/x'), (os.symlink, 'x', 'l/x'), (os.link, file, 'l/x'), (os.rename, '../file', 'l/x'),
                 (fcntl.flock, fd, fcntl.LOCK_EX), (fcntl.lockf, fd, fcntl.LOCK_SH),
                 (os.setxattr, 'l', 'user.znode.lifetime', b'job'),
                 (os.write, ctl, b'delete /locks/l/d\n'), (os.write, ctl, b'create -e /locks/l/x\n')]:
        fails(errno.EBUSY, *call)
    os.unlink(file)
    os.rmdir('mine')
    sync(A, B)
PYTHON
    end_holder
}

# bats test_tags=large
@test "only its job removes, renames or replaces a lock that is a file, a symlink or a hard link" {
    start_holder 'set -C; echo 1 >file; ln -s 1 symlink; echo 1 >new; ln new link; rm new; touch a b' 'mv link aside; rm aside'
    sync "$B"
    python <<'PYTHON'
os.setpgid(0, 0)
for mount in A, B:
    os.chdir(f'{mount}/locks')
    persistent, ctl = mount[-1], os.open('../.quorumfs/ctl', O_RDWR)
    for lock in 'file', 'symlink', 'link':
        for call in [(os.unlink, lock), (os.rename, lock, 'x'), (os.rename, persistent, lock),
                     (exchange, persistent, lock), (os.write, ctl, f'delete /locks/{lock}\n'.encode())]:
            fails(errno.EBUSY, *call)
    write('file', b'2')
    os.unlink(persistent)
PYTHON
    ctl 1 rm -r /locks/file
    ctl 1 rm -r /locks/symlink
    sync "$A"
    end_holder
    job 'cd "$0"; set -C; echo >new; ln new link; rm new' "$A/locks"
    [ ! -e "$A/locks/link" ]
    prints '' ls "$A/locks"
}

# bats test_tags=large
@test "create --lifetime on an existing directory names the command that converts it" {
    mkdir "$A/old"
    echo kept >"$A/old/file"
    run ! ctl 1 create --lifetime lock /old
    [[ $output =~ run\ \'([^\']*)\ DIRECTORY\'.*\(EXISTS\) ]]
    ${BASH_REMATCH[1]} "$A/old"
    fails_with 'already has the lifetime lock (EXISTS)' ctl 1 create --lifetime lock /old
    has "$A/old/file" kept
    run ! ctl 1 create --lifetime lock /old/file
    [[ $output != *setfattr* ]]
}

@test "a file among the locks outlasts its job unless it was made with O_EXCL" {
    job 'cd "$0"; flock shared true; ln shared linked; set -C; echo >exclusive' "$A/locks"
    [ ! -e "$A/locks/exclusive" ]
    lists "$A/locks" linked shared
}

# bats test_tags=large
@test "the next job on a host gets the lock of a job that has just ended" {
    local lifetime
    for lifetime in lock job group parent process; do
        set_znode "$A/locks" lifetime "$lifetime"
        for _ in {1..20}; do
            job 'mkdir "$0"; true' "$A/locks/l"
        done
    done
}

# bats test_tags=large
@test "the next holder sees what was written under a lock, however the lock ends" {
    echo 0 >"$A/serial"
    python <<'PYTHON'
fd = os.open(f'{A}/serial', O_WRONLY)
def hold(name, number, release):
    os.setsid()
    os.mkdir(f'{A}/{name}')
    tell(f'holds{number}')
    wait_to_be_told(f'written{number}')
    release(f'{A}/{name}')
for number, (name, release) in enumerate([('plain', os.rmdir), ('locks/a', os.rmdir), ('locks/b', len),
                                          ('locks/c', lambda path: os.rename(path, f'{path}.old'))], 1):
    holder = fork(lambda: os.close(fd) or hold(name, number, release))
    wait_to_be_told(f'holds{number}')
    os.pwrite(fd, b'%d' % number, 0)
    tell(f'written{number}')
    wait_until(lambda: not error_of(os.mkdir, f'{B}/{name}'))
    assert int(read(f'{B}/serial')) == number, name
    join(holder)
PYTHON
}

# bats test_tags=large
@test "the rmdir of an ordinary directory publishes no half of another program's new content" {
    echo old >"$A/conf"
    mkdir "$A/d"
    { echo half; sh -c 'rmdir "$0"; exit' "$A/d"; sync "$B"; has "$B/conf" old; } >"$A/conf"
}

# bats test_tags=large
@test "mkdir and rmdir of a lock take one call each" {
    python <<'PYTHON'
def calls(rounds):
    before = figure(A, 'calls')
    for _ in range(rounds):
        os.mkdir(f'{A}/locks/l')
        os.rmdir(f'{A}/locks/l')
    return figure(A, 'calls') - before
calls(1)
assert calls(20) - calls(0) <= 40
PYTHON
}

# bats test_tags=large
@test "a mount that cannot see its callers keeps a lock until one of them removes it" {
    mkdir "$T/c"
    in_background unshare -pf --kill-child "$QUORUMFS_BIN/quorumfs" -f "$(servers)" "$T/c" 2>"$T/c.log"
    MOUNTS+=(c)
    wait_for 20 is_mounted c
    job 'mkdir "$0"' "$T/c/locks/l"
    fails_with exists job 'mkdir "$0"' "$T/c/locks/l"
    sync "$A"
    fails_with busy rmdir "$A/locks/l"
    job 'rmdir "$0"' "$T/c/locks/l"
}

# bats test_tags=large
@test "a reload says that it waits for an ephemeral node, and happens when the node is gone" {
    local lifetime
    for lifetime in lock session persistent; do
        wait_for 20 is_served a
        set_znode "$A/locks" lifetime "$lifetime"
        if [ "$lifetime" = persistent ]; then commit 'create -e -d /locks/l'; else mkdir "$A/locks/l"; fi
        : >"$T/a.log"
        kill -HUP "${HOLDERS[a]}"
        wait_for 10 contains "$T/a.log" 'reload_waits reason=ephemeral_nodes'
        ctl 1 rm -r /locks/l
        wait_for 20 test ! -e "/proc/${MOUNT_PIDS[a]}"
    done
}

# bats test_tags=large
@test "a reload waits for a reader of the status" {
    wait_for 20 is_served a
    {
        kill -HUP "${HOLDERS[a]}"
        wait_for 10 contains "$T/a.log" 'reload_waits reason=status_readers'
        grep -q '^leader ' <&5
    } 5<"$A/.quorumfs/status"
    wait_for 20 test ! -e "/proc/${MOUNT_PIDS[a]}"
}

# bats test_tags=large
@test "writes beside a chmod that changes nothing succeed, also in a path with an ACL and a repeated name" {
    mkdir -p "$A/log/app" "$A/acl/app"
    chmod 777 "$A/log/app"
    setfacl -m u:1000:rwx "$A/acl/app"
    sync "$B"
    start_python <<'PYTHON'
while not os.path.exists(f'{T}/done'):
    for name in 'log', 'log/app', 'acl', 'acl/app':
        os.chmod(f'{B}/{name}', os.stat(f'{B}/{name}').st_mode)
    tell('begun')
PYTHON
    python <<'PYTHON'
wait_to_be_told('begun')
os.setgid(1000)
os.setuid(1000)
for path in [f'{A}/log/app/app', f'{A}/acl/app/app'] * 40:
    write(path, b'x')
    write(path, b'y', 'a')
    os.unlink(path)
PYTHON
    : >"$T/done"
    wait $!
}
