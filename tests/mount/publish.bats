# SPDX-License-Identifier: Apache-2.0
#
# New content is published whole or not at all, whichever part of it fails. Of all writers that set if-version to the
# same version, one succeeds.

load ../lib/mounts

: "${REPLICAS:=2}"
SETTINGS='file_bytes_max = 1M'

# keeps COMMAND...: checks that the command fails with "File too large", and that both hosts still see the old content.
keeps()
{
    echo good >"$A/f"
    fails_with "File too large" "$@"
    sync "$B"
    has "$B/f" good
    has "$A/f" good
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
    run ! cp "$T/big" "$A/new"
    sync "$B"
    [ -e "$B/new" ]
    [ ! -s "$B/new" ]
}

@test "a program that continues after a refused write gets the error again until the new content is whole" {
    python <<'PYTHON'
path, LIMIT = f'{A}/f', 1 << 20

def expect(content):
    assert synced(B, 'f') == read(path) == content, (content[:20], read(path)[:20])

def begin(flags=O_TRUNC, content=b'good'):
    write(path, content)
    return os.open(path, O_WRONLY | flags)

# A later successful write does not make up for the refused one.
fd = begin()
os.write(fd, b'new')
fails(EFBIG, os.pwrite, fd, b'xy', LIMIT - 1)
os.write(fd, b'er')
fails(EFBIG, os.fsync, fd)
fails(EFBIG, os.write, fd, b'its place would be in the old content')
fails(EFBIG, os.fsync, fd)
fails(EFBIG, os.close, fd)
expect(b'good')
# The error is cleared if the program starts again or shortens the file.
fd = begin()
fails(EFBIG, os.pwrite, fd, b'xy', LIMIT - 1)
fails(EFBIG, os.fsync, fd)
os.ftruncate(fd, 0)
os.pwrite(fd, b'anew', 0)
os.close(fd)
expect(b'anew')
fd = begin()
os.write(fd, b'0123456789')
fails(EFBIG, os.pwrite, fd, b'xy', LIMIT - 1)
os.ftruncate(fd, 5)
os.close(fd)
expect(b'01234')
# A refused ftruncate also prevents the publish, unless the program then writes data.
fd = begin()
fails(EFBIG, os.ftruncate, fd, LIMIT + 1)
fails(EFBIG, os.close, fd)
expect(b'good')
fd = begin()
fails(EFBIG, os.ftruncate, fd, LIMIT + 1)
os.write(fd, b'short')
os.close(fd)
expect(b'short')
# The program is killed after the refused write.
fd = begin()
child = Program()
os.close(fd)  # Otherwise this process would get the error of the refused write.
child.does("os.write(fd, b'half'); fails(EFBIG, os.pwrite, fd, b'xy', LIMIT - 1)")
kill(child.pid)
expect(b'good')
# A failed append does not discard the lines that other descriptors appended. In-place writes behave as on a local disk.
half = bytes(LIMIT // 2)
fd = begin(O_APPEND, half)
line = os.open(path, O_WRONLY | O_APPEND)
os.write(line, b'line')
fails(EFBIG, os.write, fd, half)
os.close(fd)
os.close(line)
expect(half + b'line')
fd = begin(0)
os.write(fd, b'f')
fails(EFBIG, os.pwrite, fd, b'xy', LIMIT - 1)
os.close(fd)
expect(b'food')
PYTHON
}

@test "if-version applies to the program that set it, and one of several programs on a host wins" {
    run_script conditions.py
}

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

@test "an unlock publishes all of its holder's writes, and none of another program's unfinished ones" {
    python <<'PYTHON'
def by_fcntl(holder):
    holder.does('fcntl.lockf(lock, LOCK_EX); fcntl.lockf(lock, LOCK_UN)')

def by_flock(holder):
    holder.does('fcntl.flock(lock, LOCK_EX); fcntl.flock(lock, LOCK_UN)')

def by_end(holder):
    holder.does('fcntl.flock(lock, LOCK_EX)')
    holder.ends()

# Lock another file, then the written file itself.
for name in 'lock', 'file':
    for lock in by_fcntl, by_flock, by_end:
        write(f'{A}/file', 'old')
        writer, holder = Program(), Program()
        holder.does(f'lock = os.open("{A}/{name}", O_RDWR | O_CREAT)')
        writer.does(f'file = os.open("{A}/file", O_WRONLY | O_TRUNC)')
        lock(holder)
        assert synced(B, 'file') == b'old', (name, lock, 'emptied')
        writer.does('os.write(file, b"new")')
        if lock != by_end:
            lock(holder)
            holder.ends()
        assert synced(B, 'file') == b'old', (name, lock, 'half')
        writer.does(f'lock = os.open("{A}/lock", O_RDWR | O_CREAT)')
        by_fcntl(writer)
        assert synced(B, 'file') == b'new', (name, lock, 'under a lock')
        writer.ends()
PYTHON
}

@test "a program can call execve while it has a written close-on-exec file open" {
    python <<'PYTHON'
def write_and_exec(path):
    os.write(os.open(path, O_WRONLY | O_CREAT), b'written')
    os.execvp('true', ['true'])

pid = fork(write_and_exec, f'{A}/f')
try:
    wait_until(lambda: os.waitpid(pid, os.WNOHANG) == (pid, 0))
except AssertionError:
    libc('umount2', A, 1)  # MNT_FORCE frees the program, which would hold up every ps(1).
    raise
assert synced(B, 'f') == b'written'
PYTHON
}

@test "execve publishes no half file if the program keeps another descriptor of it" {
    python <<'PYTHON'
def write_and_exec():
    fd = os.open(f'{A}/f', O_WRONLY | O_TRUNC)
    os.write(fd, b'first half, ')
    os.dup2(fd, 1)
    os.execvp('sh', ['sh', '-c', f'sync {B}; cat {B}/f >{T}/seen; echo second half'])

write(f'{A}/f', b'old')
join(fork(write_and_exec))
assert read(f'{T}/seen') == b'old'
wait_until(lambda: synced(B, 'f') == b'first half, second half\n')
PYTHON
}
