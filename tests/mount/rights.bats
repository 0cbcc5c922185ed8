# SPDX-License-Identifier: Apache-2.0
#
# The owner and mode of a new file are published with its content, in one log entry. No user on another host may ever
# read content that the program has kept private.

load ../lib/mounts

# entries: prints the number of log entries.
entries()
{
    sync "$A"
    figure "$A" zxid
}

# print_tree FOLDER: prints the names, modes, owners, times and checksums of everything below FOLDER.
print_tree()
{
    (cd "$1" && find . -printf '%P %m %U %G %y ' \( -type f -printf '%s %T@' -o -true \) -printf '\n' | sort &&
        find . -type f -exec sha256sum {} + | sort)
}

make_source()
{
    mkdir "$T/source"
    for file in private:600 shared:664 program:755 fixed:444 nobodys:000 setuid:4711; do
        printf text >"$T/source/${file%:*}"
        [ "$file" != setuid:4711 ] || chown 1000 "$T/source/setuid"
        chmod "${file#*:}" "$T/source/${file%:*}"
    done
    install -m 640 /dev/null "$T/source/empty"
    head -c 300000 /dev/urandom >"$T/source/long"
    head -c 1300000 /dev/urandom >"$T/source/longer" # large enough to be sent in parts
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

PRELUDE='
def look(place, name):
    sync(B)
    found = os.stat(f"{place}/{name}")
    return stat.S_IMODE(found.st_mode), found.st_uid, found.st_gid, found.st_size

def on_both(name):
    assert look(A, name) == look(B, name), (name, look(A, name), look(B, name))
    return look(B, name)

def make(name, mode=0o600):
    """Creates a file with unpublished content."""
    fd = os.open(f"{A}/{name}", O_WRONLY | O_CREAT | O_EXCL, mode)
    os.write(fd, b"text")
    return fd

def begin(name):
    """Creates a file with unpublished content and rights. Other hosts see it as PRIVATE, and later as PUBLISHED."""
    fd = make(name)
    os.fchown(fd, 1000, 1001)
    os.fchmod(fd, 0o644)
    return fd

PRIVATE, PUBLISHED = (0o600, 0, 0, 0), (0o644, 1000, 1001, 4)
os.umask(0)
'

@test "no other host sees the content with more rights than were asked for" {
    python <<'PYTHON'
# Added permissions are published only together with the content.
fd = begin("given")
assert look(A, "given") == PUBLISHED
assert look(B, "given") == PRIVATE
os.fchmod(fd, 0o640)
assert look(B, "given") == PRIVATE
os.close(fd)
assert on_both("given") == (0o640, 1000, 1001, 4)

# A chmod that removes permissions is published at once. Otherwise a user could open the file now and read the content
# later.
fd = make("taken", 0o644)
os.fchmod(fd, 0o600)
assert look(B, "taken") == PRIVATE
os.write(fd, b" and more")
os.close(fd)
assert on_both("taken") == (0o600, 0, 0, 13)

# Permissions are removed while added permissions are still unpublished.
fd = make("both", 0o644)
os.fchmod(fd, 0o666)
assert look(A, "both")[0] == 0o666 and look(B, "both")[0] == 0o644
os.fchmod(fd, 0o600)
assert look(A, "both") == (0o600, 0, 0, 4)
assert look(B, "both") == PRIVATE
os.close(fd)
assert on_both("both") == (0o600, 0, 0, 4)

# After the first publish of the content, added permissions are published at once too.
fd = make("seen")
os.fsync(fd)
os.write(fd, b"more")
os.fchmod(fd, 0o644)
assert look(B, "seen") == (0o644, 0, 0, 4)
os.close(fd)

# The other host removes permissions meanwhile. Its change is newer and takes precedence.
fd = make("elsewhere", 0o640)
os.fchmod(fd, 0o644)
sync(B)
os.chmod(f"{B}/elsewhere", 0o600)
sync(A)
assert look(A, "elsewhere")[0] == 0o600
os.close(fd)
assert on_both("elsewhere") == (0o600, 0, 0, 4)

# The other host changes only the owner: the pending mode is still published.
fd = make("owner")
os.fchmod(fd, 0o644)
sync(B)
os.chown(f"{B}/owner", 1000, -1)
os.close(fd)
assert on_both("owner") == (0o644, 1000, 0, 4)
PYTHON
}

@test "rights of a file that stays empty reach other hosts at close, at a rename, at a stat, or soon" {
    python <<'PYTHON'
def begin_empty(name):
    fd = os.open(f"{A}/{name}", O_WRONLY | O_CREAT | O_EXCL, 0o600)
    os.fchown(fd, 1000, 1001)
    os.fchmod(fd, 0o644)
    return fd

EMPTY = (0o644, 1000, 1001, 0)
os.close(begin_empty("closed"))
assert look(B, "closed") == EMPTY and os.getxattr(f"{B}/closed", "user.znode.version") == b"0"
begin_empty("from")
os.rename(f"{A}/from", f"{A}/to")
assert look(B, "to") == EMPTY
fd = begin_empty("seen")
seen = os.fstat(fd)
assert look(B, "seen") == EMPTY
os.close(fd)
assert os.stat(f"{A}/seen").st_ctime_ns == seen.st_ctime_ns
begin_empty("open")
wait_until(lambda: look(B, "open") == EMPTY)
fd = begin_empty("taken")
os.fchmod(fd, 0o4700)
os.close(fd)
assert on_both("taken") == (0o4700, 1000, 1001, 0)
fd = begin_empty("removed")
os.unlink(f"{A}/removed")
os.fchmod(fd, 0o604)
assert (stat.S_IMODE(os.fstat(fd).st_mode), os.fstat(fd).st_uid) == (0o604, 1000)
os.close(fd)
assert figure(A, "unpublished") == figure(A, "lost_closes") == 0
PYTHON
}

# `make test` runs only the main cases above.
# bats file_tags=large

# The replica of $A is frozen, so $A does not see the remote chmod in time.
@test "another host's private mode stays, whichever call publishes pending rights before the content" {
    python "${PIDS[1]}" <<'PYTHON'
import signal, subprocess
replica = int(ARGS[0])
for number, change in enumerate((["chown", "1000"], ["chgrp", "1000"],
                                 ["setfattr", "-n", "user.znode.acl", "-v", "world:anyone:r"])):
    name = f"ahead-{number}"
    fd = make(name, 0o640)
    os.fchmod(fd, 0o644)
    sync(B)
    os.kill(replica, signal.SIGSTOP)
    try:
        os.chmod(f"{B}/{name}", 0o600)
        command = subprocess.Popen(change + [f"{A}/{name}"])
        time.sleep(0.1)  # duration: gives the change time to overtake
    finally:
        os.kill(replica, signal.SIGCONT)
    assert command.wait() == 0
    assert look(B, name)[0] == 0o600, (change, look(B, name))
    os.close(fd)
    assert on_both(name)[0] == 0o600, change
PYTHON
}

@test "every publish of a new file includes its rights; changes by path and ACLs are visible at once" {
    python <<'PYTHON'
def begin_unseen(name):
    fd = begin(name)
    assert look(B, name) == PRIVATE
    return fd

fd = begin_unseen("fsync")
os.fsync(fd)
assert look(B, "fsync") == PUBLISHED
fd = begin_unseen("rename")
os.rename(f"{A}/rename", f"{A}/renamed")
assert look(B, "renamed") == PUBLISHED
fd = begin_unseen("link")
os.link(f"{A}/link", f"{A}/linked")
os.close(fd)
assert look(B, "link") == look(B, "linked") == look(A, "linked") == PUBLISHED
fd = begin_unseen("killed")
os.waitpid(fork(die), 0)
os.close(fd)
assert look(B, "killed") == PUBLISHED
fd = begin_unseen("path")
assert os.system("chmod 604 $A/path") == 0
assert look(A, "path")[0] == look(B, "path")[0] == 0o604
os.close(fd)
assert look(B, "path") == (0o604, 1000, 1001, 4)
fd = begin_unseen("setuid")
os.fchmod(fd, 0o4755)
assert look(B, "setuid") == (0o4755, 1000, 1001, 0)
os.close(fd)
assert on_both("setuid") == (0o4755, 1000, 1001, 4)
fd = begin_unseen("acl")
assert os.system("setfacl -m u:1002:rw $A/acl") == 0
assert look(B, "acl") == (0o664, 1000, 1001, 0)
os.close(fd)
assert on_both("acl") == (0o664, 1000, 1001, 4)
fd = begin_unseen("zookeeper")
os.setxattr(f"{A}/zookeeper", "user.znode.acl", b"world:anyone:r")
os.close(fd)
assert on_both("zookeeper") == PUBLISHED
fd = begin_unseen("emptied")
os.ftruncate(fd, 0)
os.close(fd)
assert look(B, "emptied") == (0o644, 1000, 1001, 0)
fd = begin_unseen("listed")
assert any(found.name == "listed" and found.stat().st_uid == 1000 for found in os.scandir(A))
os.close(fd)
fd = begin_unseen("attribute")
os.setxattr(fd, "user.of", b"mine")
os.close(fd)
assert on_both("attribute") == PUBLISHED
assert os.getxattr(f"{B}/attribute", "user.of") == b"mine"
fd = begin_unseen("unlinked")
os.unlink(f"{A}/unlinked")
os.fchmod(fd, 0o604)
found = os.fstat(fd)
assert (stat.S_IMODE(found.st_mode), found.st_uid, found.st_size) == (0o604, 1000, 4)
os.close(fd)
fd = begin_unseen("other-handle")
other = os.open(f"{A}/other-handle", O_WRONLY | O_APPEND)
os.write(other, b"more")
os.fchmod(other, 0o600)
os.close(other)
os.close(fd)
assert on_both("other-handle") == (0o600, 1000, 1001, 8)
fd = begin_unseen("owner")
assert os.system("setpriv --reuid 1003 --regid 1003 --clear-groups chmod 777 $A/owner") != 0
os.close(fd)
assert look(B, "owner") == PUBLISHED
PYTHON
}

@test "random changes of new files behave as on a local disk, and never give another host more rights" {
    mkdir "$T/local"
    python "$T/local" "${RIGHTS_ROUNDS:-40}" <<'PYTHON'
import random
local, rounds = ARGS[0], int(ARGS[1])
seed = int.from_bytes(os.urandom(4), "little")
print("seed", seed)
choose = random.Random(seed).choice
MODES = 0o600, 0o400, 0o640, 0o644, 0o666, 0o604, 0o4755, 0o2755, 0o2644, 0
OWNERS = 0, 1000, 1001, -1

def expect(found, wanted, what):
    assert found == wanted, (seed, what, [oct(found[0]), *found[1:]], [oct(wanted[0]), *wanted[1:]])

for number in range(rounds):
    name = f"random-{number}"
    places = [f"{local}/{name}", f"{A}/{name}"]
    mode = choose((0o600, 0o600, 0o644, 0o666, 0o640))
    fds = [os.open(place, O_WRONLY | O_CREAT | O_EXCL, mode) for place in places]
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
        here, there = look(A, name), look(B, name)
        # Skip the comparison after chown(-1, -1), which clears set-user-ID on a local disk.
        if "-1 -1" not in " ".join(done):
            expect(here, look(local, name), done)
        same = here[1:3] == there[1:3]
        assert there[0] & 0o77 & ~(here[0] if same else 0) == 0, (seed, done, here, there)
    for fd in fds:
        os.close(fd)
    expect(look(A, name), look(B, name), done)
PYTHON
}

@test "refused content leaves the old rights, and close reports the error" {
    mkdir "$A/d"
    set_znode "$A/d" quota.bytes 10
    python <<'PYTHON'
def fill():
    """Accepted bytes may fill twice the quota."""
    write(f"{B}/d/full", "12")
    os.setxattr(f"{B}/d", "user.znode.quota.bytes", b"1")

fd = begin("d/new")
fill()
fails(EDQUOT, os.close, fd)
assert on_both("d/new") == PRIVATE

# A mode change that is published at once must include the pending owner change. Otherwise the file would be set-user-ID
# root.
os.unlink(f"{B}/d/full")
os.setxattr(f"{B}/d", "user.znode.quota.bytes", b"10")
fd = make("d/setuid")
os.fchown(fd, 1000, 1001)
fill()
os.fchmod(fd, 0o4755)
assert look(B, "d/setuid") == (0o4755, 1000, 1001, 0)
fails(EDQUOT, os.close, fd)
assert on_both("d/setuid") == (0o4755, 1000, 1001, 0)
PYTHON
}

@test "rights and content that the mount program had not published are lost together" {
    python "${MOUNT_PIDS[a]}" <<'PYTHON'
fd = begin("f")
os.kill(int(ARGS[0]), 9)
fails((EIO, ENOTCONN, ECONNABORTED), os.close, fd)  # Before Linux 6.9 the connection is lost with the program.
assert look(B, "f") == PRIVATE
PYTHON
}

@test "rights and content stay together across a new leader or session; without a leader neither is published" {
    old=$(leader)
    python "${PIDS[old]}" "$T/$((old % 3 + 1))/sock" <<'PYTHON'
fd, session = begin("session"), figure(A, "session")
assert os.system(f"$QUORUMFS_BIN/quorumctl --server unix:{ARGS[1]} session kill {session}") == 0
wait_until(lambda: figure(A, "session") not in (session, 0))
os.close(fd)
assert on_both("session") == PUBLISHED
fd = begin("leader")
os.kill(int(ARGS[0]), 9)
os.close(fd)
assert on_both("leader") == PUBLISHED
PYTHON
    kill_replica "$old" || true
    start_replica "$old"
    wait_for 10 leader
    umount "$A"
    OPTIONS="-o soft,timeo=2" mount_tree a
    python <<'PYTHON'
fd = begin("outage")
signal_replicas("STOP")
error = error_of(os.close, fd)
signal_replicas("CONT")
assert error in (EROFS, ETIMEDOUT), error
# A publish that timed out may have been applied, but never in part.
assert look(B, "outage") in (PRIVATE, PUBLISHED)
PYTHON
}

@test "a chmod of another host stays, though it sets the mode that the new file had" {
    python <<'PYTHON'
fd = make("f")
os.fchmod(fd, 0o644)
os.fchown(fd, -1, 1001)
sync(B)
os.chmod(f"{B}/f", 0o600)
os.close(fd)
sync(A)
assert on_both("f") == (0o600, 0, 1001, 4)
PYTHON
}
