# SPDX-License-Identifier: Apache-2.0
#
# Reading cached data must cause no call to a replica, and no FUSE request beyond one lookup for each name in the path.
# The lines `calls` and `requests` of the mount's status count them.

load ../lib/mounts
load ../lib/slow_clock

: "${REPLICAS:=1}"
export QUORUMFS_NAME_CACHE=off # name_cache.bats counts the requests with the cache

# Creates d/f1 to d/f100 before $B is mounted, so that $B knows none of them.
setup()
{
    join_replicas
    export_folders
    OPTIONS="-o inotify=off" mount_tree a
    commit 'create -d /d' "create /d/f"{1..100}" content"
    mount_tree b
}

PRELUDE='
os.chdir(B)

def content(path):
    """The open() of Python would send an ioctl to check for a terminal."""
    fd = os.open(path, O_RDONLY)
    text = os.read(fd, 100) + os.read(fd, 100)
    os.close(fd)
    return text

def cost(code, name="requests"):
    """Returns the number of requests that the code causes, without those that read the count."""
    def count():
        return figure(B, name)  # The kernel has queued the RELEASE of each earlier close before this read.
    count()  # The first read of the status finds its attributes in the kernel, so it is cheaper than the others.
    first, before = count(), count()
    exec(code, globals())
    return count() - before - (before - first)

def costs(requests, code):
    found = cost(code)
    assert found == requests, (code, found)
    assert cost(code, "calls") <= 0, code
'

@test "stat, failed lookups, listings and reads of cached nodes cost only lookups in the mount" {
    ls -l "$B/d" >/dev/null
    python <<'PYTHON'
costs(0, "pass")
costs(200, "for i in range(100): os.stat(f'd/f{i % 100 + 1}')")
cost("os.path.exists('d/none') or os.path.exists('none')")
costs(300, "for i in range(100): assert not os.path.exists('d/none') and not os.path.exists('none')")
cost("os.listdir('d')")
costs(50, "for i in range(50): assert len(os.listdir('d')) == 100")
costs(50, "for i in range(50): assert len([e for e in os.scandir('d') if e.is_file()]) == 100")
cost("content('d/f1')")
# Each open is two lookups, one OPEN and one RELEASE: no FLUSH, no READ, no GETATTR.
costs(400, "for i in range(100): assert content('d/f1') == b'content'")
costs(4, """fd = os.open('d/f1', O_RDONLY)
for i in range(100): assert os.pread(fd, 100, 0) == b'content' and os.fstat(fd).st_size == 7
os.close(fd)""")
PYTHON
}

@test "a remote change costs requests only for the changed file, and only once" {
    # The injection of the event makes requests of its own, at any time.
    umount "$B"
    OPTIONS="-o inotify=off" mount_tree b
    ls -l "$B/d" >/dev/null
    python <<'PYTHON'
cost("content('d/f1')")
write(f'{A}/.quorumfs/ctl', 'set /d/f1 other')
sync(B)
assert cost("assert content('d/f1') == b'other'", 'calls') <= 1
cost("os.stat('d/f1')")
costs(200, "for i in range(100): assert os.stat('d/f1').st_size == 5")
costs(200, "for i in range(100): os.stat('d/f2')")
PYTHON
}

# Such a chmod is free only within 10 ms of the creation. With the slow clock these last 10 s.
@test "a chmod to the mode that a new file already has is not sent" {
    umount "$B"
    with_slow_clock 1000 mount_with b -o session_timeout=600 "$(servers)"
    python <<'PYTHON'
def calls_for(mode):
    name = str(mode)
    assert not os.path.exists(name)
    before = figure(B, 'calls')
    fd = os.open(name, O_WRONLY | O_CREAT | O_EXCL, 0o600)
    if mode:
        os.fchmod(fd, mode)
    os.fstat(fd)  # This sends a deferred mode.
    return figure(B, 'calls') - before
calls = calls_for(None), calls_for(0o600), calls_for(0o640)
assert calls[0] == calls[1] == calls[2] - 1, calls
PYTHON
}

@test "a cat of a cached file needs no READ, whatever its size and however often it has changed" {
    for i in {1..20}; do
        echo "set /d/f1 change $i" >"$A/.quorumfs/ctl"
    done
    head -c 300000 /dev/zero >"$B/d/f3"
    sync "$B"
    python <<'PYTHON'
cost("content('d/f1'), content('d/f3'), content('d/f1'), content('d/f3')")
costs(400, "for i in range(100): assert content('d/f1') == b'change 20'")
costs(400, "for i in range(100): assert content('d/f3')")
PYTHON
}

@test "ls -l of unknown files asks a replica for pages of names, not for each file" {
    umount "$B"
    commit 'create -d /many' "create /many/"{1..1000}
    mount_tree b
    python <<'PYTHON'
assert cost("assert len([os.lstat('many/' + name) for name in os.listdir('many')]) == 1000", 'calls') < 250
PYTHON
}

@test "new names in a directory that this host has made need no lookup, and names from other hosts still appear" {
    mkdir "$B/new"
    python <<<"os.chdir('new'); assert cost('for i in range(50): os.mknod(str(i))', 'calls') < 75"
    [ ! -e "$B/new/asked" ]
    ctl 1 create /new/asked
    ctl 1 create /new/unasked
    sync "$B"
    stat "$B/new/asked" "$B/new/unasked" "$B/new/"{0..49}
}

@test "changes of names in a subdirectory need no barrier" {
    umount "$B"
    with_slow_clock 1000 mount_with b -o session_timeout=600 "$(servers)"
    mkdir -p "$B/app/conf"
    python <<'PYTHON'
calls = [cost(code, 'calls') for code in (
    "os.mkdir('app/conf/lock'); os.rmdir('app/conf/lock')",
    "write('app/conf/f', 'old')",
    "assert os.system('sed -i s/old/new/ app/conf/f') == 0")]
assert calls[:2] == [2, 2] and calls[2] <= 4, calls
PYTHON
}

@test "with a key without root, a cached read of a public file makes no look into /proc" {
    mount_with_key guest --no-root
    python "${MOUNT_PIDS[guest]}" <<'PYTHON'
def bytes_read():
    return int(read(f'/proc/{ARGS[0]}/io').split()[1])

content(f'{T}/guest/d/f1')
before = bytes_read()
for _ in range(100):
    content(f'{T}/guest/d/f1')
assert 0 < bytes_read() - before < 100 * len(read('/proc/self/status')) / 2
PYTHON
}

# bats test_tags=large
@test "a save reads /proc no more often if the program has other files open, and a copy still defers it" {
    python "${MOUNT_PIDS[a]}" <<'PYTHON'
def reads_of_save():
    def count():
        return int(read(f'/proc/{ARGS[0]}/io').split()[5])
    before = count()
    write(f'{A}/saved', 'old')
    return count() - before

def fewest_reads():  # The mount also reads /proc while its helper thread waits for a CPU.
    return min(reads_of_save() for _ in range(10))

alone = fewest_reads()
held = [os.open(f'{T}/other{i}', O_WRONLY | O_CREAT) for i in range(200)]
assert 0 < fewest_reads() < alone + 100
fd = os.open(f'{A}/saved', O_WRONLY | O_TRUNC)
os.write(fd, b'half')
os.close(os.dup(fd))
assert synced(B, 'saved') == b'old'
os.close(fd)
PYTHON
}
