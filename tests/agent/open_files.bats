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

# dies_writing NAME...: a writer publishes two parts of each file, and its mount dies. Sets HALF to that moment.
dies_writing()
{
    in_background python3 -c 'import os, signal, sys
files = [os.open(f"a/config/app/{name}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644) for name in sys.argv[1:]]
def write(text): [os.write(file, text) for file in files]
signal.signal(signal.SIGUSR1, lambda *_: write(b"lf\n"))
write(b"ha")
while True: signal.pause()' "$@"
    local writer=$! name
    for name; do wait_for 20 prints ha q get "/config/app/$name"; done
    kill -USR1 "$writer"
    for name; do wait_for 20 prints half q get "/config/app/$name"; done
    kill_mount a
    HALF=$(newest)
}

@test "a rollback over a dead writer's parts takes the hosts to the last whole version" {
    start
    two_hosts
    dies_writing conf fresh
    q create /config/app/other one
    stall web2 not-web2 -w 20 --canary web1,web2
    wait_for 20 grep -x not-web2 web1
    rm web2.slow
    ends_with 3 not-web2 '*fresh was only written in part*leaves it out*conf was only written in part*last whole version*'
    q rollout wait -w 20 /config/app
    installed web1 'v1*not-web2 v1'
    run -1 grep ha web1 web2
    prints v1 q get /config/app/conf
    prints one q get /config/app/other
    fails 1 '*NO_NODE*' q stat /config/app/fresh
}

# bats file_tags=large

@test "an abort and a deploy of an earlier version take the last whole version of a part" {
    start
    two_hosts
    dies_writing conf
    stall web1 v2 --canary web1
    kill -KILL "$DEPLOY"
    q session kill "$(q --json session ls | jq 'map(select(.host | test("^web") | not)) | max_by(.id).id')"
    rm web1.slow
    q deploy --abort -w 20 /config/app
    wait_for 20 installed web1 'v1*v2 v1'
    rm new/conf
    echo v3 >new/other
    q put -r --delete new /config/app
    run -0 q deploy -w 20 --at "$HALF" /config/app
    matches "$output" '*last whole version*'
    prints v1 q get /config/app/conf
    run -1 grep ha web1 web2
}

@test "the abort of a stopped batch deploy, and an undo, give no host a part" {
    start
    two_hosts
    dies_writing conf
    stall web2 v2 -w 20 --batch 1 --canary web1
    kill "$DEPLOY"
    rm web2.slow
    ends_with 143 v2 '*--abort*'
    q deploy --abort -w 20 /config/app
    installed web1 'v1*v2 v1'
    installed web2 'v1*v2 v1'
    q restore --at "$HALF" /config/app
    q set /config/app/conf bad
    run -3 q rollout wait -w 20 --undo /config/app
    prints v1 q get /config/app/conf
    run -1 grep ha web1 web2
}

@test "a rollback in stages restores the last whole version of a large file" {
    start
    seq 400000 >new/big
    q put -r new /config/app
    two_hosts
    sync -d a
    dies_writing big
    stall web2 v2 -w 10 --canary web1
    kill "$DEPLOY"
    wait_for 20 grep -i 'roll' v2.log
    rm web2.slow
    ends_with 143 v2 '*last whole version*'
    q rollout wait -w 20 /config/app
    installed web1 'v1*v2 v1'
    installed web2 'v1*v2 v1'
    q get /config/app/big | cmp - new/big
}

@test "a rollback keeps a part marked if its permissions have changed, and says that the hosts stay" {
    start
    two_hosts
    dies_writing conf
    mount_tree b
    chmod 600 b/config/app/conf
    fails 3 '*conf was only written in part*returns as a part*keeps the version*' deploy bad -w 10 --canary web1
    waits
    prints '*0600*' q stat /config/app/conf
    run -1 grep ha web1 web2
}

@test "restore --at brings a part back as a part, over another content, the same content or none" {
    start
    agent /config/app --install "$T/etc"
    installs conf v1
    dies_writing conf
    for text in v2 half ''; do
        rm -f new/*
        echo "$text" >new/other
        [ -z "$text" ] || cp new/other new/conf
        q deploy -w 20 new /config/app
        run -0 q restore --at "$HALF" /config/app
        matches "$output" '*conf was only written in part*returns as a part*'
        prints half q get /config/app/conf
        waits
        [ -z "$text" ] || prints "$text" cat etc/conf
    done
    [ ! -e etc/conf ]
    run -0 q restore --at "$HALF" /config/app
    matches "$output" 'Nothing differs*'
}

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
