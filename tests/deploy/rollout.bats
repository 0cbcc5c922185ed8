#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl rollout with real watches, and the rollouts and histories on the status page.

load ../lib/cluster
load ../lib/shared

setup_file()
{
    give_http_ports 1
    share_ensemble 3
    export PAGE=http://${HTTP[1]}
}

setup()
{
    join_replicas
    declare -gA WATCHES=()
    ctl 1 create --dir /config
    ctl 1 create /config/app good1
    ctl 1 history --keep 1d /config
}

teardown()
{
    ctl 1 history --inherit /config || true
    ensemble_teardown
}

# host NAME [OPTION...]: starts a simulated host that installs /config/app as $T/NAME. The host refuses data that
# contains "bad" or "not-NAME", and its command waits while $T/NAME.slow exists. The last digit of NAME selects the
# replica.
host()
{
    local name=$1
    shift
    [ $# -ne 0 ] || set -- --server "unix:$T/${name: -1}/sock"
    in_background env T="$T" quorumctl "$@" watch -r -d 0 --name "$name" /config \
        --check '! grep -e bad -e "not-$QUORUMFS_HOST" "$QUORUMFS_DIR/app"' \
        --exec 'while [ -e "$T/$QUORUMFS_HOST.slow" ]; do sleep 0.05; done; cp "$QUORUMFS_DIR/app" "$T/$QUORUMFS_HOST"' \
        >>"$T/$name.log" 2>&1
    WATCHES[$name]=$!
}

wait_for_hosts() { ctl 1 rollout wait -w 20 "$@" /config; }

three_hosts()
{
    host web1
    host web2
    host db3
    wait_for_hosts -n 3
}

# counts: prints how many hosts of the rollout of /config are in each state: applied, refused, waiting, pinned, away.
counts() { ctl 1 rollout status /config | awk '$1 == "/config" && $2 != "is" { print $3, $4, $5, $6, $7 }'; }
has_counts() { [ "$(counts)" = "$*" ]; }

# runs DATA NAME...: true if all named hosts have installed DATA.
runs()
{
    local name
    for name in "${@:2}"; do
        matches "$(<"$T/$name")" "$1" || return 1
    done
}

page_has() { curl -sf "$PAGE/$1" >"$T/body" && is_true "$2" "$T/body"; }

@test "a change goes to two hosts, then to all, and is taken back, as described in the manual" {
    three_hosts
    prints '/config is pinned at zxid * UTC), except on web1,WEB[2]' ctl 1 rollout only 'web1, WEB[2]' /config
    before=$(awk '{ print $6 }' <<<"$output")
    ctl 2 set /config/app good2
    wait_for_hosts
    has_counts 2 0 0 1 0
    runs good2 web1 web2
    runs good1 db3

    end_process "${WATCHES[db3]}"
    wait_for 10 has_counts 2 0 0 0 1
    rm "$T/db3"
    host db3
    wait_for 10 has_counts 2 0 0 1 0
    wait_for 10 test -s "$T/db3" # A host counts as pinned while its command still runs.
    runs good1 db3

    [ -z "$(ctl 1 rollout all /config)" ]
    wait_for_hosts
    runs good2 db3
    ctl 1 restore --at "$before" /config
    ctl 3 rollout wait -w 20 /config
    runs good1 web1 web2 db3
}

@test "a pin below a watched directory holds its hosts, and a printing watch sees no pin" {
    three_hosts
    since=$(applied 1)
    ctl 1 rollout only nobody /config/app
    ctl 1 set /config/app good2
    fails 4 '*all hosts are pinned*' ctl 1 rollout status /config
    ctl 1 rollout only web1 /config/app
    wait_for_hosts
    runs good2 web1
    runs good1 web2
    [[ $(ctl 1 rollout all /config) == "/config/app is pinned"* ]]
    ctl 1 rollout all /config/app
    wait_for_hosts -n 3
    runs good2 web2
    [[ $(ctl 1 watch -r --once --since "$since" /config) == *" data /config/app 1" ]]
}

@test "wait ends with 4 while a host is slow, and with 0 if enough others have the change" {
    fails 4 "*no host runs an agent*" ctl 1 rollout status /config
    three_hosts
    touch "$T/db3.slow"
    ctl 1 set /config/app good2
    wait_for_hosts -n 2
    ctl 1 rollout status -n 66% /config
    run -4 ctl 1 rollout status -n 67% /config
    run -4 ctl 1 --json rollout wait -w 1 --long /config
    is_true '.result == "incomplete" and [.hosts[] | .host, .state] ==
        ["db3", "waiting", "web1", "applied", "web2", "applied"]' <<<"$output"
    rm "$T/db3.slow"
    wait_for_hosts
}

@test "a refusal ends the wait with 3 and shows its reason, and --undo brings the good state back" {
    three_hosts
    ctl 1 set /config/app $'not-db3 \e[2J'
    run -3 wait_for_hosts
    [[ $output == *$'\n'"db3 failed to apply /config at zxid "*" (exit status 1) and runs zxid "*$'\n''    not-db3 \x1b[2J' ]]
    fails 3 '*Rolled back: /config has the version of zxid *' ctl 1 rollout wait -n 1 --undo /config
    wait_for_hosts --undo
    runs good1 web1 db3
    ctl 1 log /config | grep 'quorumctl undo'
}

@test "a removed file is refused without an exit status, and hosts that are away are reported as such" {
    start_ctl 1 watch --name web1 --exec true /config/app 2>/dev/null
    watch=$!
    wait_for_hosts
    ctl 1 rm /config/app
    run wait_for_hosts
    [[ $output =~ "web1 failed to apply /config/app at zxid "[0-9]+" and runs zxid "[0-9]+.*"the node does not exist" ]]
    ctl 1 --json rollout status /config | is_true '.hosts[0] | .state == "refused" and .exit_status == null'
    end_process "$watch"
    run -3 ctl 1 rollout status /config
    ctl 1 create /config/app good2
    fails 4 '*all hosts are offline*' ctl 1 rollout status /config
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a wait on the parent fails while no host runs the change of one path" {
    ctl 1 create /config/lb good1
    start_ctl 1 watch --name lb1 --exec true /config/lb
    start_ctl 1 watch --name web1 --exec true /config/app
    watch=$!
    ctl 1 rollout wait -w 20 /config/app
    end_process "$watch"
    ctl 1 set /config/lb good2
    wait_for_hosts
    ctl 1 set /config/app good2
    ctl 1 set /config/lb good3
    ctl 1 rollout wait -w 20 /config/lb
    fails 4 '*rollout /config/app: all hosts are offline*' ctl 1 rollout status /config
}

@test "a host that the change kills fails the wait until it is back, even if another host has its name" {
    start_ctl 1 watch --name clone /config/app --exec '! grep -q deadly "$QUORUMFS_FILE" || { kill $PPID; false; }' 2>/dev/null
    wait_for_hosts
    start_ctl 2 watch --name clone /config/app --exec true
    wait_for_hosts -n 2
    ctl 1 set /config/app deadly
    fails 4 '*clone has gone offline since the change of /config/app*' ctl 1 rollout wait /config
    ctl 1 --json rollout status /config | is_true '[.hosts[].stuck] == ["lost"]'
    start_ctl 1 watch --name clone /config/app --exec true
    wait_for_hosts -n 2
}

@test "--undo keeps what most hosts have accepted, although one host is sick" {
    three_hosts
    ctl 1 set /config/app 'not-db3 good2'
    wait_for 10 has_counts 2 1 0 0 0
    ctl 1 set /config/app 'not-db3 good3'
    fails 3 '*Not rolled back: /config: most hosts run it*' wait_for_hosts --undo
    wait_for 10 has_counts 2 1 0 0 0
    ctl 1 set /config/app 'not-db3 not-web2'
    fails 3 '*Rolled back: /config has*' wait_for_hosts --undo
    [ "$(ctl 1 get /config/app)" = 'not-db3 good3' ]
}

@test "--undo keeps the only state that most hosts have run, although an old host refuses it" {
    host db3
    wait_for_hosts
    end_process "${WATCHES[db3]}"
    ctl 1 set /config/app not-db3
    host web1
    host web2
    wait_for_hosts -n 2
    host db3
    wait_for 10 has_counts 2 1 0 0 0
    fails 3 '*Not rolled back: /config: most hosts run it*' wait_for_hosts --undo
}

@test "only and all warn of a path that does not exist, and history warns when it ends pins" {
    [[ $(ctl 1 rollout only web1 /config/ap 2>&1) == *"/config/ap: warning: this path does not exist"* ]]
    [[ $(ctl 1 rollout all /config/ap 2>&1) == *"/config/ap: warning: this path does not exist"* ]]
    [[ $(ctl 1 rollout only web1 /config/app 2>&1) != *warning* ]]
    [[ $(ctl 1 history --inherit /config 2>&1) == *"warning: its pins have ended"* ]]
}

@test "--undo leaves a path alone that has changed since the wait began" {
    three_hosts
    touch "$T/db3.slow"
    ctl 1 set /config/app good2
    start_ctl 1 --json rollout wait --undo /config >"$T/waited"
    waiter=$!
    wait_for 10 has_polled
    ctl 1 set /config/app bad
    wait "$waiter" || [ $? -eq 3 ]
    is_true '.result == "refused" and .undo[0].result == "changed"' "$T/waited"
    [ "$(ctl 1 get /config/app)" = bad ]
    rm "$T/db3.slow"
}

# The fourth session belongs to the waiting quorumctl, which starts to poll after its third read.
has_polled() { page_has status '.sessions[3].reads > 3'; }

@test "an undo is not undone, and a host that never worked causes none" {
    ctl 1 set /config/app not-web1
    host web1
    fails 3 '*Not rolled back: /config: no earlier version has ever worked on the failed hosts.*' wait_for_hosts --undo
    end_process "${WATCHES[web1]}"

    host web2
    wait_for 10 has_counts 1 1 0 0 0
    ctl 1 set /config/app not-web2
    host web1
    wait_for 10 has_counts 1 1 0 0 0
    ctl 1 --json rollout wait --undo /config | is_true '.undo[0].result == "restored"'
    wait_for 10 has_counts 1 1 0 0 0
    ctl 1 --json rollout wait --undo /config | is_true '.undo[0].result == "already_undone"'
    [ "$(ctl 1 get /config/app)" = not-web1 ]
}

@test "a watch that runs wait --undo does not wait for itself, and no pin holds it back" {
    host web1
    start_ctl 2 watch -r --no-copy --name guard /config \
        --exec "quorumctl --server 'unix:$T/2/sock' rollout wait --undo /config || true" >"$T/guard.log"
    wait_for 10 has_counts 2 0 0 0 0
    run -4 ctl 1 rollout status -n 2 /config # The undo service is not a host, and has no vote in an undo.
    ctl 1 --json rollout status --long /config | is_true '.hosts[0] | .host == "guard" and .running_zxid == 0'
    ctl 1 set /config/app bad
    wait_for 10 has_counts 2 0 0 0 0
    [ "$(ctl 1 get /config/app)" = good1 ]

    ctl 1 rollout only web1 /config/app
    ctl 1 set /config/app bad
    wait_for 10 prints good1 ctl 1 get /config/app
    wait_for 10 has_counts 2 0 0 0 0
    end_process "${WATCHES[web1]}"
    run -4 ctl 1 rollout status /config # The undo service alone runs nothing.
}

@test "a read-only key reports and cannot pin, and a bound key sees other hosts only as numbers" {
    ctl 1 key add --path /config --read-only rollout >"$T/rollout.key"
    keyed=(--server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/rollout.key")
    host mine "${keyed[@]}"
    host secret1
    wait_for_hosts -n 2
    ctl 1 rollout only 'secret1,mine' /config
    ctl 1 set /config/app not-secret1
    wait_for 10 has_counts 1 1 0 0 0
    run -3 quorumctl "${keyed[@]}" rollout status --long /config
    [[ $output == *$'\n'"mine "*applied*$'\n'"- failed to apply /config"* && $output != *secret* ]]
    fails 1 '*KEY_READ_ONLY*' quorumctl "${keyed[@]}" rollout all /config
    fails 1 '*ACCESS*' quorumctl "${keyed[@]}" rollout status /
    ctl 1 key rm rollout
}

@test "wrong usage gives 2, and a path without a history says how to start one" {
    for line in 'stats /config' 'status' 'only /config' 'only /config web1' 'only , /config' 'all -l /config' \
        'status --undo /config' 'wait -n 0 /config' 'wait -n 101% /config' 'wait -n % /config' 'wait -w soon /config' \
        "only $(printf 'a%.0s' {0..1024}) /config"; do
        run -2 ctl 1 rollout $line
    done
    for line in status wait 'only web1'; do
        fails 1 '*quorumctl history --keep*' ctl 1 rollout $line /elsewhere
    done
}

@test "the status page and the metrics show a refusal, and hide what is not public" {
    three_hosts
    ctl 1 rollout only 'web*' /config/'a"\b'
    ctl 1 set /config/app '<b>not-web2'
    wait_for 10 page_has status '.rollouts[] | select(.path == "/config") | [.applied, .refused, .pinned] == [1, 1, 1]
        and .refusals[0].host == "web2" and .refusals[0].output == ["<b>not-web2"] and .pin.only == "web*"'
    page_has histories '.histories[0] | .path == "/config" and (.changes[0] |
        .path == "/config/app" and .event == "written" and (.writer | endswith(" quorumctl")))'
    curl -sf "$PAGE/metrics" >"$T/metrics"
    promtool check metrics <"$T/metrics"
    grep -x 'quorumfs_hosts{path="/config",state="refused"} 1' "$T/metrics"
    grep -x 'quorumfs_history_bytes{path="/config"} [1-9][0-9]*' "$T/metrics"
    grep -F 'quorumfs_pinned_since_seconds{path="/config/a\"\\x5cb"} ' "$T/metrics"

    ctl 1 rollout all /config/'a"\b'
    ctl 1 create --dir --mode 0700 /config/closed
    ctl 1 create /config/closed/secret
    # The status page may still show rollout data that was collected before the private directory was created.
    wait_for 10 page_has status '.rollouts | length == 1 and .[0].applied == 2 and .[0].refused == 1
        and (.[0].refusals[0] | .host == "web2" and .output == null)'
    page_has histories '.histories[0].changes[0].path == "/config/closed"'
}

@test "a history that is not public shows only as numbers" {
    ctl 1 create --dir --mode 0700 /secret
    ctl 1 history --keep 1d /secret
    ctl 1 create /secret/file
    start_ctl 1 watch --exec 'echo secret; false' /secret/file >/dev/null 2>&1
    wait_for 10 page_has status '.rollouts[0] | .path == null and .refused == 1 and .refusals == []'
    curl -sf "$PAGE/"{status,histories,metrics} >"$T/all"
    grep -x 'quorumfs_hosts{path="(other)",state="refused"} 1' "$T/all"
    ctl 1 history --inherit /secret
    ! grep secret "$T/all"
}

# The long host pattern makes few reports fit on a page. For a long run, set HOSTS=1000.
@test "the reports of many hosts are added up over several pages" {
    count=${HOSTS:-200}
    ctl 1 create /config/main
    ctl 1 rollout only "*,$(printf 'a%.0s' {1..1000})" /config/main
    ctl 1 key add many >"$T/many.key"
    in_background "$QUORUMFS_TESTS/bench/bench_rollout" hosts "$T/many.key" "$count" \
        "127.0.0.1:${CLIENT_PORTS[2]}" "127.0.0.1:${CLIENT_PORTS[3]}" >/dev/null
    ctl 1 rollout wait -w 60 -n "$count" /config
    ctl 1 set /config/main 1
    ctl 1 --json rollout wait -w 60 --long /config >"$T/all"
    gives "[.paths[].applied] == [$count] and ([.hosts[].host] | . == unique and length == $count)" cat "$T/all"
    wait_for 10 page_has status ".rollouts[0].applied == $count"
    ctl 1 key rm many
}

@test "without a majority, a deploy says that the replica has no leader" {
    kill_replica 2
    kill_replica 3
    wait_for 20 gives '.leader == 0' ctl 1 --json status
    run -1 ctl 1 --timeout 2 deploy --at now /config/app
    revive 2
    revive 3
    matches "$output" '*has no leader, and reaches 1 of 3 replicas; nothing was changed*'
}
