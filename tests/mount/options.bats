# SPDX-License-Identifier: Apache-2.0
#
# Ways to mount: mount(8) and fstab, subtrees, read-only, overridden owners and modes, a dead mount.

load ../lib/mounts

: "${REPLICAS:=1}"

setup()
{
    join_replicas
    export_folders
    mkdir "$T/m"
}

teardown()
{
    umount -l "$T/m" 2>/dev/null || true
    ensemble_teardown
}

# Runs the commands in a mount namespace in which quorumfs is installed as /sbin/mount.quorumfs and, for the type that
# the kernel reports, as /sbin/mount.fuse.quorumfs. `none COMMAND` expects a failure.
installed()
{
    mkdir -p "$T/upper" "$T/work"
    ln -sf "$QUORUMFS_BIN/quorumfs" "$T/upper/mount.quorumfs"
    ln -sf "$QUORUMFS_BIN/quorumfs" "$T/upper/mount.fuse.quorumfs"
    unshare -m --propagation private sh -ec '
        mount -t tmpfs none "$0/work"
        mkdir "$0/work/upper" "$0/work/work"
        cp -P "$0"/upper/mount.* "$0/work/upper"
        mount -t overlay overlay -o "lowerdir=/usr/sbin,upperdir=$0/work/upper,workdir=$0/work/work" /usr/sbin
        none() { if "$@"; then echo "unexpected: $*"; exit 1; fi; }
        eval "$1"' "$T" "$1"
}

@test "mount -t quorumfs and an fstab line both mount, df shows a size, and umount ends the process" {
    servers=$(servers 1 2)
    cat >"$T/fstab" <<FSTAB
$servers $T/m quorumfs _netdev,nofail,x-systemd.automount,timeo=5,name=web1 0 0
FSTAB
    installed "
        mount -t quorumfs -o subtree=/ '$servers' '$T/m'
        mkdir '$T/m/d'
        df '$T/m' | grep -q '$T/m'
        umount '$T/m'
        mount -T '$T/fstab' '$T/m'
        grep -q ' $T/m fuse.quorumfs rw' /proc/mounts
        mkdir '$T/m/e'
        getfattr --only-values --absolute-names -n user.znode.holder '$T/m/e' >'$T/holder'
        umount '$T/m'"
    [[ $(cat "$T/holder") == "web1 "* ]]
    [ "$(ctl 1 ls / | sort | tr '\n' ' ')" = "d e " ]
}

@test "mount -a accepts a line that is mounted already, but not another source or subtree" {
    ctl 1 create -p /a/dir/f text
    ctl 1 create --dir /b
    (umask 077 && ctl 1 key add whole >"$T/whole.key" && ctl 1 key add bound --path /a >"$T/bound.key")
    mkdir "$T/bind"
    local tcp=127.0.0.1:${CLIENT_PORTS[1]} options
    for options in "key=$T/whole.key" "key=$T/whole.key,subtree=/a" "key=$T/bound.key" "key=$T/whole.key,fsname=tree,subtree=/a"; do
        echo "$tcp $T/m quorumfs $options,_netdev 0 0" >"$T/fstab"
        [[ $options == *whole.key ]] || echo "$T/m/dir $T/bind none bind 0 0" >>"$T/fstab"
        installed "
            trap 'umount -l $T/bind $T/m || true' EXIT
            mount -a -T '$T/fstab'
            mount -a -T '$T/fstab'
            [ \$(grep -c ' $T/m \| $T/bind ' /proc/mounts) = $(wc -l <"$T/fstab") ]
            none mount -t quorumfs -o '${options/,subtree=\/a},subtree=/b' $tcp '$T/m'
            none mount -t quorumfs '$(servers 1)' '$T/m'
            case $options in *subtree*) none mount -t quorumfs -o '${options/,subtree=\/a}' $tcp '$T/m' ;; esac"
    done
}

@test "mount -f mounts nothing; unknown options are an error except with -s; -N mounts elsewhere" {
    servers=$(servers 1)
    installed "
        timeout 10 mount -f -t quorumfs '$servers' '$T/m'
        timeout 10 mount.quorumfs '$servers' '$T/m' -fnv -o rw
        none grep ' $T/m fuse.quorumfs' /proc/mounts
        none mount -t quorumfs -o colour=red '$servers' '$T/m' 2>'$T/error'
        mount -s -t quorumfs -o colour=red,nodiratime '$servers' '$T/m'
        touch '$T/m/f'
        umount '$T/m'
        unshare -m sleep 1000 & other=\$!
        trap 'kill \$other' EXIT
        while [ \$(readlink /proc/\$other/ns/mnt) = \$(readlink /proc/self/ns/mnt) ]; do sleep 0.01; done
        mount -N \$other -t quorumfs '$servers' '$T/m'
        none grep ' $T/m fuse.quorumfs' /proc/mounts
        grep ' $T/m fuse.quorumfs' /proc/\$other/mounts
        nsenter -t \$other -m umount '$T/m'"
    grep -q "unknown mount option 'colour'" "$T/error"
}

@test "a part of the tree is mounted as a root of its own" {
    ctl 1 create -p --dir /app/conf
    ctl 1 create /app/conf/x text
    OPTIONS="-o subtree=/app/conf" mount_tree part 1
    has "$T/part/x" text
    lists "$T/part" x
    [ "$(stat -c %i "$T/part")" -eq 1 ]
    echo new >"$T/part/y"
    [ "$(ctl 1 get /app/conf/y)" = new ]
    (cd "$T/part/.." && [ "$(pwd -P)" = "$(realpath "$T")" ])
    grep -qF "$(servers 1),/app/conf $T/part " /proc/mounts
    ctl 1 rm -r /app
    wait_for 5 test ! -e "$T/part/x"
    run -1 "$QUORUMFS_BIN/quorumfs" -f -o subtree=/none "$(servers 1)" "$T/m"
    [[ $output == *"'/none'"* ]]
}

@test "quorumctl finds the node of a file: in a subtree, through links, in a bind mount" {
    ctl 1 create -p --dir /app/conf/d
    ctl 1 create /app/conf/d/x text
    ctl 1 create /x other
    OPTIONS="-o subtree=/app" mount_tree part 1
    mkdir "$T/else"
    ln -s ../part/conf/d "$T/else/link"
    ln -s "$T/else" "$T/loop"
    ln -s self "$T/self"
    mount --bind "$T/part/conf/d" "$T/m"
    for path in part/conf/d/x part/./conf//d/../d/x else/link/x loop/link/x loop/link/../d/x m/x; do
        echo "$path"
        [ "$(cd "$T" && "$QUORUMFS_BIN/quorumctl" get "$path")" = text ]
        [ "$("$QUORUMFS_BIN/quorumctl" get "$T/$path")" = text ]
    done
    [ "$("$QUORUMFS_BIN/quorumctl" --mount "$T/m" get /x)" = other ]
    run -1 "$QUORUMFS_BIN/quorumctl" get "$T/self/x"
    # With --mount, the same words are a path in the tree.
    fails_with "did you mean /app/conf/d/x?" "$QUORUMFS_BIN/quorumctl" --mount "$T/part" get "$T/part/conf/d/x"
    [[ $("$QUORUMFS_BIN/quorumctl" --mount "$T/part" create -p "$T/part/new" there 2>&1) == *"did you mean /app/new?"* ]]
    [ "$("$QUORUMFS_BIN/quorumctl" --mount "$T/part" get "$T/part/new" 2>&1)" = there ]
}

@test "read only: nothing can be changed, and remote changes are visible" {
    ctl 1 create --dir /d
    ctl 1 create /d/f one
    for inotify in full off; do
        OPTIONS="-o ro,inotify=$inotify" mount_tree "ro-$inotify" 1
        R=$T/ro-$inotify
        for command in "touch $R/d/g" "mkdir $R/d/e" "rm $R/d/f" "mv $R/d/f $R/d/g" "rmdir $R/d" "chmod 600 $R/d/f" \
            "truncate -s 0 $R/d/f" "ln -s x $R/l" "mkfifo $R/p" "setfattr -n user.x -v 1 $R/d/f" "touch $R/d/.znode-data"; do
            fails_with "Read-only file system" $command
        done
        fails_with "Read-only file system" python <<<"os.open('$R/d/f', O_RDONLY | O_TRUNC)"
        has "$R/d/f" one
    done
    ctl 1 set /d/f two
    for inotify in full off; do
        wait_for 5 has "$T/ro-$inotify/d/f" two
    done
}

@test "remount switches between read-only and writable and changes kernel flags; watchers still get events" {
    mkdir "$T/m2"
    servers=$(servers 1)
    ctl 1 create --dir /d
    installed "
        flags() { grep ' $T/m fuse.quorumfs' /proc/mounts | cut -d ' ' -f 4; }
        mount -t quorumfs -o timeo=5,noexec '$servers' '$T/m'
        mount --bind '$T/m' '$T/m2'
        touch '$T/m/f'
        mount -o remount,ro '$T/m'
        case \$(flags) in ro,*noexec*) ;; *) exit 1 ;; esac
        for where in '$T/m' '$T/m2'; do
            none touch \$where/f 2>'$T/error'
            grep 'Read-only file system' '$T/error'
        done
        ls '$T/m/d'
        inotifywait -q -t 20 -e create '$T/m/d' >'$T/event' & waits=\$!
        until grep -qs 'inotify wd' /proc/\$waits/fdinfo/*; do kill -0 \$waits; done
        '$QUORUMFS_BIN/quorumctl' --server '$servers' create /d/new
        wait \$waits
        grep 'CREATE new' '$T/event'
        mount -o remount,rw,exec '$T/m'
        case \$(flags) in *noexec* | ro*) exit 1 ;; esac
        touch '$T/m/f' '$T/m2/f'
        exec 7>'$T/m/f'
        none mount -o remount,ro '$T/m' 2>'$T/error'
        grep 'open for writing' '$T/error'
        echo x >&7
        exec 7>&-
        umount '$T/m2' '$T/m'
        mount -t quorumfs -o ro,inotify=off '$servers' '$T/m'
        none touch '$T/m/f'
        mount -o remount,rw '$T/m'
        touch '$T/m/f'
        umount '$T/m'
        none mount.quorumfs '$servers' '$T/m' -o remount,ro"
}

@test "a failed remount leaves a read-only mount read-only, with its flags" {
    OPTIONS='-o ro,noexec' mount_tree c 1
    flags=$(findmnt -no OPTIONS "$T/c")
    exec 7<>"$T/c/.quorumfs/ctl"
    fails_with 'open for writing' "$QUORUMFS_BIN/quorumfs" -o remount,ro,exec "$(servers 1)" "$T/c"
    exec 7>&-
    fails_with 'Read-only file system' touch "$T/c/f"
    [ "$(findmnt -no OPTIONS "$T/c")" = "$flags" ]
}

@test "uid, gid and umask change how all nodes are shown, but not how they are stored" {
    OPTIONS="-o uid=7,gid=8,umask=027" mount_tree shown 1
    mkdir "$T/shown/d"
    echo x >"$T/shown/f"
    [ "$(stat -c '%u %g %a' "$T/shown/d")" = "7 8 750" ]
    [ "$(stat -c '%u %g %a' "$T/shown/f")" = "7 8 750" ]
    mount_tree real 1
    sync "$T/real"
    [ "$(stat -c '%u %g %a' "$T/real/d")" = "0 0 755" ]
    [ "$(stat -c '%u %g %a' "$T/real/f")" = "0 0 644" ]
}

@test "a mount whose process was killed is replaced by mounting again, also if stat of it fails" {
    OPTIONS="-o consistency=linearizable" mount_tree m 1 # so that the kernel does not cache the root's attributes
    echo x >"$T/m/f"
    exec 9<"$T/m/f"
    kill_mount m
    fails_with "Transport endpoint is not connected" cat "$T/m/f"
    fails_with "Transport endpoint is not connected" stat "$T/m"
    mount_tree m 1
    wait_for 10 has "$T/m/f" x
    exec 9<&-
    echo "$(servers 1) $T/m quorumfs nofail 0 0" >"$T/fstab"
    kill_mount m
    installed "mount -T '$T/fstab' '$T/m'; cat '$T/m/f' >'$T/text'; umount '$T/m'"
    has "$T/text" x
}

@test "the daemon notifies systemd and its parent when the mount is usable, and not before" {
    python "$T/notify" "$T/m" "$(servers 1)" "$QUORUMFS_BIN/quorumfs" <<'PYTHON'
import socket, subprocess
path, mountpoint, servers, program = ARGS
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
    notify.bind(path)
    notify.settimeout(20)
    process = subprocess.Popen([program, '-f', servers, mountpoint], env={'NOTIFY_SOCKET': path})
    assert notify.recv(100) == b'READY=1'
    assert os.path.ismount(mountpoint)
    os.mkdir(mountpoint + '/d')
    subprocess.check_call(['umount', mountpoint])
    assert process.wait(10) == 0
subprocess.check_call([program, servers, mountpoint])  # in the background
assert os.listdir(mountpoint) == ['d']
subprocess.check_call(['umount', mountpoint])
PYTHON
}

# bats test_tags=large
@test "the workers have cloned a new mount before it answers, so that an unmount at once finds it idle" {
    python "$T/m" "$(servers 1)" "$QUORUMFS_BIN/quorumfs" <<'PYTHON'
import subprocess
mountpoint, servers, program = ARGS
def descendants(pid):
    children = open(f'/proc/{pid}/task/{pid}/children').read().split()
    return children + [each for child in children for each in descendants(child)]
def device_of(link):
    try:
        return os.stat(link).st_dev
    except FileNotFoundError:  # The worker has just closed it.
        return None
def has_clone(pid):
    return any(device_of(f'/proc/{pid}/fd/{fd}') == device for fd in os.listdir(f'/proc/{pid}/fd'))
for _ in range(10):
    process = subprocess.Popen([program, '-f', servers, mountpoint], stderr=subprocess.DEVNULL)
    while not os.path.ismount(mountpoint):
        assert process.poll() is None
        time.sleep(0.001)  # poll
    device = os.stat(mountpoint).st_dev
    workers = [pid for pid in descendants(process.pid) if open(f'/proc/{pid}/comm').read() == 'quorumfs-replay\n']
    assert workers and all(map(has_clone, workers))
    subprocess.check_call(['umount', mountpoint])
    assert process.wait(PATIENCE) == 0
PYTHON
}

@test "without a replica mounting fails with one clear line and leaves no process" {
    run -1 timeout 20 "$QUORUMFS_BIN/quorumfs" "unix:$T/none" "$T/m"
    [ "${#lines[@]}" -eq 1 ]
    [[ $output == *"unix:$T/none"* ]]
    gone() { ! pgrep -f "unix:$T/none"; } # the child process exits shortly after its parent
    wait_for 10 gone
}

# expect STATUS TEXT ARGUMENT...: quorumfs exits with STATUS, and its stderr contains TEXT.
expect()
{
    local wanted=$1 text=$2
    shift 2
    run --separate-stderr "$QUORUMFS_BIN/quorumfs" "$@"
    echo "status $status: $stderr"
    [ "$status" -eq "$wanted" ]
    [[ $stderr == *"$text"* ]]
    [ -z "$output" ]
}

@test "quorumfs exits with 2 for wrong usage, 1 when it cannot mount, and 0 after a clean end" {
    local servers
    servers=$(servers)
    mkdir "$T/point" "$T/full"
    : >"$T/full/file"
    expect 2 "Try 'quorumfs --help'" -o no-such-option "$servers" "$T/point"
    expect 2 "Try 'quorumfs --help'" -o timeo=soon "$servers" "$T/point"
    expect 2 "Try 'quorumfs --help'" --no-such-option "$servers" "$T/point"
    expect 2 "Try 'quorumfs --help'" "$servers"
    expect 2 "Try 'quorumfs --help'" "$servers" "$T/point" more
    expect 1 "$T/none" "$servers" "$T/none"
    expect 1 "$T/full" "$servers" "$T/full"
    "$QUORUMFS_BIN/quorumctl" --server "$servers" create /plain-file x
    expect 1 "/plain-file" -o subtree=/plain-file "$servers" "$T/point"
    expect 1 "/not-there" -o subtree=/not-there "$servers" "$T/point"
    run -0 "$QUORUMFS_BIN/quorumfs" --version
    mount_tree ended 1
    kill "${HOLDERS[ended]}"
    wait "${HOLDERS[ended]}"
}

@test "atime and noatime are accepted, whichever libfuse is there" {
    "$QUORUMFS_BIN/quorumfs" -o atime "$(servers 1)" "$T/m"
    [[ $(findmnt -no VFS-OPTIONS "$T/m") != *noatime* ]]
    umount "$T/m"
    "$QUORUMFS_BIN/quorumfs" -o noatime "$(servers 1)" "$T/m"
    [[ $(findmnt -no VFS-OPTIONS "$T/m") == *noatime* ]]
}

@test "quorumctl rm does not mix files of a mount with paths in the tree" {
    mount_tree c
    touch "$T/c/a" "$T/c/b"
    run -2 "$QUORUMFS_BIN/quorumctl" rm /b "$T/c/a"
    [[ $output == *"/b is not in the mount $T/c"* ]]
    run -2 "$QUORUMFS_BIN/quorumctl" rm "$T/c/a" /b
    "$QUORUMFS_BIN/quorumctl" rm "$T/c/a" "$T/c/b"
}
