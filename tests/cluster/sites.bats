#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The loss of a site, by the commands of docs/using/operations.md and disasters.md.
# bats file_tags=large
# shellcheck disable=SC2034 # the commands of the manual use PAGE

load ../lib/cluster
load ../lib/manual


writes() { timeout 5 mkdir -p "$T/$1"; }
lineage() { sed -n 's/^lineage //p' "$T/$1/.quorumfs/status"; }

# job MOUNT: while it has the lock, a job appends its mount's name to $T/beats. It never ends by itself.
job()
{
    # shellcheck disable=SC2016 # the inner shell expands them
    in_background setsid sh -c 'until mkdir "$0/$1/locks/job"; do sleep 0.2; done # poll
        while :; do echo "$1" >>"$0/beats"; sleep 0.05; done # pace' "$T" "$1" 2>/dev/null
}

# Makes numbered directories through the mount b. $T/acknowledged gets the names of those that have succeeded.
write_on()
{
    local n
    for ((n = 1; ; n++)); do
        ! mkdir "$T/b/$n" 2>/dev/null || echo "$n" >>"$T/acknowledged"
        pause 0.05 # pace
    done
}

# become I ID MEMBER...: gives the host of replica I a new id, and these members.
become()
{
    local member file=$T/$1/etc/quorumfs/quorumd.conf
    sed -i "s/^id = .*/id = $2/; /^[0-9]* = /d" "$file"
    for member in "${@:3}"; do
        echo "${member%:*} = 127.0.0.1:${PEER_PORTS[${member#*:}]}" >>"$file"
    done
}

@test "the standby takes over under writes, no two jobs overlap, and the old site returns as new members" {
    write_configs 4
    lay_out 1 2 3 4
    sed -i '/^4 = /d' "$T"/[123]/etc/quorumfs/quorumd.conf
    COUNT=3 start_replicas
    start_replica 4
    on 1 standby-add "s/standby:2888/127.0.0.1:${PEER_PORTS[4]}/"
    ctl 1 create --lifetime lock /locks
    OPTIONS='-o soft,timeo=2' mount_tree a 1
    OPTIONS='-o soft,timeo=2' mount_tree b 2
    in_background write_on
    writer=$!
    wait_for 20 has_lines "$T/acknowledged" 5
    cp "$T/acknowledged" "$T/replicated"
    ctl 4 sync

    # The standby never hears of the lock.
    kill_replica 4
    job a
    wait_for 20 grep a "$T/beats"
    job b
    fence=$(ctl 1 lock /fenced -- printenv QUORUMFS_FENCE)
    for i in 1 2 3; do
        on "$i" site-stop
    done
    on 4 site-wait s/73/10/ # the session_timeout of these mounts
    lost=$(wc -l <"$T/acknowledged")
    on 4 site-take-over
    wait_for 60 grep b "$T/beats"
    wait_for 60 has_lines "$T/acknowledged" $((lost + 5))
    wait_for 60 writes a/followed
    [ "$(ctl 4 lock /fenced -- printenv QUORUMFS_FENCE)" -gt "$fence" ]
    has_logged 4 'at=audit event=new_ensemble take_over=1 '
    echo "SERVERS=$(servers)" >"$T/4/etc/quorumfs/mounts/q"
    on 4 site-forget
    prints SERVERS=standby cat "$T/4/etc/quorumfs/mounts/q"

    # The old site returns all the same, and is the only one that answers.
    stop_replica 4
    revive 1 2 3
    wait_for 60 grep event=another_ensemble "$T/a.log"
    not writes a/astray
    not ctl 1 stat /astray
    end_replicas
    revive 4

    for i in 1 2 3; do
        become "$i" $((i + 6)) 4:4 7:1 8:2 9:3
        on "$i" site-return
    done
    on 4 site-add "$(for i in 1 2 3; do echo "s/host$i:2888/127.0.0.1:${PEER_PORTS[i]}/"; done)"
    prints '7 8 9' voters 4
    stop_replica 4
    wait_for 60 writes a/home
    end_process "$writer"
    ctl 1 sync
    ctl 1 ls / >"$T/names"
    prints '' comm -23 <(tail -n "+$((lost + 1))" "$T/acknowledged" | cat - "$T/replicated" | sort) <(sort "$T/names")
    prints $'a\nb' uniq "$T/beats"
}

@test "a standby whose main site has died does not only blame the network" {
    write_configs 4
    sed -i '/^4 = /d' "$T"/[123]/conf
    COUNT=3 start_replicas
    start_replica 4
    ctl 1 members add 4 "127.0.0.1:${PEER_PORTS[4]}"
    ctl 1 members demote 4
    wait_for 20 ctl 4 sync
    kill -STOP "${PIDS[@]:1:3}" # Like dead hosts, they close no connection.
    wait_for 20 has_logged 4 'event=cut_off .*check that the leader runs'
    fails 1 '*check that the leader runs*' ctl 4 status
    kill -CONT "${PIDS[@]:1:3}"
}

@test "hosts follow a take-over that was interrupted, or that restores a snapshot from before a recovery" {
    start_ensemble 2
    mount_tree a 1
    ctl 1 snapshot save "$T/snapshot"
    first=$(lineage a)
    end_replicas
    # Simulate a crash after the first step of the recovery, which has changed only these two files.
    cp -a --sparse=always "$T/1/data" "$T/before"
    not strace -o /dev/null -P "$T/1/data/lineage" -e inject=unlink,unlinkat:signal=KILL \
        quorumd --config "$T/1/conf" --recover-alone --yes --take-over
    cp "$T/1/data/"{identity,lineage} "$T/before"
    rm -r "$T/1/data"
    mv "$T/before" "$T/1/data"
    prints "*lineage $first*" daemon 1 --recover-alone --yes --take-over
    revive 1
    wait_for 60 writes a/interrupted

    wipe 1
    daemon 1 --restore "$T/snapshot"
    revive 1
    mount_tree b 1
    stop_replica 1
    prints '*Nothing was changed*--take-over=ID*' daemon 1 --recover-alone --yes --take-over
    rm -r "$T/1/data"
    prints "*lineage $first*another lineage, and will refuse*--take-over=ID*" daemon 1 --restore "$T/snapshot" --take-over
    daemon 1 --recover-alone --yes --take-over="$(lineage b)"
    revive 1
    wait_for 60 writes b/named
}
