#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The health of an ensemble (docs/operations.md, "Health"): quorumctl, the page's data, the metrics and the log agree.

bats_require_minimum_version 1.5.0
load ../lib/ensemble
load ../lib/clock

setup()
{
    ensemble_setup
    read -ra HTTP <<<"x $(free_ports 3 | sed 's/[0-9]*/127.0.0.1:&/g')"
    write_configs 3
}

teardown()
{
    local disk
    for disk in "$T"/disk?; do
        fsfreeze --unfreeze "$disk" 2>/dev/null || true
        umount -l "$disk" 2>/dev/null || true
    done
    ensemble_teardown
}

get() { curl -s -m 10 "http://${HTTP[$1]}$2"; }

# shows I FILTER: the jq filter is true for the status of replica I.
shows() { { ctl "$1" --timeout 1 --json status || true; } | jq -e "$2"; }

# says I STATE PATTERN: all sources of replica I have this state, and their summary matches.
says()
{
    local verdict=".health | .state == \"$2\" and (.summary | test(\"$3\"))"
    wait_for 30 shows "$1" "$verdict" || { get "$1" /status | jq .health && false; }
    wait_for 10 eval "get $1 /status | jq -e '$verdict'"
    wait_for 10 eval "get $1 /metrics | grep -Fx 'quorumfs_health{state=\"$2\"} 1'"
    wait_for 10 eval "ctl $1 --timeout 1 status | grep -E '^health +$3'"
}

has_metric() { get "$1" /metrics | grep -E "^quorumfs_$2\$"; }
logs() { wait_for 10 grep -E "$2" "$T/$1/log"; }

on_small_disk()
{
    mkdir "$T/disk$1"
    truncate -s 256M "$T/image$1"
    mkfs.ext4 -q -m 0 "$T/image$1"
    mount -o loop "$T/image$1" "$T/disk$1" || skip "no loop device can be mounted here"
    sed -i "s|^data = .*|data = $T/disk$1/data|" "$T/$1/conf"
}

# leave I MIB: fills the disk of replica I until MIB are free.
leave() { fallocate -l $(($(df -B 1 --output=avail "$T/disk$1" | tail -n 1) - $2 * 1048576)) "$T/disk$1/filler$2"; }

@test "every replica shows the figures of all members; a lost member is a risk, a lost majority stops changes" {
    local i version
    version=$("$QUORUMFS_BIN/quorumd" --version)
    start_replicas
    for i in 1 2 3; do
        wait_for 10 shows "$i" "[.members[] | select(.is_up and .version == \"${version#* }\" and .lag == 0 and
            .disk_free_bytes > 0 and .disk_bytes >= .disk_free_bytes and (.clock_ahead_ms | fabs) < 1000)] | length == 3"
    done
    says 2 works 'works$'
    shows 2 '.health.spare_voters == 1'
    for i in 'up{member="3"} 1' 'disk_free_bytes{member="3"} [0-9]+' 'lag_entries{member="3"} 0' \
        'clock_ahead_seconds{member="3"} -?[0-9.]+' 'info{member="3",version="0.*"} 1'; do
        has_metric 2 "member_${i/\{/\\\{}"
    done
    kill_replica 1
    says 2 at_risk 'at risk: member 1 has been unreachable since ..:.. UTC .connection refused.: one more failure stops all changes$'
    shows 2 '.members[0] | .is_up == false and .version == null and now - .unreachable_since_s < 60'
    has_metric 2 'member_risk\{member="1",reason="unreachable"\} 1'
    get 2 /metrics | promtool check metrics
    ctl 2 status
    [ "$(get 2 /ready)" = ok ]
    logs 2 'level=warn .*event=health state=at_risk .*member 1 has been unreachable'
    kill_replica 3
    says 2 no_changes 'no changes: there is no leader: no majority.*member 1 has been unreachable.*member 3 has been unreachable'
    run -1 ctl 2 status
    start_replica 1
    start_replica 3
    says 2 works 'works$'
    logs 2 'level=info .*event=health state=works'
}

@test "a member that hangs with open connections is unreachable for all, and gets no leadership" {
    start_replicas
    ctl 1 members transfer 1
    wait_for 10 shows 2 '.members[2].version'
    kill -STOP "${PIDS[3]}"
    says 1 at_risk 'at risk: member 3 has been unreachable'
    says 2 at_risk 'at risk: member 3 has been unreachable'
    run -1 ctl 2 members transfer 3
    [[ $output == *MEMBER_AWAY* ]]
    kill -CONT "${PIDS[3]}"
    says 2 works 'works$'
}

@test "a disk with little space is a risk; a member with a full one is refused the leadership at once" {
    local term
    on_small_disk 3
    start_replicas
    ctl 1 members transfer 1
    leave 3 20
    says 2 at_risk 'at risk: the disk of member 3 is nearly full .[12][0-9] MiB left.$'
    has_metric 2 'member_risk\{member="3",reason="disk"\} 1'
    leave 3 8
    logs 3 event=disk_low
    wait_for 10 shows 1 '.members[2].disk_free_bytes < 9 * 1048576'
    term=$(ctl 1 --json status | jq .term)
    run -1 ctl 2 members transfer 3
    [[ $output == *"the disk of this member is nearly full"* ]]
    [ "$(ctl 1 --json status | jq .term)" = "$term" ]
    ctl 1 members transfer
    [ "$(leader_by 1)" = 2 ]
    rm "$T"/disk3/filler*
    says 2 works 'works$'
    wait_for 10 ctl 2 members transfer 3
}

@test "a member whose disk hangs is reported as behind; two such members stop changes despite a leader" {
    on_small_disk 2
    on_small_disk 3
    start_replicas
    ctl 1 members transfer 1
    fsfreeze --freeze "$T/disk3"
    ctl 1 create /a
    says 2 at_risk 'at risk: member 3 is behind by [0-9]+ entries: one more failure stops all changes$'
    fsfreeze --freeze "$T/disk2"
    run -1 ctl 1 --timeout 1 create /b
    says 1 no_changes 'no changes: a majority of the members cannot save changes'
    says 2 no_changes 'no changes: a majority of the members cannot save changes'
    fsfreeze --unfreeze "$T/disk2"
    fsfreeze --unfreeze "$T/disk3"
    says 3 works 'works$'
}

@test "all replicas name the member whose clock is wrong, also that member itself" {
    local i
    can_jump || skip "faketime is missing"
    # shellcheck disable=SC2034 # start_replica uses it
    PREFIX=with_clock
    jump 1 +0
    jump 2 +0
    jump 3 +3600
    start_replicas
    for i in 1 2 3; do
        says "$i" at_risk 'at risk: the clock of member 3 is 60 min ahead$'
    done
    has_metric 1 'member_clock_ahead_seconds\{member="3"\} (3599|3600)[0-9.]*'
    jump 3 +0
    says 3 works 'works$'
}

@test "the first start names the members that it waits for" {
    start_replica 1
    logs 1 "level=warn .*waits for 127.0.0.1:${PEER_PORTS[2]}, 127.0.0.1:${PEER_PORTS[3]};.*connection refused"
    start_replica 3
    logs 1 "waits for 127.0.0.1:${PEER_PORTS[2]};"
    says 3 no_changes "no changes: .*waits for 127.0.0.1:${PEER_PORTS[2]};"
    shows 3 '.error == "TIMEOUT"'
    run -1 ctl 1 --timeout 1 ls /
    [[ $output == *"waits for 127.0.0.1:${PEER_PORTS[2]}"* ]]
}

@test "a replica with another key and a removed one give their reason; a removal may be repeated" {
    start_replicas
    stop_replica 3
    (umask 077 && echo "the key of another ensemble" >"$T/other")
    sed -i "s|^key_file = .*|key_file = $T/other|" "$T/3/conf"
    start_replica 3
    says 3 no_changes 'no changes: this replica and other members have different keys'
    [[ $(get 3 /health) == *"different keys"* ]]
    says 1 at_risk 'at risk: member 3 has been unreachable since .* .it has a different key.'
    ctl 1 members remove 3
    ctl 2 members remove 3
    says 1 works 'works$'
    stop_replica 3
    sed -i "s|^key_file = .*|key_file = $T/key|" "$T/3/conf"
    start_replica 3
    says 3 no_changes 'no changes: this replica was removed'
    [[ $(get 3 /ready) == *"was removed"* ]]
}

# has_locks COUNT: the page lists COUNT sessions with a lock.
has_locks() { get 1 /status | jq -e "[.sessions[] | select(.locks == 1)] | length == $1"; }

@test "session kill accepts a session id from the page's data, and a decimal one" {
    local i id
    start_replicas
    for i in {1..8}; do # Small numbers look the same in both notations.
        ctl 1 create "/$i"
    done
    for i in 1 2 3; do
        in_background "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" lock "/$i" -- sleep 60
    done
    wait_for 10 has_locks 3
    id=$(get 1 /status | jq -r '.locks[] | select(.path == "/2") | .session')
    ctl 1 session ls | grep "^$((id)) "
    for i in 0x 0x0 0xg "0x-${id#0x}" "${id}00000000000000000"; do
        run -2 ctl 1 session kill "$i"
    done
    ctl 1 session kill "$id"
    wait_for 10 has_locks 2
    get 1 /status | jq -e '[.locks[].path] | sort == ["/1", "/3"]'
    ctl 1 session kill "$(ctl 1 --json session ls | jq '.[0].id')"
    wait_for 10 has_locks 1
}
