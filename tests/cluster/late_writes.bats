#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A change that has timed out can still be applied. Its own mount must then show it, although it gets no event.
#
# bats file_tags=large

load ../lib/cluster

# Looks up each name, because a listing comes from another cache.
view() { env -C "$1" bash -c 'stat -c "%n %a %s" {rm,mv,chmod,write,mkdir}/{f,g} 2>&1; cat write/f; ls -R'; }
shows_the_same() { diff <(view "$A") <(view "$B"); }

# late_changes_show OPTIONS [expired]: the replica's disk hangs until the changes have timed out. With `expired`, the
# session ends before its cancels.
late_changes_show()
{
    local pids=() pid change session
    A=$T/a B=$T/b
    write_configs 1
    on_small_disk 192 1
    start_replicas
    OPTIONS="-o soft,timeo=2,session_timeout=60$1" mount_tree a
    session=$(ctl 1 --json session ls | jq '.[0].id')
    OPTIONS='-o session_timeout=60' mount_tree b
    mkdir "$B"/{rm,mv,chmod,write,mkdir}
    echo old | tee "$B"/{rm,mv,chmod,write}/f
    [ -z "$1" ] || wait_for 20 grep -E '^mirror_zxid:? +[1-9]' "$A/.quorumfs/status"
    wait_for 20 shows_the_same

    fsfreeze --freeze "$T/disk1"
    for change in 'rm rm/f' 'mv mv/f mv/g' 'chmod 600 chmod/f' 'echo longer | tee write/f' 'mkdir mkdir/g'; do
        in_background env -C "$A" sh -c "! $change"
        pids+=($!)
    done
    # The event of this change must not hide the removal before it.
    pause 1 # duration: between the changes and their cancels
    in_background mkdir "$B/rm/g"
    [ -z "${2-}" ] || in_background quorumctl --server "unix:$T/1/sock" session kill "$session"
    for pid in "${pids[@]}"; do
        wait "$pid"
    done
    fsfreeze --unfreeze "$T/disk1"
    wait $!
    wait_for 20 mkdir "$A/after"
    sync "$A" "$B"
    [ ! -e "$B/rm/f" ]
    shows_the_same
}

@test "a mount shows its changes that were applied after they had timed out" {
    late_changes_show ''
}

@test "so does a mount with a mirror" {
    late_changes_show ",mirror=$T/copy"
}

@test "so does a mount that loses its session before it learns the outcome" {
    late_changes_show '' expired
}

@test "so does a mount with a mirror that loses its session" {
    late_changes_show ",mirror=$T/copy" expired
}
