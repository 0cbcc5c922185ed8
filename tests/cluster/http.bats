#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The HTTP port of replicas: health checks, figures, ZooKeeper's AdminServer, the page.

load ../lib/shared

setup_file()
{
    ensemble_setup
    read -ra HTTP <<<"x $(free_ports 3 | sed 's/[0-9]*/127.0.0.1:&/g')"
    start_ensemble 3
    export SHARED=$T HTTP_AT="${HTTP[*]}"
    keep_replicas
    disown "${PIDS[@]}"
}

# get I PATH [OPTION...]: the body; the status is in $STATUS.
get()
{
    local at
    read -ra at <<<"$HTTP_AT"
    STATUS=$(curl -s -m 10 -o "$T/body" -w '%{http_code}' "${@:3}" "http://${at[$1]}$2")
    BODY=$(cat "$T/body")
}

has_status() { get "$1" "$2" && [ "$STATUS" = "$3" ]; }

@test "a replica without a majority is healthy and not ready; with one it is both" {
    get 1 /health
    [ "$STATUS $BODY" = "200 ok" ]
    get 1 /ready
    [ "$STATUS $BODY" = "200 ok" ]
    kill_replica 2
    kill_replica 3
    wait_for 10 has_status 1 /ready 503
    [[ $BODY == *"no leader"* ]]
    run ctl 1 --timeout 5 status
    [ "$status" -eq 1 ]
    [[ $output == *"none: there is no leader"* ]]
    get 1 /health
    [ "$STATUS" = 200 ]
    start_replica 2
    start_replica 3
    keep_replicas
    wait_for 20 has_status 1 /ready 200
}

@test "the metrics change with the work and pass promtool's check" {
    ctl 1 create /a 1
    ctl 1 set /a 1
    get 1 /metrics
    before=$(sed -n 's/^quorumfs_change_seconds_count{operation="write"} //p' <<<"$BODY")
    ctl 1 set /a 2
    get 1 /metrics
    after=$(sed -n 's/^quorumfs_change_seconds_count{operation="write"} //p' <<<"$BODY")
    [ "$after" -eq $((before + 1)) ]
    grep -qx 'quorumfs_nodes 2' <<<"$BODY"
    promtool check metrics <"$T/body"
}

# value NAME LABEL: prints one metric of the mount.
value() { sed -n "s/^quorumfs_mount_$1{[^}]*$2[^}]*} //p" "$T/a/.quorumfs/metrics"; }

@test "a mount has its own metrics, which node_exporter finds through a link" {
    mount_tree a 1
    echo x >"$T/a/file"
    cat "$T/a/file" "$T/a/none" 2>/dev/null || true
    stat "$T/a"/{1..10} 2>/dev/null || true
    ln -s "$T/a/.quorumfs/metrics" "$T/mount.prom"
    promtool check metrics <"$T/mount.prom"
    grep -q "^quorumfs_mount_connected{mountpoint=\"$T/a\"} 1" "$T/mount.prom"
    [ "$(value request_seconds_count create)" -eq 1 ]
    [ "$(value cache_hits_total create)" -eq 0 ]
    [ "$(value cache_hits_total lookup)" -lt "$(value request_seconds_count lookup)" ]
    # A waiting request shows in the gauge until it ends.
    in_background flock "$T/a/file" sleep 30
    wait_for 10 eval '! flock -n "$T/a/file" true'
    in_background flock "$T/a/file" true
    waiter=$!
    wait_for 10 eval '[ "$(value waiting_requests "")" -eq 1 ]'
    end_process "$waiter"
    wait_for 10 eval '[ "$(value waiting_requests "")" -eq 0 ]'
}

@test "the alerts and the dashboard use only metrics that exist" {
    promtool check rules packaging/monitoring/alerts.yml
    sed "s|RULES|$PWD/packaging/monitoring/alerts.yml|" tests/cluster/alerts.yml >"$T/alerts.yml"
    promtool test rules "$T/alerts.yml"
    mount_tree a 1
    echo x >"$T/a/known" # a latency metric appears only after its first request
    for i in 1 2 3; do
        get "$i" /metrics # the leader has more
        grep -o '^quorumfs_[a-z_]*' <<<"$BODY"
        sed -n 's/^# TYPE \(.*\) gauge$/\1/p' <<<"$BODY" # A gauge of paths may have no value yet.
    done >"$T/figures"
    grep -o '^quorumfs_[a-z_]*' "$T/a/.quorumfs/metrics" >>"$T/figures"
    sort -u "$T/figures" >"$T/known"
    cat packaging/monitoring/* | grep -o 'quorumfs_[a-z_]*' | sort -u >"$T/used"
    [ "$(wc -l <"$T/used")" -gt 10 ]
    diff <(comm -13 "$T/known" "$T/used") /dev/null
}

@test "dashboards for ZooKeeper's AdminServer find its keys" {
    get 1 /commands/mntr
    jq -e '.command == "monitor" and .error == null and .znode_count > 0 and has("avg_latency")
        and has("num_alive_connections") and has("outstanding_requests")' <<<"$BODY"
    get 1 /commands/srvr
    jq -e '.server_stats.server_state != null and .node_count > 0' <<<"$BODY"
    get 1 /commands/conf
    jq -e ".client_port == ${CLIENT_PORTS[1]}" <<<"$BODY"
    get 1 /commands/voting_view
    jq -e '.current_config | keys == ["1", "2", "3"]' <<<"$BODY"
    get 1 /commands/dump
    jq -e '.error == "Unknown command: dump"' <<<"$BODY"
}

@test "the HTTP port hides nodes and data that are not accessible to all users" {
    ctl 1 create --dir --mode 0700 /closed
    ctl 1 create /closed/below secret
    ctl 1 create --mode 0600 /mine secret
    get 1 '/tree?path=/closed/below'
    [ "$STATUS" = 403 ]
    get 1 '/tree?path=/closed'
    jq -e '.is_readable == false and .children == []' <<<"$BODY"
    get 1 '/tree?path=/mine'
    jq -e '.data == null' <<<"$BODY"
    in_background "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" lock /closed/lock -- sleep 30
    wait_for 10 eval "get 1 /status; jq -e '.sessions | length > 0' <<<\"\$BODY\""
    ! grep -q closed <<<"$BODY" || false
    ! grep -q secret <<<"$BODY"
}

@test "the page gets the first part of a long text in whole characters, and the size of that part" {
    local i
    for i in 0 1 2; do # shifts the cut through the three bytes of a character
        { head -c "$i" /dev/zero | tr '\0' x && yes € | head -n 30000 | tr -d '\n'; } | ctl 1 create "/long$i" -
        get 1 "/tree?path=/long$i"
        jq -e --argjson i "$i" '.bytes == 90000 + $i and .shown_bytes == (.data | utf8bytelength)
            and .shown_bytes > 65536 - 3 and .shown_bytes <= 65536' <<<"$BODY"
    done
}

@test "names chosen by users reach the page as text" {
    name='<img src=x onerror=alert(1)>'
    ctl 1 create "/$name" '<script>'
    get 1 '/tree?path=/'
    jq -e --arg name "$name" '.children | map(.name) | index($name) != null' <<<"$BODY"
    get 1 / -D "$T/headers"
    grep -q "Content-Security-Policy: default-src 'none'" "$T/headers"
    ! grep -E 'innerHTML|insertAdjacentHTML|document.write|eval\(' server/http/page.js
}

@test "requests for a foreign host name and requests that would change something are refused" {
    get 1 /status -H 'Host: evil.example'
    [ "$STATUS" = 421 ]
    [[ $BODY == *"http = NAME:PORT"* ]]
    get 1 /status -X POST -d x
    [ "$STATUS" = 405 ]
    get 1 /nosuch
    [ "$STATUS" = 404 ]
}

@test "a client that sends requests without pause does not block the replica" {
    local at
    read -ra at <<<"$HTTP_AT"
    exec 7<>"/dev/tcp/${at[1]/://}"
    in_background yes $'GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r' >&7
    in_background bash -c 'head -c 100000 <&7 >"$0" && cat <&7 >/dev/null' "$T/answers"
    exec 7>&-
    wait_for 10 test -s "$T/answers"
    ctl 1 --timeout 5 create /asked-meanwhile
}

@test "silent connections do not keep other clients out" {
    local at
    read -ra at <<<"$HTTP_AT"
    in_background python3 -c '
import socket, sys, time
host, port = sys.argv[1].split(":")
silent = [socket.create_connection((host, int(port))) for i in range(200)]
open(sys.argv[2], "w").close()
time.sleep(60)' "${at[1]}" "$T/connected"
    wait_for 10 test -e "$T/connected"
    get 1 /health -m 5
    [ "$STATUS" = 200 ]
}

@test "many concurrent listings of a large directory do not block the replica for long" {
    local at
    read -ra at <<<"$HTTP_AT"
    /usr/bin/python3 - "$(sed -n 's/^listen = //p' "$SHARED/1/conf")" <<'SCRIPT'
import sys
from kazoo.client import KazooClient
client = KazooClient(sys.argv[1])
client.start()
many = client.transaction()
many.create('/large')
for i in range(500):
    many.create('/large/%0200d' % i)
assert '/large' in many.commit()
SCRIPT
    curl -sZ --parallel-max 50 -o /dev/null -w '%{http_code}\n' "http://${at[1]}/tree?path=/large&[1-1000]" |
        sort | uniq -c >"$T/codes"
    cat "$T/codes"
    grep " 200" "$T/codes"
    grep " 503" "$T/codes"
}

@test "a replica runs when the default HTTP port is taken, but a configured port must be free" {
    sed "/^http/d; s|$SHARED/1|$T/own|; /^[23] =/d" "$SHARED/1/conf" >"$T/conf"
    cat >"$T/both" <<'SCRIPT'
ip link set lo up
python3 -m http.server --bind 127.0.0.1 8080 &
until curl -s http://127.0.0.1:8080/ >/dev/null; do :; done
"$QUORUMFS_BIN/quorumd" --config "$T/conf" 2>"$T/log" &
"$QUORUMFS_BIN/quorumctl" --server "unix:$T/own/sock" --timeout 10 status
echo http = 127.0.0.1:8080 | cat - "$T/conf" >"$T/asked"
"$QUORUMFS_BIN/quorumd" --check --config "$T/asked"
status=$?
kill %1 %2
exit $status
SCRIPT
    mkdir "$T/own"
    export T
    run timeout 30 unshare -n bash "$T/both"
    [ "$status" -eq 1 ]
    [[ $output == *leader* ]]
    [[ $output == *8080* ]]
    grep -q event=no_http_port "$T/log"
}
