# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Replicas and mounts for the bats files: `load ../lib/ensemble`. Each test gets a folder of its own
# ($T), free ports, and an end of all that it started, also after a failure, by pid.
#
#   setup() { ensemble_setup; }
#   teardown() { ensemble_teardown; }
#   start_ensemble 3;  ctl 1 set /a x;  kill_replica 2;  start_replica 2
#   mount_tree a 1 2 3;  echo x > "$T/a/f"

: "${QUORUMFS_BIN:?run by make check}"

# Debian's programs, which packaging/deps.sh has installed, before others of these names: a wrapper
# that only chooses between versions of python3 takes half a second each time.
PATH=/usr/sbin:/usr/bin:/sbin:/bin:$PATH

# Milliseconds that other tests may take of the processors: added to each time that is promised. On a machine
# that does nothing else: BUSY_MS=0.
# SLOWNESS multiplies this and the time that wait_for waits: run.sh sets it for sanitizers and emulators.
export BUSY_MS="${BUSY_MS:-$((3000 * ${SLOWNESS:-1}))}"

# From which nothing ever comes: to wait on for a moment without a process.
exec {IDLE}<> <(:)

ensemble_setup()
{
    T=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-test.XXXXXX")
    PIDS=()   # pid of replica i at i
    MOUNTS=() # names of mounts
    OTHERS=() # pids of what in_background started
    declare -gA MOUNT_PIDS=() HOLDERS=() # by name: the process that serves it, the one that starts that anew
    COUNT=0
    # What a failed test should show.
    exec 8>"$T/notes"
}

ensemble_teardown()
{
    local i name
    if [ -z "${BATS_TEST_COMPLETED:-}" ]; then
        tail -n 5 "$T"/*/log "$T"/*.log 2>/dev/null || true
    fi
    if [ ${#MOUNTS[@]} -ne 0 ]; then
        umount "${MOUNTS[@]/#/$T/}" 2>/dev/null || umount -l "${MOUNTS[@]/#/$T/}" 2>/dev/null || true
    fi
    for i in "${OTHERS[@]}"; do
        end_process "$i"
    done
    for name in "${!HOLDERS[@]}"; do
        end_process "${HOLDERS[$name]}"
    done
    if [ -z "${SHARED:-}" ]; then
        end_replicas
    else
        return_replicas
    fi
    exec 8>&-
    rm -rf --one-file-system "$T"
}

# has_ended PID: with all its threads, so that its files and ports are free.
has_ended()
{
    local file stat
    for file in "/proc/$1/task/"*/stat; do
        read -r stat 2>/dev/null <"$file" || continue
        [[ ${stat##*) } == [ZX]* ]] || return 1
    done
}

# Asks a process to end, insists after 5 s, takes the status of a child.
end_process()
{
    local pid=$1 tries=0
    kill "$pid" 2>/dev/null || return 0
    kill -CONT "$pid" 2>/dev/null || true
    while kill -0 "$pid" 2>/dev/null && [ $tries -lt 100 ]; do
        tries=$((tries + 1))
        read -r -t 0.05 -u "$IDLE" || true
    done
    kill -9 "$pid" 2>/dev/null || true
    wait "$pid" 2>/dev/null || true
}

# in_background COMMAND...: its number is in $! and it ends with the test.
in_background()
{
    "$@" </dev/null 3>&- 8>&- &
    OTHERS+=($!)
}

# free_ports N [OFFSET...]: N ports that nobody else gets before this test ends, each with those at the offsets
# from it.
free_ports()
{
    "$QUORUMFS_TESTS/cluster/free_ports" "$$" "$@" 3>&- 8>&-
}

# wait_for SECONDS COMMAND...: until the command succeeds, at least ten seconds, as the processors have other
# tests to run; looks less often after a quarter of a second.
wait_for()
{
    local end=$((SECONDS + ($1 > 10 ? $1 : 10) * ${SLOWNESS:-1})) tries=0
    shift
    until "$@" >/dev/null 2>&1; do
        if [ $SECONDS -ge "$end" ]; then
            echo "waited in vain for: $*" >&2
            return 1
        fi
        tries=$((tries + 1))
        read -r -t "0.$((tries < 8 ? 0 : 1))2" -u "$IDLE" || true
    done
}

# ---- replicas ----

# write_configs N: $T/1/conf ... with ports in CLIENT_PORTS and PEER_PORTS (from 1). SETTINGS: more lines; HTTP: an
# address for each, from 1.
write_configs()
{
    local n=$1 i ports
    COUNT=$n
    read -ra ports <<<"$(free_ports $((2 * n)))"
    CLIENT_PORTS=(0 "${ports[@]:0:n}")
    PEER_PORTS=(0 "${ports[@]:n:n}")
    (umask 077 && echo "the key of this test, $RANDOM" >"$T/key")
    for ((i = 1; i <= n; i++)); do
        mkdir -p "$T/$i"
        {
            printf 'id = %d\ndata = %s/%d/data\nlisten = 127.0.0.1:%d\nsocket = %s/%d/sock\n' \
                "$i" "$T" "$i" "${CLIENT_PORTS[i]}" "$T" "$i"
            printf 'key_file = %s/key\n%s\n' "$T" "${SETTINGS:-}"
            printf 'http = %s\n[members]\n' "${HTTP[i]:-none}"
            for ((j = 1; j <= n; j++)); do
                printf '%d = 127.0.0.1:%d\n' "$j" "${PEER_PORTS[j]}"
            done
        } >"$T/$i/conf"
    done
}

start_replica()
{
    local i=$1
    # 3 is the descriptor that bats waits for. PREFIX: a function that says what runs the daemon.
    # shellcheck disable=SC2046
    $(${PREFIX:-true} "$i") "$QUORUMFS_BIN/quorumd" --config "$T/$i/conf" >>"$T/$i/log" 2>&1 </dev/null 3>&- 8>&- &
    PIDS[i]=$!
}

# start_replicas: all that are configured, until they serve.
start_replicas()
{
    local i
    for ((i = 1; i <= COUNT; i++)); do
        start_replica "$i"
    done
    for ((i = 1; i <= COUNT; i++)); do
        wait_for 20 takes_changes "$i"
    done
}

# start_ensemble N: N replicas that serve; REPLICAS: so many instead, where the processor is slow.
start_ensemble()
{
    write_configs "${REPLICAS:-$1}"
    start_replicas
}

# new_member I: waits to be added; its ports are in CLIENT_PORTS and PEER_PORTS.
new_member()
{
    local i=$1 ports
    read -ra ports <<<"$(free_ports 2)"
    CLIENT_PORTS[i]=${ports[0]}
    PEER_PORTS[i]=${ports[1]}
    mkdir -p "$T/$i"
    sed -e "s|^id = .*|id = $i|" -e "s|^data = .*|data = $T/$i/data|" \
        -e "s|^socket = .*|socket = $T/$i/sock|" \
        -e "s|^listen = .*|listen = 127.0.0.1:${ports[0]}|" "$T/1/conf" >"$T/$i/conf"
    echo "$i = 127.0.0.1:${PEER_PORTS[i]}" >>"$T/$i/conf"
    "$QUORUMFS_BIN/quorumd" --join --config "$T/$i/conf" >>"$T/$i/log" 2>&1 </dev/null 3>&- 8>&- &
    PIDS[i]=$!
}

kill_replica()
{
    kill -9 "${PIDS[$1]}"
    # A shared one may be the child of another test.
    wait "${PIDS[$1]}" 2>/dev/null || wait_for 10 has_ended "${PIDS[$1]}"
    unset "PIDS[$1]"
}

# All at once. Nobody needs what they would still do, but faketime removes files when its process ends.
end_replicas()
{
    local i
    if [ -n "${PREFIX:-}" ]; then
        for i in "${PIDS[@]}"; do
            end_process "$i"
        done
    elif [ ${#PIDS[@]} -ne 0 ]; then
        kill -9 "${PIDS[@]}" 2>/dev/null || true
    fi
    for i in "${!PIDS[@]}"; do
        wait "${PIDS[i]}" 2>/dev/null || wait_for 10 has_ended "${PIDS[i]}"
    done
    PIDS=()
}

stop_replica()
{
    kill "${PIDS[$1]}"
    wait "${PIDS[$1]}"
    unset "PIDS[$1]"
}

# ctl I COMMAND...: quorumctl through replica I alone.
ctl()
{
    local i=$1
    shift
    "$QUORUMFS_BIN/quorumctl" --server "unix:$T/$i/sock" "$@"
}

# Waits itself while there is no answer: a second would be too short for the kernel of kernel/debian.sh.
takes_changes() { ctl "$1" --timeout 20 status; }

serves()
{
    ctl "$1" --timeout 1 status
}

# The leader, as replica I sees it; fails while it sees none.
leader_by()
{
    local leader
    leader=$(ctl "$1" --timeout 1 status | awk '$1 == "leader" { print $2 }')
    [[ $leader =~ ^[1-9] ]] && echo "$leader"
}

# The leader, as some running replica sees it, within some seconds.
leader()
{
    local i tries
    for tries in {1..50}; do
        for i in "${!PIDS[@]}"; do
            leader_by "$i" && return 0
        done
        read -r -t 0.1 -u "$IDLE" || true
    done
    return 1
}

# How often some replica became leader, but for the times when one handed over because its disk was
# slow, or had no processor: that is the matter of the machine.
leaderships()
{
    echo $(($(cat "$T"/*/log | grep -c "role=leader") - $(cat "$T"/*/log | grep -cE "event=(disk_slow|stalled) ")))
}

# has_leader_but X: the running ones follow another leader than X.
has_leader_but()
{
    local now
    now=$(leader) && [ "$now" != "$1" ]
}

# All replicas, for --server, beginning with the ones given.
servers()
{
    local i list=""
    for i in "$@"; do
        list="$list,unix:$T/$i/sock"
    done
    for ((i = 1; i <= COUNT; i++)); do
        case " $* " in
        *" $i "*) ;;
        *) list="$list,unix:$T/$i/sock" ;;
        esac
    done
    echo "${list#,}"
}

# ctl_any COMMAND...: through whatever replica answers.
ctl_any()
{
    "$QUORUMFS_BIN/quorumctl" --server "$(servers)" "$@"
}

applied()
{
    ctl "$1" status | awk '/^applied index / { print $3 }'
}

has_applied() { [ "$(applied "$1")" -ge "$2" ]; }

# catches_up I J: I comes to where J is now.
catches_up()
{
    wait_for 20 has_applied "$1" "$(applied "$2")"
}

# fill_folder FOLDER: its file system has no block left. Most of it is taken without writing it.
fill_folder()
{
    fallocate -l "$(($(df -B 1 --output=avail "$1" | tail -n 1) * 9 / 10))" "$1/filler" 2>/dev/null || true
    dd if=/dev/zero of="$1/filler" bs=64K oflag=append conv=notrunc,fsync status=none 2>/dev/null || true
}

# flip_bit FILE [OFFSET]: there, or in the middle of what is written, behind which there are zeros.
flip_bit()
{
    python3 - "$@" <<'PYTHON'
import sys
with open(sys.argv[1], 'r+b') as f:
    at = int(sys.argv[2]) if len(sys.argv) > 2 else len(f.read().rstrip(b'\0')) // 2
    f.seek(at)
    byte = f.read(1)[0]
    f.seek(at)
    f.write(bytes([byte ^ 1]))
PYTHON
}

# ---- mounts ----

# mount_tree NAME I...: at $T/NAME, through these replicas first. OPTIONS: more for quorumfs.
mount_tree()
{
    local name=$1
    shift
    is_mounted "$name" || mkdir -p "$T/$name" # stat of a dead mount fails
    # shellcheck disable=SC2086 # words are wanted
    "$QUORUMFS_BIN/quorumfs" -f ${OPTIONS:-} "$(servers "$@")" "$T/$name" \
        >>"$T/$name.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes "$name" $!
}

# mount_comes NAME PID: this process mounts it.
mount_comes()
{
    MOUNTS+=("$1")
    HOLDERS[$1]=$2
    wait_for 20 is_served "$1"
}

# A dead mount may have been there before, and the program may not have begun.
is_served()
{
    local pid=${HOLDERS[$1]} command=""
    read -r "MOUNT_PIDS[$1]" <"/proc/$pid/task/$pid/children" || true # without an end of line
    read -r command <"/proc/${MOUNT_PIDS[$1]:-none}/comm"
    [ "$command" = quorumfs ] && is_mounted "$1"
}

# kill_mount NAME: as if its host had died.
kill_mount()
{
    kill -9 "${HOLDERS[$1]}" "${MOUNT_PIDS[$1]}"
    wait "${HOLDERS[$1]}" || true
    wait_for 10 has_ended "${MOUNT_PIDS[$1]}"
}

is_mounted()
{
    local mounts
    mapfile -t mounts </proc/mounts
    [[ "${mounts[*]}" == *" $T/$1 fuse.quorumfs "* ]]
}
