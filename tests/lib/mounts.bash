# shellcheck shell=bash disable=SC2119,SC2120
# SPDX-License-Identifier: Apache-2.0
#
# One tree on two hosts: `load ../lib/mounts` in place of shared.bash. Each test finds an empty tree, mounted at $A and
# $B through the first two replicas. A file that needs more has a setup() that calls mounts_setup first.
#
# Every replica costs processor time. A file that kills none sets `: "${REPLICAS:=2}"`, or 1 if it makes no difference
# that a change travels between replicas. A file whose tests start their own replicas calls `own_replicas`.

load ../lib/shared

export PYTHONPATH=$BATS_TEST_DIRNAME/../lib PYTHONDONTWRITEBYTECODE=1

# Lets other users reach the mounts, and tells scripts where they are.
export_folders()
{
    export T A=$T/a B=$T/b
    chmod 755 "$T"
}

# Mounts $A through the first replica, and $B through the second if there is one.
mount_both()
{
    local replicas=("${!PIDS[@]}")
    mount_tree a
    mount_tree b "${replicas[@]:1}"
}

mounts_setup()
{
    join_replicas
    export_folders
    mount_both
}

setup_file()
{
    needs_fuse
    share_ensemble 3
}

setup() { mounts_setup; }

# Under tests/kernel/debian.sh, SHARED is already set and one replica serves all files, so a file starts none.
if [ -n "${SHARED:-}" ]; then
    setup_file() { :; }
    teardown_file() { :; }
fi

# own_replicas: no replicas or mounts are started for the tests of this file, which start their own.
# shellcheck disable=SC2317 # bats calls them
own_replicas()
{
    setup_file() { needs_fuse; }
    teardown_file() { :; }
    setup() { ensemble_setup && export_folders; }
}

# mount_with NAME ARGUMENT...: mounts at $T/NAME with these arguments, and $SHORT_SESSION. PROGRAM replaces quorumfs.
mount_with()
{
    is_mounted "$1" || mkdir -p "$T/$1" # stat of a dead mount fails
    "${PROGRAM:-$QUORUMFS_BIN/quorumfs}" -f -o "$SHORT_SESSION" "${@:2}" "$T/$1" >>"$T/$1.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes "$1" $!
}

# mount_with_key NAME OPTION...: adds a key with these options, and mounts at $T/NAME with it.
mount_with_key()
{
    ctl 1 key add "$@" >"$T/$1.key"
    mount_with "$1" -o "key=$T/$1.key" "127.0.0.1:${CLIENT_PORTS[1]}"
}

# mount_other NAME ARGUMENT...: runs mount(8) for $T/NAME. The teardown unmounts it before the earlier mounts.
mount_other()
{
    needs_namespaces
    [[ $* != *'-o loop'* ]] || needs_loop_device
    mkdir -p "$T/$1"
    mount "${@:2}" "$T/$1"
    MOUNTS=("$1" "${MOUNTS[@]}")
}

# mount_of NUMBER: prints $A for an even number and $B for an odd one.
mount_of() { if (($1 % 2)); then echo "$B"; else echo "$A"; fi; }

# Kills the leader, waits for the next one, and restarts the old one.
change_leader()
{
    local old
    old=$(leader)
    kill_replica "$old"
    wait_for 10 has_leader_but "$old"
    start_replica "$old"
    wait_for 20 serves "$old"
}

# commit LINE...: runs these lines as one transaction of $A/.quorumfs/ctl.
commit()
{
    printf '%s\n' multi "$@" commit >"$T/lines"
    cat "$T/lines" >"$A/.quorumfs/ctl" # cat sends up to 128 KiB in one write.
}

# ---- programs ----

# as USER COMMAND...: runs the command as this user, without other groups.
as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }

# python ARGUMENT... <<SCRIPT: runs the script with all names of mounts.py, after the Python code in PRELUDE. Without -S
# a start takes twice as long, and without -P imports would search the working directory, which may be a mount.
python()
{
    REPLICA_PIDS="${PIDS[*]}" python3 -SP -c "from mounts import *"$'\n'"${PRELUDE:-}"$'\nexec(sys.stdin.read())' "$@"
}

# start_python ARGUMENT... <<SCRIPT: like `python`, but in the background and without PRELUDE; $! is its pid.
start_python()
{
    REPLICA_PIDS="${PIDS[*]}" in_background python3 -SP -c "from mounts import *"$'\n'"$(</dev/stdin)" "$@"
}

# run_script FILE ARGUMENT...: runs a Python file that lies beside the bats file.
run_script() { python3 -S "$BATS_TEST_DIRNAME/$1" "${@:2}"; }

# wait_all PID...: each of these processes succeeds. `wait` itself reports only the last one.
wait_all()
{
    local pid
    for pid; do
        wait "$pid"
    done
}

# watch DIRECTORY OUTPUT ARGUMENT...: starts inotifywait in the directory and waits until it watches; $! is its pid.
# Each event becomes a line `EVENT PATH`.
watch()
{
    : >"$2.err"
    in_background env -C "$1" inotifywait -m --format '%e %w%f' "${@:3}" >"$2" 2>>"$2.err"
    wait_for 10 contains "$2.err" 'Watches established'
}

# rewrite SIZE SIZE FUNCTION...: lets each function rewrite $A/f at least REWRITES times, and checks that a reader on $B
# always sees a complete content. The two contents have the given sizes; one consists of `a`, the other of `b`. Each
# function is called with the path of a file that holds the next content, and with the number of the round.
rewrite()
{
    local function round reader
    head -c "$1" /dev/zero | tr '\0' a >"$T/content0"
    head -c "$2" /dev/zero | tr '\0' b >"$T/content1"
    cp "$T/content0" "$A/f"
    sync "$B"
    start_python <<'PYTHON'
contents, changes, last = [read(f'{T}/content{i}') for i in (0, 1)], 0, None
while not os.path.exists(f'{T}/done'):
    data = read(f'{B}/f')
    assert data in contents, (len(data), data[:20], data[-20:])
    changes, last = changes + (data != last), data
    if changes >= 6 and not os.path.exists(f'{T}/seen'):
        changes = 0
        tell('seen')
    time.sleep(0.0005 + len(data) / 2e8)  # pace
PYTHON
    reader=$!
    for function in "${@:3}"; do
        rm -f "$T/seen"
        round=0
        until [ "$round" -ge "${REWRITES:=6}" ] && [ -e "$T/seen" ]; do
            [ "$round" -lt $((50 * REWRITES)) ] # Otherwise the reader has failed, or sees hardly any change.
            "$function" "$T/content1" $((++round))
            "$function" "$T/content0" $((++round))
        done
    done
    : >"$T/done"
    wait "$reader"
}

# ---- values ----

# znode FILE NAME: prints the attribute user.znode.NAME.
znode() { getfattr --absolute-names --only-values -n "user.znode.$2" "$1"; }

# set_znode FILE NAME VALUE
set_znode() { setfattr -n "user.znode.$2" -v "$3" "$1"; }

# read_figure MOUNT NAME: sets REPLY to this value of the mount's status.
read_figure()
{
    local line status
    mapfile -t status <"$1/.quorumfs/status" || return 1
    for line in "${status[@]}"; do
        REPLY=${line#"$2 "}
        [ "$REPLY" = "$line" ] || return 0
    done
    return 1
}

# figure MOUNT NAME: prints that value.
figure() { read_figure "$@" && echo "$REPLY"; }

# attributes DIRECTORY: prints the attributes that `cp -a` preserves, for each file below it.
attributes() { find "$1" -printf '%P|%y|%m|%U:%G|%T@|%l\n' | sort; }

# ---- expectations: each says why it fails, and can be given to wait_for ----

# equals FOUND WANTED
equals()
{
    [ "$1" = "$2" ] && return 0
    printf 'found:  %s\nwanted: %s\n' "$1" "$2" >&2
    return 1
}

# prints TEXT COMMAND...: the command succeeds and prints this text.
prints()
{
    local found
    found=$("${@:2}") && equals "$found" "$1"
}

# fails_with TEXT COMMAND...: the command fails, and its output contains the text.
fails_with()
{
    local found
    ! found=$(LC_ALL=C "${@:2}" 2>&1) && [[ $found == *"$1"* ]] && return 0
    echo "${*:2}: wanted a failure with '$1', found '$found'" >&2
    return 1
}

# has FILE LINE...: the file consists of these lines.
has()
{
    local IFS=$'\n' found
    mapfile -t found <"$1" && equals "${found[*]}" "${*:2}"
}

# contains FILE TEXT
contains()
{
    local found
    mapfile found <"$1" && [[ ${found[*]} == *"$2"* ]]
}

# has_lines FILE COUNT: the file has at least this many lines.
has_lines()
{
    local found
    mapfile found <"$1" && [ ${#found[@]} -ge "$2" ]
}

# lists DIRECTORY NAME...: the directory has exactly these names.
lists()
{
    local IFS=$'\n'
    prints "${*:2}" ls -A "$1"
}

# is_figure MOUNT NAME VALUE
is_figure() { read_figure "$1" "$2" && equals "$REPLY" "$3"; }

# is_blocked PID: the process waits in a system call for the answer of a mount.
is_blocked() { grep -qE 'fuse|request_wait_answer' "/proc/$1/wchan"; }

# is_locked [-s] FILE: a new process cannot get the lock now.
is_locked() { ! flock -n "$@" true; }

# has_watch PID: the process or a child of it holds an inotify watch.
has_watch()
{
    local pid
    for pid in "$1" $(cat "/proc/$1/task/$1/children"); do
        grep -qs '^inotify wd:' "/proc/$pid/fdinfo/"* && return 0
    done
    return 1
}
