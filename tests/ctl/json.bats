#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # inner shells expand these
#
# Scripts rely on the keys and types of each command's JSON (docs/compatibility.md, "What a release guarantees"). This compares them
# with json.txt. After adding a key or a command, record that file again:
#
#     RECORD=1 tests/bats.bash tests/ctl/json.bats
#
# That only adds lines. A line that no longer holds is a broken promise, so it has to be removed by hand.
#
# bats file_tags=large

load ../lib/deploy
load ../lib/slow_sync

RECORDED=$BATS_TEST_DIRNAME/json.txt
# These print no JSON of their own, except for errors.
WITHOUT_JSON=(help join lock run setup)

# shape NAME: notes a line `NAME .PATH TYPE` for each value of the input. NAME is the command, or COMMAND:CASE.
shape()
{
    jq -er --arg name "$1" 'path(..) as $path | ($path | map(if type == "number" then "[]" else ".\(.)" end) | join("")) as $text
        | "\($name) .\($text | ltrimstr(".")) \(getpath($path) | type)"' >>"$T/shapes"
}

# note NAME ARGUMENT...: runs the command, which must exit with STATUS and print JSON.
note()
{
    run "-${STATUS:-0}" --separate-stderr q --json "${1%:*}" "${@:2}"
    [ -n "$output" ] && shape "$1" <<<"$output"
}

# note_when FILTER NAME ARGUMENT...: for a state that takes time to come about.
note_when()
{
    is_there() { q --json "${2%:*}" "${@:3}" >"$T/output" && is_true "$1" "$T/output"; }
    wait_for 60 is_there "$@"
    shape "$2" <"$T/output"
}

note_nodes()
{
    note create /config/file one
    ZXID=$(q sync)
    note set /config/file two
    note get /config/file
    q create /config/binary $'\xff'
    note get:binary /config/binary
    STATUS=1 note get:error /missing
    note stat /config/file
    note ls /config
    note ls:long -l /config
    note du /config
    note sync
    note acl /config
    note quota:none /config
    q quota --nodes 1000 /config
    note quota /config
    note mv /config/binary /config/moved
    note rm /config/moved
    ln -s conf "$T/new/link"
    note put -r "$T/new" /config/copy
    rm "$T/new/link"
    note stat:link /config/copy/link
}

note_history()
{
    note history /config
    note history:none /
    note history:set --create /other
    note log --all /config
    note watch --once --since "$ZXID" /config/file
    STATUS=1 note diff --at "$ZXID" /config
    note restore --at "$ZXID" /config/file
    q snapshot save "$T/snapshot"
    note snapshot:show show "$T/snapshot"
    note restore:snapshot "$T/snapshot" /config/app /restored
    note export --files "$T/exported" /config/app
    note import --dry-run --stale --files "$T/exported" / /imported
    note import:last-logged --last-logged --files "$T/exported"
    note import:give-up --give-up
}

# The host of the second batch refuses, which stops the deploy.
note_batches()
{
    local second
    note deploy:batch-plan --dry-run --batch 1 "$T/new" /config/app
    second=$(jq -r '.hosts[] | select(.batch == 2).host' <<<"$output")
    echo "not-$second" >"$T/new/conf"
    STATUS=3 note deploy:stopped -m note --batch 1 "$T/new" /config/app
    note log:stopped /config/app
    q deploy --abort /config/app
    q rollout wait -w 60 /config/app
}

note_deploys()
{
    two_hosts
    note watch:dry-run --install "$T/installed" --dry-run /config/app
    echo v2 >"$T/new/conf"
    note deploy:dry-run --dry-run --canary web1 "$T/new" /config/app
    note deploy -m note --canary web1 "$T/new" /config/app
    note rollout:wait wait --long -w 60 /config/app
    echo bad >"$T/new/conf"
    STATUS=3 note deploy:failed --canary web1 "$T/new" /config/app
    q rollout wait -w 60 /config/app
    note rollout:status status /config/app
    note log:deploys /config/app
    note_batches
    note rollout:only only web1 /config/app
    q set /config/app/conf bad
    STATUS=3 note rollout:refused wait -w 60 /config/app
}

note_locks()
{
    q create --lifetime lock /locks
    start_ctl 1 lock /locks/job -- sleep 1000
    start_ctl 1 elect /leader -- sleep 1000
    note_when '.locks != []' locks /locks/job
    note locks:directory /locks
    note_when true elect /leader
    q create /job
    STATUS=1 note once:never --check 1h /job
    q once /job -- true
    note once --check 1h /job
}

# Each kind of host has its own name, because a null that is right for one would hide a wrong null of another.
note_hosts()
{
    local kind
    for kind in pipeline away online; do
        q key add "$kind" --output "$T/$kind.key"
    done
    remote --key "$T/pipeline.key" set /config/file three
    remote --key "$T/away.key" run --register /away -- true
    in_background quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/online.key" run --register /online -- sleep 1000
    note_when '[.hosts[] | select(.key).connected] | sort == [false, false, true]' hosts
    for kind in pipeline away online; do
        jq --arg key "$kind" '.hosts[] | select(.key == $key)' "$T/output" | shape "hosts:$kind"
    done
    wait_for 60 q stat /online
}

note_ensemble()
{
    note key:add add spare --path /config
    note key:replace replace spare
    note key:ls ls
    note_hosts
    note hosts:upgrade --check-upgrade
    note session ls
    note top -n 1 -d 0.1
    note key:rm rm online
    note members
    note verify
    note ca -d "$T" client name
}

# A slow disk and a missing member fill the lists that are otherwise empty.
note_troubles()
{
    build_slow_syncs
    wipe 1
    ASAN_OPTIONS=verify_asan_link_order=0 PREFIX=with_slow_syncs REPLICAS='' start_ensemble 3
    kill_replica 3
    note_when '[.members[].is_up] == [true, true, false] and (.members[0] | .lag and .clock_ahead_ms)' status
    jq '.members[0]' "$T/output" | shape status:up
    sync_takes 300 1
    q create /slow
    sync_takes 0 1
    note slow
}

@test "the JSON of each command has the recorded keys and types" {
    note_nodes
    note_history
    note_deploys
    note_locks
    note_ensemble
    note_troubles
    for command in $(quorumctl --help | sed -n 's/^  \([a-z]\+\)  .*/\1/p'); do
        if [[ " ${WITHOUT_JSON[*]} " != *" $command "* ]] && ! grep -q "^${command}[ :]" "$T/shapes"; then
            echo "$command needs a call of note, or a place in WITHOUT_JSON"
            return 1
        fi
    done
    [ -z "${RECORD:-}" ] || LC_ALL=C sort -u -o "$RECORDED" "$RECORDED" "$T/shapes"
    LC_ALL=C sort -u "$T/shapes" | diff "$RECORDED" -
}
