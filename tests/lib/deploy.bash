# shellcheck shell=bash disable=SC2016 # commands for other shells
# SPDX-License-Identifier: Apache-2.0
#
# For tests of quorumctl deploy: `load ../lib/deploy`. Each test starts with one replica, whose /config/app/conf is "v1".

load ../lib/cluster

setup()
{
    ensemble_setup
    start_ensemble 1
    q create --dir /config
    q history --keep 1d /config
    mkdir "$T/new"
    echo v1 >"$T/new/conf"
    q put -r "$T/new" /config/app
}

teardown()
{
    rm -f "$T"/*.slow
    cluster_teardown
}

# host NAME [PATH [OPTION...]]: starts a host that appends each state that it installs to $T/NAME. It then refuses a state
# with "bad" or "not-NAME". Its command waits while $T/NAME.slow exists.
host()
{
    in_background env H="$T/$1" quorumctl --server "unix:$T/1/sock" watch -r -d 0 --name "$1" "${2:-/config/app}" "${@:3}" \
        --exec 'cat "$QUORUMFS_DIR/conf" >>"$H"; while [ -e "$H.slow" ]; do sleep 0.05; done
            ! grep -e bad -e "not-$QUORUMFS_HOST" "$QUORUMFS_DIR/conf"' >>"$T/$1.log" 2>&1
}

two_hosts()
{
    host web1
    host web2
    q rollout wait -w 20 -n 2 /config/app
}

# deploy TEXT [OPTION...]: deploys a directory whose file has this text.
deploy() { echo "$1" >"$T/new/conf" && q deploy "${@:2}" "$T/new" /config/app; }

# start_deploy TEXT [OPTION...]: the same in the background, with the output in $T/TEXT.log; $! is its pid.
start_deploy()
{
    mkdir "$T/$1"
    echo "$1" >"$T/$1/conf"
    start_ctl 1 deploy "${@:2}" "$T/$1" /config/app >"$T/$1.log" 2>&1
}

# stall HOST TEXT [OPTION...]: starts a deploy, and returns while the host's command runs. Sets DEPLOY to the pid.
stall()
{
    : >"$T/$1.slow"
    start_deploy "${@:2}"
    DEPLOY=$!
    wait_for 20 grep -x "$2" "$T/$1" # A left pin and earlier batches may come first.
}

# ends_with STATUS TEXT PATTERN: the stalled deploy of TEXT exits with this status and output.
ends_with()
{
    local status=0
    wait "$DEPLOY" || status=$?
    matches "$status" "$1" && matches "$(<"$T/$2.log")" "$3"
}

installed() { matches "$(xargs <"$T/$1")" "${*:2}"; }
is_unpinned() { gives '[.paths[].pin] == [null]' q --json rollout status /config/app; }
newest() { q --json log -n 1 /config/app | jq '.changes[-1].zxid'; }

# Ends the session of the last deploy, as its timeout would.
expire() { q session kill "$(q --json session ls | jq '[.[] | select(.host | test("^(web|undo|above)") | not)][0].id')"; }
