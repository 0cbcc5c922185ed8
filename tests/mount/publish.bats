# shellcheck shell=bash disable=SC2016,SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# New content is published whole or not at all, whichever part of it fails. Of all writers that set if-version to the
# same version, one succeeds.

load ../lib/mounts

SETTINGS='file_bytes_max = 1M'

# keeps COMMAND...: the command fails with "File too large", and both hosts still see the old content.
keeps()
{
    echo good >"$A/f"
    run env LC_ALL=C "$@"
    [ "$status" -ne 0 ] && [[ $output == *"File too large"* ]]
    sync "$B"
    [ "$(cat "$B/f")" = good ] && [ "$(cat "$A/f")" = good ]
}

@test "a file that would be too long keeps its old content on all hosts, whichever program writes it" {
    local script
    head -c 1048577 /dev/zero >"$T/big"
    keeps cp "$T/big" "$A/f"
    keeps dd if="$T/big" of="$A/f" bs=64k
    keeps tee "$A/f" <"$T/big"
    keeps truncate -s 1048577 "$A/f"
    keeps dd if="$T/big" of="$A/f" bs=1M oflag=append conv=notrunc
    for script in 'head -c 1048577 /dev/zero >"$1"' 'cat "$2" >"$1"' '{ cat "$2"; echo and more; } >"$1"' \
        'exec 3>"$1"; cat "$2" >&3; echo shorter >&3; exec 3>&-; false'; do
        keeps bash -c "$script" - "$A/f" "$T/big"
    done
    # A new file stays empty.
    run cp "$T/big" "$A/new"
    [ "$status" -ne 0 ]
    sync "$B"
    [ -e "$B/new" ] && [ ! -s "$B/new" ]
}

@test "a program that continues after a refused write gets the error again until the new content is whole" {
    python3 - "$A/f" "$B" <<'PYTHON'
import errno, os, signal, sys
path, other = sys.argv[1:]
LIMIT = 1 << 20

def fails(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        assert error.errno == errno.EFBIG, (function, arguments, error)
    else:
        raise AssertionError((function, arguments))

def expect(content):
    barrier = os.open(other, os.O_RDONLY)
    os.fsync(barrier)
    os.close(barrier)
    for name in path, other + '/f':
        with open(name, 'rb') as file:
            found = file.read()
        assert found == content, (name, len(found), found[:20])

def begin(flags=os.O_TRUNC, content=b'good'):
    with open(path, 'wb') as file:
        file.write(content)
    return os.open(path, os.O_WRONLY | flags)

# A later successful write does not make up for the refused one.
fd = begin()
os.write(fd, b'new')
fails(os.pwrite, fd, b'xy', LIMIT - 1)
os.write(fd, b'er')
fails(os.fsync, fd)
fails(os.write, fd, b'its place would be in the old content')
fails(os.fsync, fd)
fails(os.close, fd)
expect(b'good')
# The error is cleared if the program starts again or shortens the file.
fd = begin()
fails(os.pwrite, fd, b'xy', LIMIT - 1)
fails(os.fsync, fd)
os.ftruncate(fd, 0)
os.pwrite(fd, b'anew', 0)
os.close(fd)
expect(b'anew')
fd = begin()
os.write(fd, b'0123456789')
fails(os.pwrite, fd, b'xy', LIMIT - 1)
os.ftruncate(fd, 5)
os.close(fd)
expect(b'01234')
# A refused ftruncate counts too, unless the program then writes without it.
fd = begin()
fails(os.ftruncate, fd, LIMIT + 1)
fails(os.close, fd)
expect(b'good')
fd = begin()
fails(os.ftruncate, fd, LIMIT + 1)
os.write(fd, b'short')
os.close(fd)
expect(b'short')
# The program is killed after the refused write.
fd = begin()
closed, close = os.pipe()
pid = os.fork()
if pid == 0:
    os.read(closed, 1)  # Else the other process would get the error of the refused write.
    os.write(fd, b'half')
    fails(os.pwrite, fd, b'xy', LIMIT - 1)
    os.kill(os.getpid(), signal.SIGKILL)
os.close(fd)
os.write(close, b'x')
os.waitpid(pid, 0)
expect(b'good')
# Lines that other descriptors appended stay; writes in place behave as on a local disk.
half = bytes(LIMIT // 2)
fd = begin(os.O_APPEND, half)
line = os.open(path, os.O_WRONLY | os.O_APPEND)
os.write(line, b'line')
fails(os.write, fd, half)
os.close(fd)
os.close(line)
expect(half + b'line')
fd = begin(0)
os.write(fd, b'f')
fails(os.pwrite, fd, b'xy', LIMIT - 1)
os.close(fd)
expect(b'food')
PYTHON
}

@test "if-version applies to the program that set it, and one of several programs on a host wins" {
    python3 "$BATS_TEST_DIRNAME/conditions.py" "$A" "$B"
}

# bats test_tags=kernel
@test "gdbm, whose pages are as large as st_blksize, keeps a database within the limit of a file" {
    perl -MGDBM_File -e '
        tie(%d, "GDBM_File", $ARGV[0], &GDBM_WRCREAT, 0644) or die "$!";
        $d{$_} = "value $_" for 1 .. 1000;
        untie %d' "$A/db"
    sync "$B"
    [ "$(perl -MGDBM_File -e '
        tie(%d, "GDBM_File", $ARGV[0], &GDBM_READER, 0644) or die "$!";
        print scalar(keys %d), " ", $d{1000}' "$B/db")" = "1000 value 1000" ]
}

# bats test_tags=kernel
@test "an unlock publishes all of its holder's writes, and none of another program's unfinished ones" {
    python3 - "$A" "$B" <<'PYTHON'
import fcntl, os, sys
a, b = sys.argv[1:]

class Program:
    """A process that runs lines one at a time. Its parent, this process, writes nothing."""

    def __init__(self):
        inside, self.outside = os.pipe()
        self.done, told = os.pipe()
        self.pid = os.fork()
        if self.pid == 0:
            os.close(self.outside)
            while line := os.read(inside, 4096):
                exec(line, globals())
                os.write(told, b'.')
            os._exit(0)
        os.close(inside)
        os.close(told)

    def does(self, line):
        os.write(self.outside, line.encode())
        assert os.read(self.done, 1) == b'.', line

    def ends(self):
        os.close(self.outside)
        os.waitpid(self.pid, 0)

def seen():
    folder = os.open(b, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)
    with open(b + '/file') as file:
        return file.read()

def by_fcntl(holder):
    holder.does('fcntl.lockf(lock, fcntl.LOCK_EX)')
    holder.does('fcntl.lockf(lock, fcntl.LOCK_UN)')

def by_flock(holder):
    holder.does('fcntl.flock(lock, fcntl.LOCK_EX)')
    holder.does('fcntl.flock(lock, fcntl.LOCK_UN)')

def by_end(holder):
    holder.does('fcntl.flock(lock, fcntl.LOCK_EX)')
    holder.ends()

# Lock another file, then the written file itself.
for name in 'lock', 'file':
    for lock in by_fcntl, by_flock, by_end:
        with open(a + '/file', 'w') as file:
            file.write('old')
        writer, holder = Program(), Program()
        holder.does(f'lock = os.open(a + "/{name}", os.O_RDWR | os.O_CREAT)')
        writer.does('file = os.open(a + "/file", os.O_WRONLY | os.O_TRUNC)')
        lock(holder)
        assert seen() == 'old', (name, lock, 'emptied')
        writer.does('os.write(file, b"new")')
        if lock != by_end:
            lock(holder)
            holder.ends()
        assert seen() == 'old', (name, lock, 'half')
        writer.does('lock = os.open(a + "/lock", os.O_RDWR | os.O_CREAT)')
        by_fcntl(writer)
        assert seen() == 'new', (name, lock, 'under a lock')
        writer.ends()
PYTHON
}
