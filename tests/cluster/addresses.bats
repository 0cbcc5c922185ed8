#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Whether /zookeeper/config names the addresses for clients.

load ../lib/cluster
load ../lib/herd
load ../lib/netns

config() { ctl 1 sync >/dev/null && ctl 1 get /zookeeper/config; }
names() { config >"$T/config" && grep -q ^server "$T/config" && [ "$(grep -c ';' "$T/config")" = "$1" ]; }

restart_with()
{
    configure "$@"
    restart_replica "$1"
}

@test "a new ensemble names no addresses, but tells mounts even that of a member that is down" {
    start_ensemble 3
    zk_connect 1
    wait_for 20 names 0
    end_replicas
    revive 1 2
    start_herd 2 1 --timeout-ms 120000
    herd keys 40
    herd boot 40
    herd lock
    names 0
    revive 3
    kill_replica 1
    herd_has_lost_nothing
    [ "${FIGURE[at3]}" -gt 0 ]
}

# bats test_tags=large
@test "one member's yes names the addresses, whoever leads and while that member is down" {
    SETTINGS='zk_publish_addresses = false' start_ensemble 3
    zk_connect 1
    restart_with 3 zk_publish_addresses true
    wait_for 20 names 3
    before=$(config)
    end_replicas
    revive 1 2
    ctl 1 create /a
    [ "$(config)" = "$before" ]
    configure 3 zk_publish_addresses
    revive 3
    wait_for 20 names 0
}

# bats test_tags=large
@test "an upgraded ensemble names the addresses until a member says no" {
    HOSTS=1 netns_configs 3
    tar -C "$T" -xf "$BATS_TEST_DIRNAME/compat/level4-three.tar.xz"
    # shellcheck disable=SC2034 # start_replica uses it
    PREFIX=in_netns
    start_netns_replicas
    wait_for 20 names 3
    restart_replica "$(leader)" # A new leader checks the text at once.
    ctl 1 create /a
    names 3
    restart_with 1 zk_publish_addresses false
    wait_for 20 names 0
}
