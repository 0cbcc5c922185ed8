# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Three brokers of Kafka, and a producer. All of them run through the move.

load ../lib/stores

# start_broker I
start_broker()
{
    printf '%s\n' "broker.id=$1" "zookeeper.connect=$(connect_string)/kafka" "listeners=PLAINTEXT://127.0.0.1:909$1" \
        "log.dirs=$T/broker$1" min.insync.replicas=2 auto.create.topics.enable=false log.cleaner.enable=false \
        log.index.size.max.bytes=65536 num.network.threads=1 num.io.threads=3 >"broker$1.conf"
    start_java "broker$1" kafka.Kafka "broker$1.conf"
}

# Prints the sessions of the brokers.
sessions()
{
    local i
    for i in 1 2 3; do
        field owner ctl_any --json stat "/kafka/brokers/ids/$i" || return
    done
}

has_three_brokers() { [ "$(ctl_any ls /kafka/brokers/ids | wc -l)" = 3 ]; }

@test "Kafka's running brokers lose no record in the move, a leader's death and behind a slow follower" {
    start_with_zookeeper kafka KafkaRecords
    for i in 1 2 3; do
        start_broker "$i"
    done
    start_java job KafkaRecords
    nothing_is_lost

    import_files
    ctl_any create /kafka/controller '{"version":1,"brokerid":9999,"timestamp":"0"}'
    open_client_ports
    wait_for "$PATIENCE" has_three_brokers
    ctl_any rm /kafka/controller
    nothing_is_lost

    before=$(sessions)
    meets_troubles
    [ "$(sessions)" = "$before" ]
}
