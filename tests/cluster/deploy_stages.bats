#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016,SC2030,SC2031,SC2034 # commands for other shells; each test has its own DEPLOY
#
# Stages, health and the rule for an undo (docs/using/deploying.md, "Stages"), with real watches.

load ../lib/deploy

# serve NAME: starts a host whose service is unhealthy while it runs a state for which $T/STATE.kills exists.
serve()
{
    host "$1" /config/app --retry 1 --health-interval 200ms \
        --health 'while read -r line; do state=$line; done <"$H"; ! ls "${H%/*}/$state.kills" 2>/dev/null'
    WATCHES[$1]=$!
}

# fleet COUNT: starts web1 and so on.
fleet()
{
    local i
    declare -gA WATCHES=()
    for ((i = 1; i <= $1; i++)); do
        serve "web$i"
    done
    q rollout wait -w 20 -n "$1" /config/app
}

# in_stage NUMBER OPTION...: prints the hosts that the dry run puts into this stage.
in_stage() { deploy plan -n --json "${@:2}" | jq -r ".hosts[] | select(.stage == $1) | .host" | sort | xargs; }

# have_had TEXT: prints the hosts that have ever installed this state.
have_had() { (cd "$T" && grep -lx "$1" web? | xargs); }

status_has() { { q rollout status /config/app || true; } | grep -e "$1"; }
path_has() { gives ".paths[0] | $1" q --json rollout status /config/app; }

# bake TEXT OPTION...: starts a deploy, and returns during its first bake.
bake()
{
    start_deploy "$@" --bake 10m
    DEPLOY=$!
    wait_for 20 status_has baking
}

lose()
{
    kill -KILL "${WATCHES[$1]}"
    q session kill "$(q --json session ls | jq --arg host "$1" '.[] | select(.host == $host).id')"
}

@test "stages take the canaries, then shares that are rounded up, then the rest" {
    fleet 7
    options=(--canary web1 --canary web2 --stages '30%,60%' --tolerate 20%)
    prints '*Stage 1 of 4: 2 canaries*2 of 4: 1 host, 3 in all, of which 0 may*3 of 4: 2 hosts, 5 in all, of which 1 may*' \
        deploy v2 -n "${options[@]}"
    gives '.result == "done" and [.stages[].reached] == [2, 3, 5, 7]' deploy v2 --json "${options[@]}"
    second=$(in_stage 2 "${options[@]}")
    fails 3 '*Stage 2 of 4 has harmed 1 of 3 hosts*Undone*' deploy "not-$second" "${options[@]}"
    prints "web1 web2 $second" have_had "not-$second"
    is_unpinned
}

@test "a service that dies during the bake undoes the deploy, and no host gets it by a boot or as a newcomer" {
    fleet 4
    first=$(in_stage 1 --stages 1)
    read -r booting joining _ < <(in_stage 2 --stages 1)
    end_process "${WATCHES[$joining]}"
    bake v2 --stages 1
    status_has 'Stage 1 of 2.* left'
    end_process "${WATCHES[$booting]}"
    serve "$booting"
    serve "$joining"
    wait_for 10 installed "$booting" v1 v1
    wait_for 10 installed "$joining" v1 v1
    touch "$T/v2.kills"
    ends_with 3 v2 "*$first is unhealthy*v2.kills*Undone*4 hosts run*"
    prints "$first" have_had v2
    installed "$first" v1 v2 v1
}

@test "the last stage bakes too, and a quiet bake writes no log entry" {
    fleet 2
    bake v2
    before=$(applied 1)
    pause 1 # duration: five health checks of each host
    [ "$(applied 1)" -le $((before + 1)) ]
    touch "$T/v2.kills"
    ends_with 3 v2 '*is unhealthy*Undone*'
}

@test "hosts outside a stage send no report" {
    fleet 4
    outside() { { q --json rollout status -l /config/app || true; } | jq -c '[.hosts[] | select(.host != "web1").zxid]'; }
    before=$(outside)
    bake v2 --canary web1
    prints "$before" outside
}

@test "--tolerate allows so many new failures, and a percentage is rounded down" {
    fleet 4
    fails 3 '*--tolerate allows 0*Undone*' deploy not-web1 --tolerate 24%
    fails 3 '*harmed 2 of 4*Undone*' deploy not-web1,not-web2 --tolerate 1
    fails 3 '*A canary is not well*Undone*' deploy not-web1 --tolerate 100% --canary web1
    fails 3 '*No host is well*Undone*' deploy bad --tolerate 100%
    prints '*web1 refused*3 hosts run zxid *; 1 is not well.' deploy not-web1 --tolerate 25%
}

@test "a host that was failing causes no undo unless it is a canary, and its stage grows to a good host" {
    fleet 3
    sick=$(in_stage 1 --stages 1)
    deploy "not-$sick" --tolerate 1
    fails 5 "*$sick refused*not well before*kept, but 1 host lacks it" deploy "v2,not-$sick"
    gives '.result == "partial" and .stages[0].reached == 2' deploy "v3,not-$sick" --stages 1 --json
    fails 3 '*Undone*' deploy "v4,not-$sick" --canary "$sick"
    prints "v3,not-$sick" q get /config/app/conf
}

@test "the wait for a host that was hanging ends without -w" {
    fleet 2
    touch "$T/web2.slow"
    q set /config/app/conf v2
    wait_for 10 grep v2 "$T/web2"
    fails 5 '*web2 has not answered*not well before*' deploy v3
}

@test "a fleet that is all down refuses nonsense and takes a repair" {
    fleet 3
    touch "$T/v1.kills"
    wait_for 20 path_has '.unhealthy == 3'
    fails 3 '*No host is well on the new state*Undone*' deploy bad --stages 1
    prints 'web*' have_had bad
    [[ $output != *' '* ]]
    prints '*3 hosts run*' deploy v2 --stages 1
}

@test "a host that shuts down causes no undo, but one that dies does" {
    fleet 3
    stall web1 v2
    end_process "${WATCHES[web2]}"
    rm "$T/web1.slow"
    ends_with 0 v2 '*web2 has shut down*2 hosts run zxid *; 1 of 3 known hosts is away.'
    bake v3
    lose web3
    ends_with 4 v3 '*web3 has gone away*Undone*'
}

@test "the refusal of a host stands after it has left" {
    fleet 3
    stall web1 not-web1,not-web2 --tolerate 1
    wait_for 10 path_has '.refused == 1'
    end_process "${WATCHES[web2]}"
    rm "$T/web1.slow"
    ends_with 3 not-web1,not-web2 '*harmed 2 of 3*Undone*'
}

@test "--require changes nothing while too many hosts are away, and key rm forgets a host" {
    fleet 1
    q key add web2 --output "$T/web2.key"
    host web2 /config/app --key "$T/web2.key"
    q rollout wait -w 20 -n 2 /config/app
    end_process $!
    fails 4 '*only 1 of 2 known hosts are present*' deploy v2 --require 51%
    installed web1 v1
    prints '*1 of 2 known hosts is away.' deploy v2 --require 1
    q key rm web2
    gives '.result == "done" and .absent == 0' deploy v3 --require 100% --json
}

@test "the text names twenty exceptions, and the JSON all" {
    for i in {1..22}; do
        host "web$i"
    done
    q rollout wait -w 60 -n 22 /config/app
    fails 3 '*2 more hosts are not named*' deploy bad --tolerate 100%
    [ "$(grep -c '^web.* refused' <<<"$output")" -eq 20 ]
    gives '[.hosts[] | select(.standing == "refused")] | length == 22' deploy bad --tolerate 100% --json
}

@test "--at deploys an earlier state in stages, and is undone like a folder" {
    fleet 2
    good=$(newest)
    run -3 deploy bad --canary web1 --json
    bad=$(grep -v ^quorumctl: <<<"$output" | jq .zxid)
    echo x >"$T/new/later"
    deploy v2
    fails 3 '*Undone*' q deploy --canary web1 --at "$bad" /config/app
    prints '*Stage 2 of 2: 2 hosts run*' q deploy --stages 1 --at "$good" /config/app
    installed web2 v1 v2 v1
    prints conf q ls /config/app
}

@test "waiting deploys go in the order of their arrival" {
    fleet 1
    stall web1 v2
    waiting=()
    for text in v{3..7}; do
        start_deploy "$text"
        waiting+=($!)
        wait_for 10 grep -i wait "$T/$text.log"
    done
    rm "$T/web1.slow"
    for pid in "${waiting[@]}"; do
        wait "$pid"
    done
    installed web1 v{1..7}
}

@test "a change of an excluded name disturbs neither a deploy nor its undo, and reaches all hosts" {
    fleet 1
    start_ctl 1 watch --name web2 --install "$T/etc" /config/app >"$T/web2.log" 2>&1
    q create /config/app/cert old
    q rollout wait -w 20 -n 2 /config/app
    for round in 0:v2 3:bad; do
        stall web1 "${round#*:}" --canary web1 --exclude cert
        q set /config/app/cert "$round"
        rm "$T/web1.slow"
        ends_with "${round%:*}" "${round#*:}" '*2 hosts run*'
        wait_for 10 grep -x "$round" "$T/etc/cert"
        prints v2 cat "$T/etc/conf"
    done
}

@test "the pin of a dead deploy fails rollout wait, and shows in the metrics" {
    give_http_ports 1
    configure 1 http "${HTTP[1]}"
    restart_replica 1
    fleet 2
    bake v2 --stages 1
    kill -KILL "$DEPLOY"
    expire
    fails 4 '*has not finished. The next deploy ends it*' q rollout wait /config/app
    is_reported() { curl -sf "http://${HTTP[1]}/metrics" | grep '^quorumfs_deploy_abandoned.* 1$'; }
    wait_for 20 is_reported
    deploy v3
    wait_for 20 not is_reported
}

@test "the key of a pipeline sees who has refused, and a key that cannot deploy does not" {
    fleet 1
    q key add ci --path /config/app --output "$T/ci.key"
    fails 3 '*web1 refused*    bad*' deploy bad --key "$T/ci.key"
    q key add reader --path /config/app --read-only --output "$T/reader.key"
    run q --key "$T/reader.key" rollout status -l /config/app
    matches "$output" '*/config/app*'
    [[ $output != *web1* ]]
}

@test "a host's name cannot change the direction of a line" {
    host $'web\xe2\x80\xae1'
    q rollout wait -w 20 /config/app
    fails 3 '*web\xe2\x80\xae1 refused*' deploy bad
}

@test "wrong shares and times are refused" {
    for option in --stages={0,101%,50%\,10%,x,} --tolerate={-1,1.5} --require=200% --bake=soon; do
        fails 2 "*'${option#*=}'*" deploy v2 "$option"
    done
    fails 1 '*no undo could work*' deploy v2 --bake 2d
}
