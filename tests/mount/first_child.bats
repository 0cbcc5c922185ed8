# SPDX-License-Identifier: Apache-2.0
#
# A plain node with data becomes a directory through its first child. A watcher of the directory above hears of that once,
# whether or not its host knows the node (docs/reference/filesystem.md, "Watching files").

load ../lib/mounts

own_replicas

setup()
{
    ensemble_setup
    export_folders
    start_ensemble 1
    mount_tree a
    ctl 1 create --dir /w
    for name in created known entered moved together renamed; do
        ctl 1 create --plain "/w/$name" data
    done
    ctl 1 create /w/child
    ctl 1 create /child
}

# watch_with OPTIONS: mounts $B, and watches its directory w. The mount knows only one of the nodes there.
watch_with()
{
    OPTIONS=$1 mount_tree b
    watch "$B/w" "$T/events" -e create,delete,move .
    exec 8<"$B/w/known"
}

add_children()
{
    ctl 1 create --plain /w/created/child
    ctl 1 create --plain /w/created/second
    ctl 1 create --plain /w/known/child
    ctl 1 mv /child /w/entered/child
    ctl 1 mv /w/child /w/moved/child
    commit 'create /w/together/child' 'create /w/together/second'
    ctl 1 create --plain /w/renamed/child
    ctl 1 mv /w/renamed /w/later
    ctl 1 create --dir /w/end
}

has_all_events()
{
    wait_for 20 contains "$T/events" ./end
    has "$T/events" {DELETE,CREATE\,ISDIR}' ./created' {DELETE,CREATE\,ISDIR}' ./known' {DELETE,CREATE\,ISDIR}' ./entered' \
        {DELETE,CREATE\,ISDIR}' ./moved' 'MOVED_FROM ./child' {DELETE,CREATE\,ISDIR}' ./together' \
        {DELETE,CREATE\,ISDIR}' ./renamed' 'MOVED_FROM,ISDIR ./renamed' 'MOVED_TO,ISDIR ./later' 'CREATE,ISDIR ./end'
    prints data cat <&8
    exec 8<&-
    prints datadata cat "$B"/w/{created,later}/.znode-data
    lists "$B/w/together" .znode-data child second
}

# The replica drops the connection of the frozen mount, so the mount must ask for the changes that it has missed.
add_children_in_a_break()
{
    kill -STOP "${MOUNT_PIDS[b]}"
    kill_replica 1
    start_replica 1
    wait_for 20 takes_changes 1
    add_children
    kill -CONT "${MOUNT_PIDS[b]}"
}

@test "a first child that is created, moved there or part of a transaction gives one removal and one creation" {
    watch_with ''
    add_children
    has_all_events
}

# bats file_tags=large

@test "so it does on a mirror" {
    watch_with "-o mirror=$T/mirror"
    add_children
    has_all_events
}

@test "and after a break" {
    watch_with ''
    add_children_in_a_break
    has_all_events
}

@test "and on a mirror after a break" {
    watch_with "-o mirror=$T/mirror"
    add_children_in_a_break
    has_all_events
}

@test "a break right after the event does not repeat it" {
    watch_with ''
    # The frozen mount cannot ask for the new node or send a ping. So only the events move its position in the feed.
    kill -STOP "${MOUNT_PIDS[b]}"
    ctl 1 create --plain /w/new data
    ctl 1 create --plain /w/new/child
    kill_replica 1
    kill -CONT "${MOUNT_PIDS[b]}"
    start_replica 1
    wait_for 20 takes_changes 1
    ctl 1 create --dir /w/end
    wait_for 20 contains "$T/events" ./end
    has "$T/events" {CREATE,DELETE,CREATE\,ISDIR}' ./new' 'CREATE,ISDIR ./end'
    exec 8<&-
}

@test "a file that put renames over an empty plain node gives the removal of a directory first" {
    ctl 1 create --plain /w/blank
    watch_with ''
    watch "$B/w" "$T/own_events" -e delete_self blank
    [ -d "$B/w/blank" ]
    exec 8<&-
    install -m 600 <(echo secret) "$T/file"
    ctl 1 put "$T/file" /w/blank
    ctl 1 create --dir /w/end
    wait_for 20 contains "$T/events" ./end
    prints $'DELETE,ISDIR ./blank\nMOVED_TO ./blank' grep blank "$T/events"
    wait_for 20 contains "$T/own_events" DELETE_SELF
    has "$B/w/blank" secret
}
