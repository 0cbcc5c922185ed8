# shellcheck shell=bash disable=SC2016,SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# The owner and mode of a new file are published with its content, in one log entry. No user on another host may ever
# read content that the program has kept private.

load ../lib/mounts

# entries: prints the number of log entries.
entries()
{
    sync "$A"
    awk '$1 == "zxid" { print $2 }' "$A/.quorumfs/status"
}

# print_tree FOLDER: names, modes, owners, times and content below it.
print_tree()
{
    (cd "$1" && find . -printf '%P %m %U %G %y ' \( -type f -printf '%s %T@' -o -true \) -printf '\n' | sort &&
        find . -type f -exec sha256sum {} + | sort)
}

make_source()
{
    mkdir "$T/source"
    printf text >"$T/source/private" && chmod 600 "$T/source/private"
    printf text >"$T/source/shared" && chmod 664 "$T/source/shared"
    printf text >"$T/source/program" && chmod 755 "$T/source/program"
    printf text >"$T/source/fixed" && chmod 444 "$T/source/fixed"
    printf text >"$T/source/nobodys" && chmod 000 "$T/source/nobodys"
    printf text >"$T/source/setuid" && chown 1000 "$T/source/setuid" && chmod 4711 "$T/source/setuid"
    : >"$T/source/empty" && chmod 640 "$T/source/empty"
    head -c 300000 /dev/urandom >"$T/source/long"
    head -c 3000000 /dev/urandom >"$T/source/longer" # goes in parts
    chown 1000:1001 "$T/source/"{private,fixed,long,longer}
    chown :1001 "$T/source/shared"
    touch -d '2001-02-03 04:05:06.789' "$T/source/"*
}

@test "tar, cp, rsync, install and git copy owners, modes, times and content for all hosts" {
    local place
    make_source
    tar cf "$T/tar" -C "$T" source
    mkdir "$A"/{tar,cp,rsync,install}
    tar xf "$T/tar" -C "$A/tar"
    cp -a "$T/source" "$A/cp"
    rsync -a "$T/source" "$A/rsync"
    sync "$B"
    print_tree "$T/source" >"$T/wanted"
    for place in "$A/cp/source" "$A/rsync/source" "$B/cp/source" "$B/rsync/source"; do
        diff "$T/wanted" <(print_tree "$place")
    done
    for place in "$A" "$B"; do # whole seconds
        diff <(sed 's/\.[0-9]*$//' "$T/wanted") <(print_tree "$place/tar/source" | sed 's/\.[0-9]*$//')
    done
    for mode in 600 644 711 4755; do
        install -m $mode -o 1000 -g 1001 "$T/source/long" "$A/install/$mode"
        sync "$B"
        [ "$(stat -c '%a %u %g' "$A/install/$mode" "$B/install/$mode" | uniq)" = "$mode 1000 1001" ]
        cmp "$T/source/long" "$B/install/$mode"
    done
    git -C "$T/source" init -q
    git -C "$T/source" add program private long
    git -C "$T/source" -c user.name=test -c user.email=test@localhost commit -qm all
    git clone -q "$T/source" "$A/clone"
    sync "$B"
    [ "$(stat -c %a "$B/clone/program")" = 755 ]
    git -c safe.directory='*' -C "$B/clone" fsck --strict
    [ -z "$(git -c safe.directory='*' -C "$A/clone" status --porcelain)" ]
}

@test "a file of an archive, and one of cp -p, costs two log entries" {
    local before
    mkdir "$T/source"
    for i in {1..50}; do
        printf text >"$T/source/$i"
    done
    chown 1000:1001 "$T/source/"*
    tar cf "$T/tar" -C "$T/source" .
    mkdir "$A/tar" "$A/cp"
    before=$(entries)
    tar xf "$T/tar" -C "$A/tar"
    [ $(($(entries) - before)) -le 110 ]
    before=$(entries)
    cp -p "$T/source/"* "$A/cp"
    [ $(($(entries) - before)) -le 110 ]
}

# run_files CODE: runs Python code with helpers that create files on $A and inspect them on both mounts.
run_files()
{
    python3 -I -c '
import errno, os, stat, subprocess, sys
a, b = sys.argv[1:3]

def sync():
    fd = os.open(b, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)

def look(place, name):
    sync()
    found = os.stat(f"{place}/{name}")
    return stat.S_IMODE(found.st_mode), found.st_uid, found.st_gid, found.st_size

def make(name, mode=0o600, flags=0):
    return os.open(f"{a}/{name}", os.O_WRONLY | os.O_CREAT | os.O_EXCL | flags, mode)

# begin() creates a file with unpublished content and rights; `wanted` is its state after the publish.
def begin(name):
    fd = make(name)
    os.write(fd, b"text")
    os.fchown(fd, 1000, 1001)
    os.fchmod(fd, 0o644)
    return fd
wanted = 0o644, 1000, 1001, 4

os.umask(0)
'"$1" "$A" "$B" "${@:2}"
}

@test "no other host sees the content with more rights than were asked for" {
    run_files '
# Added rights are published with the content.
fd = make("given")
os.write(fd, b"text")
os.fchown(fd, 1000, 1001)
os.fchmod(fd, 0o644)
assert look(a, "given") == (0o644, 1000, 1001, 4)
assert look(b, "given") == (0o600, 0, 0, 0)
os.fchmod(fd, 0o640)
assert look(b, "given") == (0o600, 0, 0, 0)
os.close(fd)
assert look(a, "given") == look(b, "given") == (0o640, 1000, 1001, 4)

# Removed rights are published at once. Otherwise a user could open the file now and read the content later.
fd = make("taken", 0o644)
os.write(fd, b"text")
os.fchmod(fd, 0o600)
assert look(b, "taken") == (0o600, 0, 0, 0)
os.write(fd, b" and more")
os.close(fd)
assert look(a, "taken") == look(b, "taken") == (0o600, 0, 0, 13)

# Rights are removed after others were added.
fd = make("both", 0o644)
os.write(fd, b"text")
os.fchmod(fd, 0o666)
assert look(a, "both")[0] == 0o666 and look(b, "both")[0] == 0o644
os.fchmod(fd, 0o600)
assert look(a, "both") == (0o600, 0, 0, 4)
assert look(b, "both") == (0o600, 0, 0, 0)
os.close(fd)
assert look(a, "both") == look(b, "both") == (0o600, 0, 0, 4)

# Once content is published, added rights are published at once too.
fd = make("seen")
os.write(fd, b"text")
os.fsync(fd)
os.write(fd, b"more")
os.fchmod(fd, 0o644)
assert look(b, "seen") == (0o644, 0, 0, 4)
os.close(fd)

# The other host removes rights meanwhile: its newer change wins.
fd = make("elsewhere", 0o640)
os.write(fd, b"text")
os.fchmod(fd, 0o644)
sync()
os.chmod(f"{b}/elsewhere", 0o600)
barrier = os.open(a, os.O_RDONLY)
os.fsync(barrier)
assert look(a, "elsewhere")[0] == 0o600
os.close(fd)
assert look(a, "elsewhere") == look(b, "elsewhere") == (0o600, 0, 0, 4)

# The other host changes only the owner: the pending mode is still published.
fd = make("owner")
os.write(fd, b"text")
os.fchmod(fd, 0o644)
sync()
os.chown(f"{b}/owner", 1000, -1)
os.close(fd)
assert look(a, "owner") == look(b, "owner") == (0o644, 1000, 0, 4)
'
}

# The replica of $A is frozen, so $A does not see the remote chmod in time.
@test "another host's private mode stays, whichever call publishes pending rights before the content" {
    run_files '
import signal, time
replica = int(sys.argv[3])
for number, change in enumerate((["chown", "1000"], ["chgrp", "1000"],
                                 ["setfattr", "-n", "user.znode.acl", "-v", "world:anyone:r"])):
    name = f"ahead-{number}"
    fd = make(name, 0o640)
    os.write(fd, b"text")
    os.fchmod(fd, 0o644)
    sync()
    os.kill(replica, signal.SIGSTOP)
    try:
        os.chmod(f"{b}/{name}", 0o600)
        command = subprocess.Popen(change + [f"{a}/{name}"])
        time.sleep(0.1)
    finally:
        os.kill(replica, signal.SIGCONT)
    assert command.wait() == 0
    assert look(b, name)[0] == 0o600, (change, look(b, name))
    os.close(fd)
    assert look(a, name) == look(b, name) and look(a, name)[0] == 0o600, (change, look(a, name))
' "${PIDS[1]}"
}

@test "every publish of a new file includes its rights; changes by path and ACLs are visible at once" {
    run_files '
def begin_unseen(name):
    fd = begin(name)
    assert look(b, name) == (0o600, 0, 0, 0)
    return fd

fd = begin_unseen("fsync")
os.fsync(fd)
assert look(b, "fsync") == wanted
fd = begin_unseen("rename")
os.rename(f"{a}/rename", f"{a}/renamed")
assert look(b, "renamed") == wanted
fd = begin_unseen("link")
os.link(f"{a}/link", f"{a}/linked")
os.close(fd)
assert look(b, "link") == look(b, "linked") == look(a, "linked") == wanted
fd = begin_unseen("killed")
child = os.fork()
if child == 0:
    os.kill(os.getpid(), 9)
os.waitpid(child, 0)
os.close(fd)
assert look(b, "killed") == wanted
fd = begin_unseen("path")
subprocess.run(["chmod", "604", f"{a}/path"], check=True)
assert look(a, "path")[0] == look(b, "path")[0] == 0o604
os.close(fd)
assert look(b, "path") == (0o604, 1000, 1001, 4)
fd = begin_unseen("setuid")
os.fchmod(fd, 0o4755)
assert look(b, "setuid") == (0o4755, 1000, 1001, 0)
os.close(fd)
assert look(a, "setuid") == look(b, "setuid") == (0o4755, 1000, 1001, 4)
fd = begin_unseen("acl")
subprocess.run(["setfacl", "-m", "u:1002:rw", f"{a}/acl"], check=True)
assert look(b, "acl") == (0o664, 1000, 1001, 0)
os.close(fd)
assert look(a, "acl") == look(b, "acl") == (0o664, 1000, 1001, 4)
fd = begin_unseen("zookeeper")
os.setxattr(f"{a}/zookeeper", "user.znode.acl", b"world:anyone:r")
os.close(fd)
assert look(a, "zookeeper") == look(b, "zookeeper") == wanted
fd = begin_unseen("emptied")
os.ftruncate(fd, 0)
os.close(fd)
assert look(b, "emptied") == (0o644, 1000, 1001, 0)
fd = begin_unseen("listed")
assert any(found.name == "listed" and found.stat().st_uid == 1000 for found in os.scandir(a))
os.close(fd)
fd = begin_unseen("attribute")
os.setxattr(fd, "user.of", b"mine")
os.close(fd)
assert look(a, "attribute") == look(b, "attribute") == wanted
assert os.getxattr(f"{b}/attribute", "user.of") == b"mine"
fd = begin_unseen("unlinked")
os.unlink(f"{a}/unlinked")
os.fchmod(fd, 0o604)
found = os.fstat(fd)
assert (stat.S_IMODE(found.st_mode), found.st_uid, found.st_size) == (0o604, 1000, 4)
os.close(fd)
fd = begin_unseen("other-handle")
other = os.open(f"{a}/other-handle", os.O_WRONLY | os.O_APPEND)
os.write(other, b"more")
os.fchmod(other, 0o600)
os.close(other)
os.close(fd)
assert look(a, "other-handle") == look(b, "other-handle") == (0o600, 1000, 1001, 8)
fd = begin_unseen("owner")
assert subprocess.run(["setpriv", "--reuid", "1003", "--regid", "1003", "--clear-groups", "chmod", "777", f"{a}/owner"],
                      stderr=subprocess.DEVNULL).returncode != 0
os.close(fd)
assert look(b, "owner") == wanted
'
}

@test "random changes of new files behave as on a local disk, and never give another host more rights" {
    mkdir "$T/local"
    run_files '
import random
local, rounds = sys.argv[3], int(sys.argv[4])
seed = int.from_bytes(os.urandom(4), "little")
print("seed", seed)
choose = random.Random(seed).choice
MODES = 0o600, 0o400, 0o640, 0o644, 0o666, 0o604, 0o4755, 0o2755, 0o2644, 0
OWNERS = 0, 1000, 1001, -1

def expect(found, wanted, what):
    assert found == wanted, (seed, what, [oct(found[0]), *found[1:]], [oct(wanted[0]), *wanted[1:]])

for number in range(rounds):
    name = f"random-{number}"
    places = [f"{local}/{name}", f"{a}/{name}"]
    mode = choose((0o600, 0o600, 0o644, 0o666, 0o640))
    fds = [os.open(place, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode) for place in places]
    done = [oct(mode)]
    for _ in range(choose(range(1, 9))):
        mode, uid, gid = choose(MODES), choose(OWNERS), choose(OWNERS)
        what, change = choose((
            ("write", lambda fd, path: os.write(fd, b"text")),
            ("write", lambda fd, path: os.write(fd, b"text")),
            (f"fchmod {mode:o}", lambda fd, path: os.fchmod(fd, mode)),
            (f"fchmod {mode:o}", lambda fd, path: os.fchmod(fd, mode)),
            (f"fchown {uid} {gid}", lambda fd, path: os.fchown(fd, uid, gid)),
            (f"fchown {uid} {gid}", lambda fd, path: os.fchown(fd, uid, gid)),
            ("truncate", lambda fd, path: os.ftruncate(fd, 2)),
            ("fsync", lambda fd, path: os.fsync(fd)),
            ("utime", lambda fd, path: os.utime(path, (5, 5))),
        ))
        done.append(what)
        for fd, place in zip(fds, places):
            change(fd, place)
        here, there = look(a, name), look(b, name)
        if "-1 -1" not in " ".join(done): # which takes set-user-ID away on a local disk
            expect(here, look(local, name), done)
        same = here[1:3] == there[1:3]
        assert there[0] & 0o77 & ~(here[0] if same else 0) == 0, (seed, done, here, there)
    for fd in fds:
        os.close(fd)
    expect(look(a, name), look(b, name), done)
' "$T/local" "${RIGHTS_ROUNDS:-60}"
}

@test "refused content leaves the old rights, and close reports the error" {
    mkdir "$A/d"
    setfattr -n user.znode.quota.bytes -v 10 "$A/d"
    run_files '
def refused(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        assert error.errno in (errno.EDQUOT, errno.EROFS), error
    else:
        raise AssertionError(function)

def fill():
    with open(f"{b}/d/full", "w") as file:
        file.write("12345678")
    sync()

fd = make("d/new")
os.write(fd, b"text")
os.fchown(fd, 1000, 1001)
os.fchmod(fd, 0o644)
fill()
refused(os.close, fd)
assert look(a, "d/new") == look(b, "d/new") == (0o600, 0, 0, 0)

# A mode that is published at once includes the pending owner; set-user-ID would otherwise apply to root.
os.unlink(f"{b}/d/full")
fd = make("d/setuid")
os.write(fd, b"text")
os.fchown(fd, 1000, 1001)
fill()
os.fchmod(fd, 0o4755)
assert look(b, "d/setuid") == (0o4755, 1000, 1001, 0)
refused(os.close, fd)
assert look(a, "d/setuid") == look(b, "d/setuid") == (0o4755, 1000, 1001, 0)
'
}

@test "rights and content that the mount program had not published are lost together" {
    run_files '
import signal
pid = int(sys.argv[3])
fd = make("f")
os.write(fd, b"text")
os.fchown(fd, 1000, 1001)
os.fchmod(fd, 0o644)
os.kill(pid, signal.SIGKILL)
try:
    os.close(fd)
except OSError as error:
    # Before Linux 6.9 the connection is lost with the program.
    assert error.errno in (errno.EIO, errno.ENOTCONN, errno.ECONNABORTED), error
else:
    raise AssertionError("close")
assert look(b, "f") == (0o600, 0, 0, 0)
' "${MOUNT_PIDS[a]}"
}

@test "rights and content stay together across a new leader or session; without a leader neither is published" {
    local old session
    old=$(leader)
    session=$(awk '$1 == "session" { print $2 }' "$A/.quorumfs/status")
    run_files '
import signal, time
def session():
    with open(f"{a}/.quorumfs/status") as file:
        return dict(line.split(None, 1) for line in file if " " in line)["session"].strip()

fd = begin("session")
subprocess.run(sys.argv[5:] + [sys.argv[4]], check=True)
while session() in (sys.argv[4], "0"):
    time.sleep(0.05)
os.close(fd)
assert look(a, "session") == look(b, "session") == wanted
fd = begin("leader")
os.kill(int(sys.argv[3]), signal.SIGKILL)
os.close(fd)
assert look(a, "leader") == look(b, "leader") == wanted
' "${PIDS[old]}" "$session" "$QUORUMFS_BIN/quorumctl" --server "unix:$T/$((old % 3 + 1))/sock" session kill
    kill_replica "$old" || true
    start_replica "$old"
    wait_for 10 leader
    umount "$A"
    OPTIONS="-o timeo=2" mount_tree a 1 2 3
    run_files '
import signal
pids = [int(pid) for pid in sys.argv[3].split()]
fd = make("outage")
os.write(fd, b"text")
os.fchown(fd, 1000, 1001)
os.fchmod(fd, 0o644)
for pid in pids:
    os.kill(pid, signal.SIGSTOP)
try:
    os.close(fd)
except OSError as error:
    assert error.errno in (errno.EROFS, errno.ETIMEDOUT), error
else:
    raise AssertionError("close")
finally:
    for pid in pids:
        os.kill(pid, signal.SIGCONT)
# A publish that timed out may have been applied, but never in part.
assert look(b, "outage") in ((0o600, 0, 0, 0), (0o644, 1000, 1001, 4))
' "${PIDS[*]}"
}

@test "a chmod of another host stays, though it sets the mode that the new file had" {
    python3 - "$A/f" "$B/f" <<'PYTHON'
import os, sys
here, there = sys.argv[1:]
fd = os.open(here, os.O_CREAT | os.O_WRONLY, 0o600)
os.write(fd, b'secret')
os.fchmod(fd, 0o644)
os.fchown(fd, -1, 1001)
os.system(f'sync {os.path.dirname(there)}')
os.chmod(there, 0o600)
os.close(fd)
PYTHON
    sync "$A" "$B"
    [ "$(stat -c '%a %g' "$A/f" "$B/f" | uniq)" = "600 1001" ]
}
