# SPDX-License-Identifier: Apache-2.0
#
# Nodes that are removed with their owner: an open file, a process, its parent, its group leader, or the session of a
# mount. Another mount observes them through another replica.

load ../lib/mounts

setup()
{
    mounts_setup
    mkfifo "$T/never"
}

# owner_of FILE: prints the pid of the process that owns the node.
owner_of() { [[ $(znode "$1" holder) =~ \ ([0-9]+)\  ]] && echo "${BASH_REMATCH[1]}"; }

# folder NAME WORD: creates a directory with the lifetime WORD, visible on both mounts.
folder()
{
    mkdir "$A/$1"
    set_znode "$A/$1" lifetime "$2"
    sync "$B"
    prints "$2" znode "$B/$1" lifetime
}

# script COMMANDS: starts a shell that runs the commands and then waits until it is killed; $! is its pid.
script()
{
    rm -f "$T/ready"
    in_background bash -c "$1
        : >\"\$T/ready\"
        read -r _ <>\"\$T/never\""
    wait_for 10 test -e "$T/ready"
    sync "$B"
}

microseconds() { echo "${EPOCHREALTIME/./}"; }

is_nowhere() { [ ! -e "$1" ] && [ ! -L "$1" ]; }

# goes PATH...: waits until the paths have disappeared.
goes()
{
    local path
    for path; do
        wait_for 20 is_nowhere "$path"
    done
}

# let_others_go MOUNT FOLDER: creates short-lived nodes through the mount and waits for their removal. Any earlier
# removal has then been applied too.
let_others_go()
{
    local i
    for i in 1 2 3; do
        bash -c ': >"$1"' make "$T/$1/$2/other"
        goes "$B/$2/other"
    done
}

@test "a directory's lifetime takes only known words, is inherited, and is set by its owner or root" {
    mkdir "$A/d"
    prints persistent znode "$A/d" lifetime
    for word in session fd process parent group job persistent parent; do
        set_znode "$A/d" lifetime "$word"
        prints "$word" znode "$A/d" lifetime
        sync "$B"
        prints "$word" znode "$B/d" lifetime
    done
    [ -z "$(getfattr --absolute-names -m - "$A/d")" ]
    python <<'PYTHON'
NAME = 'user.znode.lifetime'
os.chdir(A)
for word in b'', b'Parent', b'parent\n', b'parents', b'ttl 5', b'container':
    fails(EINVAL, os.setxattr, 'd', NAME, word)
write('file')
fails(EINVAL, os.setxattr, 'file', NAME, b'fd')
assert os.getxattr('file', NAME) == b'persistent'
# Only the owner and root may set the lifetime, as with chmod. Write permission is not enough.
os.umask(0)
os.chmod('.', 0o777)
os.mkdir('open')
user = Program()
user.does('os.setresuid(12345, 12345, 12345)')
assert user.tries("os.setxattr('open', NAME, b'fd')") == EPERM
user.does("os.mkdir('mine'); os.setxattr('mine', NAME, b'fd'); assert os.getxattr('mine', NAME) == b'fd'")
user.ends()
os.setxattr('mine', NAME, b'session')
# New subdirectories inherit the lifetime; existing ones keep theirs.
os.mkdir('mine/sub')
assert os.getxattr('mine/sub', NAME) == b'session'
os.removexattr('mine', NAME)
assert (os.getxattr('mine', NAME), os.getxattr('mine/sub', NAME)) == (b'persistent', b'session')
PYTHON
}

@test "session: a node outlives its process, goes with the mount, and has a holder, an owner and a fence" {
    folder s session
    folder p process
    OPTIONS="-o session_timeout=600" mount_tree c 3
    wait_for 5 test -d "$T/c/s"
    bash -c 'mkdir "$T/c/s/dir"; echo x >"$T/c/s/file"; ln -s x "$T/c/s/link"; mkfifo "$T/c/s/fifo"; sync "$B"'
    for name in dir file; do
        [ "$(znode "$B/s/$name" owner)" = "$(figure "$T/c" session)" ]
    done
    prints session znode "$B/s/file" lifetime
    [[ $(znode "$B/s/file" holder) == "$(uname -n) "*" bash" ]]
    [[ $(znode "$B/s/dir" holder) == "$(uname -n) "*" mkdir" ]]
    [ "$(znode "$B/s/file" fence)" = "$(znode "$B/s/file" czxid)" ]
    let_others_go c p
    [ -d "$B/s/dir" ]
    [ -L "$B/s/link" ]
    [ -p "$B/s/fifo" ]
    [ "$(cat "$B/s/file")" = x ]
    umount "$T/c"
    goes "$B/s/"{dir,file,link,fifo} # before the session could time out
}

@test "a job's lock keeps the mount busy until it is removed or the job has ended, but does not prevent a stop" {
    folder l lock
    mount_tree c
    # shellcheck disable=SC2016 # the inner shell expands these
    in_background setsid sh -c 'mkdir "$1/kept" "$1/removed" && rmdir "$1/removed" && : >"$2"; exec sleep 1000' - "$T/c/l" "$T/ready"
    local job=$!
    wait_for 10 test -e "$T/ready"
    fails_with busy umount "$T/c"
    kill "$job"
    goes "$B/l/kept"
    mkdir "$T/c/l/mine"
    rmdir "$T/c/l/mine"
    umount "$T/c"
    mount_tree d
    mkdir "$T/d/l/mine"
    kill "${HOLDERS[d]}"
    wait "${HOLDERS[d]}"
    goes "$B/l/mine"
}

@test "fd: a file lives while the open file that created it is open, in whatever process" {
    folder f fd
    folder p process
    script 'exec 9>"$A/f/one"; echo here >&9'
    local owner=$!
    wait_for 5 grep -q here "$B/f/one"
    prints "$owner" owner_of "$B/f/one"
    # Readers and other writers do not keep the file alive.
    script 'exec 8<"$A/f/one" 7>>"$A/f/one"'
    local reader=$!
    kill -9 "$owner"
    goes "$B/f/one"
    kill -9 "$reader"
    # A child that has inherited the descriptor does keep the file alive.
    script 'exec 9>"$A/f/two"; bash -c '\''echo $$ >"$T/child"; read -r _ <>"$T/never"'\'' &
        until [ -s "$T/child" ]; do sleep 0.01; done'
    owner=$!
    child=$(cat "$T/child")
    kill -9 "$owner"
    wait "$owner" || true
    OTHERS+=("$child")
    let_others_go a p
    [ -e "$B/f/two" ]
    kill -9 "$child"
    goes "$B/f/two"
    # An ordinary close removes the file too. Nodes other than files are persistent.
    bash -c 'exec 9>"$A/f/three"; sync "$B"; [ -e "$B/f/three" ] && mkdir "$A/f/sub" && ln -s x "$A/f/link" && mkfifo "$A/f/fifo"
        exec 9>&-; until [ ! -e "$B/f/three" ]; do sleep 0.01; done'
    sync "$B"
    [ -d "$B/f/sub" ]
    [ -L "$B/f/link" ]
    [ -p "$B/f/fifo" ]
    prints 0 znode "$B/f/sub" owner
    prints fd znode "$B/f/sub" lifetime
    echo x >"$A/f/sub/short"
    goes "$B/f/sub/short"
    wait_for 2 is_figure "$A" kept_nodes 0
}

@test "job: a node lives until the last process of its group has ended or left, and zombies do not count" {
    folder j job
    folder p process
    python <<'PYTHON'
def start_job():
    script, worker = Program(), Program()
    for program in script, worker:
        os.setpgid(program.pid, script.pid)
    sync(A)  # Only B has shown that the last lock is gone.
    script.does("assert os.system('mkdir $A/j/lock') == 0")
    return script, worker

def is_held():
    join(fork(os.mkdir, f'{A}/p/other'))
    wait_until(lambda: not os.path.exists(f'{A}/p/other'))  # Earlier exits have been handled too.
    sync(B)
    return os.path.exists(f'{B}/j/lock')

for end in kill, lambda pid: os.kill(pid, 9), lambda pid: os.setpgid(pid, pid):
    script, worker = start_job()
    assert os.getxattr(f'{A}/j/lock', 'user.znode.holder').split()[1] == b'%d' % script.pid
    kill(script.pid)
    time.sleep(0.25)  # duration: two looks at the group
    assert is_held()
    end(worker.pid)
    wait_until(lambda: not is_held())
kill(worker.pid)
PYTHON
    wait_for 2 is_figure "$A" kept_nodes 0
}

# check_owners SHELL: a script in SHELL creates nodes in each way that docs/reference/locks.md lists. Checks the owner
# of each node. The script is not the leader of its process group.
check_owners()
{
    rm -f "$T/ready"
    in_background setsid bash -c 'echo $$ >"$T/leader.pid"; "$1" "$T/job"; read -r _ <>"$T/never"' leader "$1"
    wait_for 20 test -e "$T/ready"
    sync "$B"
    job=$(cat "$T/job.pid")
    leader=$(cat "$T/leader.pid")
    OTHERS+=("$job" "$leader")
    while read -r name process parent group; do
        for word in process parent group; do
            case ${!word} in
            gone) goes "$B/$word/$name" ;;
            script) prints "$job" owner_of "$B/$word/$name" ;;
            leader) prints "$leader" owner_of "$B/$word/$name" ;;
            esac || {
                echo "$1: $word/$name: not ${!word}: $(znode "$B/$word/$name" holder), $job, $leader"
                return 1
            }
        done
    done <"$T/table"
    kill -9 "$job"
    goes "$B/process/builtin" "$B/parent/"{external,python}
    [ -e "$B/parent/builtin" ]
    [ -d "$B/group/external" ]
    kill -9 "$leader"
    goes "$B/parent/builtin"
    for word in process parent group; do
        wait_for 2 rmdir "$B/$word" # is empty
        goes "$A/$word"
        folder "$word" "$word"
    done
    wait_for 2 is_figure "$A" kept_nodes 0
    is_figure "$A" kept_by 0
}

@test "process, parent and group pick the documented owner for each kind of caller" {
    for word in process parent group; do
        folder "$word" "$word"
    done
    cat >"$T/job" <<'JOB'
echo $$ >"$T/job.pid"
for word in process parent group; do
    cd "$A/$word"
    echo x >builtin
    mkdir external
    mkdir background & wait $!
    env LANG=C mkdir env
    nice mkdir nice
    (mkdir subshell; :)
    result=$(mkdir substituted)
    result=$(mkdir with_others; echo)
    echo piped | while read -r name; do mkdir "$name"; done
    echo xargs | xargs mkdir
    timeout 9 mkdir timeout
    timeout --foreground 9 mkdir foreground
    setsid -w mkdir setsid
    sh -c 'mkdir wrapped; :'
    python3 -S -c 'import os; os.mkdir("python")'
done
cd /
: >"$T/ready"
read -r _ <>"$T/never"
JOB
    # `gone` means that the owner has already exited.
    cat >"$T/table" <<'TABLE'
builtin     script leader leader
external    gone   script leader
background  gone   script leader
env         gone   script leader
nice        gone   script leader
python      gone   script leader
substituted gone   script leader
with_others gone   gone   leader
subshell    gone   gone   leader
piped       gone   gone   leader
wrapped     gone   gone   leader
xargs       gone   gone   leader
foreground  gone   gone   leader
timeout     gone   gone   gone
setsid      gone   script gone
TABLE
    check_owners bash
    check_owners dash
}

@test "process: threads count as one process, and its nodes are removed within a second of kill -9" {
    folder p process
    start_python <<'PYTHON'
import threading
os.chdir(f'{A}/p')
threading.Thread(target=os.mkdir, args=['thread']).start()
os.mkdir('main')
write('file', 'x')
os.symlink('x', 'link')
os.mkfifo('fifo')
wait_until(lambda: os.path.exists('thread'))
tell('ready')
time.sleep(1000)
PYTHON
    local program=$!
    wait_for 10 test -e "$T/ready"
    sync "$B"
    for name in thread main file; do
        prints "$program" owner_of "$B/p/$name"
        prints process znode "$B/p/$name" lifetime
    done
    is_figure "$A" kept_nodes 5
    is_figure "$A" kept_by 1
    kill -9 "$program"
    goes {"$B","$A"}/p/{thread,main,file,link,fifo}
}

@test "parent: a waiter gets a mkdir lock after its holder is killed" {
    folder p parent
    script 'mkdir "$A/p/lock"'
    local holder=$!
    fails_with "File exists" mkdir "$B/p/lock"
    in_background bash -c 'until mkdir "$B/p/lock" 2>/dev/null; do : >>"$T/tried"; sleep 0.01; done
        : >"$T/got"; read -r _ <>"$T/never"'
    wait_for 5 test -e "$T/tried"
    [ ! -e "$T/got" ]
    kill -9 "$holder"
    wait_for 20 test -e "$T/got"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "the contents of an ephemeral directory have no owner and are removed with it in one entry, children first" {
    folder p parent
    in_background bash -c 'exec cat "$B/.quorumfs/events" >"$T/events"'
    local reader=$!
    opened() { readlink "/proc/$reader/fd/"* | grep -q quorumfs/events; }
    wait_for 10 opened
    script 'mkdir "$A/p/lock" && echo $$ >"$A/p/lock/pid" && mkdir "$A/p/lock/sub" && mkdir "$A/p/lock/sub/deep"'
    local holder=$!
    is_figure "$A" kept_nodes 1
    wait_for 5 test -d "$B/p/lock/sub/deep"
    prints 0 znode "$B/p/lock/pid" owner
    prints 0 znode "$B/p/lock/sub" owner
    has "$B/p/lock/pid" "$holder"
    kill -9 "$holder"
    goes "$B/p/lock"
    wait_for 5 grep -q "removed /p/lock " "$T/events"
    [ "$(awk '$2 == "removed" { print $1 }' "$T/events" | sort -u | wc -l)" = 1 ]
    [ "$(awk '$2 == "removed" { print $3 }' "$T/events" | tail -n 1)" = /p/lock ]
    [ "$(grep -c removed "$T/events")" = 4 ]
    # Another host may remove the directory with rm -r. The mount then stops watching the process that owns the
    # directory.
    script 'mkdir "$A/p/other" && echo x >"$A/p/other/file"'
    is_figure "$A" kept_by 1
    rm -r "$B/p/other"
    goes "$A/p/other"
    wait_for 2 is_figure "$A" kept_nodes 0
    is_figure "$A" kept_by 0
    mkdir "$A/p/lock" # This shell owns the node and keeps running.
    rmdir "$A/p/lock"
}

@test "nodes created through .quorumfs/ctl follow the lifetime of their directory too" {
    local word job name
    for word in persistent session fd process parent group; do
        folder "$word" "$word"
    done
    cat >"$T/job" <<'JOB'
exec 7<>"$A/.quorumfs/ctl"
ask() { bash -c 'echo "$1" >"$A/.quorumfs/ctl"; :' ask "$1"; }
ask "create -d /process/short"
echo "create -s /process/file- x" >&7
ask "create -d /parent/dir"
ask "create /group/file"
for word in persistent session fd; do
    echo "create /$word/file" >&7
done
echo "create -e /process/session" >&7
# In a transaction the parent directory need not exist yet.
printf '%s\n' multi "create -d /process/dir" "create -d /process/dir/sub" "create /process/dir/sub/file" commit >&7
sync "$B"
: >"$T/ready"
read -r _ <>"$T/never"
JOB
    in_background setsid bash "$T/job"
    job=$!
    wait_for 10 test -e "$T/ready"
    goes "$B/process/short"
    for name in process/file-0000000001 process/dir parent/dir group/file; do
        prints "$job" owner_of "$B/$name"
        [ "$(znode "$B/$name" owner)" = "$(figure "$A" session)" ]
    done
    prints 0 znode "$B/process/dir/sub" owner
    prints 0 znode "$B/persistent/file" owner
    prints 0 znode "$B/fd/file" owner # no owner, because no open() created this file
    wait_for 2 is_figure "$A" kept_nodes 4
    is_figure "$A" kept_by 1
    # Another host may remove a node; the mount then stops tracking it.
    rm "$B/process/file-0000000001"
    wait_for 2 is_figure "$A" kept_nodes 3
    kill -9 "$job"
    goes {"$B","$A"}/{process/dir,parent/dir,group/file}
    stat "$B"/{persistent/file,session/file,fd/file,process/session}
    wait_for 2 is_figure "$A" kept_nodes 0
    # A node that one transaction creates and removes is not tracked, even with inotify=off, where no event reports the
    # removal.
    OPTIONS="-o inotify=off" mount_tree c 3
    wait_for 5 test -d "$T/c/process"
    printf '%s\n' multi "create /process/x" "delete /process/x" commit >"$T/c/.quorumfs/ctl"
    is_figure "$T/c" kept_nodes 0
}

@test "the mount stops tracking nodes that any host has removed or replaced, and follows renames" {
    folder p process
    start_python <<'PYTHON'
os.chdir(f'{A}/p')
for i in range(40):
    os.mkdir('d')
    os.rmdir('d')
    write('new', str(i))
    os.rename('new', 'current')
    write('f')
    os.unlink('f')
os.mkdir('moved')
os.rename('moved', 'elsewhere')
os.mkdir('foreign')
tell('ready')
time.sleep(1000)
PYTHON
    local program=$!
    wait_for 60 test -e "$T/ready"
    is_figure "$A" kept_nodes 3
    wait_for 5 test -d "$B/p/foreign"
    rmdir "$B/p/foreign"
    wait_for 2 is_figure "$A" kept_nodes 2
    mkdir "$B/own"
    mv -T "$B/own" "$B/p/elsewhere"
    wait_for 2 is_figure "$A" kept_nodes 1
    kill -9 "$program"
    goes "$B/p/current"
    wait_for 2 is_figure "$A" kept_by 0
}

@test "programs on the same host that watch or have cached the name see the mount remove it" {
    folder p parent
    watch "$A" "$T/events" p
    script 'mkdir "$A/p/lock"; echo x >"$A/p/lock/file"; echo y >"$A/p/file"'
    local holder=$!
    stat "$A/p/lock/file" "$A/p/file" >"$T/known"
    kill -9 "$holder"
    goes "$A/p/lock"
    wait_for 5 grep -qx "DELETE,ISDIR p/lock" "$T/events"
    [ ! -e "$A/p/lock/file" ]
    mkdir "$A/p/lock"
}

@test "unpublished writes of a killed process do not bring its file back and cause no error" {
    folder p process
    start_python <<'PYTHON'
os.chdir(f'{A}/p')
for i in range(20):
    os.write(os.open(f'f{i}', O_RDWR | O_CREAT), b'x' * 100000)
os.write(os.open('log', O_WRONLY | O_CREAT | O_APPEND), b'line\n')
tell('ready')
time.sleep(1000)
PYTHON
    local program=$!
    # Another process has one of the files open, and keeps writing after its removal.
    wait_for 10 test -e "$T/ready"
    exec 7>>"$A/p/f0"
    kill -9 "$program"
    goes "$B/p/"{f{0..19},log}
    echo more >&7
    exec 7>&-
    sync "$B"
    lists "$B/p"
    lists "$A/p"
    is_figure "$A" lost_closes 0
    is_figure "$A" unpublished 0
    run -1 grep -E 'level=(error|warn)' "$T/a.log"
}

@test "the nodes of a process that dies while there is no leader are removed after the election" {
    folder p parent
    folder f fd
    script 'mkdir "$A/p/lock"; exec 9>"$A/f/file"'
    local holder=$!
    wait_for 5 test -e "$B/f/file"
    kill_replica 2
    kill_replica 3
    kill -9 "$holder"
    wait_for 5 is_figure "$A" kept_nodes 0 # the mount has noticed the owner's death
    start_replica 2
    start_replica 3
    goes "$B/p/lock"
    goes "$B/f/file"
    is_figure "$A" lost_sessions 0
}

# quorumfs promises the release within the session timeout plus one second. The test allows SLACK seconds instead of
# one, because other tests run at the same time.
@test "the nodes and locks of a killed mount are released within a second after its session timeout, not before" {
    local timeout_us=2000000 slack_us=$((${SLACK:-5} * 1000000)) begin waiter us leaders
    folder p parent
    folder s session
    folder f fd
    : >"$A/locked"
    OPTIONS="-o session_timeout=2" mount_tree c 3
    wait_for 5 test -d "$T/c/f"
    script 'exec 8<>"$T/c/locked"; flock 8
        mkdir "$T/c/p/lock" "$T/c/s/node"; exec 9>"$T/c/f/file"; echo x >"$T/c/p/lock/x"'
    wait_for 5 test -e "$B/p/lock/x"
    in_background flock "$B/locked" bash -c 'echo "$EPOCHREALTIME" >"$T/got"'
    waiter=$!
    leaders=$(cat "$T"/*/log | grep -c role=leader)
    begin=$(microseconds)
    kill_mount c
    goes "$B/p/lock"
    goes "$B/s/node" "$B/f/file"
    us=$(($(microseconds) - begin))
    # A leader with a slow disk transfers its leadership, and the new leader restarts the timeout of every session.
    [ "$(cat "$T"/*/log | grep -c role=leader)" -eq "$leaders" ] || slack_us=$((slack_us + timeout_us))
    # The timeout runs from the last ping, which may have been sent a third of the timeout before the kill.
    [ "$us" -gt $((timeout_us / 2)) ]
    [ "$us" -lt $((timeout_us + slack_us)) ]
    echo "# its nodes were gone $((us / 1000)) ms after the kill" >&3
    wait "$waiter"
    us=$(($(tr -d -c '0-9' <"$T/got") - begin))
    [ "$us" -gt $((timeout_us / 2)) ]
    [ "$us" -lt $((timeout_us + slack_us)) ]
    echo "# its lock was released $((us / 1000)) ms after the kill" >&3
}

@test "session lost: a file with lifetime fd gives EIO, nodes are gone, and new ones can be created at once" {
    folder f fd
    folder p parent
    OPTIONS="-o session_timeout=2" mount_tree c 3
    wait_for 5 test -d "$T/c/p"
    start_python <<'PYTHON'
os.chdir(f'{T}/c')
fd = os.open('f/file', O_RDWR | O_CREAT | O_EXCL)
os.write(fd, b'published')
os.fsync(fd)
reader = os.open('f/file', O_RDONLY)
os.mkdir('p/lock')
tell('ready')
wait_to_be_told('go')
fails(EIO, os.pwrite, fd, b'late', 0)
fails(EIO, os.pread, fd, 1, 0)
fails(EIO, os.fsync, fd)
wait_until(lambda: error_of(os.open, 'f/file', O_RDWR | O_CREAT | O_EXCL) == 0)  # The session is being opened.
wait_until(lambda: error_of(os.mkdir, 'p/lock') == 0)
tell('done')
time.sleep(1000)
PYTHON
    local program=$!
    wait_for 10 test -e "$T/ready"
    wait_for 5 test -d "$B/p/lock"
    fence=$(znode "$B/p/lock" fence)
    kill -STOP "${MOUNT_PIDS[c]}"
    goes "$B/f/file"
    goes "$B/p/lock"
    kill -CONT "${MOUNT_PIDS[c]}"
    : >"$T/go"
    wait_for 20 test -e "$T/done"
    wait_for 5 test -d "$B/p/lock"
    [ "$(znode "$B/p/lock" fence)" -gt "$fence" ]
    is_figure "$T/c" lost_sessions 1
    is_figure "$T/c" lost_nodes 2
    grep -q "at=lifetime event=lost nodes=1" "$T/c.log"
    kill -9 "$program"
    goes "$B/f/file"
    # The program's parent, this shell, is still alive, so its node stays.
    [ -d "$B/p/lock" ]
}

@test "a mount in another pid namespace cannot see its callers, falls back to session, and logs that once" {
    folder p parent
    folder f fd
    mkdir "$T/c"
    in_background unshare -pf --kill-child "$QUORUMFS_BIN/quorumfs" -f -o "log=$T/c.log,session_timeout=600" \
        "$(servers 3)" "$T/c"
    MOUNTS+=(c)
    wait_for 20 is_mounted c
    wait_for 5 test -d "$T/c/f"
    # This caller is in the mount's namespace, but /proc belongs to the host and shows other pids.
    inner=$(cat "/proc/${OTHERS[-1]}/task/${OTHERS[-1]}/children")
    nsenter -t "${inner% }" -p mkdir "$T/c/p/three"
    bash -c 'mkdir "$T/c/p/one" "$T/c/p/two"; exec 9>"$T/c/f/file"; until [ -e "$B/f/file" ]; do sleep 0.01; done'
    goes "$B/f/file" # The lifetime of this file does not depend on identifying a process.
    let_others_go c f
    [ -d "$B/p/one" ]
    [ -d "$B/p/three" ]
    [ "$(znode "$B/p/two" owner)" = "$(figure "$T/c" session)" ]
    [ "$(grep -c "event=foreign_process policy=parent taken_as=session" "$T/c.log")" = 1 ]
    umount "$T/c"
    goes "$B/p/one"
    # The other way round works: the mount sees a caller in a child namespace.
    in_background unshare -pf --kill-child sh -c 'mkdir "$A/p/inner"; : >"$T/ready"; read -r _ <>"$T/never"'
    local outer=$!
    wait_for 10 test -e "$T/ready"
    wait_for 5 test -d "$B/p/inner"
    is_figure "$A" kept_by 1
    kill -9 "$outer"
    goes "$B/p/inner"
}
