# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Three brokers of Kafka, and a producer. All of them run through the move and back.

load ../lib/stores

# start_broker I
start_broker()
{
    printf '%s\n' "broker.id=$1" "zookeeper.connect=$(connect_string)/kafka" "listeners=PLAINTEXT://127.0.0.1:909$1" \
        "log.dirs=$T/broker$1" min.insync.replicas=2 auto.create.topics.enable=false log.cleaner.enable=false \
        log.index.size.max.bytes=65536 num.network.threads=1 num.io.threads=3 >"broker$1.conf"
    start_java "broker$1" kafka.Kafka "broker$1.conf"
}

@test "Kafka's running brokers lose no record and no session in the move, in troubles and on the way back" {
    start_with_zookeeper kafka KafkaRecords
    for i in 1 2 3; do
        start_broker "$i"
    done
    start_java job KafkaRecords
    nothing_is_lost

    move_to_replicas
    before=$(ephemerals)
    meets_troubles
    [ "$(ephemerals)" = "$before" ]
    move_back
}
