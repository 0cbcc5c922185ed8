# shellcheck shell=bash disable=SC2030,SC2031,SC2153
# SPDX-License-Identifier: Apache-2.0
#
# Disks that return other data than was written (docs/consensus.md, "Damaged and old disks"). A replica that has lost
# its vote or entries that it acknowledged must not vote.

load ../lib/ensemble

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

QUORUMD=$QUORUMFS_BIN/quorumd

# vote I: prints the term and vote of replica I; fails if its two slots differ.
vote()
{
    python3 - "$T/$1/data/log/vote" <<'PYTHON'
import struct, sys
data = open(sys.argv[1], 'rb').read()
slots = [struct.unpack('>QQ', data[at + 16:at + 32]) for at in (0, 512)]
assert slots[0] == slots[1], slots
print(*slots[0])
PYTHON
}

# groups I [N]: prints the number of groups in the newest segment of replica I. With N, zeroes all but the first N.
groups()
{
    python3 - "$(ls "$T/$1"/data/log/*.log | tail -n 1)" "${2:-}" <<'PYTHON'
import struct, sys
with open(sys.argv[1], 'r+b') as file:
    data = file.read()
    starts = [512]
    while size := struct.unpack('>I', data[starts[-1] + 16:starts[-1] + 20])[0]:
        starts.append(starts[-1] + size)
    if sys.argv[2]:
        file.seek(starts[int(sys.argv[2])])
        file.write(bytes(starts[-1] - starts[int(sys.argv[2])]))
    print(len(starts) - 1)
PYTHON
}

# Ends all replicas as a power failure would.
kill_all()
{
    local i
    for i in "${!PIDS[@]}"; do
        kill_replica "$i"
    done
}

# Starts replica I, waits until it is ready to vote, and kills it.
starts_and_ends()
{
    : >"$T/$1/log"
    start_replica "$1"
    wait_for 10 grep -q event=started "$T/$1/log"
    kill_replica "$1"
}

# refused I WORDS: replica I fails to start with a message that contains WORDS.
refused()
{
    local status=0
    timeout 20 "$QUORUMD" --config "$T/$1/conf" >"$T/said" 2>&1 </dev/null 3>&- 8>&- || status=$?
    cat "$T/said"
    [ "$status" -eq 1 ] && grep -q "^quorumd: .*$2" "$T/said"
}

health_says() { { ctl "$1" --timeout 1 status || true; } | grep "^health .*$2"; }

# Starts the single voter 1 again and adds two more; all three have /a = new.
grow_to_three()
{
    local i
    for i in 2 3; do
        new_member "$i"
    done
    sed -i "1i peer_listen = 127.0.0.1:${PEER_PORTS[1]}" "$T/1/conf"
    start_replica 1
    wait_for 20 takes_changes 1
    for i in 2 3; do
        ctl 1 members --wait 20 add "$i" "127.0.0.1:${PEER_PORTS[i]}"
    done
    ctl 1 set /a new
    ctl 2 sync
    ctl 3 sync
}

@test "one bad sector does not lose the vote, and a replica that has lost its vote does not start" {
    start_ensemble 3
    local i before
    kill_replica "$(leader)"
    leader
    kill_all
    before=$(vote 2)
    flip_bit "$T/2/data/log/vote" 100
    starts_and_ends 2
    [ "$(vote 2)" = "$before" ]
    flip_bit "$T/2/data/log/vote" 612
    starts_and_ends 2
    [ "$(vote 2)" = "$before" ]
    truncate -s 512 "$T/2/data/log/vote"
    starts_and_ends 2
    [ "$(vote 2)" = "$before" ]
    truncate -s 0 "$T/2/data/log/vote"
    truncate -s 1024 "$T/2/data/log/vote"
    refused 2 "has lost its vote; move the data folder away"
    rm "$T/2/data/log/vote"
    refused 2 "has lost its vote; move the data folder away"
    # The others rebuild it.
    rm -r "$T/2/data"
    start_replica 1
    start_replica 2
    start_replica 3
    wait_for 20 serves 2
}

@test "a single replica that has lost its vote continues" {
    start_ensemble 1
    ctl 1 create /a x
    kill_replica 1
    rm "$T/1/data/log/vote"
    start_replica 1
    wait_for 20 serves 1
    grep "level=error .*event=vote_lost .*continues" "$T/1/log"
    [ "$(ctl 1 get /a)" = x ]
    ctl 1 set /a y
}

@test "zeros at the end of a log: no leader is elected until a replica with the lost entries returns" {
    start_ensemble 3
    ctl 1 create /a old
    ctl 3 sync
    kill_replica 3
    leader
    ctl 1 set /a new
    kill_all
    groups 2 $(($(groups 2) - 2))
    start_replica 2
    start_replica 3
    wait_for 10 grep -q "level=error .*event=entries_lost" "$T/2/log"
    # The write must fail, although 2 s would be enough for an election.
    ctl 3 --timeout 2 set /a other && return 1
    wait_for 10 health_says 2 "no leader: member 2 has lost changes: start member 1;"
    wait_for 10 health_says 3 "no leader: member 2 has lost changes: start member 1;"
    start_replica 1
    wait_for 20 takes_changes 3
    [ "$(ctl 3 get /a)" = new ]
    ctl 2 set /a newer
    # Replica 2 counts towards the majority again.
    catches_up 2 1
    kill_replica 1
    wait_for 20 ctl 2 --timeout 1 set /a newest
}

@test "a single replica continues without the entries that its disk has lost, and says so" {
    start_ensemble 1
    ctl 1 create /a old
    ctl 1 set /a new
    kill_replica 1
    groups 1 $(($(groups 1) - 1))
    start_replica 1
    wait_for 20 serves 1
    grep "level=error .*event=entries_lost .*continues without the lost entries" "$T/1/log"
    ctl 1 create /b x
    kill_replica 1
    : >"$T/1/log"
    start_replica 1
    wait_for 20 serves 1
    ! grep "event=entries_lost" "$T/1/log"
}

# Leaves replica 1 stopped, with a log that has lost the entries that added two voters. Only `end` and `vote` are new.
grow_and_lose_the_members()
{
    start_ensemble 1
    ctl 1 create /a old
    kill_replica 1
    cp -a "$T/1/data" "$T/copy"
    grow_to_three
    kill_all
    cp "$T/1/data/log/end" "$T/1/data/log/vote" "$T/copy/log"
    rm -r "$T/1/data"
    mv "$T/copy" "$T/1/data"
}

@test "a replica that has lost the entries that added the other voters does not lead alone" {
    grow_and_lose_the_members
    start_replica 1
    wait_for 10 health_says 1 "member 1 has lost changes"
    ctl 1 --timeout 1 set /a other && return 1
    start_replica 2
    start_replica 3
    wait_for 20 takes_changes 1
    ctl 1 sync
    [ "$(ctl 1 get /a)" = new ]
    # Replica 1 counts towards the majority again.
    catches_up 1 2
    kill_replica 2
    wait_for 20 ctl 1 --timeout 1 set /a newer
}

@test "a replica that has lost the entries that added the other voters can be made a new ensemble" {
    grow_and_lose_the_members
    "$QUORUMD" --config "$T/1/conf" --recover-alone --yes
    start_replica 1
    wait_for 20 takes_changes 1
    [ "$(ctl 1 get /a)" = old ]
}

@test "a replica on a copy from before the other voters were added stops when it meets one of them" {
    start_ensemble 1
    ctl 1 create /a old
    kill_replica 1
    cp -a "$T/1/data" "$T/copy"
    grow_to_three
    kill_replica 1
    rm -r "$T/1/data"
    mv "$T/copy" "$T/1/data"
    start_replica 1
    wait_for 20 has_ended "${PIDS[1]}"
    grep "level=error .*event=state_diverged .*older copy" "$T/1/log"
    refused 1 "diverged exists"
    wait_for 20 takes_changes 2
    [ "$(ctl 2 get /a)" = new ]
    # If the others are lost for good, the copy can become a new ensemble.
    end_replicas
    "$QUORUMD" --config "$T/1/conf" --recover-alone --yes
    start_replica 1
    wait_for 20 takes_changes 1
    [ "$(ctl 1 get /a)" = old ]
}

@test "the leader detects a replica on an older copy of its data folder, and no acknowledged change is lost" {
    start_ensemble 3
    local leader other behind
    leader=$(leader)
    other=$((leader % 3 + 1))
    behind=$((other % 3 + 1))
    ctl 1 create /a old
    ctl "$other" sync
    ctl "$behind" sync
    kill_replica "$other"
    cp -a "$T/$other/data" "$T/copy"
    start_replica "$other"
    wait_for 20 serves "$other"
    kill_replica "$behind"
    ctl "$leader" set /a new
    kill_replica "$other"
    rm -r "$T/$other/data"
    mv "$T/copy" "$T/$other/data"
    : >"$T/$other/log"
    start_replica "$other"
    # On a slow machine the leader has stepped down meanwhile, and its vote request reveals the loss.
    wait_for 20 grep -qE "level=error .*event=entries_lost .*leader=($leader|0) " "$T/$other/log"
    # The replica catches up and has the lost entries again.
    wait_for 20 serves "$other"
    kill_replica "$leader"
    start_replica "$behind"
    wait_for 20 takes_changes "$behind"
    [ "$(ctl "$behind" get /a)" = new ]
}

@test "--check accepts a record of the log's end that is old, zeroed or empty, and leaves it unchanged" {
    start_ensemble 1
    local end=$T/1/data/log/end file
    cp "$end" "$T/old"
    head -c 512 /dev/zero >"$T/zeros"
    : >"$T/empty"
    ctl 1 create /a new
    kill_all
    for file in old zeros empty; do
        cp "$T/$file" "$end"
        "$QUORUMD" --config "$T/1/conf" --check
        cmp "$T/$file" "$end"
    done
}

@test "if all logs have lost the same entries, one replica can be made a new ensemble" {
    start_ensemble 3
    ctl 1 create /a old
    ctl 2 sync
    ctl 3 sync
    ctl 1 set /a new
    ctl 2 sync
    ctl 3 sync
    kill_all
    local i
    for i in 1 2 3; do
        groups "$i" $(($(groups "$i") - 2))
        start_replica "$i"
    done
    ctl 1 --timeout 2 set /a other && return 1
    wait_for 10 health_says 1 "members 1, 2, 3 have lost changes: .*--recover-alone"
    kill_all
    run "$QUORUMD" --config "$T/1/conf" --recover-alone
    echo "$output"
    [ "$status" -eq 2 ]
    [[ $output == *"lost from log"* ]]
    "$QUORUMD" --config "$T/1/conf" --recover-alone --yes
    start_replica 1
    wait_for 20 serves 1
    ctl 1 set /a other
}
