#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What quorumctl status --check says about deploys. tests/ctl/status_check.bats has the replicas.

load ../lib/deploy

warns() { fails 1 "QUORUMFS WARNING - *$1*" q status --check; }
is_silent_on() { [[ $(q status --check) != *"$1"* ]]; }

@test "the check warns of a host that refuses its configuration" {
    two_hosts
    is_silent_on refuse
    q set /config/app/conf not-web2
    wait_for 20 warns 'hosts refuse /config/app'
}

@test "the check warns of the pin of a dead deploy, and of another pin after a day" {
    two_hosts
    q rollout only web1 /config/app
    is_silent_on pin
    fails 1 '*a pin older than a day holds back /config/app*' \
        faketime -f +25h quorumctl --server "unix:$T/1/sock" status --check
    q rollout all /config/app
    touch "$T/web1.slow"
    echo v2 >"$T/new/conf"
    start_ctl 1 deploy --canary web1 "$T/new" /config/app
    deployer=$!
    wait_for 20 grep v2 "$T/web1"
    is_silent_on pin
    kill -9 "$deployer"
    expire
    wait_for 20 warns 'a deploy has left its pin on /config/app'
}
