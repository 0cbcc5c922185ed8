#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The HTTP port of replicas: health checks, metrics, ZooKeeper's AdminServer, and the status page.

load ../lib/cluster
load ../lib/shared

setup_file()
{
    give_http_ports 3
    share_ensemble 3
    export HTTP_AT="${HTTP[*]}"
}

setup()
{
    join_replicas
    read -ra HTTP <<<"$HTTP_AT"
}

# get I PATH [OPTION...]: puts the body into $BODY and $T/body, and the status into $STATUS.
get()
{
    STATUS=$(curl -s -m 10 -o "$T/body" -w '%{http_code}' "${@:3}" "http://${HTTP[$1]}$2") && BODY=$(<"$T/body")
}

# responds PATTERN PATH [OPTION...]: the pattern matches "STATUS BODY" from replica 1.
responds() { get 1 "${@:2}" && matches "$STATUS $BODY" "$1"; }

# shows PATH FILTER [JQ_OPTION...]: the filter is true for this document of replica 1.
shows() { get 1 "$1" && is_true "${@:2}" "$T/body"; }

@test "a replica without a majority is healthy and not ready; with one it is both" {
    responds '200 ok' /health
    responds '200 ok' /ready
    kill_replica 2
    kill_replica 3
    wait_for 10 responds '503 *no leader*' /ready
    fails 1 '*none: *there is no leader*' ctl 1 --timeout 5 status
    responds '200 *' /health
    for command in ruok monitor stats; do
        shows "/commands/$command" '(.error | contains("not currently serving")) and (has("peer_state") | not)'
    done
    start_replica 2
    start_replica 3
    wait_for 20 responds '200 *' /ready
    wait_for 20 shows /commands/monitor '.looking_count >= 2 and .cnt_election_time == .looking_count and .max_election_time > 0'
}

# bats test_tags=large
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

# bats test_tags=large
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
    in_background flock --no-fork "$T/a/file" sleep 1000
    wait_for 10 not flock -n "$T/a/file" true
    in_background flock "$T/a/file" true
    waiter=$!
    wait_for 10 prints 1 value waiting_requests ''
    end_process "$waiter"
    wait_for 10 prints 0 value waiting_requests ''
}

# bats test_tags=large
@test "the alerts and the dashboard use only metrics that exist" {
    promtool check rules packaging/monitoring/alerts.yml
    for cases in tests/cluster/alerts*.yml; do
        sed "s|RULES|$PWD/packaging/monitoring/alerts.yml|" "$cases" >"$T/alerts.yml"
        promtool test rules "$T/alerts.yml"
    done
    mount_tree a 1
    echo x >"$T/a/known" # a latency metric appears only after its first request
    for i in 1 2 3; do
        get "$i" /metrics # the leader has additional metrics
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
    shows /commands/mntr '.command == "monitor" and .error == null and .znode_count > 0 and has("avg_latency")
        and has("num_alive_connections") and has("outstanding_requests")'
    shows /commands/srvr '.server_stats.server_state != null and .node_count > 0'
    shows /commands/conf ".client_port == ${CLIENT_PORTS[1]}"
    shows /commands/voting_view '.current_config | keys == ["1", "2", "3"]'
    shows /commands/dump '.error == "Unknown command: dump"'
    shows /commands/connections '(.error | contains("zk_words")) and (has("connections") | not)'
    shows /commands/stats '.error == null and (has("connections") | not)'
}

@test "the counts of commits and syncs grow with writes" {
    get 1 /commands/monitor
    before=$BODY
    ctl 1 create /counted
    shows /commands/monitor '.commit_count > $old.commit_count and .proposal_count > $old.proposal_count
        and .cnt_fsynctime > $old.cnt_fsynctime and .min_fsynctime <= .avg_fsynctime and .avg_fsynctime < .max_fsynctime + 1' \
        --argjson old "$before"
}

@test "the HTTP port hides nodes and data that are not accessible to all users" {
    ctl 1 create --dir --mode 0700 /closed
    ctl 1 create /closed/below secret
    ctl 1 create --mode 0600 /mine secret
    responds '403 *' '/tree?path=/closed/below'
    shows '/tree?path=/closed' '.is_readable == false and .children == []'
    shows '/tree?path=/mine' '.data == null'
    start_ctl 1 lock /closed/lock -- sleep 1000
    wait_for 10 shows /status '.locks | length > 0'
    # The directory's own name is public, and the list of slow changes may show it.
    not grep -e /closed/ -e secret "$T/body"
}

@test "with http_tree = false no page has a name, data or output of the tree" {
    HTTP[1]=127.0.0.1:$(free_ports 1)
    mkdir "$T/own"
    sed "s|^http.*|http = ${HTTP[1]}\nhttp_tree = false|; s|^listen.*|listen = none|; s|$SHARED/1|$T/own|; /^[23] =/d
        s|^1 =.*|1 = 127.0.0.1:$(free_ports 1)|" "$SHARED/1/conf" >"$T/conf"
    in_background "$QUORUMFS_BIN/quorumd" --config "$T/conf" 2>"$T/own.log"
    own=("$QUORUMFS_BIN/quorumctl" --server "unix:$T/own/sock" --timeout 30)
    "${own[@]}" create --dir /public
    "${own[@]}" history --keep 1d /public
    "${own[@]}" create /public/file public
    in_background "${own[@]}" lock /public/file -- sleep 1000
    in_background "${own[@]}" watch --exec 'echo public; false' /public/file &>/dev/null
    wait_for 20 shows /status '.rollouts[0].refused == 1 and (.locks | length) == 1'
    responds '403 *http_tree*' '/tree?path=/public/file'
    responds '403 *' /hosts
    curl -sf "http://${HTTP[1]}/"{status,histories,metrics} >"$T/all"
    grep -x 'quorumfs_hosts{path="(other)",state="refused"} 1' "$T/all"
    not grep -w public "$T/all"
}

@test "the page gets the first part of a long text in whole characters, and the size of that part" {
    for i in 0 1 2; do # shifts the cut through the three bytes of a character
        { head -c "$i" /dev/zero | tr '\0' x && yes € | head -n 30000 | tr -d '\n'; } | ctl 1 create "/long$i" -
        shows "/tree?path=/long$i" '.bytes == 90000 + $i and .shown_bytes == (.data | utf8bytelength)
            and .shown_bytes > 65536 - 3 and .shown_bytes <= 65536' --argjson i "$i"
    done
}

@test "names chosen by users reach the page as text" {
    name='<img src=x onerror=alert(1)>'
    ctl 1 create "/$name" '<script>'
    shows '/tree?path=/' '.children | map(.name) | index($name) != null' --arg name "$name"
    get 1 / -D "$T/headers"
    grep -q "Content-Security-Policy: default-src 'none'" "$T/headers"
    ! grep -E 'innerHTML|insertAdjacentHTML|document.write|eval\(' server/http/page.js
}

@test "requests for a foreign host name and requests that would change something are refused" {
    responds '421 *http = NAME:PORT*' /status -H 'Host: evil.example'
    responds '421 *' '/tree?path=/' -H 'Host: evil.example'
    responds '421 *' /commands/connections -H 'Host: evil.example'
    responds '405 *' /status -X POST -d x
    responds '404 *' /nosuch
}

@test "probes and metrics answer by any host name" {
    for page in /health /ready /metrics /commands/{ruok,monitor,mntr}; do
        responds '200 *' "$page" -H 'Host: quorumfs.quorumfs.svc:8080'
    done
}

@test "a client that sends requests without pause does not block the replica" {
    exec 7<>"/dev/tcp/${HTTP[1]/://}"
    in_background yes $'GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r' >&7
    in_background bash -c 'head -c 100000 <&7 >"$0" && cat <&7 >/dev/null' "$T/answers"
    exec 7>&-
    wait_for 10 test -s "$T/answers"
    ctl 1 --timeout 5 create /asked-meanwhile
}

@test "silent connections do not keep other clients out" {
    in_background python3 -c '
import socket, sys, time
host, port = sys.argv[1].split(":")
silent = [socket.create_connection((host, int(port))) for i in range(200)]
open(sys.argv[2], "w").close()
time.sleep(1000)' "${HTTP[1]}" "$T/connected"
    wait_for 10 test -e "$T/connected"
    responds '200 *' /health -m 5
}

# bats test_tags=large
@test "many concurrent listings of a large directory do not block the replica for long" {
    /usr/bin/python3 - "127.0.0.1:${CLIENT_PORTS[1]}" <<'SCRIPT'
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
    curl -sZ --parallel-max 50 -o /dev/null -w '%{http_code}\n' "http://${HTTP[1]}/tree?path=/large&[1-1000]" |
        sort | uniq -c >"$T/codes"
    cat "$T/codes"
    grep " 200" "$T/codes"
    grep " 503" "$T/codes"
}

# The delay stands for a machine that runs other programs between the replica's steps.
delayed() { echo "env ASAN_OPTIONS=detect_leaks=0 strace -D -o $T/calls -e trace=recvfrom -e inject=recvfrom:delay_exit=50000"; }

# bats test_tags=large
@test "a replica that waits for a CPU still answers a single request for each page" {
    kill_replica 1
    PREFIX=delayed start_replica 1
    wait_for 20 responds '200 *' /ready
    for page in /status '/tree?path=/' /histories /hosts; do
        responds '200 *' "$page"
    done
    grep -q 'GET /hosts.*DELAYED' "$T/calls"
    kill_replica 1
}

@test "a replica runs when the default HTTP port is taken, but a configured port must be free" {
    needs_network
    sed "/^http/d; s|$SHARED/1|$T/own|; /^[23] =/d" "$SHARED/1/conf" >"$T/conf"
    cat >"$T/both" <<'SCRIPT'
ip link set lo up
python3 -m http.server --bind 127.0.0.1 8080 &
until curl -s http://127.0.0.1:8080/ >/dev/null; do sleep 0.1; done
quorumd --config "$T/conf" 2>"$T/log" &
quorumctl --server "unix:$T/own/sock" --timeout 10 status
echo http = 127.0.0.1:8080 | cat - "$T/conf" >"$T/asked"
quorumd --check --config "$T/asked"
status=$?
kill %1 %2
exit $status
SCRIPT
    mkdir "$T/own"
    export T
    fails 1 '*leader*' timeout 30 unshare -n bash "$T/both"
    [[ $output == *8080* ]]
    grep -q event=no_http_port "$T/log"
}
