# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's clients see the members of the ensemble in /zookeeper/config, watch them, and change them by reconfig.

load ../lib/clients

# Prints the expected line of replica I in /zookeeper/config.
line_of()
{
    echo "server.$1=127.0.0.1:${PEER_PORTS[$1]}:0:${2:-participant};127.0.0.1:${CLIENT_PORTS[$1]}"
}

# Prints the expected lines of these replicas in /zookeeper/config.
lines_of()
{
    local i
    for i in "$@"; do
        line_of "$i"
    done
}

# session I COMMAND...: runs the commands in one zkCli.sh session on replica I, and writes the output to $T/out. Ignores
# the exit status, which is that of the last command.
session() { printf '%s\n' "${@:2}" quit | zkcli "$(address "$1")" >"$T/out" || true; }

SUPER='addauth digest super:secret'

# Prints the members in /zookeeper/config of replica I, without the version line.
members_at() { ctl "$1" get /zookeeper/config | grep '^server'; }

shows() { [ "$(members_at "$1")" = "$(lines_of "${@:2}")" ]; }

@test "config shows the members on every replica, with the node's zxid as their version" {
    start_servers 3
    for i in 1 2 3; do
        session "$i" 'config -s' 'config -c'
        [ "$(grep '^server' "$T/out")" = "$(lines_of 1 2 3)" ]
        text=$(sed -n 's/^version=//p' "$T/out")
        grep -qx "mZxid = 0x$text" "$T/out"
        # Check the client addresses that a client tracking the configuration would read. Their order does not matter.
        grep "^$text 127" "$T/out" | cut -d ' ' -f 2 | tr , '\n' | sort >"$T/addresses"
        diff <(printf '127.0.0.1:%d\n' "${CLIENT_PORTS[@]:1}" | sort) "$T/addresses"
    done
}

@test "clients get the advertised address, and no loopback addresses beside it" {
    SETTINGS='zk_publish_addresses = true' write_configs 3
    sed -i '1i advertise = db1.example:7000' "$T/1/conf"
    start_replicas
    session 2 config # the first ZooKeeper client causes the node to be created
    diff <(
        echo "$(line_of 1 | cut -d ';' -f 1);db1.example:7000"
        lines_of 2 3 | cut -d ';' -f 1
    ) <(members_at 2)
}

@test "a single replica shows an empty config, like a standalone server" {
    start_servers 1
    session 1 'config -s' "$SUPER" 'reconfig -remove 2'
    grep -qx 'dataLength = 0' "$T/out"
    grep -q 'KeeperErrorCode = Unimplemented' "$T/out"
}

@test "reconfig is refused unless the configuration allows it" {
    start_ensemble 3
    session 1 'reconfig -remove 3' config
    grep -qi 'reconfig is disabled' "$T/out"
    [ "$(grep -c '^server' "$T/out")" = 3 ]
}

@test "zkCli.sh: reconfig grows the ensemble from three to four and back, and fires watches" {
    start_servers 3
    new_member 4
    session 1 'reconfig -remove 3' "$SUPER" 'config -w' \
        "reconfig -add $(line_of 4)" 'config -w' 'reconfig -v 1 -remove 4' \
        'reconfig -s -remove 4' "reconfig -add $(line_of 4)" 'reconfig -add server.5=h:1:2' \
        'reconfig -remove x' 'reconfig -remove 1,2,3'
    grep -q 'Insufficient permission' "$T/out"
    # Each successful reconfig prints all members at that time; a new member may still be catching up.
    diff <(lines_of 1 2 3 4 && lines_of 1 2 3) <(awk '
        /^Committed/ { tells = 1; next }
        /^version=/ { tells = 0 }
        tells && /^server/ { sub(/:observer;/, ":participant;"); print }' "$T/out")
    [ "$(grep -c '^WatchedEvent state:SyncConnected type:NodeDataChanged path:/zookeeper/config' "$T/out")" = 2 ]
    grep -q 'version No is not valid' "$T/out"
    # Four invalid requests: a used id, no client port, no id, and no member left.
    [ "$(grep -c 'Arguments are not valid' "$T/out")" = 4 ]
    grep -h 'err=MEMBER_USED' "$T"/*/log
    grep -q 'reason="server 5 has no client port"' "$T/1/log"
    for i in 1 2 3; do
        wait_for 10 shows "$i" 1 2 3
    done
}

@test "zkCli.sh: a persistent watch reports every change of the members" {
    start_servers 3
    new_member 4
    session 2 "$SUPER" 'addWatch -m PERSISTENT /zookeeper/config' \
        "reconfig -add $(line_of 4 observer)" 'reconfig -remove 4' 'getAcl /'
    [ "$(grep -c '^Committed' "$T/out")" = 2 ]
    # There may be more than two events, because a new member's client address may be published just after the member is
    # added.
    [ "$(grep -c 'type:NodeDataChanged path:/zookeeper/config' "$T/out")" -ge 2 ]
}

@test "a reconfig sent to a follower can remove the leader" {
    start_servers 3
    leader=$(leader)
    other=$((leader % 3 + 1))
    mapfile -t rest < <(seq 3 | grep -vx "$leader")
    session "$other" "$SUPER" "reconfig -remove $leader"
    diff <(lines_of "${rest[@]}") <(sed -n '/^Committed/,/^version/p' "$T/out" | grep '^server')
    wait_for 10 grep event=removed "$T/$leader/log"
    ctl "$other" create /still x
}

@test "reconfig refuses a removal after which the online voters would be no majority" {
    start_servers 3
    leader=$(leader)
    dead=$((leader % 3 + 1))
    kill_replica "$dead"
    session "$leader" "$SUPER" "reconfig -remove $((dead % 3 + 1))"
    grep -q '^No quorum of new config is connected' "$T/out"
    ctl "$leader" create /still x
    session "$leader" "$SUPER" "reconfig -remove $dead"
    grep -q '^Committed' "$T/out"
}

@test "kazoo: incremental and full reconfig work, with their errors and with watches on every replica" {
    start_servers 3
    new_member 4
    py config_kazoo "$SERVERS" "$(line_of 4)" "$(address 4)"
}

@test "quorumctl members changes what config shows; the mount shows the same text" {
    start_servers 3
    session 2 config
    mount_tree m 3
    new_member 4
    ctl 1 members add 4 "127.0.0.1:${PEER_PORTS[4]}"
    wait_for 10 shows 2 1 2 3 4
    ctl 1 members demote 4
    demoted() { [ "$(members_at 2 | tail -n 1)" = "$(line_of 4 observer)" ]; }
    wait_for 10 demoted
    mounted() { cmp "$T/m/zookeeper/config" <(ctl 3 get /zookeeper/config); }
    wait_for 10 mounted
    in_mount() { grep -qxF "$(line_of 4 observer)" "$T/m/zookeeper/config"; }
    wait_for 10 in_mount
    # A replica with a new client address announces it after its restart.
    version=$(ctl 1 get /zookeeper/config | tail -n 1)
    stop_replica 4
    CLIENT_PORTS[4]=$(free_ports 1)
    sed -i "s|^listen = .*|listen = 127.0.0.1:${CLIENT_PORTS[4]}|" "$T/4/conf"
    start_replica 4
    wait_for 20 demoted
    ctl 1 sync >/dev/null
    [ "$(ctl 1 get /zookeeper/config | tail -n 1)" != "$version" ]
    # The config survives a restart.
    ctl 1 get /zookeeper/config >"$T/text"
    stop_replica 2
    start_replica 2
    wait_for 20 serves 2
    diff "$T/text" <(ctl 2 get /zookeeper/config)
}
