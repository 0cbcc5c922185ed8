# SPDX-License-Identifier: Apache-2.0
#
# Histories in a mount: the view of the past in DIR/.quorumfs/at, and the authors of changes.

load ../lib/mounts
load ../lib/clock
load ../lib/samba
own_replicas

setup()
{
    ensemble_setup
    export_folders
    umask 022
    export LC_ALL=C
    C=$A/config
    AT=$C/.quorumfs/at
}

start()
{
    start_ensemble 1
    mount_tree a 1
    mkdir "$C"
    ctl 1 history --keep 30d /config
}

# fill DIR: creates a tree with every kind of node and metadata that a copy must preserve.
fill()
{
    mkdir -p "$1/sub/empty"
    echo text >"$1/file"
    : >"$1/sub/nothing"
    head -c 1300000 /dev/urandom >"$1/sub/large"
    ln "$1/file" "$1/sub/second name"
    ln -s ../file "$1/sub/link"
    chown 1000:2000 "$1/file"
    chmod 2750 "$1/sub"
    setfattr -n user.colour -v red "$1/file"
    setfacl -m u:1001:r "$1/sub/large"
    setfacl -d -m u:1001:rx "$1/sub/empty"
}

# describe DIR: prints the metadata of everything below DIR.
describe()
{
    cd "$1" || return
    find . -mindepth 1 \( -type d -printf '%p %M %U %G\n' -o -printf '%p %M %U %G %n %s %T@ %l\n' \) | sort
    find . -mindepth 1 -print0 | sort -z | xargs -0 getfattr -h -d -m - | grep .
}

@test "diff -r, find, tar and cp -a see the tree of then, and cp -a brings it back" {
    start
    fill "$T/original"
    cp -a "$T/original/." "$C"
    past=$AT/$(applied 1)
    expected=$(describe "$T/original")
    echo other >"$C/file"
    setfattr -n user.colour -v blue "$C/file"
    dd if=/dev/zero of="$C/sub/large" bs=1k seek=1020 count=8 conv=notrunc status=none
    mv "$C/sub" "$C/renamed"
    ln -sfn elsewhere "$C/renamed/link"
    touch "$C/later"

    cp -a "$past" "$T/copied"
    mkdir "$T/unpacked"
    tar -C "$past" --format=posix --acls --xattrs -c . | tar -C "$T/unpacked" --acls --xattrs -x
    run -1 diff "$past/file" "$C/file"
    rm -r "$C/renamed" "$C/later"
    cp -a "$past/." "$C"
    for copy in "$past" "$T/copied" "$T/unpacked" "$C"; do
        diff -r --no-dereference "$T/original" "$copy"
        diff <(echo "$expected") <(describe "$copy")
    done
}

@test "a file has one st_ino for all its names, and another one today and at each moment" {
    start
    echo one >"$C/f"
    ln "$C/f" "$C/g"
    first=$(applied 1)
    echo two >"$C/f"
    second=$(applied 1)
    [ "$AT/$first/f" -ef "$AT/$first/g" ]
    [ "$(stat -c %i "$C/f" "$AT/$first/f" "$AT/$second/f" | sort -u | wc -l)" = 3 ]
    [ "$(znode "$AT/$second/f" mzxid)" = "$second" ]
    python "$AT/$first" <<<'assert all(entry.inode() == entry.stat().st_ino for entry in os.scandir(ARGS[0]))'
}

@test "each directory with a history has the view, also the root of a mount, and no other has" {
    start
    mkdir "$C/sub" "$C/run" "$A/plain"
    ctl 1 history --none /config/run
    ctl 1 set /config/sub 'of the directory'
    echo text >"$C/sub/f"
    zxid=$(applied 1)
    rm "$C/sub/f" "$C/sub/.znode-data"
    lists "$C/sub/.quorumfs" at
    [ "$(ls -A "$C/sub/.quorumfs/at/$zxid" | xargs)" = ".znode-data f" ]
    has "$AT/$zxid/sub/.znode-data" "of the directory"
    [ ! -e "$AT/$zxid/.znode-data" ]
    # Two paths to one directory do not disturb each other.
    (cd "$AT/$zxid/sub" && cat "$C/sub/.quorumfs/at/$zxid/f" && [ "$(env pwd -P)" = "$AT/$zxid/sub" ])
    mount_with c "$(servers 1),/config"
    has "$T/c/.quorumfs/at/$zxid/sub/f" text
    grep -q . "$T/c/.quorumfs/status"

    fails_with "No such file" ls "$C/run/.quorumfs"
    fails_with "No such file" ls "$A/.quorumfs/at"
    fails_with "No such file" ls "$A/plain/.quorumfs"
    ctl 1 history --keep 1d /plain
    ls "$A/plain/.quorumfs/at"
    mv "$C" "$A/moved"
    has "$A/moved/.quorumfs/at/$zxid/sub/f" text
}

# bats test_tags=large
@test "find, cp -a, updatedb and rm -r never see the view, and the past survives rm -r" {
    start
    mkdir "$C/sub"
    echo text >"$C/sub/f"
    zxid=$(applied 1)
    cat "$AT/$zxid/sub/f" "$C/sub/.quorumfs/at/$zxid/f"
    [ "$(cd "$C" && find . | xargs)" = ". ./sub ./sub/f" ]
    cp -a "$C" "$T/copy"
    [ "$(cd "$T/copy" && find . | xargs)" = ". ./sub ./sub/f" ]
    updatedb.plocate --database-root "$C" --output "$T/index" --require-visibility no --prunefs '' --prunepaths ''
    [ "$(plocate --database "$T/index" "$C/" | xargs)" = "$C/sub $C/sub/f" ]
    fails_with "Device or resource busy" rm -r "$C"
    lists "$C"
    has "$AT/$zxid/sub/f" text
}

@test "a listing of the past is complete, however many names were created and removed since" {
    start
    touch "$C/first"
    few=$(applied 1)
    commit "create /config/name-"{0..399}
    many=$(applied 1)
    commit "delete /config/name-"{0..99}
    diff <(printf '%s\n' first name-{0..399} | sort) <(ls "$AT/$many")
    [ "$(find "$AT/$many" -empty | wc -l)" = 401 ]
    # At this zxid, whole pages of the replica's listing contain no name that existed yet.
    [ "$(ls "$AT/$few")" = first ]
}

@test "every change in the view gives EROFS, and readers can lock" {
    start
    mkdir "$C/d"
    echo text | tee "$C/f" >"$C/g"
    python "$AT/$(applied 1)" "$C" <<'END'
os.chdir(ARGS[0])
today = ARGS[1]
fd = os.open("f", O_RDONLY)
for change in """open("f", "a"); open("f", "r+"); os.open("f", O_TRUNC); open("new", "w"); os.truncate("f", 0)
os.open(".", O_TMPFILE | O_RDWR); os.mkdir("new"); os.mkdir("../new"); os.mkdir("../../new"); os.mkfifo("new")
os.symlink("f", "new"); os.link("f", "new"); os.link("f", today + "/new"); os.link(today + "/f", "new")
os.unlink("f"); os.rmdir("d"); os.rename("f", "g"); os.rename("f", today + "/new"); os.rename(today + "/f", "new")
os.chmod("f", 0); os.fchmod(fd, 0); os.chown("d", 1, 1); os.utime("f"); os.setxattr("f", "user.a", b"")
os.removexattr("f", "user.a"); fcntl.flock(fd, LOCK_EX)""".replace("\n", "; ").split("; "):
    fails(EROFS, eval, change, globals())
fcntl.flock(fd, LOCK_SH)
fcntl.lockf(fd, LOCK_SH)
os.fsync(fd)
assert mmap.mmap(fd, 0, prot=mmap.PROT_READ)[:] == b"text\n"
END
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "modes and ACLs of then apply, also those of the directories above" {
    start
    mkdir -p "$C/closed/open"
    echo text | tee "$C/public" "$C/secret" "$C/shared" >"$C/closed/open/f"
    chmod 600 "$C/secret" "$C/shared"
    chmod 700 "$C/closed"
    setfacl -m u:1000:r "$C/shared"
    setfattr -n trusted.note -v x "$C/public"
    zxid=$(applied 1)
    chmod -R a+rX "$C"
    chmod 600 "$C/public"
    fails_with "Permission denied" as 1001 cat "$AT/$zxid/public" # The data is still today's.
    echo other >"$C/public"
    setfacl -b "$C/shared"
    as 1001 cat "$AT/$zxid/public"
    as 1000 cat "$AT/$zxid/shared"
    [ "$(as 1000 getfattr -m - "$AT/$zxid/public")" = "" ]
    fails_with "Permission denied" as 1001 cat "$AT/$zxid/shared"
    fails_with "Permission denied" as 1000 cat "$AT/$zxid/secret"
    fails_with "Permission denied" as 1000 cat "$AT/$zxid/closed/open/f"
    cat "$C/closed/open/.quorumfs/at/$zxid/f"
    fails_with "Permission denied" as 1000 cat "$C/closed/open/.quorumfs/at/$zxid/f"
    as 1000 cat "$C/closed/open/.quorumfs/at/$(applied 1)/f"
}

@test "with a key without root, root is nobody in the view too" {
    start
    echo text | tee "$C/public" >"$C/own"
    chown 1000 "$C/own"
    chmod 600 "$C/own"
    mount_with_key c --no-root
    past=$T/c/config/.quorumfs/at/$(applied 1)
    has "$past/public" text
    [ "$(as 1000 cat "$past/own")" = text ]
    fails_with "Permission denied" cat "$past/own"
}

@test "old programs get no privileges and old device files open nothing, even with -o suid,dev" {
    OPTIONS="-o suid,dev" start
    install -m 6755 /usr/bin/id "$C/id"
    cp /usr/bin/id "$C/capable"
    setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 "$C/capable"
    mknod "$C/null" c 1 3
    past=$AT/$(applied 1)
    [ "$(as 1000 "$C/id" -u)" = 0 ]
    [ "$(as 1000 "$past/id" -u)" = 1000 ]
    [ "$(stat -c %a "$past/id")" = 755 ]
    [ "$(getfattr -m - "$past/capable")" = "" ]
    fails_with "No such attribute" getfattr -n security.capability "$past/capable"
    cat "$C/null"
    fails_with "No such device" cat "$past/null"
}

@test "a forgotten moment soon cannot be read, even through an open file or a working directory" {
    start
    echo password >"$C/f"
    past=$AT/$(applied 1)
    echo removed >"$C/f"
    exec 7<"$past/f"
    cd "$past"
    reads_open_file() { python <<<'print(os.pread(7, 8, 0))'; }
    reads_open_file
    [ "$(ls)" = f ]
    ctl 1 history --forget /config
    fails_with "No such file" cat "$past/f"
    wait_for 10 fails_with "Stale file handle" reads_open_file
    wait_for 10 fails_with "Stale file handle" ls
    exec 7<&-
    cd /
    has "$AT/$(applied 1)/f" removed
}

@test "after a crash or a reload of the mount program paths work, and old descriptors give errors" {
    start
    mkdir "$C/d"
    echo text >"$C/d/f"
    past=$AT/$(applied 1)
    server_of() { cut -d ' ' -f 1 "/proc/${HOLDERS[a]}/task/${HOLDERS[a]}/children"; }
    is_replaced() { [ "$(server_of)" != "$server" ] && cat "$A/.quorumfs/status"; }
    for signal in KILL HUP; do
        exec 6<"$past/d" 7<"$past/d/f"
        server=$(server_of)
        [ $signal = KILL ] || exec 7<&- # A reload would wait for the open file.
        if [ $signal = KILL ]; then kill -KILL "$server"; else kill -HUP "${HOLDERS[a]}"; fi
        wait_for 10 is_replaced
        server=$(server_of)
        has "$past/d/f" text
        python <<'END'
for call in (lambda: os.listdir(6), lambda: os.stat("other", dir_fd=6)):
    assert error_of(call) != 0
END
        [ $signal = HUP ] || python <<'END'
for call in (lambda: os.read(7, 9), lambda: os.listxattr(7), lambda: fcntl.flock(7, LOCK_SH), lambda: os.fchmod(7, 0)):
    assert error_of(call) != 0
END
        exec 6<&- 7<&-
        has "$past/d/f" text
        [ "$(server_of)" = "$server" ]
    done
}

# Creates a history that began three days ago. The file `f` has one version from that time and one from now.
start_days_ago()
{
    can_jump || skip "needs faketime, which does not work with sanitizers"
    mkdir "$T/1"
    jump 1 -$((3 * 24 * 3600))
    PREFIX=with_clock start
    echo old >"$C/f"
    stop_replica 1
    start_replicas
    echo new >"$C/f"
}

time_name() { date -u -d "$1" +%FT%TZ; }

@test "ls shows the full hours of the last day and the midnights before; any past second exists" {
    start_days_ago
    local now hour listed name
    until [ "${now:-}" = "$((EPOCHSECONDS / 3600))" ]; do
        now=$((EPOCHSECONDS / 3600))
        listed=$(ls "$AT")
    done
    # Ignore the midnight of the first day, which may be before or after the start of the history.
    for ((hour = now - 70; hour <= now; hour++)); do
        if ((hour % 24 == 0 || hour > now - 24)); then TZ=UTC printf '%(%FT%TZ)T\n' $((hour * 3600)); fi
    done >"$T/expected"
    diff "$T/expected" <(grep -vx "$(time_name "@$(((now - 71) * 3600))" | grep T00)" <<<"$listed")
    [ "$(cat "$AT/$(head -n 1 <<<"$listed")/f")" = old ]
    has "$AT/$(time_name '-100 minutes')/f" old
    name=$(time_name '+1 second')
    wait_for 10 grep -x new "$AT/$name/f"
    for name in "$(time_name '+1 minute')" "$(time_name '-4 days')" $(($(applied 1) + 100)) 1 0 "0$(applied 1)" \
        1970-01-01T00:00:00Z 9999-01-01T00:00:00Z "$(date -u -d yesterday +%FT%T)" "$(time_name yesterday)x" \
        99999999999999999999 yesterday; do
        fails_with "No such file" ls "$AT/$name"
    done
    ctl 1 history --forget /config
    is_unlisted() { ! ls "$AT" | grep "$(head -n 1 <<<"$listed")"; }
    wait_for 10 is_unlisted
}

@test "Samba offers previous versions" {
    start_days_ago
    start_samba "$C" "vfs objects = shadow_copy2
shadow:mountpoint = $C
shadow:snapdir = .quorumfs/at
shadow:format = %Y-%m-%dT%H:%M:%SZ
shadow:sort = desc"
    local version
    version=$(date -u -d yesterday +@GMT-%Y.%m.%d-00.00.00)
    smb "allinfo f" | grep -x "$version"
    smb "lcd $T; get $version/f got"
    has "$T/got" old
    [ "$(smb ls | grep -c quorumfs)" = 0 ]
}

@test "the log names the user and the program of every kind of change" {
    start_ensemble 1
    mount_tree a 1
    install -d -o 1000 -g 1000 "$C"
    cd "$C"
    as 1000 touch first
    ctl 1 history --keep 30d /config
    # logs COMMAND...: all changes that the command makes are listed under its name.
    logs()
    {
        local before
        before=$(applied 1)
        as 1000 "$@"
        ctl 1 log --all /config | awk -v before="$before" '$1 + 0 > before' | tee "$T/lines"
        [ -s "$T/lines" ]
        [ "$(grep -vc " 1000 $1 " "$T/lines")" = 0 ]
    }
    logs rm first # The mount does not know yet that the directory has a history.
    logs mkdir d
    logs touch f
    logs truncate -s 10 f
    logs chmod 600 f
    logs chgrp 1000 d
    logs setfattr -n user.a -v b f
    logs setfattr -x user.a f
    logs setfacl -m u:1001:r f
    logs ln f g
    logs ln -s f link
    logs mkfifo fifo
    logs mv g d/g
    logs cp -a f copy
    logs install -m 640 /dev/null empty
    logs sed -i s/a/b/ f
    logs unlink d/g
    logs bash -c 'echo data >d/.znode-data'
    logs rm d/.znode-data
    logs rmdir d
    logs bash -c "echo 'create -d /config/by-line' >$A/.quorumfs/ctl"
    cd /
}

@test "mv copies across the border of a history, where rename and link give EXDEV" {
    start
    fill "$A/outside"
    expected=$(describe "$A/outside")
    fails_with "Invalid cross-device link" python "$A/outside" "$C/in" <<<'os.rename(*ARGS)'
    fails_with "Invalid cross-device link" ln "$A/outside/file" "$C/file"
    mv "$A/outside" "$C/in"
    zxid=$(applied 1)
    mv "$C/in" "$A/out again"
    lists "$C"
    diff <(echo "$expected") <(describe "$A/out again")
    diff -r "$AT/$zxid/in" "$A/out again"
    fails_with "Device or resource busy" rmdir "$C"
    ctl 1 history --none /config
    rmdir "$C"
}
