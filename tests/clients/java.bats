# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's Java client and the recipes of Apache Curator: JavaClient.java, CuratorClient.java and
# CuratorEditsClient.java, compiled here.

load ../lib/clients

setup_file()
{
    CLASSES=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-test.XXXXXX")
    export CLASSES JARS=$CURATOR_JARS
    compile_java "$JARS" "$CLASSES" "$BATS_TEST_DIRNAME"/*Client.java
}

teardown_file() { rm -rf "$CLASSES"; }

# java_client CLASS REPLICAS: starts that many replicas and runs the Java class against them.
java_client()
{
    start_servers "$2"
    timeout 90 "${JAVA[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$JARS:$CLASSES" "$1" "$SERVERS"
}

@test "all functions of the Java client work on one replica" {
    java_client JavaClient 1
}

@test "all functions of the Java client work on three replicas" {
    java_client JavaClient 3
}

@test "all functions of the Java client of ZooKeeper 3.9 work on three replicas" {
    JARS=$ZOOKEEPER_JARS_39:$JARS java_client JavaClient 3
}

@test "Curator: locks, leaders, caches, barriers and counters work on three replicas" {
    java_client CuratorClient 3
}

@test "Curator: TreeCache and CuratorCache follow an older file that is renamed over a node" {
    start_with 1 'zk_default_acl = world:anyone:cdrwa'
    mount_tree m 1
    timeout 90 "${JAVA[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$JARS:$CLASSES" CuratorEditsClient "$SERVERS" "$T/m"
}
