# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Mapped files that another host changes, on new kernels and on those that cannot map a file opened with direct I/O.

load ../lib/ensemble

setup()
{
    ensemble_setup
    start_ensemble 1
}

teardown()
{
    umount "$T/bound" 2>/dev/null || true
    ensemble_teardown
}

# mount_both KERNEL: mounts $A and $B as on this kernel version.
mount_both()
{
    export QUORUMFS_KERNEL=$1
    mount_tree "a$1" 1
    mount_tree "b$1" 1
    A=$T/a$1
    B=$T/b$1
}

# Prints a C program that sums its static data each time it reads a byte.
program()
{
    cat <<PROGRAM
#include <stdio.h>
#include <unistd.h>
static const unsigned char big[400000] = {$1};
int more(int);
int main(void)
{
    char byte;
    while (read(0, &byte, 1) == 1) {
        int sum = 0;
        for (unsigned i = 0; i < sizeof big; i += 500) {
            sum += big[i];
        }
        printf("%d\n", more(sum));
        fflush(stdout);
    }
    return 0;
}
PROGRAM
}

@test "a running program and its library are unaffected when overwritten; the next start runs the new ones" {
    local kernel answer
    for i in 1 2; do
        program "$i" >"$T/program$i.c"
        echo "int more(int x) { return x + ${i}0; }" >"$T/library$i.c"
        gcc -shared -fPIC -Wl,-soname,library.so -o "$T/library$i" "$T/library$i.c"
        gcc -o "$T/program$i" "$T/program$i.c" "$T/library$i" "-Wl,-rpath,\$ORIGIN"
    done
    for kernel in "" 6.1; do
        mount_both "$kernel"
        cp "$T/program1" "$B/program"
        cp "$T/library1" "$B/library.so"
        sync "$A"
        mkfifo "$T/in$kernel" "$T/out$kernel"
        in_background sh -c "exec '$A/program' <'$T/in$kernel' >'$T/out$kernel'"
        exec {in}>"$T/in$kernel" {out}<"$T/out$kernel"
        echo >&"$in"
        read -r -t 10 answer <&"$out"
        [ "$answer" = 11 ]
        cp "$T/program2" "$B/program"
        cp "$T/library2" "$B/library.so"
        sync "$A"
        [ "$(echo | "$A/program")" = 22 ]
        : >"$B/program"
        : >"$B/library.so"
        sync "$A"
        [ ! -s "$A/program" ]
        echo >&"$in"
        read -r -t 10 answer <&"$out"
        [ "$answer" = 11 ]
        exec {in}>&- {out}<&-
    done
}

@test "since Linux 6.6: the mapping of a writer shows the changes of another host, without a call" {
    mount_both ""
    echo old >"$A/f"
    python3 - "$A/f" "$B/f" <<'PYTHON'
import mmap, sys, time
with open(sys.argv[1], 'r+b') as file:
    pages = mmap.mmap(file.fileno(), 0, mmap.MAP_SHARED, mmap.PROT_READ)
    assert pages[:] == b'old\n'
    with open(sys.argv[2], 'wb') as other:
        other.write(b'new\n')
    end = time.monotonic() + 5
    while pages[:] != b'new\n':
        assert time.monotonic() < end, pages[:]
        time.sleep(0.01)
PYTHON
}

# bats test_tags=uml
@test "before Linux 6.6: files can be mapped as shared, readers see one version, a locker sees the newest" {
    mount_both 6.1
    touch "$T/bound"
    python3 - "$A" "$B" "$T/bound" "${READS:-25}" 3>&- 8>&- <<'PYTHON'
import fcntl, mmap, os, subprocess, sys, threading
a, b, bound, reads = sys.argv[1:]

def write(name, data):
    with open(f'{b}/{name}', 'wb') as file:
        file.write(data)
    os.system(f'sync {a}')

write('mapped', b'a' * 10000)
with open(a + '/mapped', 'r+b') as file, mmap.mmap(file.fileno(), 0) as view:
    view[5000:5003] = b'xyz'
    view.flush()
os.system(f'sync {b}')
with open(b + '/mapped', 'rb') as file:
    with mmap.mmap(file.fileno(), 0, mmap.MAP_SHARED, mmap.PROT_READ) as view:
        assert view[4999:5004] == b'axyza'

# A reader sees one version from start to end.
size, stop = 300000, False
def rewrite():
    i = 0
    while not stop:
        i += 1
        with open(b + '/whole', 'wb') as file:
            file.write(b'%d' % (i % 10) * size)
write('whole', b'0' * size)
thread = threading.Thread(target=rewrite)
thread.start()
try:
    for i in range(int(reads)):
        with open(a + '/whole', 'rb', buffering=0) as file:
            data = b''.join(iter(lambda: file.read(50000), b''))
        assert len(data) == size and len(set(data)) == 1, len(data)
finally:
    stop = True
    thread.join()

# A locker sees the new content, and so do a watch and a bind mount.
write('read', b'1')
os.system(f'mount --bind {a}/read {bound}')
watch = subprocess.Popen(['inotifywait', '-e', 'modify', a + '/read'], stderr=subprocess.PIPE)
while b'established' not in watch.stderr.readline():
    pass
reader, locker = (os.open(a + '/read', os.O_RDONLY) for i in range(2))
assert os.pread(reader, 9, 0) == os.pread(locker, 9, 0) == b'1'
write('read', b'22')
assert watch.wait(30) == 0
assert os.pread(reader, 9, 0) == b'1'
write('read', b'333')
fcntl.flock(locker, fcntl.LOCK_SH)
assert os.pread(locker, 9, 0) == b'333'
os.close(reader)
os.close(locker)
write('read', b'4444')
assert open(bound).read() == '4444'
PYTHON
    echo "create table t(a); insert into t values(1);" >"$T/sql"
    sqlite3 "$A/db" "PRAGMA journal_mode=wal" ".read $T/sql"
    [ "$(sqlite3 "$A/db" "select a from t")" = 1 ]
}
