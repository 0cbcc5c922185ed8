#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# Agents and files that are published in parts (docs/reference/agent.md, "Files that are being written").

load ../lib/deploy

APP=a/config/app

# begin NAME TEXT: opens the file as descriptor 7, and waits until its first line is published.
begin()
{
    exec 7>"$APP/$1"
    echo "$2" >&7
    wait_for 20 prints "$2" q get "/config/app/$1"
}

# agent OPTION...: starts an agent without descriptor 7.
agent()
{
    in_background quorumctl --server "unix:$T/1/sock" watch -d 0 --name web1 --state "$T/state" "$@" >>web1.log 2>&1 7>&-
    AGENT=$!
}

installs() { wait_for 20 prints "$2" cat "etc/$1"; }

start()
{
    cd "$T" || return 1
    OPTIONS='-o publish_after=1' mount_tree a
}

@test "an agent keeps its copy of an open file, also after a restart, and installs the other files" {
    start
    agent /config/app --install "$T/etc"
    installs conf v1
    begin conf half
    echo one >"$APP/other"
    installs other one
    kill "$AGENT"
    wait "$AGENT" || true
    agent /config/app --install "$T/etc"
    echo two >"$APP/other"
    installs other two
    prints v1 cat etc/conf
    grep -q 'still being written' web1.log
    exec 7>&- # This close has no data.
    installs conf half
}

@test "a new host leaves an open file out until its close" {
    start
    begin new half
    agent /config/app --install "$T/etc"
    installs conf v1
    [ ! -e etc/new ]
    exec 7>&-
    installs new half
}

# bats file_tags=large

@test "the command of a single file runs only for a whole content" {
    start
    agent /config/app/conf --exec 'cat "$QUORUMFS_FILE" >>loaded'
    wait_for 20 prints v1 cat loaded
    begin conf half
    wait_for 20 grep -q 'still being written' web1.log
    echo rest >&7
    exec 7>&-
    wait_for 20 prints $'v1\nhalf\nrest' cat loaded
}

@test "a host that is pinned while a file is open keeps its copy, also after the close" {
    start
    agent /config/app --install "$T/etc"
    installs conf v1
    echo one >"$APP/other"
    installs other one
    begin conf half
    q rollout only web2 /config/app
    echo rest >&7
    exec 7>&-
    kill -HUP "$AGENT"
    wait_for 20 gives '.hosts[0].state != "applied"' q --json rollout status --long /config/app
    prints v1 cat etc/conf
    q rollout all /config/app
    installs conf $'half\nrest'
}

# lose_state WHAT OPTION...: restarts the agent without these files of its state, while conf is open.
lose_state()
{
    local lost=$1
    shift
    start
    agent /config/app --install "$T/etc" "$@"
    installs conf v1
    echo one >"$APP/other"
    installs other one
    kill "$AGENT"
    wait "$AGENT" || true
    begin conf half
    # shellcheck disable=SC2086 # several names
    rm -r $lost
    agent /config/app --install "$T/etc" "$@"
    wait_for 20 grep -q 'still being written' web1.log
    sleep 1 # duration: an installation would follow the line in the log
    prints v1 cat etc/conf
    exec 7>&-
    installs conf half
}

@test "an agent that has lost its state does not delete its copy of an open file" {
    lose_state state --delete
}

@test "an agent whose records and data were lost to a full disk keeps its copy of an open file" {
    lose_state 'state/watch/whole state/watch/data'
}

@test "a new host with delete does not wait for an open file that it excludes" {
    start
    begin app.log half
    agent /config/app --install "$T/etc" --delete --exclude '*.log'
    installs conf v1
    [ ! -e etc/app.log ]
}
