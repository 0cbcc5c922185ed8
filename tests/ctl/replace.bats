#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016,SC2034 # commands for other shells, variables for the library
#
# Replacing and adding servers, by "Members" in docs/using/operations.md. host7 has no replica.

# bats file_tags=large

FRESH_HOSTS=7
load ../lib/fresh_hosts
load ../lib/blocks

ETC=/etc/quorumfs

works() { gives '.health.state == "works"' ctl_on "$1" --json status; }
has_voters() { gives "[.[] | select(.voter) | .address] | join(\" \") == \"$2\"" ctl_on "$1" --json members; }
has_keys() { gives "map(.name) | sort | join(\" \") == \"$2\"" ctl_on "$1" --json key ls; }

start()
{
    local i
    for ((i = 1; i <= FRESH_HOSTS; i++)); do
        on_host "$i" hostname "host$i"
    done
    HOSTS_ARE='host1 host2 host3'
    first_host_begins
    ctl_on 2 setup host1 host2 host3 <<<"$CODE"
    ctl_on 3 setup host1 host2 host3 <<<"$CODE"
    wait "$FIRST"
    wait_for 60 works 1
}

# The stand-in for systemctl starts no mounts.
join_without_systemd()
{
    on_host "$1" rm -rf /run/systemd
    ctl_on "$1" join "${@:2}"
}

# The host answers no packet, as after a power failure.
host_dies()
{
    ip -n "$NETNS" link set "port$1" down
    kill -9 "${HOST[$1]}"
    unset "HOST[$1]"
}

is_offline() { gives "any(.hosts[]; .name == \"host$2\" and .connected) | not" ctl_on "$1" --json hosts; }

# guide BLOCK NEW OLD: sets the array COMMAND to the guide's command for these hosts.
guide()
{
    local text
    text=$(block_text "$1" | sed "s/host4/NEW/g; s/host3/host$3/; s/host1,host2/$SURVIVORS/; s/NEW/host$2/g; s|/mnt/q|/srv/q|")
    read -ra COMMAND <<<"$text"
}

# new_host_begins I COMMAND...: waits until the command prints its code, and sets $CODE and $WAITING.
new_host_begins()
{
    rm -f "$T/said"
    on_host "$@" >"$T/said" 2>&1 3>&- 8>&- &
    WAITING=$!
    wait_for 30 grep -q Waiting "$T/said"
    CODE=$(grep -oE '[A-Z2-9]{4}(-[A-Z2-9]{4}){3}' "$T/said")
}

# killed_at CALLS N: sets the array KILLED to a prefix that kills a command before the Nth of these system calls.
killed_at() { KILLED=(strace -o /dev/null -e "trace=$1" -e "inject=$1:signal=KILL:when=$2"); }

# The first try has saved the key, but not the configuration.
kill_setup_halfway()
{
    guide replace-setup "$1" "$2"
    killed_at /^rename 2
    new_host_begins "$1" "${KILLED[@]}" "${COMMAND[@]}"
    guide replace-add "$1" "$2"
    fails 1 '*has not confirmed the key*run this command again*' on_host "$3" "${COMMAND[@]}" <<<"$CODE"
    not wait "$WAITING"
    prints peer.key on_host "$1" ls $ETC
}

# replace NEW OLD SURVIVOR: kills `members add` before each message that it sends, and `join` before it has its key file.
replace()
{
    local call status=137
    guide replace-setup "$1" "$2"
    new_host_begins "$1" "${COMMAND[@]}"
    guide replace-add "$1" "$2"
    for ((call = 1; status == 137; call++)); do
        killed_at sendto "$call"
        on_host "$3" "${KILLED[@]}" "${COMMAND[@]}" <<<"$CODE" && status=0 || status=$?
    done
    [ "$status" = 0 ]
    [ "$call" -gt 5 ]
    wait "$WAITING"
    on_host "$3" "${COMMAND[@]}" </dev/null
    guide replace-setup "$1" "$2"
    on_host "$1" "${COMMAND[@]}" </dev/null 3>&- 8>&-

    on_host "$1" rm -r /run/systemd
    guide replace-join "$1" "$2"
    killed_at /^rename 2
    not on_host "$1" "${KILLED[@]}" "${COMMAND[@]}"
    on_host "$1" "${COMMAND[@]}" 3>&- 8>&-
}

remembers() { on_host 7 sh -c "grep -q host$1: /var/lib/quorumfs-members/*"; }

@test "all three servers are replaced under a writer and a locked job, and a host that names only the old ones boots" {
    start
    for i in 1 2 3; do
        join_without_systemd "$i" host1,host2,host3 /srv/q
    done
    ctl_on 1 key add host7 | join_without_systemd 7 --key - host1,host2,host3 /srv/q
    files=$(on_host 7 grep -r '' $ETC)
    on_host 7 sh -ec 'i=0; until [ -e /run/stop ]; do i=$((i + 1)); echo $i >/srv/q/file$i; sync /srv/q/file$i
        echo $i >/run/written; sleep 0.1; done # pace' 3>&- 8>&- &
    writer=$!
    on_host 7 flock /srv/q/job sh -c 'touch /run/locked; until [ -e /run/stop ]; do sleep 0.1; done # poll' 3>&- 8>&- &
    job=$!
    wait_for 30 on_host 7 test -e /run/locked

    for round in '4 3 1 host1,host2' '5 2 1 host1,host4' '6 1 4 host4,host5'; do
        read -r new old survivor SURVIVORS <<<"$round"
        host_dies "$old"
        wait_for 60 gives "any(.[]; .address == \"host$old:2888\" and .connected) | not" ctl_on "$survivor" --json members
        wait_for 40 is_offline "$survivor" "$old"
        kill_setup_halfway "$new" "$old" "$survivor"
        replace "$new" "$old" "$survivor"
        wait_for 30 remembers "$new" # sooner than the refresh of each minute
        not on_host "$new" flock -n /srv/q/job true
    done
    has_voters 4 'host4:2888 host5:2888 host6:2888'
    has_keys 4 'host4 host5 host6 host7'
    on_host 7 touch /run/stop
    wait "$writer"
    wait "$job"

    on_host 7 umount /srv/q
    wait_for 30 not on_host 7 pidof quorumfs
    written=$(on_host 7 cat /run/written)
    prints "$written" ctl_on 7 get "/file$written"
    on_host 7 quorumfs --file $ETC/mounts/q -o protect 3>&- 8>&-
    [ "$(on_host 7 sh -c 'cat /srv/q/file*' | sort -n)" = "$(seq "$written")" ]
    [ "$(on_host 7 grep -r '' $ETC)" = "$files" ]

    # The configuration of host4 names no other member of today, and the old names are gone.
    on_host 4 sed -i '/host[123]/d' /etc/hosts
    on_host 4 sh -c 'kill -9 "$(pidof quorumd)"'
    wait_for 30 not on_host 4 pidof quorumd
    on_host 4 rm -r /var/lib/quorumfs
    on_host 4 systemctl --no-block enable --now quorumd 3>&- 8>&-
    wait_for 60 prints "$written" ctl_on 4 get "/file$written"
}

@test "a fourth server inherits the settings, and mistakes change nothing" {
    start
    on_host 1 sed -i '1a Audit_Path = "/a #b"\nhttp = 0.0.0.0:9090\nadvertise = host1' $ETC/quorumd.conf
    fails 2 '*only the name of this host*' ctl_on 4 setup --add host1 host4
    fails 1 '*host1 runs its replica already*setup --add host4*' ctl_on 4 setup host1 host2 host4 </dev/null
    fails 2 '*on the host of a replica*' ctl_on 7 members add host4
    fails 2 '*only with add HOST*' ctl_on 1 members remove 3 --replace host3
    fails 1 '*setup --add host4` must be running*' ctl_on 1 members add host4 <<<AAAA-BBBB-CCCC-DDDD
    new_host_begins 4 quorumctl setup --add host4
    fails 1 '*not the one that host4 shows*' ctl_on 1 members add host4 --replace host3 <<<AAAA-BBBB-CCCC-DDDD
    fails 1 '*no member has the address host9*' ctl_on 1 members add host4 --replace host9 <<<"$CODE"
    gives 'length == 3' ctl_on 1 --json members
    ctl_on 1 members add host4 <<<"$CODE"
    wait "$WAITING"
    has_voters 1 'host1:2888 host2:2888 host3:2888 host4:2888'
    prints '*audit_path = "/a #b"*http = 0.0.0.0:9090*' on_host 4 cat $ETC/quorumd.conf
    not on_host 4 grep advertise $ETC/quorumd.conf
    prints $'600\n644' on_host 4 stat -c %a $ETC/peer.key $ETC/quorumd.conf
    run -0 ctl_on 1 setup host1 host2 host3
    [[ $output == *'setup --add'* && $output != *stop* ]]
}

@test "a new server shows no inherited hash of a password to its users" {
    start
    on_host 1 sed -i '1a zk_super_digest = super:D/InIHSb7yEEbrWz8b9l71RjZJU=' $ETC/quorumd.conf
    on_host 2 sed -i '1a ZK_Default_ACL = digest:app:D/InIHSb7yEEbrWz8b9l71RjZJU=:cdrwa' $ETC/quorumd.conf
    for member in 1 2; do
        new=$((member + 3))
        new_host_begins "$new" quorumctl setup --add "host$new"
        ctl_on "$member" members add "host$new" <<<"$CODE"
        wait "$WAITING"
        on_host "$new" grep D/InIHSb7 $ETC/quorumd.conf
        prints 600 on_host "$new" stat -c %a $ETC/quorumd.conf
    done
}

@test "a new server admits everybody only if the member does so on all its addresses" {
    start
    on_host 1 sed -i 's/^listen = .*/listen = host1:2181/; 1a plain = everywhere' $ETC/quorumd.conf
    new_host_begins 4 quorumctl setup --add host4
    fails 0 "*does not get 'plain = everywhere'*" ctl_on 1 members add host4 <<<"$CODE"
    wait "$WAITING"
    not ctl_on 7 --server host4 --timeout 2 ls /

    on_host 2 sed -i 's/^listen = .*/listen = *:2181/; 1a plain = everywhere' $ETC/quorumd.conf
    new_host_begins 5 quorumctl setup --add host5
    ctl_on 2 members add host5 <<<"$CODE"
    wait "$WAITING"
    ctl_on 7 --server host5 ls /
}

@test "a running server hands over to a new one and keeps its key, and a reinstalled one keeps its name" {
    start
    join_without_systemd 1 host1,host2,host3 /srv/q
    ctl_on 2 join host1,host2,host3
    ctl_on 3 join host1,host2,host3
    ctl_on 1 create /conf v1
    ctl_on 1 key add host7 | ctl_on 7 join --key - host1
    on_host 7 quorumctl watch /conf --exec true 3>&- 8>&- &
    wait_for 30 remembers 2
    new_host_begins 4 quorumctl setup --add --small host4 host4
    fails 0 '*key of host1 stays valid*quorumctl key rm host1*' ctl_on 1 members add host4 --replace host1 <<<"$CODE"
    wait_for 60 has_voters 2 'host2:2888 host3:2888 host4:2888'
    on_host 4 grep -x 'listen = none' $ETC/quorumd.conf
    on_host 1 sh -c 'echo kept >/srv/q/file'
    prints v1 ctl_on 7 get /conf # through the members that its agent has learned

    on_host 3 sh -c 'kill -9 "$(pidof quorumd)"'
    wait_for 30 not on_host 3 pidof quorumd
    on_host 3 rm -r $ETC
    fails 1 '*has the data of an earlier replica*' ctl_on 3 setup --add host3
    on_host 3 rm -r /var/lib/quorumfs
    new_host_begins 3 quorumctl setup --add host3
    fails 1 '*member 3 has this address*--replace host3*' ctl_on 2 members add host3 <<<"$CODE"
    prints '*Removed the key host3*' ctl_on 2 members add host3 --replace host3 <<<"$CODE"
    ctl_on 3 join host2,host3
    ctl_on 2 members add host3 --replace host3 </dev/null
    gives 'map(.id) == [2, 4, 5]' ctl_on 2 --json members
    has_keys 2 'host1 host2 host3 host7'
    fails 0 '*key of host3 stays valid*' ctl_on 2 members remove 5
}
