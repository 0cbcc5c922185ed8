# shellcheck shell=bash disable=SC2030,SC2031,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# A replica takes the address and the sessions of a ZooKeeper server, and gives them back. SEED and ROUNDS=1 change the
# random test.
#
# bats file_tags=large

load ../lib/clients
load ../lib/cluster
load ../lib/move_guide

# The sessions must outlast a start of ZooKeeper, which can take 40 s on a busy machine.
setup()
{
    ensemble_setup
    start_with 1 'zk_connections_max = 0' 'zk_timeout_ms_max = 300000'
    listen_at none
    zookeeper_config 1 1 "${CLIENT_PORTS[1]}"
    ln -s ../zookeeper1/data "$T/1/zookeeper"
    printf '%s\n' snapCount=100 preAllocSize=256 maxSessionTimeout=300000 >>"$T/zookeeper1/zoo.cfg"
}

teardown() { ensemble_teardown; }

listen_at()
{
    configure 1 listen "$1"
    restart_replica 1
}

start_peer()
{
    start_zookeeper_server 1
    wait_for 120 zookeeper_serves "$SERVERS"
}

stop_peer() { end_process "${ZOOKEEPER_PIDS[1]}"; }

systemctl_everywhere()
{
    case $1 in
    'disable --now zookeeper') stop_peer ;;
    'enable --now zookeeper') start_peer ;;
    'restart quorumd') restart_replica 1 ;;
    esac
}

# guide NAME [SED-SCRIPT]
guide() { run_guide_block "$1" 1 "s/0.0.0.0:2181/$SERVERS/; s/chown -R zookeeper:/ls/; ${2:-}"; }

@test "after a busy ZooKeeper is killed, each Stat and each session is as after its own restart" {
    for ((seed = ${SEED:-1}; seed < ${SEED:-1} + ${ROUNDS:-1}; seed++)); do
        echo "seed $seed"
        start_peer
        py move busy "$SERVERS" "$T/state" "${ZOOKEEPER_PIDS[1]}" "$seed"
        ctl 1 import --files "$T/1/zookeeper" /
        listen_at "$SERVERS"
        py move view "$SERVERS" "$T/state" >"$T/ours"
        stop_replica 1
        start_peer
        py move view "$SERVERS" "$T/state" | diff - "$T/ours"
        grep -q 'lives.*NodeChildrenChanged' "$T/ours"
        grep -q expired "$T/ours"
        stop_peer
        rm -r "$T/1/data" "$T/1/zookeeper/version-2"
        configure 1 listen none
        revive 1
    done
}

ask_lock()
{
    echo >&"${LOCK[1]}"
    read -r -t 120 -u "${LOCK[0]}" STATE
}

@test "a Curator lock keeps its one holder through the guide's move and its way back" {
    compile_java "$CURATOR_JARS" "$T/classes" "$BATS_TEST_DIRNAME/CuratorLockHolder.java"
    start_peer
    coproc LOCK { exec "${JAVA[@]}" -cp "$CURATOR_JARS:$T/classes" CuratorLockHolder "$SERVERS" 2>"$T/lock.log" 3>&- 8>&-; }
    pid=$LOCK_PID
    OTHERS+=("$pid")
    ask_lock
    before=$STATE
    matches "$before" '* holders=1'
    guide move
    ask_lock
    [ "$STATE" = "$before" ]
    prints '*quorumfs*' four_letters "$SERVERS" srvr
    rm -r "$T/1/zookeeper/version-2"
    guide move-back
    ask_lock
    [ "$STATE" = "$before" ]
    run -0 four_letters "$SERVERS" srvr
    [[ $output != *quorumfs* ]]
    echo release >&"${LOCK[1]}"
    wait "$pid"
}

@test "on the way back, a watcher hears of the nodes whose sessions cannot go back" {
    start_peer
    py move watch "$SERVERS" "$T/state"
    guide move
    wait_for 60 zookeeper_serves "$SERVERS"
    py move join "$SERVERS" "$T/state"
    rm -r "$T/1/zookeeper/version-2"
    guide move-back
    prints "*session * ['lives', 'NodeChildrenChanged /members']" py move view "$SERVERS" "$T/state"
}

@test "the guide's block keeps the port closed after a mistyped --files or a forgotten --logs" {
    echo "dataLogDir=$T/logs" >>"$T/zookeeper1/zoo.cfg"
    start_peer
    zk "zk.create('/app')"
    for change in 's|--files /var/lib/zookeeper|&s|' ''; do
        guide move "$change"
        grep 'systemctl enable --now zookeeper' "$T/guide/out"
        grep -x 'listen = none' "$T/1/conf"
        prints '' ctl 1 ls /
    done
    grep -e --logs "$T/guide/out"
    guide move "s|--files /var/lib/zookeeper|& --logs $T/logs|"
    wait_for 60 zk "zk.get('/app')"
}
