#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The inner root (docs/internals/mount.md, "The inner root"), and the mounts that do without it.
#
# bats file_tags=large

load ../lib/mounts

own_replicas

root_of() { findmnt -no FSROOT "$T/$1"; }

has_reloaded() { [ "$(grep -c event=mounted "$T/$1.log")" = 2 ]; }

# works NAME: a mount writes, and quorumctl finds the node of a file in it and in a bind mount.
works()
{
    mkdir -p "$T/$1/dir"
    echo "$1" >"$T/$1/dir/new"
    mv "$T/$1/dir/new" "$T/$1/$1"
    prints "$1" "$QUORUMFS_BIN/quorumctl" get "$T/$1/$1"
    mv "$T/$1/$1" "$T/$1/dir"
    mount_other "$1.bound" --bind "$T/$1/dir"
    prints "$1" "$QUORUMFS_BIN/quorumctl" get "$T/$1.bound/$1"
}

@test "another user's stat costs no request, and the root keeps its true mode and ACL" {
    start_ensemble 1
    mount_tree a
    QUORUMFS_NAME_CACHE=eager mount_tree b
    prints /.quorumfs/root root_of b
    works b
    python <<'PYTHON'
def as_nobody(function):
    def run():
        os.setgroups([])
        os.setresgid(65534, 65534, 65534)
        os.setresuid(65534, 65534, 65534)
        function()
    join(fork(run))

def is_cached():
    before = figure(B, 'requests')
    as_nobody(lambda: [os.stat(f'{B}/dir/b') for _ in range(1000)])
    return figure(B, 'requests') - before < 100

wait_until(is_cached)
assert (os.stat(B).st_mode & 0o7777, os.stat(B).st_ino) == (0o755, 1)
entries = (1, 7, -1), (2, 0, 65534), (4, 5, -1), (16, 5, -1), (32, 5, -1)
os.setxattr(A, 'system.posix_acl_access', struct.pack('<I', 2) + b''.join(struct.pack('<HHi', *each) for each in entries))
sync(B)
as_nobody(lambda: fails(EACCES, os.stat, f'{B}/dir/b'))
PYTHON
}

@test "a cached name in the root is recalled, also after a reload" {
    start_ensemble 1
    mount_tree a
    QUORUMFS_NAME_CACHE=eager mount_tree b
    cat >"$T/recall.py" <<'PYTHON'
def is_lent():
    before = figure(B, 'requests')
    return all(os.stat(f'{B}/f') for _ in range(100)) and figure(B, 'requests') - before < 50

write(f'{A}/f', b'old')
sync(B)
wait_until(is_lent)
os.rename(f'{A}/f', f'{A}/g')
sync(B)
assert not os.path.exists(f'{B}/f') and read(f'{B}/g') == b'old'
PYTHON
    python <"$T/recall.py"
    kill -HUP "${HOLDERS[b]}"
    wait_for 20 has_reloaded b
    python <"$T/recall.py"
    prints /.quorumfs/root root_of b
}

# mount_refused NAME CALL: mounts while that system call fails, which gives the plain root.
mount_refused()
{
    # strace counts for each process. Refusing the first mount(2) would also stop libfuse.
    local when=1
    [ "$2" != mount ] || when=2
    printf '#!/bin/sh\nexec strace -D -f -qq -o /dev/null --seccomp-bpf -e trace=%s -e inject=%s:error=EPERM:when=%s %s "$@"\n' \
        "$2" "$2" "$when" "$QUORUMFS_BIN/quorumfs" >"$T/refused"
    chmod +x "$T/refused"
    ASAN_OPTIONS=detect_leaks=0 PROGRAM=$T/refused mount_with "$1" "$(servers 1)"
    prints / root_of "$1"
}

@test "a mount keeps the plain root if a step is refused, and says nothing" {
    start_ensemble 1
    for call in unshare mount open_tree setns move_mount; do
        mount_refused "$call" "$call"
        works "$call"
        run -1 grep -E 'level=(warn|error)|^fuse' "$T/$call.log"
    done
}

@test "a mount starts and ends although its caller ignores SIGCHLD" {
    start_ensemble 1
    printf '#!/bin/bash\ntrap "" CHLD\nexec %s "$@"\n' "$QUORUMFS_BIN/quorumfs" >"$T/ignoring"
    chmod +x "$T/ignoring"
    PROGRAM=$T/ignoring mount_with a "$(servers 1)"
    prints /.quorumfs/root root_of a
    umount "$A"
    wait "${HOLDERS[a]}"
}

@test "a file handle of the plain root leads nowhere on other mounts" {
    start_ensemble 1
    mount_refused a unshare
    works a
    mount_tree b
    python <<'PYTHON'
assert os.listdir(open_handle(B, handle_of(f'{A}/dir'))) == ['a']
assert os.listdir(open_handle(B, handle_of(B))) == ['dir']
fails(ESTALE, lambda: os.listdir(open_handle(B, handle_of(A))))
assert os.listdir(B) == ['dir']
PYTHON
}

@test "a namespace that receives mounts gets exactly the inner root, and loses it with the unmount" {
    start_ensemble 1
    mount_other shared -t tmpfs --make-shared none
    in_background unshare --mount --propagation slave sleep infinity
    local container=$!
    wait_for 10 test ! "/proc/$container/ns/mnt" -ef /proc/self/ns/mnt
    mount_tree shared/q
    echo text >"$T/shared/q/f"
    prints /.quorumfs/root findmnt -N "$container" -no FSROOT "$T/shared/q"
    prints text cat "/proc/$container/root$T/shared/q/f"
    umount "$T/shared/q"
    wait "${HOLDERS[shared/q]}"
    run -1 findmnt -N "$container" "$T/shared/q"
}
