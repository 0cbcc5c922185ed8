#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl session, quota, and nodes that are removed automatically: create -e, -c and -t.

load ../lib/cluster
load ../lib/shared
load ../lib/programs
load ../lib/load

SETTINGS='container_check_ms = 200'

# of PATH KEY: prints one field of the node's stat.
of() { field "$2" ctl_any --json stat "$1"; }

is_not_there() { ! ctl_any stat "$1"; }

# sessions I FILTER: applies a jq filter to the session list of replica I.
sessions() { ctl "$1" --json session ls | jq -r "$2"; }

@test "session ls shows ephemerals, locks and client on all replicas, and the address on the client's replica" {
    prints 0 sessions 1 length
    ctl_any create --dir /svc
    start_ctl 2 run -r /svc/a -r /svc/b \
        --session-timeout 7 -- sleep 1000
    wait_for 10 ctl_any stat /svc/b
    host=$HOSTNAME
    owner=$(of /svc/a owner)
    for row in '1 false null' '2 true unix' '3 false null'; do
        read -r i is_here address <<<"$row"
        ctl "$i" sync
        prints "$owner 7000 2 0 $is_here quorumctl $host $address" sessions "$i" \
            '.[0] | "\(.id) \(.timeout_ms) \(.ephemerals) \(.locks) \(.is_here) \(.program) \(.host) \(.address)"'
    done
    [ "$(ctl 2 session ls | awk 'NR == 2 { print $2, $3, $4, $5, $6, $7 }')" = "7000 2 0 $host quorumctl unix" ]
    [ "$(ctl 3 session ls | awk 'NR == 2 { print $2, $3, $4, $5, $6, $7 }')" = "7000 2 0 $host quorumctl " ]
    ctl_any stat /svc/a | grep -q "^session  *$(of /svc/a owner)$"
}

@test "top sorts clients by their load; slow shows where changes spent their time" {
    # One client that only has a session, and one that writes.
    start_ctl 1 run -r /idle -- sleep 1000
    wait_for 10 ctl_any stat /idle
    start_load a 1
    ctl 1 --json top -n 1 -d 1 >"$T/top"
    is_true 'length == 2 and .[0].changes_per_second > 10 and .[1].program == "quorumctl" and
        .[1].changes_per_second < 1' "$T/top"
    is_true '.[0].nodes_per_second > 10 and .[0].bytes_per_second > 100 and (.[0].directory | startswith("/")) and
        .[1].directory == null' "$T/top"
    # Another replica reports the same changes, but cannot see the session's reads.
    ctl 2 --json top -n 1 -d 1 -s changes | is_true '.[0].changes_per_second > 10 and .[0].is_here == false'
    run -2 ctl 1 top -s nonsense
    ctl 1 slow | head -n 1 | grep -q "LEADER.*DISKS.*APPLY"
    fails 1 '*NOT_ADMIN*' remote slow
    end_load a
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "top on a terminal redraws, sorts by the key pressed, fits the screen, and gives the terminal back" {
    start_ctl 1 run -r /one -- sleep 1000
    start_ctl 1 run -r /two -r /three -- sleep 1000
    start_ctl 1 lock /lock -- sleep 1000
    wait_for 10 gives '[.[] | [.locks, .ephemerals]] | sort == [[0, 1], [0, 2], [1, 0]]' ctl 1 --json session ls
    python3 -S "$BATS_TEST_DIRNAME/top_screen.py" quorumctl --server "unix:$T/1/sock" top -d 100ms
}

@test "session kill removes the session's nodes in one entry, and reports an unknown session" {
    ctl_any create --dir /svc
    under create -e /svc/a
    wait_for 10 ctl_any stat /svc/a
    front=$!
    ctl_any session kill "$(of /svc/a owner)"
    is_not_there /svc/a
    # The command reports that its node is gone, and exits.
    ends_with 1 "$front"
    fails 1 '*SESSION_EXPIRED*' ctl_any session kill 12345
    # An untrusted client cannot kill sessions.
    run -1 remote session kill 1
    [[ $output =~ \((PERM|ACCESS)\) ]]
}

@test "create --ephemeral: the node is removed when the command exits" {
    under create --ephemeral /a data
    front=$!
    wait_for 10 ctl_any stat /a
    [ "$(ctl_any get /a)" = data ]
    [ "$(of /a owner)" -ne 0 ]
    kill "$front"
    ends_with 0 "$front"
    wait_for 5 is_not_there /a
}

@test "create --ephemeral: the command can be terminated as soon as it has printed the path" {
    mkfifo "$T/told"
    exec 5<>"$T/told"
    for _ in {1..50}; do
        under create --ephemeral --sequential /e- >"$T/told"
        front=$!
        read -r path <&5
        kill "$front"
        ends_with 0 "$front"
        wait_for 5 is_not_there "$path"
    done
    exec 5>&-
}

@test "create --container: the node is removed after its last child, not before" {
    [ "$(ctl_any create --container /c)" = /c ]
    [ "$(of /c container) $(of /c kind)" = "true dir" ]
    ctl_any create /c/one
    ctl_any create /c/two
    ctl_any rm /c/one
    ctl_any sync
    ctl_any stat /c | grep -q '^container  *yes$'
    ctl_any rm /c/two
    wait_for 15 is_not_there /c
}

@test "create --ttl: the node is removed after its time to live passes without a change" {
    ctl_any create --ttl 600000 /long data
    ctl_any create --ttl 600000 --dir /dir
    [ "$(of /long kind) $(of /long ttl_ms) $(of /dir kind)" = "plain 600000 dir" ]
    prints '*time to live * 600000 ms*' ctl_any stat /long
    start_timer
    ctl_any create --ttl 2000 /short
    wait_for 15 is_not_there /short
    [ "$(timer_ms)" -ge 1900 ] # The ensemble's clock may differ a little from this one.
    prints data ctl_any get /long
    ctl_any stat /dir
}

@test "quota shows usage and limits, refuses growth above them with QUOTA, and can be removed" {
    ctl_any create --dir /q
    ctl_any create --dir /q/in
    [ "$(ctl_any quota /q)" = "no quota" ]
    ctl_any quota --nodes 3 --bytes 1K /q
    [ "$(ctl_any quota /q | tr -s ' ' | paste -s -d ,)" = "set here,nodes 1 of 3,bytes 0 of 1024" ]
    ctl_any create /q/in/a 0123456789
    ctl_any create /q/b
    fails 1 '*(QUOTA)*' ctl_any create /q/c
    head -c 1015 /dev/zero | tr '\0' x >"$T/data"
    fails 1 '*(QUOTA)*' ctl_any set /q/b - <"$T/data"
    # A subdirectory reports the quota of the nearest ancestor that has one.
    [ "$(ctl_any --json quota /q/in | jq -c '[.set_here, .nodes, .nodes_max, .bytes, .bytes_max]')" = \
        '[false,3,3,10,1024]' ]
    ctl_any quota --nodes 0 /q
    ctl_any create /q/c
    ctl_any quota --none /q
    ctl_any set /q/b - <"$T/data"
    [ "$(ctl_any quota /q)" = "no quota" ]
}
