# SPDX-License-Identifier: Apache-2.0
#
# On an old kernel a mount keeps its promises, or refuses to start. older_kernel.c takes the system calls away, and a
# preloaded library changes what the kernel says.
#
# shellcheck disable=SC2016 # the inner shell expands these

load ../lib/mounts

: "${REPLICAS:=1}"

# Builds a library that hides `ino:` in fdinfo (Linux 5.14), and leaves INIT only the flags below bit $FUSE_FLAGS.
write_library()
{
    "${CC:-cc}" -w -D_GNU_SOURCE -shared -fPIC -o "$1" -x c - <<'C'
#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t read(int fd, void *to, size_t room)
{
    ssize_t got = syscall(SYS_read, fd, to, room);
    struct fuse_in_header *header = to;
    char *line = got > 5 && memcmp(to, "pos:\t", 5) == 0 ? memmem(to, got, "\nino:", 5) : NULL;
    if (got >= 56 && header->len == got && header->opcode == FUSE_INIT) {
        ((struct fuse_init_in *)(header + 1))->flags &= (1u << atoi(getenv("FUSE_FLAGS"))) - 1;
    }
    return line != NULL ? line + 1 - (char *)to : got;
}
C
}

# pretend KERNEL: makes PROGRAM a quorumfs that sees this kernel. FUSE_FLAGS defaults to the flags of Linux 5.4.
pretend()
{
    local library=$BATS_FILE_TMPDIR/old_kernel.so
    [ -e "$library" ] || write_library "$library"
    PROGRAM=$T/quorumfs-$1
    printf '#!/bin/sh\nFUSE_FLAGS=${FUSE_FLAGS:-27} LD_PRELOAD=%q exec %q %q %q "$@"\n' "$library" \
        "$QUORUMFS_TESTS/mount/older_kernel" "$1" "$QUORUMFS_BIN/quorumfs" >"$PROGRAM"
    chmod +x "$PROGRAM"
}

# on_each_kernel FUNCTION: calls it with $C as a mount on RHEL 8, and then on Linux 5.4, in a directory of its own.
on_each_kernel()
{
    local kernel
    for kernel in rhel8 5.4; do
        mkdir "$A/$kernel"
        pretend "$kernel"
        mount_with "$kernel" "$(servers 1)"
        C=$T/$kernel/$kernel OTHER=$A/$kernel NAME=$kernel "$1"
    done
}

close_waits()
{
    python "$C" <<'PYTHON'
import subprocess
path = f'{ARGS[0]}/f'
for script in 'echo new; wait_for_go', 'wait_for_go':
    write(path, 'old')
    shell = subprocess.Popen(['bash', '-c', 'wait_for_go() { echo >&2; read -r; }; { %s; } >"$0"' % script, path],
                             stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    shell.stderr.readline()
    signal_replicas('STOP')
    try:
        print(file=shell.stdin, flush=True)
        wait_until(lambda: shell.poll() is not None or is_blocked(shell.pid))
        time.sleep(0.2)  # duration: a close that does not wait for the replica ends within this time
        assert shell.poll() is None, script
    finally:
        signal_replicas('CONT')
    assert shell.wait() == 0
PYTHON
}

@test "close waits for the replicas, also if the file was only emptied" {
    on_each_kernel close_waits
}

events_come()
{
    mkdir "$OTHER/d"
    echo 1 >"$OTHER/d/f"
    ln -s f "$OTHER/d/link"
    sync "$C"
    watch "$C" "$T/events" -r .
    cat "$C/d/link"
    echo 2 >"$OTHER/d/f"
    wait_for 10 contains "$T/events" 'CLOSE_WRITE,CLOSE ./d/f'
    touch -h "$OTHER/d/link"
    wait_for 10 contains "$T/events" 'ATTRIB ./d/link'
    mv "$OTHER/d/f" "$OTHER/g"
    wait_for 10 contains "$T/events" 'MOVED_TO ./g'
    end_process $!
}

@test "changes of other hosts give inotify events" {
    on_each_kernel events_come
}

covered_file_is_not_opened()
{
    mkdir -p "$T/local"
    echo local >"$T/local/f"
    touch "$OTHER/f" "$OTHER/last"
    sync "$C"
    mount --bind "$T/local/f" "$C/f"
    watch "$T" "$T/local.events" local/f
    watch "$C" "$T/events" .
    echo 1 >"$OTHER/f"
    echo 1 >"$OTHER/last"
    wait_for 10 contains "$T/events" 'CLOSE_WRITE,CLOSE ./last'
    end_process $!
    umount "$C/f"
    [ ! -s "$T/local.events" ]
}

@test "the replay does not open a file of another filesystem that is mounted over a name" {
    on_each_kernel covered_file_is_not_opened
}

lifetimes_end()
{
    set_znode "$C" lifetime process
    python "$C" "$OTHER" <<'PYTHON'
import threading
def make(name):
    os.mkdir(f'{ARGS[0]}/{name}')
    tell(name + os.environ['NAME'])
    time.sleep(1000)

def make_in_thread():  # The main thread ends, but the process lives on.
    threading.Thread(target=make, args=['thread']).start()
    libc('pthread_exit', 0)

pids = [fork(make, 'plain'), fork(make_in_thread)]
for name in 'plain', 'thread':
    wait_to_be_told(name + os.environ['NAME'])
os.kill(pids[0], 9)  # and it stays a zombie
wait_until(lambda: 'plain' not in os.listdir(ARGS[1]))
time.sleep(0.3)  # duration: several looks at the other process
assert os.listdir(ARGS[1]) == ['thread']
kill(*pids)
wait_until(lambda: not os.listdir(ARGS[1]))
PYTHON
}

@test "a node with a lifetime ends with its process, and not before" {
    on_each_kernel lifetimes_end
}

bits_are_cleared()
{
    echo text >"$C/program"
    mkdir "$C/member" "$C/stranger"
    chown 1000:1000 "$C/program" "$C/member"
    chown 1000:1001 "$C/stranger"
    chmod 4755 "$C/program"
    chmod 2775 "$C/member" "$C/stranger"
    as 1000 sh -c ': >"$0"' "$C/program"
    as 1000 setfacl -m u:1002:rx "$C/member" "$C/stranger"
    sync "$OTHER"
    prints $'755\n2775\n775' stat -c %a "$OTHER"/{program,member,stranger}
}

@test "emptying a file and setfacl clear suid and sgid as on a local disk" {
    on_each_kernel bits_are_cleared
}

@test "the command returns once the tree is mounted" {
    pretend 5.4
    mkdir "$T/c"
    MOUNTS+=(c)
    timeout 20 "$PROGRAM" -o "log=$T/c.log" "$(servers 1)" "$T/c" 3>&- 8>&-
    echo x >"$T/c/f"
}

# is_refused PATTERN COMMAND...: the command cannot mount, says why, and points to the watch.
is_refused()
{
    mkdir -p "$T/c"
    local said status=0
    said=$(timeout 20 "${@:2}" "$(servers 1)" "$T/c" 2>&1) || status=$?
    equals "$status" 1
    [[ $said == *"this kernel lacks "$1*"'quorumctl watch'"* ]]
    wait_for 10 eval '! is_mounted c'
}

@test "a mount refuses a kernel that lacks too much, and names it" {
    pretend rhel7
    is_refused 'statx(2). A mount needs Linux 5.4 or RHEL 8' "$PROGRAM"
    pretend rhel8
    FUSE_FLAGS=18 is_refused ACLs "$PROGRAM"
    FUSE_FLAGS=24 is_refused '*without OPENDIR' "$PROGRAM"
    is_refused 'pidfd_open(2)*/proc of its own pid namespace' unshare --pid --fork "$PROGRAM"
}

@test "a key works although OpenSSL has no X25519, as in FIPS mode" {
    "${CC:-cc}" -w -D_GNU_SOURCE -shared -fPIC -o "$T/fips.so" -x c - <<'C'
#include <dlfcn.h>
#include <openssl/ssl.h>
#include <string.h>
long SSL_CTX_ctrl(SSL_CTX *context, int what, long number, void *text)
{
    __typeof__(&SSL_CTX_ctrl) next = dlsym(RTLD_NEXT, "SSL_CTX_ctrl");
    return what == SSL_CTRL_SET_GROUPS_LIST && strstr(text, "X25519") ? 0 : next(context, what, number, text);
}
C
    LD_PRELOAD=$T/fips.so mount_with_key fips
    echo x >"$T/fips/f"
}
