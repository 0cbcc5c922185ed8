# shellcheck shell=bash disable=SC2034 # troubles.bash reads KIND
# SPDX-License-Identifier: Apache-2.0
#
# The story of Kafka, Solr and HBase in tests/applications.sh: `load ../lib/stores`. The replicas take over ZooKeeper's
# hosts and addresses, by the commands of docs/using/migration.md, "Moving with running applications", and give them back.
#
# Each application has a program named `job`. It writes numbered records, and prints `acknowledged N` for each. When the
# file `verify` appears, it reads all of them back and prints `verified N`, or exits.

load ../lib/cluster
load ../lib/applications
load ../lib/move_guide

SLOW_SYNC_MS=400
RECORDS_MIN=20 # between two verifications

# start_with_zookeeper APPLICATION CLASS: starts ZooKeeper on its usual ports, and the replicas beside it without a
# client port. Compiles the class, and sets JVM, the command that runs a class of the application.
start_with_zookeeper()
{
    local i jars=$APPLICATION_JARS/$1/lib
    cd "$T" || return
    PORT_OF["zookeeper"]=2181
    prepare_hosts 'plain = everywhere'
    for i in 1 2 3; do
        sed -i 's/:2889:3889$/:2888:3888/' "$i/zoo.cfg"
        sed -i 's/:2888$/:2889/' "$i/conf"
        configure "$i" listen none
        configure "$i" http 127.0.0.1:8081
    done
    KIND=zookeeper
    servers_start
    for i in 1 2 3; do
        KIND=quorumfs server_start "$i"
    done
    compile_java "$(printf '%s:' "$jars"/*.jar)" "$T/classes" "$BATS_TEST_DIRNAME"/{Records,"$2"}.java
    cp "$BATS_TEST_DIRNAME"/log4j*.properties classes
    JVM=("${JAVA[@]}" -Xmx300m -Djava.net.preferIPv4Stack=true "-Djava.io.tmpdir=$T" -cp "$T/classes:$jars/*")
}

# start_java NAME ARGUMENT...
start_java() { start_program "$1" "${JVM[@]}" "${@:2}"; }

progress() { grep -c '^acknowledged ' job.log || true; }
verifications() { grep -c '^verified ' job.log || true; }
has_written() { is_beyond "$1" || has_ended "${PROGRAMS[job]}"; }
has_verdict() { [ "$(verifications)" -gt "$1" ] || has_ended "${PROGRAMS[job]}"; }

nothing_is_lost()
{
    local before
    wait_for "$PATIENCE" has_written $(($(progress) + RECORDS_MIN))
    not has_ended "${PROGRAMS[job]}" || { tail -n 30 job.log && false; }
    job_works
    before=$(verifications)
    touch verify
    wait_for "$PATIENCE" has_verdict "$before"
    [ "$(verifications)" -gt "$before" ] || { tail -n 30 job.log && false; }
}

systemctl_everywhere()
{
    local i kind=zookeeper
    [ "$1" != 'restart quorumd' ] || kind=quorumfs
    if [ "$1" != 'enable --now zookeeper' ]; then
        kill "${PID_OF[${kind}1]}" "${PID_OF[${kind}2]}" "${PID_OF[${kind}3]}"
    fi
    for i in 1 2 3; do
        wait_for 60 has_ended "${PID_OF[$kind$i]}"
        [ "$1" = 'disable --now zookeeper' ] || KIND=$kind server_start "$i"
    done
}

# Prints each ephemeral node with its session and its czxid. An expired session or an election changes that list.
ephemerals()
{
    at_host 4 "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/ephemerals.py" "$(connect_string)"
}

# moves_by BLOCK KIND: the application runs through a block of the guide, after which servers of that kind answer.
moves_by()
{
    local before
    wait_for 60 read_roles
    before=$(ephemerals)
    [ -n "$before" ]
    run_guide_block "$1" 3
    KIND=$2
    wait_for 180 read_roles
    nothing_is_lost
    ephemerals | diff <(echo "$before") -
    not grep -iE 'session.* expired' ./*.log
}

move_to_replicas() { moves_by move quorumfs; }

move_back()
{
    rm -r [123]/zookeeper/version-2
    moves_by move-back zookeeper
}

# A leader with clients dies. It then leads again, without clients, so that each client meets a slow follower.
meets_troubles()
{
    local i victim
    for victim in 1 2 3; do
        ! has_clients "$victim" || break
    done
    wait_for 60 takes_lead "$victim"
    trouble_kill 3 "$victim"
    wait_for 60 read_roles
    nothing_is_lost
    wait_for 60 takes_lead "$victim"
    for i in 1 2 3; do
        if [ "$i" != "$victim" ]; then
            sync_takes "$SLOW_SYNC_MS" "$i"
            nothing_is_lost
            sync_takes 0 "$i"
        fi
    done
}
