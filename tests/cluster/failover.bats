#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Clients that name one replica go on without it (quorumfs(8), "CHOOSING A REPLICA").

load ../lib/cluster

start_with_key()
{
    start_ensemble 3
    wait_for 20 gives '.health.state == "works"' ctl 1 --json status
    ctl 1 key add host --output "$T/host.key"
    ctl 1 create /conf v1
    FIRST=(quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/host.key")
}

start_agent()
{
    in_background "${FIRST[@]}" watch --install "$T/conf" --state "$T/state" /conf >>"$T/agent.log" 2>&1
    AGENT=$!
}

# A job for `sh -c JOB FILE`, which makes the file and waits.
# shellcheck disable=SC2016 # to be expanded by that shell
JOB=': >"$0"; exec sleep 1000'

@test "an agent fails over, and remembers the members across its restart" {
    start_with_key
    start_agent
    wait_for 20 grep ":${CLIENT_PORTS[3]}" "$T/state/members"
    kill_replica 1
    ctl 2 set /conf v2
    wait_for 30 prints v2 cat "$T/conf"
    end_process "$AGENT"
    start_agent
    ctl 2 set /conf v3
    wait_for 30 prints v3 cat "$T/conf"
    not grep 'cannot fail over' "$T/agent.log"
}

# bats test_tags=large
@test "an agent with a key for one directory fails over on one host, and does not warn" {
    start_with_key
    ctl 1 create --dir /app
    ctl 1 create /app/conf v1
    ctl 1 key add app --read-only --path /app --output "$T/app.key"
    in_background quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/app.key" watch --install "$T/conf" \
        --state "$T/state" /app/conf >"$T/agent.log" 2>&1
    wait_for 20 grep ":${CLIENT_PORTS[3]}" "$T/state/members"
    kill_replica 1
    ctl 2 set /app/conf v2
    wait_for 30 prints v2 cat "$T/conf"
    not grep 'cannot fail over' "$T/agent.log"
}

# bats test_tags=large
@test "lock and elect keep their jobs when the named replica dies" {
    start_with_key
    for command in lock elect; do
        in_background "${FIRST[@]}" "$command" "/$command" -- sh -c "$JOB" "$T/$command"
        wait_for 20 test -e "$T/$command"
    done
    kill_replica 1
    fails 122 '*' ctl 2 lock -w 13 /lock -- true
    for pid in "${OTHERS[@]}"; do
        not has_ended "$pid"
    done
}

# mount_first OPTION...: mounts $T/a through the socket of replica 1 alone.
mount_first()
{
    needs_fuse
    mkdir "$T/a"
    quorumfs -f "$@" "unix:$T/1/sock" "$T/a" >>"$T/a.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes a $!
}

# bats test_tags=large
@test "commands and a restarted mount use the members that the mount has learned" {
    start_with_key
    mount_first -o "key=$T/host.key"
    wait_for 20 grep "^roster .*:${CLIENT_PORTS[3]}" "$T/a/.quorumfs/status"
    kill_replica 1
    quorumctl set "$T/a/conf" v2
    quorumctl --mount "$T/a" lock /lock -- true
    kill -9 "${MOUNT_PIDS[a]}"
    wait_for 30 mkdir "$T/a/later"
    not grep no_failover "$T/a.log"
}

# bats test_tags=large
@test "a mount and an agent without a key say once that they cannot fail over" {
    start_with_key
    FIRST=(quorumctl --server "unix:$T/1/sock")
    mount_first
    start_agent
    wait_for 20 grep 'cannot fail over.*key add' "$T/agent.log"
    restart_replica 1
    echo v2 >"$T/a/conf"
    wait_for 30 prints v2 cat "$T/conf"
    prints 1 grep -c 'cannot fail over' "$T/agent.log"
    prints 1 grep -c 'event=no_failover.*key add' "$T/a.log"
}

# bats test_tags=large
@test "an agent names listen if no other replica accepts it" {
    start_with_key
    for i in 2 3; do
        configure "$i" listen none
        restart_replica "$i"
    done
    start_agent
    wait_for 30 grep 'cannot fail over.*listen' "$T/agent.log"
}

# bats test_tags=large
@test "a planned stop does not wait for clients that cannot move" {
    start_ensemble 3
    for i in {1..12}; do
        start_ctl 1 lock "/lock$i" -- sh -c "$JOB" "$T/job$i"
        wait_for 20 test -e "$T/job$i"
    done
    restart_replica 1
    not has_logged 1 event=drained
}

# bats test_tags=large
@test "an agent whose key was taken out of its options stays with its socket" {
    start_with_key
    FIRST=(quorumctl --server "unix:$T/1/sock" --key "$T/host.key")
    start_agent
    wait_for 20 grep ":${CLIENT_PORTS[3]}" "$T/state/members"
    end_process "$AGENT"
    FIRST=(quorumctl --server "unix:$T/1/sock")
    start_agent
    wait_for 20 not grep ":${CLIENT_PORTS[3]}" "$T/state/members"
}

in_network() { echo "nsenter -n -t $NETWORK"; }

# bats test_tags=large
@test "an agent without a key warns on the loopback address too, if the other replicas are remote" {
    needs_network
    in_background unshare -n sh -ec "ip link set lo up; ip address add 192.0.2.1 dev lo; $JOB" "$T/network"
    NETWORK=$!
    wait_for 20 test -e "$T/network"
    write_configs 3
    sed -i 's/^listen = 127.0.0.1/listen = 0.0.0.0/; s/127.0.0.1/192.0.2.1/' "$T"/[123]/conf
    PREFIX=in_network start_replicas
    for servers in {,"unix:$T/1/sock,"}"127.0.0.1:${CLIENT_PORTS[1]}"; do
        FIRST=(nsenter -n -t "$NETWORK" quorumctl --server "$servers")
        : >"$T/agent.log"
        start_agent
        wait_for 20 grep 'cannot fail over.*key add' "$T/agent.log"
        end_process "$AGENT"
    done
}
