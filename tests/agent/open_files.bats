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

waits() { wait_for 20 gives '.hosts[0] | .state == "waiting" and (.reason | test("still being written"))' q --json rollout status --long /config/app; }

@test "an agent changes nothing and reports waiting while a file is open, also after a restart" {
    start
    agent /config/app --install "$T/etc"
    installs conf v1
    begin conf half
    echo one >"$APP/other"
    waits
    kill "$AGENT"
    wait "$AGENT" || true
    : >web1.log
    agent /config/app --install "$T/etc"
    wait_for 20 grep -q 'still being written' web1.log
    waits
    prints v1 cat etc/conf
    [ ! -e etc/other ]
    fails 1 '*still being written*' q watch --dry-run --install "$T/etc" /config/app
    exec 7>&- # This close has no data.
    installs conf half
    installs other one
}

@test "a deploy of the same content ends the wait for a writer that has died" {
    start
    agent /config/app --install "$T/etc"
    installs conf v1
    in_background python3 -c 'import os, signal
empty, conf = (os.open(f"a/config/app/{name}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644) for name in ("empty", "conf"))
os.write(empty, b"gone")
os.write(conf, b"half\n")
signal.signal(signal.SIGUSR1, lambda *_: os.ftruncate(empty, 0))
while True: signal.pause()'
    writer=$!
    wait_for 20 prints gone q get /config/app/empty
    kill -USR1 "$writer"
    wait_for 20 prints '' q get /config/app/empty
    wait_for 20 prints half q get /config/app/conf
    waits
    kill_mount a
    : >new/empty
    echo half >new/conf
    timeout 60 quorumctl --server "unix:$T/1/sock" deploy --batch 1 new /config/app # It would wait 5 minutes for a restart.
    prints half cat etc/conf
    [ -e etc/empty ]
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

@test "a new host with delete does not wait for an open file that it excludes" {
    start
    begin app.log half
    agent /config/app --install "$T/etc" --delete --exclude '*.log'
    installs conf v1
    [ ! -e etc/app.log ]
}

@test "an agent does not wait for an excluded file in a directory without a history, or for one beside its template" {
    start
    q create --dir /config/app/logs
    q history --none /config/app/logs
    q create /config/app/one.qtmpl '{{ host }}'
    sync -d a
    begin logs/app.log half
    agent /config/app --install "$T/etc" --exclude /logs/app.log
    installs conf v1
    mkdir single
    in_background quorumctl --server "unix:$T/1/sock" watch --name web2 --install "$T/single/one" /config/app/one.qtmpl 7>&-
    wait_for 20 prints web2 cat single/one
}
