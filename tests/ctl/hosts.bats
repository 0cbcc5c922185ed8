#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl hosts, and the replacement of a host's key.

load ../lib/cluster

lists() { ctl "$1" --timeout 20 --json hosts | is_true "$2"; }

# all_list FILTER: waits until the filter is true for the list of each running replica.
all_list()
{
    local i
    for i in "${!PIDS[@]}"; do
        wait_for 30 lists "$i" "$1"
    done
}

# bats test_tags=large
@test "the list, the status and the metrics show the options of mounts, and a reload or remount names unused ones" {
    needs_fuse
    start_ensemble 3
    OPTIONS='-o name=web1,sync,session_timeout=20' mount_tree a 1
    OPTIONS='-o name=web1,stop_jobs,session_timeout=60' mount_tree b 1
    grep -x 'options sync,session_timeout=20' "$T/a/.quorumfs/status"
    grep -x 'options defaults' "$T/b/.quorumfs/status"
    grep -x 'quorumfs_mount_info{.*,options="sync,session_timeout=20"} 1' "$T/a/.quorumfs/metrics"
    grep -x 'quorumfs_mount_stops_jobs{.*} 1' "$T/b/.quorumfs/metrics"
    all_list '[.hosts[].mount_options | sort] == [["defaults", "sync,session_timeout=20"]]'
    run -0 "$QUORUMFS_BIN/quorumfs" -o remount,sync none "$T/b"
    matches "$output" "*a remount leaves 'sync' unused*"
    umount --lazy "$T/b"
    all_list '[.hosts[].mount_options] == [["sync,session_timeout=20"]]'
    ctl 2 hosts | grep -E '^web1 .* connected +- +- +sync,session_timeout=20$'

    printf '%s\n' "SERVERS=unix:$T/1/sock" "MOUNTPOINT=$T/c" OPTIONS=timeo=5 >"$T/settings"
    mkdir "$T/c"
    MOUNTS+=(c)
    in_background "$QUORUMFS_BIN/quorumfs" --file "$T/settings" -f 2>"$T/c.log"
    local holder=$!
    wait_for 20 can_reload "$holder"
    "$QUORUMFS_BIN/quorumfs" --reload "$holder"
    has_mounted_twice() { [ "$(grep -c event=mounted "$T/c.log")" = 2 ]; }
    wait_for 20 has_mounted_twice
    echo OPTIONS=timeo=5,sync >>"$T/settings"
    "$QUORUMFS_BIN/quorumfs" --reload "$holder"
    wait_for 20 grep 'event=setting_unused name=OPTIONS file=timeo=5,sync running=timeo=5 ' "$T/c.log"
    not grep -E 'setting_unused name=(SERVERS|MOUNTPOINT|OPTIONS file=timeo=5 )' "$T/c.log"
}

@test "each replica lists all hosts and unused keys, also after a restart of all" {
    start_ensemble 3
    for name in web1 cron spare; do
        ctl 1 key add "$name" >"$T/$name.key"
    done
    OPTIONS="-o name=web1,key=$T/web1.key" mount_tree a 1
    # Neither these watches nor the reader have a session.
    start_ctl 2 --key "$T/web1.key" watch --name web1 --exec true /
    start_ctl 3 --key "$T/web1.key" watch --name web1 --exec true /
    start_ctl 3 watch --name db1 --exec true /
    db1=$!
    all_list '[.hosts[] | [.name, .key, .mounts, .watches, .connected]] == [["db1", null, 0, 1, true], ["web1", "web1", 1, 2, true]]
        and [.unused_keys[].name] == ["cron", "spare"]'
    ctl 2 --key "$T/cron.key" ls /
    end_process "$db1"
    all_list '[.unused_keys[].name] == ["spare"] and ([.hosts[] | select(.connected).name] == ["web1"])'
    version=$(quorumctl --version)
    prints_table() { [[ $(ctl 1 hosts | tr -s ' ') == *"db1 - $1 - - away since 20"*"web1 web1 $1 1 2 connected"*"- spare - - - unused since 20"* ]]; }
    wait_for 30 prints_table "${version#* }"
    fails 1 '*NOT_ADMIN*' remote --key "$T/web1.key" hosts

    # A replica's hosts fail over, and a replica without a file learns the list from the others.
    away=$(ctl 3 --json hosts | jq '.hosts[] | select(.name == "db1").away_since_ns / 1e9 | floor')
    is_remembered="any(.hosts[]; .name == \"db1\" and (.away_since_ns / 1e9 - $away | . >= 0 and . < 10)) and [.unused_keys[].name] == [\"spare\"]"
    kill_replica 3
    all_list '.unreachable_members == [3] and any(.hosts[]; .name == "web1" and .watches == 2)'
    echo damaged >"$T/3/data/hosts"
    revive 3
    has_logged 3 hosts_not_read
    all_list "$is_remembered and any(.hosts[]; .name == \"web1\" and .watches == 2)"
    wait_for 30 grep -qa db1 "$T/1/data/hosts"
    stop_replica 3
    end_replicas
    start_replicas
    all_list "$is_remembered"

    ctl 1 key rm cron
    all_list 'all(.hosts[]; .key != "cron")'
}

is_refused() { [[ $(remote --timeout 1 --key "$1" ls /config 2>&1) == *'different secret'* ]]; }

@test "a key is replaced while its mount and its watch keep their sessions, and the host counts once" {
    start_ensemble 1
    ctl 1 create --dir /config
    ctl 1 history --keep 1d /config
    ctl 1 key add web1 --path /config >"$T/web1.key"
    cp -p "$T/web1.key" "$T/old.key"
    OPTIONS="-o name=web1,session_timeout=60,key=$T/web1.key" mount_tree a 1
    start_ctl 1 --key "$T/web1.key" watch -r --name web1 --exec true /config
    ctl 1 rollout wait -w 60 -n 1 /config
    mount_session() { ctl 1 session ls | awk '$6 == "quorumfs" { print $1 }'; }
    session=$(mount_session)
    [ -n "$session" ]

    fails 1 '*web1: the key has no new secret*' ctl 1 key retire web1
    fails 1 '*no such key*' ctl 1 key replace web2
    fails 2 '*a key keeps its limits*' ctl 1 key replace web1 --read-only
    fails 1 '*NOT_ADMIN*' remote --key "$T/web1.key" key replace web1
    ctl 1 key replace web1 >"$T/lost.key"
    ctl 1 key replace web1 >"$T/web1.key"
    [[ $(ctl 1 key ls) == *'/config (old secret not retired)' ]]
    remote --key "$T/old.key" ls /config
    remote --key "$T/web1.key" ls /config
    wait_for 30 is_refused "$T/lost.key"
    ctl 1 key retire web1
    wait_for 30 is_refused "$T/old.key"
    fails 1 '*ACCESS*' remote --key "$T/web1.key" ls /

    wait_for 30 grep -q key_renewed "$T/a.log"
    echo new >"$T/a/file"
    ctl 1 --json rollout wait -w 60 --long /config | is_true '[.hosts[] | [.host, .state]] == [["web1", "applied"]]'
    [ "$(mount_session)" = "$session" ]
}
