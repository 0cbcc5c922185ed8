# shellcheck shell=bats disable=SC2016
# SPDX-License-Identifier: Apache-2.0
#
# Whose a `mkdir` lock is, who wins it, and what its next holder reads (docs/reference/locks.md, "The job of a mkdir lock").

load ../lib/mounts

: "${REPLICAS:=1}"

UUTILS=/usr/lib/cargo/bin/coreutils/mkdir

setup()
{
    mounts_setup
    mkdir "$A/locks"
    set_znode "$A/locks" lifetime lock
    sync "$B"
    mkfifo "$T/end"
}

# start_job LINE: runs the line as cron would, and goes on when it has succeeded. The job then waits; $! is its group.
start_job()
{
    rm -f "$T/began"
    in_background setsid bash -c "$1"' && : >"$T/began" && read -r _ <"$T/end"; exit'
    wait_for 20 test -e "$T/began"
}

# is_taken NAME: another job of this host has looked, which makes the mount judge the lock, and the other host sees it.
is_taken()
{
    fails_with exists setsid -w mkdir "$A/locks/$1"
    sync "$B"
    fails_with busy setsid -w mv "$B/locks/$1" "$B/locks/aside"
}

@test "the lock of a short program with a group of its own stays, and any process of its host removes it" {
    local form
    for form in 'ln -s target' 'sh -c "set -C; : >\$0"' 'python3 -Sc "import os, sys; os.mkdir(sys.argv[1])"'; do
        setsid -w sh -c "timeout 10 $form \$A/locks/l; exit"
        is_taken l
        setsid -w rm -r "$A/locks/l"
    done
}

# bats test_tags=large
@test "the lock of a program that works for longer, of a subshell, or of a session's leader ends with it" {
    timeout 60 python3 -Sc 'import os, sys, time; os.mkdir(sys.argv[1]); time.sleep(2.5); os.abort()' "$A/locks/long" || true
    timeout 60 sh -c '(set -C; : >"$0"); exit' "$A/locks/subshell"
    setsid -w python3 -Sc 'import os, sys; os.mkdir(sys.argv[1])' "$A/locks/leader"
    wait_for 20 lists "$A/locks"
}

@test "mkdir behind a wrapper locks for the calling script, whatever its options" {
    local form
    for form in 'timeout 10 mkdir -m u=rwx,go=' 'setsid -w mkdir --mode u=rwx -v' 'timeout 10 setsid -w mkdir "$T/other"'; do
        start_job "$form \$A/locks/l"
        is_taken l
        fails_with busy setsid -w rmdir "$A/locks/l"
        kill -9 -- -$!
        wait_for 20 lists "$A/locks"
    done
}

# bats test_tags=large
@test "a loop under timeout, xargs, and ln in a session of its own lock for the calling script" {
    local form
    for form in "timeout 60 sh -c 'until mkdir \$A/locks/l; do sleep 1; done'" 'echo $A/locks/l | timeout 60 xargs mkdir' \
        'setsid -w ln -s x $A/locks/l'; do
        start_job "$form"
        is_taken l
        fails_with busy setsid -w rm -d "$A/locks/l"
        kill -9 -- -$!
        wait_for 20 lists "$A/locks"
    done
}

# bats test_tags=large
@test "the lock of a shell that works under it, or that leads a session, ends with that shell" {
    timeout 60 sh -c 'until mkdir "$0"; do sleep 1; done; ls "$0"' "$A/locks/works"
    setsid -w sh -c 'mkdir "$0" && echo done' "$A/locks/cron"
    setsid -w sh -c 'ln -s x "$0"; exit' "$A/locks/link"
    wait_for 20 lists "$A/locks"
}

@test "a lock that is typed at a prompt stays until it is removed" {
    python <<'PYTHON'
import pty
shell, terminal = pty.fork()
if shell == 0:
    os.execvpe('bash', ['bash', '--norc', '-i'], {**os.environ, 'HISTFILE': ''})
os.write(terminal, b'cd $A/locks; mkdir 1 && setsid -w mkdir 2 && ln -s x 3 && set -C && : >4 && touch 1/pid && : >$T/typed\n')
wait_until(lambda: os.path.exists(f'{T}/typed'))
kill(shell)
PYTHON
    for name in 1 2 3 4; do
        is_taken "$name"
    done
    setsid -w rm -r "$A"/locks/*
    lists "$A/locks"
}

@test "the next holder reads a file that is still open, and watchers get CLOSE_WRITE only at its close" {
    local release
    mkdir "$A/data"
    echo old >"$A/data/state"
    sync "$B"
    for release in 'mkdir l; rmdir l' 'ln -s x locks/l; rm locks/l' '(set -C; : >locks/l); rm locks/l'; do
        watch "$B/data" "$T/events" -e close_write,create .
        local watcher=$!
        start_job "cd \$A; ${release%;*}; exec 3>data/state; echo '$release' >&3; ${release##*;}"
        touch "$A/data/mark"
        wait_for 20 grep mark "$T/events"
        has "$B/data/state" "$release"
        run -1 grep state "$T/events"
        echo >"$T/end"
        wait_for 20 grep 'CLOSE_WRITE.*state' "$T/events"
        kill "$watcher"
        rm "$A/data/mark"
    done
}

# bats test_tags=large
@test "a small new file of O_EXCL is published while it is open, without CLOSE_WRITE" {
    watch "$B" "$T/events" -e close_write,create .
    python <<'PYTHON'
files = {name: os.open(f'{A}/{name}', O_WRONLY | O_CREAT | flags) for name, flags in [('large', O_EXCL), ('plain', 0), ('lock', O_EXCL)]}
for name, fd in files.items():
    os.write(fd, b'x' * (257 if name == 'large' else 256))
wait_until(lambda: synced(B, 'lock') == b'x' * 256, seconds=PATIENCE / 4)
assert synced(B, 'large') == synced(B, 'plain') == b''
os.mkdir(f'{A}/mark')
wait_until(lambda: b'mark' in read(f'{T}/events'))
assert b'CLOSE_WRITE' not in read(f'{T}/events')
os.close(files['lock'])
wait_until(lambda: b'CLOSE_WRITE,CLOSE ./lock' in read(f'{T}/events'))
PYTHON
}

# race COMMAND PATH PATH: prints the number of winners. The replica stands still until both have looked for the name.
race()
{
    python "$@" <<'PYTHON'
import subprocess
for path in ARGS[1:]:
    assert not os.path.exists(path)
signal_replicas('STOP')
jobs = [subprocess.Popen(['sh', '-c', f'{ARGS[0]} {path}; echo $?; read -r _'], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                         start_new_session=True) for path in ARGS[1:]]
time.sleep(0.4)  # duration: both reach their mkdir(2)
signal_replicas('CONT')
print(sum(job.stdout.readline() == b'0\n' for job in jobs))
for job in jobs:
    job.communicate()
PYTHON
}

# bats test_tags=large
@test "the mkdir of uutils has one winner on one host or two, and with -p no loser" {
    local dir
    for dir in . locks; do
        prints 1 race "$UUTILS" "$A/$dir/near" "$A/$dir/near"
        prints 1 race "$UUTILS -m 700" "$A/$dir/far" "$B/$dir/far"
    done
    prints 2 race "$UUTILS -p" "$A/near-p" "$A/near-p"
    prints 2 race "$UUTILS --parents" "$A/far-p" "$B/far-p"
}

# bats test_tags=large
@test "each mkdir still sees the new directories on its way, and its own" {
    local program
    for program in "$UUTILS" mkdir; do
        "$program" -m 2750 "$A/d" "$A/d/d"
        "$program" -m 2750 "$A/d/d/d"
        fails_with exists "$program" "$A/d/d" "$A/d/d/e"
        prints '2750 2750' eval 'stat -c %a "$A/d" "$A/d/d/d" | xargs'
        rmdir "$A"/d/d/{d,e} "$A/d/d" "$A/d"
    done
}
