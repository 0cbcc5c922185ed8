#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl watch --exec: copies of directories, --back, --splay, reports and pins.

load ../lib/cluster

setup()
{
    ensemble_setup
    mkdir "$T/tmp"
    export T TMPDIR=$T/tmp
    start_ensemble 1
    ctl 1 create --dir /config
}

keep_history() { wait_for 10 ctl 1 history --keep 1d /config; }

# Commands for --exec that append the data they receive to $T/HOST.runs. They fail if the data contains the word "bad".
FILE='echo "$(cat "$QUORUMFS_FILE")" >>"$T/$QUORUMFS_HOST.runs"; ! grep -H bad "$QUORUMFS_FILE"'
DIR='cd "$QUORUMFS_DIR" && echo $(cat *) >>"$T/$QUORUMFS_HOST.runs" && ! grep -r bad "$QUORUMFS_DIR"'

# watch HOST ARGUMENT...: starts `quorumctl watch` under the name HOST, and sets $WATCHER to its pid.
watch()
{
    in_background quorumctl --server "${SERVER:-$(servers)}" watch --debounce 0 --name "$@" \
        >>"$T/$1.out" 2>>"$T/$1.log"
    WATCHER=$!
}

end_watch()
{
    kill "$WATCHER"
    wait "$WATCHER"
}

# has_run HOST STATES: true if the host has run its command for exactly these comma-separated states.
has_run()
{
    local IFS=, states
    mapfile -t states <"$T/$1.runs" && [ "${states[*]}" = "$2" ]
}

ran() { wait_for 10 has_run "$@" || { cat "$T/$1.runs" && false; }; }

applied_by() { ctl 1 rollout wait -n "$1" -w 20 /config; }
refused() { run -3 ctl 1 rollout wait -w 20 /config; }

@test "-r gives the commands a private copy of the directory, and leaves nothing behind" {
    ctl 1 create -p -m 640 /config/sites/a text
    watch web -r /config --check 'test -s "$QUORUMFS_DIR/sites/a"' \
        --exec 'cd "$QUORUMFS_DIR"; echo $(stat -c %a .. sites/a) $(cat sites/a) ${QUORUMFS_FILE-none} >>"$T/web.runs"'
    ran web "700 640 text none"
    # Without a history, each change runs the command, even if the data is unchanged.
    ctl 1 set /config/sites/a text
    ran web "700 640 text none,700 640 text none"
    end_watch
    [ -z "$(ls -A "$TMPDIR")" ]
    [ ! -s "$T/web.log" ]
}

# The writer renames a file back and forth between two directories, with many files in between.
copies_are_of_one_moment()
{
    local i
    mount_tree a 1
    mkdir "$T/a/config/"{a,m,z}
    touch "$T/a/config/m/"{1..30}
    echo 1 >"$T/a/config/a/token"
    watch web -r /config --exec 'find "$QUORUMFS_DIR" -name token -size 1 >"$T/found" && wc -l <"$T/found" >>"$T/web.runs"'
    ran web 1
    python3 - "$T/a/config" <<'PYTHON'
import os, sys, time
for i in range(150):
    os.rename(f'{sys.argv[1]}/{"az"[i % 2]}/token', f'{sys.argv[1]}/{"za"[i % 2]}/token')
    time.sleep(0.03 if i % 10 == 0 else 0)  # pace
PYTHON
    wait_for 10 has_lines "$T/web.runs" 2
    end_watch
    [ "$(sort -u "$T/web.runs")" = 1 ]
}

@test "the copy is of one moment without a history" {
    copies_are_of_one_moment
}

@test "the copy is of one moment with a history" {
    keep_history
    copies_are_of_one_moment
    [ ! -s "$T/web.log" ]
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a directory that cannot be copied still runs the command, with a path that cannot exist" {
    needs_root
    show='echo "${QUORUMFS_DIR-none}" >>"$T/$QUORUMFS_HOST.runs"'
    ctl 1 create -m 600 /config/secret text
    SERVER=127.0.0.1:${CLIENT_PORTS[1]} watch anyone -r /config --exec "$show"
    ran anyone /dev/null/no-copy
    grep "without a copy in QUORUMFS_DIR: permission denied" "$T/anyone.log"
    fill_tree 65537
    watch large -r /fill --exec "$show"
    watch none -r --no-copy /fill --exec "$show"
    ran large /dev/null/no-copy
    grep "more than 65537 nodes" "$T/large.log"
    ran none /dev/null/no-copy
    [ ! -s "$T/none.log" ]
}

@test "--back runs the last state that worked, also without a history" {
    ctl 1 create /config/a bad0
    watch file --back /config/a --exec "$FILE"
    watch dir --back -r /config --exec "$DIR"
    ran file bad0
    ran dir bad0
    wait_for 10 grep "no earlier state" "$T/file.log"
    ctl 1 set /config/a v1
    ran file bad0,v1
    ran dir bad0,v1
    ctl 1 set /config/a bad1
    ran file bad0,v1,bad1,v1
    ran dir bad0,v1,bad1,v1
    end_watch
    [ -z "$(ls -d "$TMPDIR"/*/ 2>/dev/null)" ]
}

@test "--back takes the state from the history after a new start, or if its copy was damaged" {
    keep_history
    ctl 1 create /config/a v1
    watch web --back -r /config --exec "$DIR"
    applied_by 1
    rm "$TMPDIR"/*/copy/a
    ctl 1 set /config/a bad
    refused
    ran web v1,bad,v1
    end_watch
    watch web --back -r /config --exec "$DIR"
    ran web v1,bad,v1,bad,v1
}

@test "a refusal ends with the errors of the command, and all output still reaches the log" {
    keep_history
    ctl 1 create /config/a bad
    # The background process keeps the pipes open.
    watch web /config/a --exec 'sleep 1000 & echo $! >"$T/pid"; echo "error in $QUORUMFS_FILE" >&2; seq 20000; exit 7'
    wait_for 10 test -s "$T/pid"
    OTHERS+=("$(cat "$T/pid")")
    refused
    run -3 ctl 1 --json rollout status /config
    is_true '.. | objects | select(.host == "web") | .failed_step == "reload" and
        .exit_status == 7 and (.output | contains("error in /config/a") and contains("20000") and length <= 400)' <<<"$output"
    seq 20000 | cmp - "$T/web.out"
    grep "^error in $TMPDIR/" "$T/web.log"
}

@test "an undone change needs no reload, and is checked again if it is written again" {
    keep_history
    ctl 1 create /config/a v1
    watch web -r /config --check "$DIR" --exec 'echo reload >>"$T/web.runs"'
    applied_by 1
    ctl 1 set /config/a bad
    refused
    run -3 ctl 1 rollout wait --undo /config
    applied_by 1
    ctl 1 set /config/a bad
    refused
    ctl 1 set /config/a v2
    applied_by 1
    ctl 1 set /config/a v2
    applied_by 1
    has_run web v1,reload,bad,bad,v2,reload
}

@test "after a failed command the earlier state runs again, unless --back has done that" {
    keep_history
    ctl 1 create /config/a v1
    watch plain /config/a --exec "$FILE"
    watch back --back /config/a --exec "$FILE"
    applied_by 2
    ctl 1 set /config/a bad
    ran plain v1,bad
    ran back v1,bad,v1
    ctl 1 set /config/a v1
    applied_by 2
    has_run plain v1,bad,v1
    has_run back v1,bad,v1
}

@test "a removed file counts as refused, and a file that never existed does not" {
    keep_history
    watch web /config/a --exec "$FILE"
    applied_by 1
    ctl 1 create /config/a v1
    applied_by 1
    ctl 1 rm /config/a
    fails 3 '*the node does not exist*' ctl 1 rollout wait --undo -w 20 /config
    applied_by 1
    has_run web v1
}

@test "a pinned host keeps its state, also after a new start, until all hosts may take the change" {
    keep_history
    ctl 1 create /config/a v1
    watch web1 -r /config --exec "$DIR"
    watch web2 -r /config --exec "$DIR"
    applied_by 2
    ctl 1 rollout only web1 /config
    ctl 1 set /config/a v2
    applied_by 1
    end_watch
    watch web2 -r /config --exec "$DIR"
    ran web2 v1,v1
    ctl 1 rollout all /config
    applied_by 2
    has_run web1 v1,v2
    has_run web2 v1,v1,v2
}

@test "a pinned host keeps its files if the history no longer has its state" {
    keep_history
    ctl 1 create /config/a v1
    ctl 1 rollout only other /config
    ctl 1 set /config/a v2
    ctl 1 history --forget /config
    watch web /config/a --exec "$FILE"
    wait_for 10 grep "the host keeps its files" "$T/web.log"
    [ ! -e "$T/web.runs" ]
    ctl 1 rollout all /config
    ran web v2
}

@test "a host with a read-only key reports again in a new session, and counts as 'away' once its watch ends" {
    keep_history
    ctl 1 create /config/a v1
    ctl 1 key add web --path /config --read-only >"$T/web.key"
    SERVER=127.0.0.1:${CLIENT_PORTS[1]} watch web --key "$T/web.key" /config/a --exec "$FILE"
    applied_by 1
    session=$(ctl 1 session ls | awk '/ web/ { print $1 }')
    ctl 1 session kill "$session"
    applied_by 1
    has_run web v1
    end_watch
    ctl 1 --json rollout status /config | is_true '[.. | objects | select(has("away")) | .away] == [1]'
}

@test "a report that the ensemble refuses does not stop the watch" {
    keep_history
    printf -v path '/%0250d' {1..12}
    ctl 1 create -p "/config$path" v1
    watch web "/config$path" --exec "$FILE"
    wait_for 10 grep "cannot report: .*the agent continues" "$T/web.log"
    ran web v1
    ctl 1 set "/config$path" v2
    ran web v1,v2
    [ "$(wc -l <"$T/web.log")" = 1 ]
}

@test "hosts report without a run when the path gets a history" {
    ctl 1 create /config/a v1
    watch web /config --exec 'echo run >>"$T/web.runs"'
    ran web run
    [ "$(ctl 1 session ls | wc -l)" = 1 ] # only the heading
    keep_history
    applied_by 1
    has_run web run
}

@test "a watch without -r does not count as having a deep change, and has no copy" {
    keep_history
    ctl 1 create -p /config/deep/a v1
    watch web /config --exec 'echo "$QUORUMFS_DIR" >>"$T/web.runs"'
    applied_by 1
    ctl 1 set /config/deep/a v2
    fails 4 '*web watches /config without -r*' ctl 1 rollout wait /config
    ctl 1 create /config/b v1
    applied_by 1
    has_run web /dev/null/no-copy,/dev/null/no-copy
}

@test "the copy has the nodes that the history leaves out, also on a pinned host" {
    keep_history
    ctl 1 create -p /config/a v1
    ctl 1 create -p /config/d/keys/k k1
    ctl 1 create -p /config/own/o o1
    ctl 1 history --none /config/d/keys
    ctl 1 history --keep 1d /config/own
    for name in web1 web2; do
        watch "$name" -r /config --exec 'cd "$QUORUMFS_DIR" && echo $(grep -r . | sort) >"$T/$QUORUMFS_HOST.runs"'
    done
    applied_by 2
    has_run web2 'a:v1 d/keys/k:k1 own/o:o1'
    ctl 1 set /config/d/keys/k k2
    applied_by 2
    has_run web2 'a:v1 d/keys/k:k2 own/o:o1'

    ctl 1 rollout only web1 /config
    fails 1 '*quorumctl rollout all*' ctl 1 history --inherit /config/d/keys
    ctl 1 set /config/a v2
    ctl 1 set /config/own/o o2
    ctl 1 mv /config/d /config/e
    ctl 1 set /config/e/keys/k k3
    start_ctl 1 run --register /config/service=80 -- sleep 1000
    ran web1 'a:v2 e/keys/k:k3 own/o:o2 service:80'
    ran web2 'a:v1 d/keys/k:k3 own/o:o1 service:80'
}

@test "--splay spreads the hosts after a change, but not at their start" {
    ctl 1 create /config/a v1
    watch slow --splay 86400 /config/a --exec "$FILE"
    ran slow v1
    for i in {1..8}; do
        watch "web$i" --splay 2 /config/a --exec "$FILE"' && date +%s.%N >"$T/$QUORUMFS_HOST.time"'
        ran "web$i" v1
    done
    ctl 1 set /config/a v2
    for i in {1..8}; do
        ran "web$i" v1,v2
    done
    has_run slow v1
    # The eight random start times must be spread out. This check fails by chance about once in a million runs.
    cat "$T"/web?.time | sort -n | awk 'NR == 1 { first = $1 } END { exit $1 - first < 0.2 }'
}

says_why() { ctl 1 rollout status /config | grep -A 1 "^$1 is waiting with" | grep -- "$2"; }

@test "a host without a temporary folder refuses nothing, says why it waits, and catches up" {
    keep_history
    ctl 1 create /config/a one
    TMPDIR=$T/missing watch dir -r /config --exec "$DIR"
    TMPDIR=$T/missing watch file /config/a --exec "$FILE"
    wait_for 20 says_why dir 'cannot write to the temporary directory'
    wait_for 20 says_why file 'No such file'
    prints '[0,2]' jq -c '[([.paths[].refused] | add), ([.hosts[].reason] | length)]' < <(ctl 1 --json rollout status /config)
    mkdir "$T/missing"
    applied_by 2
    ran dir one
    ran file one
}

@test "--back waits for its temporary folder, and then goes back" {
    keep_history
    ctl 1 create /config/a v1
    # The first failure takes the folder away.
    watch web --back /config/a --exec "$FILE"' || { [ -e "$T/moved" ] || mv "$TMPDIR" "$T/moved"; false; }'
    applied_by 1
    ctl 1 set /config/a bad
    wait_for 20 says_why web 'cannot write to the temporary directory'
    mkdir "$TMPDIR"
    refused
    ran web v1,bad,bad,v1
}

@test "--retry repeats a failed command, and refuses only when its time is over" {
    keep_history
    ctl 1 create /config/a one
    watch patient /config/a --retry 60 --exec '[ -e "$T/up" ] &&'"{ $FILE; }"
    wait_for 20 says_why patient 'exited with status 1'
    touch "$T/up"
    applied_by 1
    ran patient one
    end_watch
    watch brief /config/a --retry 1 --exec 'echo try >>"$T/tries"; false'
    wait_for 20 grep -q 'runs again at the next change' "$T/brief.log"
    refused
    [ "$(wc -l <"$T/tries")" -ge 2 ]
}

# Hangs if the data is "hang", in a child that ignores SIGTERM.
HANGS='if grep -q hang "$QUORUMFS_FILE"; then (trap "" TERM; exec sleep 1000) & echo $! >"$T/child"; wait; fi; '$FILE

@test "--command-timeout ends a command with its children, and the next change is applied" {
    keep_history
    ctl 1 create /config/a hang
    watch web /config/a --command-timeout 3 --exec "$HANGS"
    wait_for 20 test -s "$T/child"
    refused
    [[ $output == *"exit status 124"*--command-timeout* ]]
    has_ended "$(<"$T/child")"
    ctl 1 set /config/a two
    ran web two
}

@test "--command-timeout also ends a child that a thread has started" {
    keep_history
    ctl 1 create /config/a hang
    export HANGS
    watch web /config/a --command-timeout 10 \
        --exec "python3 -Sc 'import os, threading; threading.Thread(target=os.system, args=[os.environ[\"HANGS\"]]).start()'"
    wait_for 20 test -s "$T/child"
    OTHERS+=("$(<"$T/child")")
    refused
    has_ended "$(<"$T/child")"
}

@test "--command-timeout also ends the command's orphans, but not the daemon of an earlier command" {
    keep_history
    ctl 1 create /config/a daemon
    watch web /config/a --command-timeout 3 --exec 'name=$(cat "$QUORUMFS_FILE")
        (trap "" TERM; setsid sleep 1000 & echo $! >"$T/$name"); [ "$name" = daemon ] || exec sleep 1000'
    wait_for 20 test -s "$T/daemon"
    OTHERS+=("$(<"$T/daemon")")
    applied_by 1
    ctl 1 set /config/a orphan
    wait_for 20 test -s "$T/orphan"
    OTHERS+=("$(<"$T/orphan")")
    refused
    has_ended "$(<"$T/orphan")"
    run ! has_ended "$(<"$T/daemon")"
}

@test "a command goes on when its watch is killed, and does not keep the next watch from its state" {
    ctl 1 create /config/a one
    mkfifo "$T/go"
    watch web /config/a --state "$T/state" --exec 'echo $$ >"$T/shell"; read -r _ <"$T/go"; touch "$T/finished"'
    wait_for 20 test -s "$T/shell"
    OTHERS+=("$(<"$T/shell")")
    kill -9 "$WATCHER"
    wait "$WATCHER" || true
    watch web /config/a --state "$T/state" --exec "$FILE"
    ran web one
    timeout 10 sh -c 'echo >"$T/go"'
    wait_for 10 test -e "$T/finished"
}

@test "an agent removes the records of 0.12.0, which would be out of date after a downgrade" {
    ctl 1 create /config/a one
    install -D -m 600 /dev/null "$T/state/watch/whole"
    watch web /config/a --state "$T/state" --exec "$FILE"
    ran web one
    [ ! -e "$T/state/watch/whole" ]
}

@test "a command that runs for long is reported, and a signal still ends it and the watch" {
    keep_history
    ctl 1 create /config/a hang
    watch web /config/a --exec "$HANGS"
    wait_for 30 says_why web 'has been running for more than'
    end_watch
    has_ended "$(<"$T/child")"
    prints 0 jq '.paths[0].refused' < <(ctl 1 --json rollout status /config)
}

# link NAME TARGET: creates or switches a symbolic link in /config.
link()
{
    mkdir -p "$T/links"
    ln -sfn "$2" "$T/links/$1"
    ctl 1 put -r "$T/links" /config
}

@test "a watch follows the links of its path when they come, are switched or lead out" {
    ctl 1 create -p /config/v1/conf one
    ctl 1 create -p /config/v2/conf two
    watch middle /config/current/conf --exec "$FILE"
    in_background quorumctl --server "$(servers)" watch --since "$(applied 1)" /config/current/conf >"$T/lines"
    wait_for 10 grep -q 'does not exist' "$T/middle.log"
    link current v1
    link last current/conf
    ran middle one
    watch last /config/last --exec "$FILE"
    watch dir -r /config/current --exec "$DIR"
    ran last one
    ran dir one
    link current v2
    for host in middle last dir; do ran "$host" one,two; done
    ctl 1 set /config/v1/conf unseen
    ctl 1 set /config/v2/conf three
    for host in middle last dir; do ran "$host" one,two,three; done
    wait_for 10 grep -q 'data /config/v2/conf' "$T/lines"
    link current ../../etc
    wait_for 10 grep -q 'leads out of the tree' "$T/middle.log"
    fails 1 '*leads out of the tree*' ctl 1 watch /config/last --exec true
    link current v1
    for host in middle last dir; do ran "$host" one,two,three,unseen; done
}

@test "a watch outlives a link through hundreds of missing names" {
    ctl 1 create -p /config/v1/conf one
    ctl 1 create -p /config/v2/conf two
    link current v1
    watch dir -r /config/current --exec "$DIR"
    ran dir one
    link current "$(printf 'x%d/../' {1..300})v2"
    wait_for 10 grep -q 'too many links and missing names' "$T/dir.log"
    link current v2
    ran dir one,two
}

@test "a pin holds back the switch of a link, and a switch runs the command even for the same content" {
    keep_history
    ctl 1 create -p /config/v1/conf same
    ctl 1 create -p /config/v2/conf same
    link current v1
    watch canary -r /config/current --exec "$DIR"
    watch other -r /config/current --exec "$DIR"
    applied_by 2
    ctl 1 rollout only canary /config
    link current v2
    ran canary same,same
    ctl 1 set /config/v2/conf new
    ran canary same,same,new
    has_run other same
    ctl 1 rollout all /config
    ran other same,new
}

@test "rollout wait in the command of a watch on a link does not wait for that watch" {
    keep_history
    ctl 1 create -p /config/v1/conf one
    link current v1
    watch other -r /config/current --exec true
    applied_by 1
    watch waiter -r /config/current --exec "quorumctl --server $(servers) rollout wait -w 5 /config"
    applied_by 2
}

@test "wrong options name the cause" {
    fails 2 '*--retry require --exec*' ctl 1 watch --command-timeout 1 /config
    fails 2 '*require --exec*' ctl 1 watch --back /config
    fails 2 "*'1,5' is not a time from 0 to *" ctl 1 watch --exec true --splay 1,5 /config
    for name in '' 'a b' a,b "$(printf '%065d' 0)"; do
        fails 2 '*--name takes 1 to 64 bytes*' ctl 1 watch --exec true --name "$name" /config
    done
}

@test "messages of watch and rollout escape the control characters of a path" {
    local path=$'/config/a\e[2J\\b' shown='/config/a\x1b[2J\x5cb'
    keep_history
    watch web "$path" --exec false
    wait_for 10 grep -F "watch $shown: the node does not exist" "$T/web.log"
    ctl 1 create "$path" x
    wait_for 10 grep -F "watch $shown: cannot apply zxid" "$T/web.log"
    run ctl 1 rollout wait -w 1 "$path/none"
    [[ $output == *"$shown"* && $output != *$'\e'* ]]
    run -2 ctl 1 rollout "$path" /config
    [[ $output == *"not '$shown'"* ]]
}
