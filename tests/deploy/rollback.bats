#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# The steps of a rollback, the return to a version during an outage, and the trace of a failure
# (docs/reference/deploys.md). tests/fleet has the timing, and rollback_units.bats real services.

load ../lib/deploy
load ../lib/templates

status() { q rollout status "$@" /config/app || true; }
has_failed() { gives ".paths[0].failed_deploy | $1" status --json; }

# Interrupts the deploy of v2 in its second stage, and returns while web2 is still at work on that change.
begin_rollback()
{
    two_hosts
    stall web2 v2 --canary web1
    kill -TERM "$DEPLOY"
    wait_for 20 prints '*is rolling back.*up to stage 1/2*' status
}

@test "the canary and the tree keep a cancelled change until the later stage is back" {
    begin_rollback
    gives '.paths[0].pin.rolling_back' status --json
    installed web1 v1 v2
    prints v2 q get /config/app/conf
    rm "$T/web2.slow"
    ends_with 143 v2 '*rolling back 1 host now, and 1 in later steps*Rolled back*2 hosts run zxid *. That zxid has the previous version.*'
    installed web1 v1 v2 v1
    installed web2 v1 v2 v1
    [ ! "$T/web2" -nt "$T/web1" ]
    has_failed '.note | endswith("it was interrupted")'
}

# bats file_tags=large

@test "a further signal sends the rest back at once" {
    begin_rollback
    sleep 1.1 # duration: signals within a second count as one
    kill -TERM "$DEPLOY"
    ends_with 143 v2 '*It is unknown whether all hosts have rolled back*'
    wait_for 20 installed web1 v1 v2 v1
    is_unpinned
}

@test "an abort sends the rest back at once" {
    begin_rollback
    start_ctl 1 deploy --abort /config/app
    ends_with 4 v2 '*aborted by*'
    wait_for 20 installed web1 v1 v2 v1
}

@test "another writer sends the rest back at once, and its change stays behind the pin" {
    begin_rollback
    q create /config/app/other
    ends_with 143 v2 '*changed meanwhile*its pin is left*'
    wait_for 20 installed web1 'v1 v2* v1'
}

@test "a deploy that is killed in its rollback leaves its change behind its pin, until an abort" {
    begin_rollback
    kill -KILL "$DEPLOY"
    expire
    wait_for 20 installed web1 v1 v2 v1
    prints v2 q get /config/app/conf
    rm "$T/web2.slow"
    q deploy --abort /config/app
    prints v1 q get /config/app/conf
    has_failed '.note | test("unfinished")'
}

@test "an excluded file that was renewed during the deploy is on all hosts after the rollback" {
    q create /config/app/cert old
    settle web1 'check = ! grep -q v2 "$QUORUMFS_DIR/conf" || until [ -e go ]; do touch waits; sleep 0.05; done'
    settle web2 'check = ! grep v2 "$QUORUMFS_DIR/conf"'
    start_deploy v2 --canary web1 --exclude cert
    DEPLOY=$!
    wait_for 20 test -e waits
    q set /config/app/cert new
    touch go
    ends_with 3 v2 '*rolling back*Rolled back*'
    prints newnew cat web1/cert web2/cert
}

@test "a host in its splay delays no step" {
    host web1
    host web2 /config/app --splay 3600s
    q rollout wait -w 20 -n 2 /config/app
    start_deploy v2 --canary web1
    wait_for 20 gives '.paths[0].pin.stage == 2' status --json
    kill -TERM $!
    wait_for 20 installed web1 v1 v2 v1
    run -1 grep 'not finished' "$T/v2.log"
}

@test "the log and the status name the host and the step of a failed deploy, but no output" {
    settle web1 'check = ! grep check "$QUORUMFS_DIR/conf"' 'exec = ! grep reload web1/conf' 'health = ! grep sick web1/conf' 'retry = 1'
    has_failed '. == null'
    for step in check:check reload:reload 'sick:health check'; do
        cause="the ${step#*:} failed on web1 in stage 1/2"
        fails 3 "*deploy /config/app: $cause" deploy "${step%:*} sesame" --canary web1
        prints "*note: rolls back the deploy of zxid *: $cause" q log /config/app
        prints "*The last deploy that changed /config/app failed at 20*$cause" status
    done
    run -1 grep sesame <(q log /config/app && status --long)
    deploy v1
    fails 1 '*web9*' deploy v2 --canary web9
    prints "*The last deploy that changed /config/app failed*$cause" status
    deploy v2
    prints "*An earlier deploy of /config/app failed*$cause" status
    has_failed '.latest == false'
}

@test "during an outage, --at keeps only a version that a deploy had kept, and no old secret returns" {
    version conf.qtmpl 'one {{ a }}' .qsecrets 'a = revoked'
    good=$(send --no-hosts --json | jq .zxid)
    settle web1 'exec = true' 'health = test ! -e outage && ! grep -q bad web1/conf' 'retry = 1'
    version conf.qtmpl 'bad {{ a }}'
    failed=$({ send --json || true; } | jq .zxid)
    q set /config/app/conf.qtmpl 'edit {{ a }}'
    edit=$(newest)
    version conf.qtmpl 'two {{ a }}' .qsecrets 'a = fresh'
    send
    touch outage
    reports web1 '.health == "unhealthy"'
    q key add ci --path /config/app --output ci.key
    fails 3 '*Rolled back*' remote --key ci.key deploy --at "$failed" /config/app
    for zxid in "$failed" "$edit"; do
        fails 3 '*Rolled back*' q deploy --at "$zxid" /config/app
    done
    fails 5 '*this version is kept*' q deploy --canary web1 --tolerate 100% --at "$good" /config/app
    prints 'one fresh' cat web1/conf
    fails 0 '*warning: the secrets in /config/app/.qsecrets stay*' q restore --dry-run --at "$good" /config
    run -0 q restore --at "$edit" /config/app/conf.qtmpl
    [[ $output != *warning* ]]
}

@test "the rollback of an edit does not count against the deploy before it" {
    settle web1 'check = ! grep bad "$QUORUMFS_DIR/conf"' 'exec = true' 'health = test ! -e outage' 'retry = 1'
    good=$(deploy v2 --json | jq .zxid)
    q set /config/app/conf bad
    fails 3 '*Rolled back*' q rollout wait -w 20 --undo /config/app
    deploy v3
    touch outage
    reports web1 '.health == "unhealthy"'
    fails 5 '*this version is kept*' q deploy --at "$good" /config/app
    prints v2 cat web1/conf
}

@test "a deploy and its rollback warn of a directory that stays closed, until the host opens it" {
    version ssl/ca 1
    send --no-hosts
    settle web1 'permissions = tree' 'exec = ! grep -q 2 web1/ssl/ca || touch web1/ssl/key'
    settle web2 'check = ! grep 2 "$QUORUMFS_DIR/ssl/ca"'
    version ssl/ca 2
    chmod 700 new/ssl
    fails 3 "*Rolled back*warning: $T/web1/ssl stays closed on web1*" send --canary web1
    grep -F 'web1/ssl stays closed' web1.log
    version ssl/ca 3
    fails 0 '*stays closed on web1*' send
    chmod 755 web1/ssl
    version ssl/ca 4
    run -0 send
    [[ $output != *closed* ]]
}

@test "with the host's permissions, a deploy warns of a directory that stays closed" {
    version ssl/ca 1
    chmod 700 "$T/new/ssl"
    send --no-hosts
    settle web1 'permissions = host'
    touch web1/ssl/key
    chmod 755 new/ssl
    fails 0 '*web1/ssl stays closed on web1*' send --modes
}

@test "a pipeline is idle after its deploy, and not away" {
    q key add ci --path /config/app --output "$T/ci.key"
    two_hosts
    echo v2 >"$T/new/conf"
    remote --key "$T/ci.key" deploy "$T/new" /config/app
    wait_for 20 prints '* ci *idle since*' q hosts
    gives '.hosts[] | select(.key == "ci") | .idle_since_ns > 0 and .away_since_ns == .idle_since_ns' q --json hosts
}

@test "a host is away after its service under run or elect has ended, but idle after a job under lock" {
    local command
    for command in run elect lock; do
        q key add "$command" --output "$T/$command.key"
    done
    remote --key "$T/run.key" run --register /member=1 -- true
    remote --key "$T/elect.key" elect /leader -- true
    remote --key "$T/lock.key" lock /job -- true
    run -1 remote --key "$T/lock.key" elect /leader # only looks
    wait_for 20 gives '[.hosts[] | select(.away_since_ns != .idle_since_ns).key] | sort == ["elect", "run"]' q --json hosts
    wait_for 20 gives '[.hosts[] | select(.idle_since_ns != null).key] == ["lock"]' q --json hosts
}
