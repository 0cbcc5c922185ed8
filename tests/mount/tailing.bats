# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Real programs read databases and logs while these change, on the writer's host and on another.
load ../lib/mounts

: "${REPLICAS:=1}"

# converse READER_CODE PATH <<SCRIPT: runs the script with Debian's Python. The script's `ask()` makes a second process
# evaluate `answer()` of READER_CODE, and returns the result as text.
converse()
{
    /usr/bin/python3 -P -c "from mounts import *
import subprocess
reader = subprocess.Popen([sys.executable, '-c', 'import os, sys\n' + ARGS[0] + '\nfor _ in sys.stdin: print(answer(), flush=True)', ARGS[1]],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
def ask():
    print(file=reader.stdin, flush=True)
    return reader.stdout.readline().strip()
exec(sys.stdin.read())
reader.stdin.close()
assert reader.wait() == 0" "$@"
}

# bats test_tags=large
@test "a read-only user of LMDB sees each commit, also while the database grows" {
    # LMDB's table of readers is shared memory, so a reader on another host must do without it.
    local host reader='
import functools, lmdb
database = functools.cache(lambda: lmdb.open(sys.argv[1], readonly=True, lock="/a/" in sys.argv[1], map_size=1 << 24))
def answer():
    with database().begin() as transaction:
        return sum(len(value.strip(b"x")) + 1 for _, value in transaction.cursor())'
    for host in a b; do
        converse "$reader" "$T/$host/for-$host" <<'PYTHON'
import lmdb
database = lmdb.open(f'{A}/{os.path.basename(ARGS[1])}', map_size=1 << 24)
for i in range(1, 13):
    with database.begin(write=True) as transaction:
        transaction.put(b'%d' % i, b'x' * 20000)
    sync(B)
    assert ask() == str(i)
PYTHON
    done
}

@test "a user who may only read an SQLite database in WAL mode sees each commit" {
    local host reader='
import functools, sqlite3
os.setgid(65534), os.setuid(65534)
database = functools.cache(lambda: sqlite3.connect(f"file:{sys.argv[1]}?mode=ro", uri=True))
def answer():
    return database().execute("select (select v from a) + (select v from b)").fetchall()[0][0]'
    for host in a b; do
        converse "$reader" "$T/$host/for-$host" <<'PYTHON'
import sqlite3
os.umask(0o022)
database = sqlite3.connect(f'{A}/{os.path.basename(ARGS[1])}', isolation_level=None)
database.executescript('pragma journal_mode=wal; pragma wal_autocheckpoint=5; create table a as select 0 v; create table b as select 0 v')
for i in range(1, 13):
    database.executescript(f'begin; update a set v = {i}; update b set v = {i}; commit')
    sync(B)
    assert ask() == str(2 * i)
PYTHON
    done
}

# rotates OUTPUT...: each output gets every line of $A/log once, although logrotate copies and truncates the log.
rotates()
{
    local output line expected=()
    printf '%s\n' "$A/log {" copytruncate 'rotate 3' 'su root root' '}' >"$T/logrotate.conf"
    for line in "the first line, which is the longest" "the second line" third; do
        echo "$line" >>"$A/log"
        expected+=("$line")
        for output; do
            wait_for 20 has "$output" "${expected[@]}"
        done
        logrotate -f -s "$T/logrotate.state" "$T/logrotate.conf"
    done
}

# bats test_tags=large
@test "busybox tail and GNU tail follow a log through copytruncate" {
    local host
    : >"$A/log"
    sync "$B"
    for host in a b; do
        in_background busybox tail -f "$T/$host/log" >"$T/busybox-$host"
        in_background tail -s 0.1 -f "$T/$host/log" >"$T/gnu-$host" 2>/dev/null
    done
    rotates "$T"/{busybox,gnu}-{a,b}
}

# bats test_tags=large
@test "rsyslog follows a log through copytruncate" {
    local host
    : >"$A/log"
    sync "$B"
    for host in a b; do
        mkdir "$T/work-$host"
        cat >"$T/rsyslog-$host.conf" <<CONFIG
global(workDirectory="$T/work-$host")
module(load="imfile")
input(type="imfile" File="$T/$host/log" Tag="log" reopenOnTruncate="on")
template(name="plain" type="string" string="%msg%\n")
if \$syslogtag == "log" then action(type="omfile" file="$T/out-$host" template="plain")
CONFIG
        in_background rsyslogd -n -i NONE -f "$T/rsyslog-$host.conf"
    done
    rotates "$T"/out-{a,b}
}

@test "other hosts get the lines of a logger that truncates its log and keeps it open" {
    python <<'PYTHON'
write(f'{A}/log', b'old\n')
log = os.open(f'{A}/log', O_WRONLY | O_APPEND | O_TRUNC)
for length, expected in (None, b'line\n'), (0, b'line\n'), (7, b'line\nhaline\n'), (2, b'liline\n'):
    if length is not None:
        os.write(log, b'half')
        os.ftruncate(log, length)
    os.write(log, b'line\n')
    wait_until(lambda: os.stat(f'{B}/log').st_mtime_ns == os.fstat(log).st_mtime_ns)
    assert read(f'{B}/log') == expected
PYTHON
}
