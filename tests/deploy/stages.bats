#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016,SC2030,SC2031,SC2034 # commands for other shells; each test has its own DEPLOY
#
# Stages and aborts (docs/using/deploying.md, "Stages") with real agents. tests/fleet checks the decisions.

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
    options=(--canary web1 --canary web2 --stages 30% --stages 60% --tolerate 20%)
    prints '*Stage 1/4: 2 canaries*2/4: 1 host, 3 in all, of which 0 may*3/4: 2 hosts, 5 in all, of which 1 may*' \
        deploy v2 -n "${options[@]}"
    gives '.result == "done" and [.stages[].reached] == [2, 3, 5, 7]' deploy v2 --json "${options[@]}"
    second=$(in_stage 2 "${options[@]}")
    fails 3 '*Stage 2/4 failed on 1 of 3 hosts*Rolled back*' deploy "not-$second" "${options[@]}"
    prints "web1 web2 $second" have_had "not-$second"
    is_unpinned
}

@test "a service that dies during the bake undoes the deploy, and no host gets it by a boot or as a newcomer" {
    fleet 4
    first=$(in_stage 1 --stages 1)
    read -r booting joining _ < <(in_stage 2 --stages 1)
    end_process "${WATCHES[$joining]}"
    bake v2 --stages 1
    status_has 'Stage 1/2.* left'
    end_process "${WATCHES[$booting]}"
    serve "$booting"
    serve "$joining"
    wait_for 10 installed "$booting" v1 v1
    wait_for 10 installed "$joining" v1 v1
    touch "$T/v2.kills"
    ends_with 3 v2 "*$first is unhealthy*v2.kills*Rolled back*4 hosts run*"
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
    ends_with 3 v2 '*is unhealthy*Rolled back*'
}

@test "hosts outside a stage send no report" {
    fleet 4
    outside() { { q --json rollout status -l /config/app || true; } | jq -c '[.hosts[] | select(.host != "web1").zxid]'; }
    before=$(outside)
    bake v2 --canary web1
    prints "$before" outside
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a host that shuts down causes no undo, but one that dies does" {
    fleet 3
    stall web1 v2
    end_process "${WATCHES[web2]}"
    rm "$T/web1.slow"
    ends_with 0 v2 '*web2 has shut down*2 hosts run zxid *; 1 of 3 known hosts is offline.'
    bake v3
    lose web3
    ends_with 4 v3 '*web3 has gone offline*Rolled back*'
}

@test "the reload of an agent during a bake fails no deploy" {
    fleet 2
    start_deploy v2 --canary web1 --bake 3 -w 20
    DEPLOY=$!
    wait_for 20 grep bakes "$T/v2.log"
    kill -HUP "${WATCHES[web1]}" "${WATCHES[web2]}"
    ends_with 0 v2 '*'
    wait_for 20 prints $'*v2\nv2' cat "$T/web1"
}

@test "a canary that dies late in its bake has not passed it, and the log shows what has begun" {
    fleet 2
    start_deploy v2 --canary web1 --bake 5
    DEPLOY=$!
    wait_for 20 status_has baking
    kill -KILL "${WATCHES[web1]}"
    ends_with 4 v2 '*stage 1/2 begins*stage 1/2 bakes for 5s*web1 has gone offline*Rolled back*'
    prints web1 have_had v2
}

@test "an election does not hide a dead canary until its bake is over" {
    fleet 2
    start_deploy v2 --canary web1 --bake 16
    DEPLOY=$!
    wait_for 20 status_has baking
    kill -KILL "${WATCHES[web1]}"
    pause 8 # duration: most of the canary's session, which the next leader renews
    kill_replica 1
    revive 1
    ends_with 4 v2 '*web1 has gone offline*Rolled back*'
    prints web1 have_had v2
}

@test "--require changes nothing while too many hosts are away, and key rm forgets a host" {
    fleet 1
    q key add web2 --output "$T/web2.key"
    host web2 /config/app --key "$T/web2.key"
    q rollout wait -w 20 -n 2 /config/app
    end_process $!
    fails 4 '*only 1 of 2 known hosts are online*' deploy v2 --require 51%
    installed web1 v1
    prints '*1 of 2 known hosts is offline.' deploy v2 --require 1
    q key rm web2
    gives '.result == "done" and .absent == 0' deploy v3 --require 100% --json
}

@test "a deploy does not wait for the session of a host whose key was removed" {
    fleet 1
    q key add web2 --output "$T/web2.key"
    host web2 /config/app --key "$T/web2.key"
    q rollout wait -w 20 -n 2 /config/app
    q key rm web2
    gives '[.hosts[].host] == ["web1"]' q --json rollout status --long /config/app
    gives '.result == "done" and .absent == 0' deploy v2 --require 100% --json
}

@test "the text names twenty exceptions, and the JSON all" {
    for i in {1..22}; do
        host "web$i"
    done
    q rollout wait -w 60 -n 22 /config/app
    fails 3 '*2 more hosts are not named*' deploy bad --tolerate 100%
    [ "$(grep -c '^web.* failed to apply' <<<"$output")" -eq 20 ]
    gives '[.hosts[] | select(.standing == "refused")] | length == 22' deploy bad --tolerate 100% --json
}

@test "--at deploys an earlier state in stages, and is undone like a directory" {
    fleet 2
    good=$(newest)
    run -3 deploy bad --canary web1 --json
    bad=$(grep -v ^quorumctl: <<<"$output" | jq .zxid)
    echo x >"$T/new/later"
    deploy v2
    fails 3 '*Rolled back*' q deploy --canary web1 --at "$bad" /config/app
    prints '*Stage 2/2: 2 hosts run*' q deploy --stages 1 --at "$good" /config/app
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
    fails 4 '*has not finished. To roll it back*' q rollout wait /config/app
    is_reported() { curl -sf "http://${HTTP[1]}/metrics" | grep '^quorumfs_deploy_abandoned.* 1$'; }
    wait_for 20 is_reported
    deploy v3
    wait_for 20 not is_reported
}

@test "the hosts of a killed deploy roll back by themselves, and --abort restores the tree around other changes" {
    fleet 2
    bake v2
    kill -KILL "$DEPLOY"
    expire
    wait_for 20 installed web1 v1 v2 v1
    wait_for 20 installed web2 v1 v2 v1
    q create /config/app/cert new
    fails 1 '*quorumctl deploy --abort /config/app' q deploy --abort /config
    prints 'Rolled back*2 hosts run*' q deploy --abort /config/app
    prints v1 q get /config/app/conf
    prints new q get /config/app/cert
    is_unpinned
    fails 1 '*no deploy to abort*deploy --at*' q deploy --abort /config/app
}

@test "--abort needs write access, and the aborted deploy says who it was, even with another key" {
    fleet 2
    q key add ci --path /config/app --output "$T/ci.key"
    q key add reader --path /config/app --read-only --output "$T/reader.key"
    bake v2 --key "$T/ci.key"
    run -1 q deploy --abort --key "$T/reader.key" /config/app
    fails 2 '*--abort does not take --dry-run*' q deploy --abort -n /config/app
    fails 1 '*deploy --abort*(BUSY)' q rollout all /config/app
    kill -STOP "$DEPLOY"
    q deploy --abort -m 'too slow' /config/app
    kill -CONT "$DEPLOY"
    installed web2 v1 v2 v1
    ends_with 4 v2 '*aborted by *@* (pid *: too slow)*'
    is_unpinned
}

@test "the printed remedy works in a shell, whatever the path is called" {
    path="/config/it's \$(a) b"
    start_ctl 1 deploy --no-hosts --bake 10m "$T/new" "$path" >"$T/odd.log" 2>&1
    wait_for 20 q stat "$path"
    run q rollout status "$path"
    eval "$(sed -n 's/^ \+quorumctl/q/p' <<<"$output")"
    fails 1 '*(NO_NODE)' q stat "$path"
}

@test "a deploy warns of edited hosts and of missing health checks, and the status puts an unhealthy host first" {
    fleet 1
    start_ctl 1 watch --name web0 --install "$T/etc" --health-interval 200ms /config/app >"$T/web0.log" 2>&1
    q rollout wait -w 20 -n 2 /config/app
    echo mine >"$T/etc/conf"
    touch "$T/v1.kills"
    wait_for 20 path_has '.edited == 1 and .unhealthy == 1'
    prints '*web1 is unhealthy*web0 has local edits*' q rollout status /config/app
    for option in --dry-run --wait=20; do
        run -0 deploy v2 --bake 100ms "$option"
        matches "$output" '*web0 has local edits*conf*systemctl reload quorumfs-watch@*1 of 2 hosts report no health check, such as web0*'
    done
}

@test "a host that keeps a version while it is unhealthy fails a wait, and makes a deploy partial" {
    fleet 1
    host web2 /config/app --retry 1 --health-interval 200ms --health '[ ! -e "$H.sick" ]'
    q rollout wait -w 20 -n 2 /config/app
    touch "$T/web2.sick"
    wait_for 20 path_has '.unhealthy == 1'
    fails 5 '*web2 is unhealthy*already unhealthy*kept; 1 host has it, but is unhealthy, as before' deploy v2
    fails 4 '*web2 is unhealthy*' q rollout wait /config/app
    rm "$T/web2.sick"
    q rollout wait -w 20 /config/app
}

@test "the healthy hosts of one path prove nothing about another, whose hosts were all unhealthy" {
    mkdir "$T"/new/{lb,web}
    echo v1 | tee "$T"/new/{lb,web}/conf
    deploy v1 --no-hosts
    host web1 /config/app/web
    host web2 /config/app/lb --retry 1 --health-interval 200ms --health '[ ! -e "$H.sick" ]'
    q rollout wait -w 20 -n 2 /config/app
    touch "$T/web2.sick"
    wait_for 20 gives 'any(.paths[]; .unhealthy == 1)' q --json rollout status /config/app
    echo v2 >"$T/new/web/conf"
    fails 5 '*this version is kept*' deploy v1
    echo v3 | tee "$T"/new/{lb,web}/conf
    fails 3 '*No host is healthy on the new version of /config/app/lb.*Rolled back*' deploy v1
    prints v2 q get /config/app/web/conf
}

@test "the key of a pipeline sees who has refused, and a key that cannot deploy does not" {
    fleet 1
    q key add ci --path /config/app --output "$T/ci.key"
    fails 3 '*web1 failed to apply*    bad*' deploy bad --key "$T/ci.key"
    q put -r "$T/new" /config/app
    fails 3 '*CHANGE  HEALTH*web1 *refused*web1 failed to apply*    bad*' q --key "$T/ci.key" rollout wait -l -w 20 /config/app
    q key add reader --path /config/app --read-only --output "$T/reader.key"
    run q --key "$T/reader.key" rollout status -l /config/app
    matches "$output" '*/config/app*'
    [[ $output != *web1* ]]
}

@test "a host's name cannot change the direction of a line" {
    host $'web\xe2\x80\xae1'
    q rollout wait -w 20 /config/app
    fails 3 '*web\xe2\x80\xae1 failed*' deploy bad
}

@test "wrong shares and times are refused" {
    for option in --stages={0,101%,50%\,10%,x,} --tolerate={-1,1.5} --require=200% --bake=soon; do
        fails 2 "*'${option#*=}'*" deploy v2 "$option"
    done
    fails 1 '*no rollback could work*' deploy v2 --bake 2d
}
