# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Two mounts of one tree through two replicas: each sees the other's changes, whole and at once.

load ../lib/mounts

: "${FILES:=250}"    # of one directory; in full 20,000
: "${REWRITES:=6}" # of a file by each program, at least; in full 40

# Prints the attributes that `cp -a` preserves, for each file below the working directory.
attributes()
{
    find . -printf '%P|%y|%m|%U:%G|%T@|%l\n' | sort
}

@test "cp -a of /etc/ssl on one mount is the same tree on the other" {
    cp -a /etc/ssl "$A/ssl"
    sync "$B"
    diff -r --no-dereference /etc/ssl "$B/ssl"
    (cd /etc/ssl && attributes) >"$T/expected"
    (cd "$B/ssl" && attributes) >"$T/found"
    diff "$T/expected" "$T/found"
}

@test "the other mount sees a change at once after a barrier, and a moment later without one" {
    for i in $(seq 1 15); do
        echo "v$i" >"$A/conf"
        sync "$B"
        [ "$(cat "$B/conf")" = "v$i" ]
        [ "$(stat -c %s "$B/conf")" -eq $((${#i} + 2)) ]
        mv "$B/conf" "$B/conf-$i"
        sync "$A"
        [ ! -e "$A/conf" ]
        [ -e "$A/conf-$i" ]
    done
    rm "$A"/conf-*
    is_empty() { [ -z "$(ls -A "$B")" ]; }
    wait_for 2 is_empty
}

# rewrite SIZE SIZE COMMAND: COMMAND gets $1 = 0 or 1, the content to write into $A/f. Repeats until the reader has seen
# enough.
rewrite()
{
    head -c "$1" /dev/zero | tr '\0' a >"$T/content0"
    head -c "$2" /dev/zero | tr '\0' b >"$T/content1"
    cp "$T/content0" "$A/f"
    sync "$B"
    python3 "$BATS_TEST_DIRNAME/versions.py" "$B/f" "$T/done" "$T/content0" "$T/content1" \
        3>&- 8>&- &
    local reader=$! i
    for ((i = 1; i <= 30 * REWRITES; i++)); do
        "$3" $((i % 2))
        [ "$i" -lt "$REWRITES" ] || [ ! -e "$T/done.seen" ] || break
    done
    touch "$T/done"
    wait "$reader"
    rm "$T/done" "$T/done.seen"
}

by_redirection() { cat "$T/content$1" >"$A/f"; }
by_cp() { cp "$T/content$1" "$A/f"; }
by_group()
{
    {
        head -c 40 "$T/content$1"
        tail -c +41 "$T/content$1"
    } >"$A/f"
}
by_python()
{
    python3 -c 'import sys; open(sys.argv[2], "wb").write(open(sys.argv[1], "rb").read())' \
        "$T/content$1" "$A/f"
}

# bats test_tags=kernel
@test "a small file that is rewritten by >, cp, a command group or python is never seen half written" {
    rewrite 100 3000 by_redirection
    rewrite 100 3000 by_cp
    rewrite 100 3000 by_group
    rewrite 100 3000 by_python
}

@test "a large file that is rewritten by >, cp, a command group or python is never seen half written" {
    rewrite 307200 204800 by_redirection
    rewrite 307200 204800 by_cp
    rewrite 307200 204800 by_group
    rewrite 307200 204800 by_python
}

# bats test_tags=kernel
@test "truncating a file is published at close, but not while a program may still write to it" {
    local i pid
    for i in $(seq 30); do
        echo text >"$A/f"
        if [ $((i % 2)) = 0 ]; then
            : >"$B/f"
        else
            true >"$B/f"
        fi
        sync "$A"
        [ ! -s "$A/f" ]
    done
    echo text >"$A/f"
    # The program ends with the file open in a child, which has not written yet.
    python3 - "$B/f" "$T/go" <<'PYTHON'
import subprocess, sys
file, go = sys.argv[1:]
subprocess.Popen(['sh', '-c', 'until [ -e "$0" ]; do sleep 0.01; done; echo new', go], stdout=open(file, 'w'))
PYTHON
    sync "$A"
    [ "$(cat "$A/f")" = text ]
    touch "$T/go"
    wait_for 5 grep -q new "$A/f"
}

@test "a child's output is published when it exits, although its parent closed the file first" {
    python3 - "$A" "$B" <<'PYTHON'
import os, subprocess, sys, threading
a, b = sys.argv[1:]

def seen():
    fd = os.open(a, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)
    with open(f'{a}/f') as f:
        return f.read()

def begin(*command):
    with open(f'{b}/f', 'w') as f:
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=f)

for i in range(20):
    begin('echo', str(i)).wait()
    assert seen() == f'{i}\n', i
    begin('true').wait()
    assert seen() == '', i
    begin('sh', '-c', 'echo a; cat /dev/null; echo b').wait()
    assert seen() == 'a\nb\n', i
# A thread has started a child that has not written yet.
programs = []
thread = threading.Thread(target=lambda: programs.append(begin('sh', '-c', 'read go; echo c')))
thread.start()
thread.join()
assert seen() == 'a\nb\n'
programs[0].communicate(b'\n')
assert seen() == 'c\n'
# The child writes, closes the file and keeps running.
with open(f'{b}/f', 'w') as f:
    program = subprocess.Popen(['sh', '-c', 'echo d; exec >&-; echo closed >&2; read go'],
                               stdin=subprocess.PIPE, stdout=f, stderr=subprocess.PIPE)
    program.stderr.readline()
assert seen() == 'd\n'
program.communicate(b'\n')
# A read-only descriptor can truncate a file too.
for i in range(50):
    with open(f'{a}/f', 'w') as f:
        f.write('text')
    os.close(os.open(f'{b}/f', os.O_RDONLY | os.O_TRUNC))
    assert seen() == '', i
PYTHON
}

# bats test_tags=kernel
@test "closing a mapped file publishes it, although another program maps it too" {
    echo 0123456789 >"$A/f"
    python3 - "$A" "$B" <<'PYTHON'
import mmap, os, subprocess, sys
a, b = sys.argv[1:]
first = open(f'{b}/f', 'r+b')
mapping = mmap.mmap(first.fileno(), 0)
code = """
import mmap, sys
with open(sys.argv[1], 'r+b') as f, mmap.mmap(f.fileno(), 0) as mapping:
    print(flush=True)
    sys.stdin.read(1)
    mapping[4:5] = b'x'
"""
other = subprocess.Popen([sys.executable, '-c', code, f'{b}/f'], stdin=subprocess.PIPE,
                         stdout=subprocess.PIPE)
other.stdout.readline()
# The kernel sends all pages through the file that was mapped last.
last = open(f'{b}/f', 'r+b')
other_mapping = mmap.mmap(last.fileno(), 0)
other.communicate(b'\n')
fd = os.open(a, os.O_RDONLY)
os.fsync(fd)
with open(f'{a}/f', 'rb') as f:
    assert f.read() == b'0123x56789\n'
PYTHON
}

# bats test_tags=kernel
@test "a file that is renamed over another before it is closed is never seen empty" {
    python3 - "$A" "$B" <<'PYTHON'
import os, sys
a, b = sys.argv[1:]
fd = os.open(a, os.O_RDONLY)
for i in range(20):
    with open(f'{b}/new', 'w') as f:
        f.write(str(i))
        f.flush()
        os.rename(f'{b}/new', f'{b}/f')
        os.fsync(fd)
        with open(f'{a}/f') as found:
            assert found.read() == str(i)
        f.write(' and more')
    os.fsync(fd)
    with open(f'{a}/f') as found:
        assert found.read() == f'{i} and more'
PYTHON
}

# bats test_tags=kernel
@test "two files that are exchanged before they are closed are never seen empty" {
    python3 - "$A" "$B" <<'PYTHON'
import ctypes, os, sys
a, b = sys.argv[1:]
EXCHANGE = 2
libc = ctypes.CDLL(None, use_errno=True)
with open(f'{b}/f', 'w') as f, open(f'{b}/g', 'w') as g:
    f.write('first')
    f.flush()
    g.write('second')
    g.flush()
    assert libc.renameat2(-100, f'{b}/f'.encode(), -100, f'{b}/g'.encode(), EXCHANGE) == 0
    fd = os.open(a, os.O_RDONLY)
    os.fsync(fd)
    found = [open(f'{a}/{name}').read() for name in 'fg']
    assert found == ['second', 'first'], found
PYTHON
}

@test "a close waits for earlier writes in flight, although another program has written since" {
    : >"$B/log"
    python3 - "$A" "$B" "${PIDS[@]}" <<'PYTHON'
import os, signal, subprocess, sys, threading, time
a, b, *replicas = sys.argv[1:]
code = """
import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)
print(flush=True)
sys.stdin.readline()
os.write(fd, b'other\\n')
print(flush=True)
sys.stdin.readline()
"""
other = subprocess.Popen([sys.executable, '-c', code, f'{b}/log'], stdin=subprocess.PIPE,
                         stdout=subprocess.PIPE)
other.stdout.readline()

def all_replicas(number):
    for pid in replicas:
        os.kill(int(pid), number)

def other_writes():
    other.stdin.write(b'\n')
    other.stdin.flush()
    other.stdout.readline()

fd = os.open(f'{b}/log', os.O_WRONLY | os.O_APPEND)
all_replicas(signal.SIGSTOP)
os.write(fd, b'line\n')
time.sleep(0.3) # The write is in flight now. If not, the close sends it and the test proves nothing.
other_writes()
threading.Timer(0.3, all_replicas, [signal.SIGCONT]).start()
os.close(fd)
fd = os.open(a, os.O_RDONLY)
os.fsync(fd)
with open(f'{a}/log') as f:
    assert 'line\n' in f.readlines()
other.communicate(b'\n')
PYTHON
}

@test "a set-user-ID bit that is set after a write stays" {
    mkdir -m 777 "$B/d"
    chmod 755 "$T"
    python3 - "$B/d/f" <<'PYTHON'
import os, sys
os.setgid(65534)
os.setuid(65534)
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
os.write(fd, b'text')
os.fchmod(fd, 0o4755)
os.close(fd)
PYTHON
    [ "$(stat -c %a "$B/d/f")" = 4755 ]
    sync "$A"
    [ "$(stat -c %a "$A/d/f")" = 4755 ]
    setpriv --reuid 65534 --regid 65534 --clear-groups sh -c 'echo more >>"$0"' "$B/d/f"
    sync "$A"
    [ "$(stat -c %a "$A/d/f")" = 755 ]
}

@test "20 shells append lines through both mounts: every line is there, whole, once" {
    local pids="" shell m
    for shell in $(seq 1 20); do
        m=$A
        [ $((shell % 2)) -eq 0 ] && m=$B
        (
            for i in $(seq 1 40); do
                echo "shell $shell line $i of a text that is a little longer" >>"$m/log"
            done
        ) 3>&- 8>&- &
        pids="$pids $!"
    done
    # shellcheck disable=SC2086
    wait $pids
    for shell in $(seq 1 20); do
        for i in $(seq 1 40); do
            echo "shell $shell line $i of a text that is a little longer"
        done
    done | sort >"$T/expected"
    sync "$A"
    sync "$B"
    sort "$A/log" | diff "$T/expected" -
    sort "$B/log" | diff "$T/expected" -
}

@test "many files of 100 bytes are created and listed on both mounts" {
    python3 - "$A/many" "$FILES" <<'PYTHON'
import os, sys
os.mkdir(sys.argv[1])
for i in range(int(sys.argv[2])):
    with open(f'{sys.argv[1]}/file-{i}', 'w') as f:
        f.write(f'{i:0100d}')
PYTHON
    sync "$B"
    [ "$(find "$B/many" -type f -size -2 | wc -l)" -eq "$FILES" ]
    # shellcheck disable=SC2012
    [ "$(ls "$A/many" | wc -l)" -eq "$FILES" ]
    # shellcheck disable=SC2012
    [ "$(ls -l "$B/many" | awk '$5 == 100' | wc -l)" -eq "$FILES" ]
    [ "$(cat "$B/many/file-$((FILES - 1))")" = "$(printf %0100d $((FILES - 1)))" ]
    rm -r "$B/many"
    sync "$A"
    [ ! -e "$A/many" ]
}

# bats test_tags=kernel
@test "a stat during the creation of a file leaves no stale attributes" {
    mkdir "$A/d"
    python3 - "$B/d" 100 3>&- 8>&- <<'PYTHON' &
import os, sys, time
for i in range(int(sys.argv[2])):
    while True:
        try:
            os.stat(f'{sys.argv[1]}/f{i}')
            break
        except FileNotFoundError:
            time.sleep(0.0001)
PYTHON
    local looker=$!
    python3 - "$A/d" 100 <<'PYTHON'
import sys
for i in range(int(sys.argv[2])):
    with open(f'{sys.argv[1]}/f{i}', 'w') as f:
        f.write('x' * 100)
PYTHON
    wait "$looker"
    sync "$B"
    [ "$(stat -c %s "$B"/d/f* | sort | uniq -c | tr -s ' ')" = " 100 100" ]
}

# bats test_tags=kernel
@test "attributes that were cached by a listing are kept up to date" {
    mkdir "$A/d"
    change() {
        python3 - "$A/d" "$1" <<'PYTHON'
import sys
for i in range(300):
    with open(f'{sys.argv[1]}/a-file-of-a-listing-of-several-pages-{i}', 'a') as f:
        f.write(sys.argv[2])
PYTHON
    }
    look() { (cd "$1" && find . -type f -printf '%P %s %T@\n' | sort); }
    change x
    sync "$B"
    # Interleave stat with readdir, so that the kernel asks for names and attributes at once.
    python3 -c 'import os, sys
for entry in os.scandir(sys.argv[1]): entry.stat()' "$B/d"
    ls -l "$B/d" >/dev/null
    change more
    sync "$B"
    [ "$(find "$B/d" -type f -size 5c | wc -l)" -eq 300 ]
    diff <(look "$A/d") <(look "$B/d")
}

# bats test_tags=kernel
@test "mappings, synchronous writes and files without a name work as on a disk" {
    python3 - "$A" "$B" <<'PYTHON'
import mmap, os, sys, time
a, b = sys.argv[1:]
def other(name):
    with open(f'{b}/{name}', 'rb') as f:
        return f.read()
def barrier():
    fd = os.open(b, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)
# A writable shared mapping is published at msync.
with open(f'{a}/map', 'w+b') as f:
    f.write(b'-' * 10000)
    f.flush()
    with mmap.mmap(f.fileno(), 10000) as m:
        m[5000:5004] = b'here'
        m.flush()
        os.fsync(f.fileno())
        barrier()
        assert other('map')[4990:5010] == b'-' * 10 + b'here' + b'-' * 6
# With O_SYNC each write is there when it returns.
fd = os.open(f'{a}/sync', os.O_WRONLY | os.O_CREAT | os.O_SYNC)
for i in range(5):
    os.write(fd, b'%d' % i)
    barrier()
    assert other('sync') == b'01234'[:i + 1]
# An open file outlives its name.
os.unlink(f'{a}/sync')
os.write(fd, b'5')
assert os.fstat(fd).st_nlink == 0
os.close(fd)
with open(f'{a}/gone', 'w+b') as f:
    os.unlink(f'{a}/gone')
    f.write(b'still here')
    f.seek(0)
    assert f.read() == b'still here'
# A reader keeps its version.
with open(f'{a}/log', 'wb') as f:
    f.write(b'1' * 200000)
barrier()
with open(f'{b}/log', 'rb', buffering=0) as reader:
    assert reader.read(100000) == b'1' * 100000
    with open(f'{a}/log', 'wb') as f:
        f.write(b'2' * 300000)
    barrier()
    assert reader.read(150000) == b'1' * 100000
    assert reader.read(100000) == b''
    assert os.pread(reader.fileno(), 1, 0) == b'1'
PYTHON
}

@test "names, links, modes, owners, times and sizes reach the other mount; errors are the usual ones" {
    local place
    for place in "$A" "$T/local"; do
        mkdir -p "$place"
        mkdir -m 2750 "$place/d"
        echo text >"$place/d/f"
        ln -s d/f "$place/link"
        chmod 4711 "$place/d/f"
        chown 12:34 "$place/d/f"
        truncate -s 70000 "$place/d/f"
        touch -d @1234567890.123456789 "$place/d/f"
    done
    sync "$B"
    for place in "$A" "$B"; do
        for name in d d/f link; do
            [ "$(stat -c '%F %a %u:%g %h' "$place/$name")" = \
                "$(stat -c '%F %a %u:%g %h' "$T/local/$name")" ]
        done
        [ "$(stat -c '%s %.Y' "$place/d/f")" = "70000 1234567890.123456789" ]
        [ "$(readlink "$place/link")" = d/f ]
    done
    # A date out of range is clamped.
    touch -d 2300-01-01 "$A/d/f"
    [ "$(date -u -d "@$(stat -c %Y "$A/d/f")" +%Y)" = 2262 ]
    touch -d 1500-01-01 "$A/d/f"
    [ "$(date -u -d "@$(stat -c %Y "$A/d/f")" +%Y)" = 1677 ]
    # A new entry sets the directory's mtime to now, even if it was in the future.
    touch -d +30days "$A/d"
    : >"$A/d/new"
    [ $(($(stat -c %Y "$A/d") - $(date +%s))) -lt 60 ]
    [ "$(head -n 1 "$B/link" | tr -d '\0')" = text ]
    run mkdir "$B/d"
    [[ $output == *"File exists"* ]]
    run rmdir "$B/d"
    [[ $output == *"Directory not empty"* ]]
    run cat "$B/none"
    [[ $output == *"No such file"* ]]
    run link "$B/d" "$B/hard"
    [[ $output == *"Operation not permitted"* ]]
    run mkdir "$B/$(printf 'n%.0s' $(seq 1 4100))"
    [[ $output == *"File name too long"* ]]
    run truncate -s $((64 * 1024 * 1024 + 1)) "$B/big"
    [[ $output == *"File too large"* ]]
    mv -T "$A/d" "$A/e"
    sync "$B"
    [ "$(stat -c %a "$B/e")" = 2750 ]
    [ ! -e "$B/d" ]
    df "$A" >/dev/null
}

@test "a mount point that is in use, not empty or missing gives one clear line" {
    expect() {
        run timeout 10 "$QUORUMFS_BIN/quorumfs" "${@:3}"
        printf 'status %s: %s\n' "$status" "$output"
        [ "$status" -eq "$1" ] && [ "${#lines[@]}" -eq 1 ] && [[ $output == *"$2"* ]]
    }
    expect 1 "already" "unix:$T/1/sock" "$A"
    mkdir "$T/full"
    touch "$T/full/file"
    expect 1 "not an empty directory" "unix:$T/1/sock" "$T/full"
    expect 1 "No such file" "unix:$T/1/sock" "$T/none"
    run "$QUORUMFS_BIN/quorumfs" -o nonsense "unix:$T/1/sock" "$T/full"
    [ "$status" -eq 2 ]
    run "$QUORUMFS_BIN/quorumfs"
    [ "$status" -eq 2 ]
}
