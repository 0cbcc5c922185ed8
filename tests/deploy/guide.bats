#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# Runs the commands of docs/using/deploying.md with Debian's nginx and its configuration. Each host has its own name,
# network, /etc/nginx and /run. tests/agent/services.bats has hosts with systemd.

load ../lib/mounts
load ../lib/blocks
own_replicas

# block NAME: prints that code block of the manual, for the mount and the replica of this test.
block()
{
    block_text "$1" |
        sed "s|/mnt/q|$A|g; s|^quorumctl \([a-z]\)|quorumctl --mount $A \1|; s|host1,host2,host3|127.0.0.1:${CLIENT_PORTS[1]}|" | grep .
}

follow() { bash -ec "$(block "$@")"; }

on_host() { nsenter -t "${HOSTS[$1]}" --mount --net --uts "${@:2}"; }

start_host()
{
    mkdir -p "$T/web$1/"{run,log,lib}
    cp -a /etc/nginx "$T/web$1/etc"
    in_background unshare --mount --net --uts sh -ec '
        hostname "$0"; ip link set lo up; cd "$T/$0"
        mount --bind etc /etc/nginx; mount --bind log /var/log/nginx; mount --bind lib /var/lib/nginx; mount --bind run /run
        exec nginx -g "daemon off;"' "web$1" >>"$T/web$1.log" 2>&1
    HOSTS[$1]=$!
    wait_for 10 test -s "$T/web$1/run/nginx.pid"
}

# start_watch N: runs the file $T/watch.
start_watch()
{
    [ -z "${WATCHES[$1]:-}" ] || end_process "${WATCHES[$1]}"
    in_background nsenter -t "${HOSTS[$1]}" --mount --net --uts quorumctl --mount "$A" watch --file "$T/watch" \
        --state "$T/web$1/state" --exec 'nginx -s reload' >>"$T/web$1.log" 2>&1
    WATCHES[$1]=$!
}

all_answer()
{
    for i in "${!HOSTS[@]}"; do
        wait_for 10 prints "${1//N/$i}" on_host "$i" curl -s "${@:2}" http://127.0.0.1/
    done
}

site() { echo "server { listen 80; $1 }" >nginx/sites-available/default; }

# bats test_tags=large
@test "the page takes a git checkout to nginx on five hosts" {
    needs_fuse
    HOSTS=() WATCHES=() PATH=$QUORUMFS_BIN:$PATH
    start_ensemble 1
    mount_tree a 1
    cd "$T"
    follow deploy-checkout
    [[ $(readlink nginx/sites-enabled/default) == /etc/nginx/* ]]
    follow deploy-first

    block agent-nginx | grep -E '^(path|install|check) ' >watch
    for i in 1 2 3 4 5; do
        start_host "$i"
        start_watch "$i"
    done
    ctl 1 rollout wait -n 5 -w 60 /config/nginx

    site 'return 200 v2;'
    run -0 follow deploy-each
    [[ $output == *'web1 watches /config/nginx, as a canary'*'1 canary runs'*'5 hosts run'* ]]
    all_answer v2
    [ ! -e web5/etc/.git ]
    site 'sevrer_name example.org;'
    run -3 follow deploy-each
    [[ $output == *'web1 failed to apply'*'"sevrer_name" in /etc/nginx/sites-enabled/default:1'*'Rolled back'*'5 hosts run'* ]]
    all_answer v2

    site 'return 200 v3;'
    git -C nginx add .
    git -C nginx -c user.name=test -c user.email=test@example.org commit -qm 'third version'
    follow pipeline-key
    export SECRETS='{"password": "sesame"}'
    follow pipeline-step
    [[ $(ctl 1 log /config/nginx) == *'note: '*' third version' ]]
    all_answer v3
    site 'sevrer_name example.org;'
    run -3 follow pipeline-step
    [[ $output == *'"sevrer_name" in /etc/nginx/sites-enabled/default:1'* ]]

    # The commands for a service that restarts.
    good=$(ctl 1 --json rollout status /config/nginx | jq '.paths[0].zxid')
    in_batches() { bash -ec "$(block "$1" | sed "s/app/nginx/g; s/30s/100ms/; s/yesterday/$good/")" 2>&1; }
    site 'return 200 v4;'
    run -0 in_batches deploy-batches
    [[ $output == *'pausing'*'before batch 5'*'5 hosts run'* ]]
    all_answer v4
    run -0 in_batches deploy-batches-back
    [[ $output == *'pausing'*'before batch 5'*'5 hosts run'* ]]
    all_answer v3
}
