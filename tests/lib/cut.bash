# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# A mount that a test can cut off, and a program that holds its locks: `load ../lib/cut` after ../lib/ensemble.

declare -gA CUTS

# mount_for_cut NAME [OPTIONS]: mounts at $T/NAME through replica 1 alone, with a short session.
mount_for_cut()
{
    in_background python3 -BS "$BATS_TEST_DIRNAME/../lib/cut.py" "$T/$1.sock" "$T/1/sock"
    CUTS[$1]=$!
    wait_for 20 test -S "$T/$1.sock"
    mkdir -p "$T/$1"
    in_background "$QUORUMFS_BIN/quorumfs" -f -o "session_timeout=5,name=$1${2:+,$2}" "unix:$T/$1.sock" "$T/$1" 2>>"$T/$1.log"
    mount_comes "$1" $!
}

cut_off() { kill -STOP "${CUTS[$1]}"; }
mend() { kill -CONT "${CUTS[$1]}"; }

# hold FILE...: starts a program that is no job, and waits until it has an flock and an fcntl lock on each file.
hold()
{
    rm -f "$T/holds"
    in_background python3 -IS -c 'import fcntl, os, signal, sys
for path in sys.argv[2:]:
    fd = os.open(path, os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.lockf(fd, fcntl.LOCK_EX)
open(sys.argv[1], "w").close()
signal.pause()' "$T/holds" "$@"
    wait_for 20 test -e "$T/holds"
}

# locks_are PATH held|lapsed|free [I]: replica I, or the first, lists the node's locks like that.
locks_are()
{
    local -A wanted=([held]='[null]' [lapsed]='[true]' [free]='[]')
    [ "$(ctl "${3:-1}" --json locks "$1" | jq -c '[.locks[].lapsed] | unique')" = "${wanted[$2]}" ]
}

# lapses NAME PATH: cuts the mount off, and waits until its locks on the node have lapsed.
lapses()
{
    cut_off "$1"
    wait_for 30 locks_are "$2" lapsed
}

# returns NAME PATH: mends the cut, and waits until the mount has its locks again.
returns()
{
    mend "$1"
    wait_for 30 locks_are "$2" held
    ! grep event=session_expired "$T/$1.log"
}

# is_refused NAME: mends the cut, and waits until the mount hears that its session has ended.
is_refused()
{
    mend "$1"
    wait_for 30 grep event=session_expired "$T/$1.log"
}
