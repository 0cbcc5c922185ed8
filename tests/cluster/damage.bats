#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Disks that return other data than was written (docs/internals/consensus.md, "Damaged and old disks"). A replica that
# has lost its vote or entries that it acknowledged must not vote.

load ../lib/cluster

SETTINGS=$SMALL_SEGMENTS

# vote I: prints the term and vote of replica I. Fails if the outer slots of its vote file differ.
vote()
{
    local first second
    first=$(od -An -j 16 -N 16 -t u8 --endian=big "$T/$1/data/log/vote")
    second=$(od -An -j 1552 -N 16 -t u8 --endian=big "$T/$1/data/log/vote")
    matches "$second" "$first" && echo "$first"
}

# lose_groups I COUNT: overwrites the last COUNT groups in the newest segment of replica I with zeros.
lose_groups()
{
    python3 -IS - "$(ls "$T/$1"/data/log/*.log | tail -n 1)" "$2" <<'PYTHON'
import struct, sys
with open(sys.argv[1], 'r+b') as file:
    data = file.read()
    starts = [512]
    while size := struct.unpack('>I', data[starts[-1] + 16:starts[-1] + 20])[0]:
        starts.append(starts[-1] + size)
    first = starts[-1 - int(sys.argv[2])]
    file.seek(first)
    file.write(bytes(starts[-1] - first))
PYTHON
}

# Starts replica I, waits until it is ready to vote, and kills it.
starts_and_ends()
{
    : >"$T/$1/log"
    start_replica "$1"
    wait_for 10 grep -q event=started "$T/$1/log"
    kill_replica "$1"
}

health_says() { { ctl "$1" --timeout 1 status || true; } | grep "^health .*$2"; }

# Starts a single voter, sets /a to `old`, and copies the data folder to $T/copy. Then adds two more voters and sets /a
# to `new`.
grow_to_three()
{
    local i
    start_ensemble 1
    ctl 1 create /a old
    kill_replica 1
    cp -a "$T/1/data" "$T/copy"
    for i in 2 3; do
        new_member "$i"
    done
    configure 1 peer_listen "127.0.0.1:${PEER_PORTS[1]}"
    revive 1
    for i in 2 3; do
        ctl 1 members --wait 20 add "$i" "127.0.0.1:${PEER_PORTS[i]}"
    done
    ctl 1 set /a new
    ctl 2 sync
    ctl 3 sync
}

@test "one bad sector does not lose the vote, and a replica that has lost its vote does not start" {
    start_ensemble 3
    kill_replica "$(leader)"
    leader
    end_replicas
    before=$(vote 2)
    file=$T/2/data/log/vote
    for damage in 'flip_bit "$file" 100' 'flip_bit "$file" 1636' 'truncate -s 512 "$file"'; do
        eval "$damage"
        starts_and_ends 2
        prints "$before" vote 2
    done
    truncate -s 0 "$file"
    truncate -s 1024 "$file"
    fails 1 '*quorumd: *has lost its vote; move the data directory away*' daemon 2
    rm "$file"
    fails 1 '*quorumd: *has lost its vote; move the data directory away*' daemon 2
    # The other replicas rebuild replica 2 from an empty data folder.
    rm -r "$T/2/data"
    revive 1 2 3
}

@test "a single replica that has lost its vote continues" {
    start_ensemble 1
    ctl 1 create /a x
    kill_replica 1
    rm "$T/1/data/log/vote"
    revive 1
    has_logged 1 "level=error .*event=vote_lost .*continues"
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
    end_replicas
    lose_groups 2 2
    start_replica 2
    start_replica 3
    logs 2 "level=error .*event=entries_lost"
    # The write must fail, although 2 s would be enough for an election.
    not ctl 3 --timeout 2 set /a other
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
    lose_groups 1 1
    revive 1
    has_logged 1 "level=error .*event=entries_lost .*continues without the lost entries"
    ctl 1 create /b x
    kill_replica 1
    : >"$T/1/log"
    revive 1
    ! grep "event=entries_lost" "$T/1/log"
}

# Leaves replica 1 stopped, with an old copy of its log that lacks the entries that added two voters. Only the files
# `end` and `vote` are up to date.
grow_and_lose_the_members()
{
    grow_to_three
    end_replicas
    cp "$T/1/data/log/end" "$T/1/data/log/vote" "$T/copy/log"
    rm -r "$T/1/data"
    mv "$T/copy" "$T/1/data"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a replica that has lost the entries that added the other voters does not lead alone" {
    grow_and_lose_the_members
    start_replica 1
    wait_for 10 health_says 1 "member 1 has lost changes"
    not ctl 1 --timeout 1 set /a other
    start_replica 2
    start_replica 3
    wait_for 20 takes_changes 1
    holds /a new 1
    # Replica 1 counts towards the majority again.
    catches_up 1 2
    kill_replica 2
    wait_for 20 ctl 1 --timeout 1 set /a newer
}

@test "a replica that has lost the entries that added the other voters can be made a new ensemble" {
    grow_and_lose_the_members
    daemon 1 --recover-alone --yes
    revive 1
    [ "$(ctl 1 get /a)" = old ]
}

@test "a replica on a copy from before the other voters were added stops when it meets one of them" {
    grow_to_three
    wipe 1
    mv "$T/copy" "$T/1/data"
    start_replica 1
    wait_for 20 has_ended "${PIDS[1]}"
    has_logged 1 "level=error .*event=state_diverged .*older copy"
    fails 1 '*quorumd: *diverged exists*' daemon 1
    wait_for 20 takes_changes 2
    [ "$(ctl 2 get /a)" = new ]
    # If the others are lost for good, the copy can become a new ensemble.
    end_replicas
    daemon 1 --recover-alone --yes
    revive 1
    [ "$(ctl 1 get /a)" = old ]
}

@test "the leader detects a replica on an older copy of its data folder, and no acknowledged change is lost" {
    start_ensemble 3
    find_roles
    ctl 1 create /a old
    ctl "$FOLLOWER" sync
    ctl "$OTHER" sync
    kill_replica "$FOLLOWER"
    cp -a "$T/$FOLLOWER/data" "$T/copy"
    revive "$FOLLOWER"
    kill_replica "$OTHER"
    ctl "$LEADER" set /a new
    wipe "$FOLLOWER"
    mv "$T/copy" "$T/$FOLLOWER/data"
    : >"$T/$FOLLOWER/log"
    start_replica "$FOLLOWER"
    # On a slow machine the leader has already stepped down. Its vote request then reveals the loss, with leader=0.
    logs "$FOLLOWER" "level=error .*event=entries_lost .*leader=($LEADER|0) "
    # The replica catches up and has the lost entries again.
    wait_for 20 serves "$FOLLOWER"
    kill_replica "$LEADER"
    start_replica "$OTHER"
    wait_for 20 takes_changes "$OTHER"
    [ "$(ctl "$OTHER" get /a)" = new ]
}

@test "--check accepts a record of the log's end that is old, zeroed or empty, and leaves it unchanged" {
    start_ensemble 1
    end=$T/1/data/log/end
    cp "$end" "$T/old"
    head -c 512 /dev/zero >"$T/zeros"
    : >"$T/empty"
    ctl 1 create /a new
    end_replicas
    for file in old zeros empty; do
        cp "$T/$file" "$end"
        daemon 1 --check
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
    end_replicas
    for i in 1 2 3; do
        lose_groups "$i" 2
        start_replica "$i"
    done
    not ctl 1 --timeout 2 set /a other
    wait_for 10 health_says 1 "members 1, 2, 3 have lost changes: .*--recover-alone"
    end_replicas
    fails 2 '*lost from log*' daemon 1 --recover-alone
    daemon 1 --recover-alone --yes
    revive 1
    ctl 1 set /a other
}

@test "the survivor of a restored majority stops, keeps its data, and can become the ensemble again" {
    start_ensemble 3
    ctl 1 create /a old
    for i in 1 2; do
        stop_replica "$i"
        cp -a "$T/$i/data" "$T/$i/copy"
    done
    revive 1 2
    ctl 3 set /a new
    kill -STOP "${PIDS[3]}"
    for i in 1 2; do
        wipe "$i"
        mv "$T/$i/copy" "$T/$i/data"
    done
    revive 1 2
    kill -CONT "${PIDS[3]}"
    exits_with 1 3
    has_logged 3 "event=state_diverged .*--recover-alone.*move the data directory away"
    prints old ctl 1 get /a
    ctl 1 set /a other
    end_replicas
    daemon 3 --recover-alone --yes
    revive 3
    prints new ctl 3 get /a
}

@test "with two of three replicas wiped, each replica names the way out" {
    start_ensemble 3
    wipe 1
    wipe 2
    start_replica 1
    start_replica 2
    for i in 1 2 3; do
        wait_for 20 health_says "$i" "members 1, 2 lost their data: .*--recover-alone"
    done
}

@test "a replica that cannot open a file of its log names the way out" {
    start_ensemble 1
    stop_replica 1
    rm "$T/1/data/log/end"
    mkdir "$T/1/data/log/end"
    fails 1 '*end*move the data directory away*' daemon 1
}
