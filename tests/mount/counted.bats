# shellcheck shell=bash disable=SC2034,SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Cached data costs no request from the kernel, as counted by the line `requests` of the mount's status. Before Linux
# 6.16 the kernel asks for each name and the mount answers from memory. There the tests count `calls` instead, the
# requests to the replica.

# bats file_tags=kernel

load ../lib/ensemble

setup()
{
    ensemble_setup
    start_ensemble 3
    mount_tree a 1 2 3
    mkdir "$T/a/d"
    for i in {1..100}; do
        printf content >"$T/a/d/f$i"
    done
    umount "$T/a"
    mount_tree b 2 3 1
    B=$T/b
    [ -z "${QUORUMFS_KERNEL:-}" ] && figure=requests || figure=calls
}

teardown() { ensemble_teardown; }

requests() { awk -v figure=$figure '$1 == figure { print $2 }' "$B/.quorumfs/status"; }

# cost CODE: prints the number of requests that this Python code causes, without those that read the count.
cost()
{
    local first before
    first=$(requests)
    sleep 0.1
    before=$(requests)
    sleep 0.1
    # Python's open() would send an ioctl to check for a terminal.
    /usr/bin/python3 -I -c "import os
os.chdir('$B')
def content(path):
    fd = os.open(path, os.O_RDONLY)
    text = os.read(fd, 100) + os.read(fd, 100)
    os.close(fd)
    return text
$1"
    sleep 0.1
    echo $(($(requests) - before - (before - first)))
}

# costs N CODE: the code causes N requests from the kernel and none to the replica. Other processes may add requests
# meanwhile, so a higher count is retried; a lower count fails.
costs()
{
    local try found wanted=$1
    [ "$figure" = requests ] || wanted=0
    for try in 1 2 3 4 5; do
        found=$(cost "$2")
        [ "$found" -ge "$wanted" ] || break
        [ "$found" -ne "$wanted" ] || return 0
    done
    echo "$2: $found $figure at try $try, not $wanted"
    return 1
}

@test "stat, failed lookups, listings and reads of cached nodes cost no request" {
    ls -l "$B/d" >/dev/null
    costs 0 "pass"
    costs 0 "for i in range(1000): os.stat('d/f%d' % (i % 100 + 1))"
    cost "os.path.exists('d/none') or os.path.exists('none')"
    costs 0 "for i in range(1000): assert not os.path.exists('d/none') and not os.path.exists('none')"
    cost "os.listdir('d')"
    costs 0 "for i in range(50): assert len(os.listdir('d')) == 100"
    costs 0 "for i in range(50): assert len([e for e in os.scandir('d') if e.is_file()]) == 100"
    cost "content('d/f1')"
    # Each open is one OPEN and one RELEASE: no FLUSH, no READ, no GETATTR.
    costs 200 "for i in range(100): assert content('d/f1') == b'content'"
    costs 2 "fd = os.open('d/f1', os.O_RDONLY)
for i in range(100): assert os.pread(fd, 100, 0) == b'content' and os.fstat(fd).st_size == 7"
}

@test "a remote change costs requests only for the changed file, and only once" {
    ls -l "$B/d" >/dev/null
    cost "content('d/f1')"
    change_is_cheap()
    {
        ctl 1 set /d/f1 other >&8
        sync "$B"
        [ "$(cost "assert content('d/f1') == b'other'")" -le 6 ]
    }
    wait_for 10 change_is_cheap # The kernel may drop names meanwhile, which costs lookups.
    cost "os.stat('d/f1')"
    costs 0 "for i in range(100): assert os.stat('d/f1').st_size == 5"
    costs 0 "for i in range(100): os.stat('d/f2')"
}

@test "a chmod to the mode that a new file already has is not sent" {
    saves_calls()
    {
        /usr/bin/python3 -I - "$B" <<'PYTHON'
import os, sys
def calls():
    with open(f'{sys.argv[1]}/.quorumfs/status') as status:
        return int(dict(line.split(None, 1) for line in status if ' ' in line)['calls'])
def cost(name, mode):
    before = calls()
    fd = os.open(f'{sys.argv[1]}/{name}-{os.getpid()}', os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    if mode:
        os.fchmod(fd, mode)
    return calls() - before
calls()
made = cost('made', 0)
assert cost('same', 0o600) == made
assert cost('other', 0o640) == made + 1
PYTHON
    }
    # Retry: the saving applies only within 10 ms of the creation, and other processes may add requests.
    wait_for 30 saves_calls
}

@test "a cat of a cached file costs one request, whatever its size and however often it has changed" {
    for i in {1..20}; do
        ctl 1 set /d/f1 "change $i" >&8
    done
    head -c 300000 /dev/zero >"$B/d/f3"
    sync "$B"
    cost "content('d/f1'), content('d/f3'), content('d/f1'), content('d/f3')"
    costs 200 "for i in range(100): assert content('d/f1') == b'change 20'"
    costs 200 "for i in range(100): assert content('d/f3')"
}

@test "ls -l of unknown files asks a replica for pages of names, not for each file" {
    mkdir "$B/many"
    (cd "$B/many" && seq 1000 | xargs -P 8 -n 125 mkfifo)
    umount "$B"
    mount_tree b 2 3 1
    [ "$(figure=calls cost "assert len([os.lstat('many/' + name) for name in os.listdir('many')]) == 1000")" -lt 250 ]
}

@test "new names in a directory that this host has made need no lookup, and names from other hosts still appear" {
    mkdir "$B/new"
    [ "$(figure=calls cost "[os.mknod(f'new/{i}') for i in range(50)]")" -lt 75 ]
    [ ! -e "$B/new/asked" ]
    ctl 1 create /new/asked
    ctl 1 create /new/unasked
    sync "$B"
    stat "$B/new/asked" "$B/new/unasked" "$B/new/"{0..49}
}
