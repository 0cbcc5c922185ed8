#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl watch: streams of changes from any replica, and the commands that --exec runs on each change.

load ../lib/cluster
load ../lib/load
load ../lib/programs

# watch NAME I ARGUMENT...: starts a watcher that tries replica I first. Its output goes to $T/NAME.lines, its errors to
# $T/NAME.err, and its pid to $WATCHER.
watch()
{
    in_background quorumctl --server "$(servers "$2")" watch "${@:3}" >"$T/$1.lines" 2>"$T/$1.err"
    WATCHER=$!
}

# sees NAME COUNT: waits until watcher NAME has printed COUNT lines.
sees() { wait_for 10 has_lines "$T/$1.lines" "$2"; }

# events NAME: prints the output of watcher NAME without the zxids.
events() { cut -d ' ' -f 2- "$T/$1.lines"; }

# Prints the current zxid of replica 1, for --since.
zxid_now() { ctl 1 sync; }

# Stops the newest watcher with SIGTERM and returns its status.
end_watch()
{
    kill "$WATCHER"
    wait "$WATCHER"
}

@test "a recursive watch prints all changes of the subtree in order, a plain watch only those of the children" {
    start_ensemble 1
    ctl 1 create --dir /w
    ctl 1 create --dir /out
    since=$(zxid_now)
    watch all 1 -r --since "$since" /w
    watch plain 1 --since "$since" /w
    ctl 1 create /w/a 1
    ctl 1 set /w/a 2
    ctl 1 create --dir /w/d
    ctl 1 create "/w/d/a name" 1
    ctl 1 create /wx 1
    ctl 1 mv /w/d "/w/e"
    ctl 1 mv "/w/e/a name" /out/b
    ctl 1 mv /out/b /w/b
    ctl 1 mv /out /w/out
    ctl 1 mv /w /v
    ctl 1 rm /v/a
    ctl 1 mv /v /w
    ctl 1 rm -r /w
    ctl 1 create /end 1
    sees all 14
    # The children of a directory are removed in an unspecified order.
    diff <(events all | sed -n 1,10p; events all | sed 1,10d | sort) - <<'END'
created /w/a 0
data /w/a 1
created /w/d 0
created /w/d/a\x20name 0
renamed /w/d 0 /w/e
renamed /w/e/a\x20name 0 /out/b
renamed /out/b 0 /w/b
renamed /out 0 /w/out
renamed /w 0 /v
renamed /v 0 /w
removed /w 0
removed /w/b 0
removed /w/e 0
removed /w/out 0
END
    [ "$(events all | tail -n 1)" = "removed /w 0" ]
    sees plain 12
    diff <(events plain) <(events all | grep -v 'a.x20name')
    # The zxids never decrease.
    sort -c -s -n -k 1,1 "$T/all.lines"
    end_watch
    [ ! -s "$T/all.err" ]
}

@test "--since prints the rest of the stream after that zxid, also as JSON" {
    start_ensemble 1
    since=$(zxid_now)
    create_texts 1 6
    watch all 1 --since "$since" /
    sees all 6
    middle=$(sed -n 3p "$T/all.lines" | cut -d ' ' -f 1)
    watch half 1 --since "$middle" /
    sees half 3
    diff <(sed 1,3d "$T/all.lines") "$T/half.lines"
    watch json 1 --json --since "$middle" /
    sees json 3
    jq -se 'map(.path) == ["/n4", "/n5", "/n6"] and all(.event == "created" and .kind == "file")' "$T/json.lines"
    prints "$(head -n 1 "$T/all.lines")" ctl 1 watch --since "$since" --once /
}

@test "a restarted replica reports a gap for earlier changes, and then the new changes" {
    start_ensemble 1
    since=$(zxid_now)
    ctl 1 create /before 1
    restart_replica 1
    watch late 1 --since "$since" /
    sees late 1
    ctl 1 create /after 1
    sees late 2
    head -n 1 "$T/late.lines" | grep -E "^[0-9]+ gap $((since + 1))-[0-9]+$"
    [ "$(events late | tail -n 1)" = "created /after 0" ]
    # A watcher that runs through the restart misses nothing, because it resumes from its last zxid.
    since=$(zxid_now)
    watch early 1 --since "$since" /
    ctl 1 create /one 1
    sees early 1
    restart_replica 1
    ctl 1 create /two 1
    wait_for 10 grep -q " created /two 0" "$T/early.lines"
}

@test "a stalled reader gets a gap for the changes that it missed, and memory stays bounded" {
    start_ensemble 1
    printf -v long '/%0250d' {1..14}
    ctl 1 create -p --dir "$long/bench"
    since=$(zxid_now)
    mkfifo "$T/fifo"
    in_background bash -c "exec quorumctl --server '$(servers 1)' watch -r --since $since / >'$T/fifo'"
    WATCHER=$!
    # Opens the pipe, and reads only once $T/awake exists.
    in_background bash -c "exec <'$T/fifo'; until [ -e '$T/awake' ]; do sleep 0.05; done; cat >'$T/slow.lines'"
    # About 12,000 changes of 3.6 KiB: more than the replica remembers.
    "$QUORUMFS_TESTS/bench/bench_native" set --server "$(servers 1)" --folder "$long/bench" --sessions 4 \
        --outstanding 64 --nodes 10 --ops 12000 --bytes 10 >"$T/bench.out"
    ctl 1 create /end 1
    if [ -z "${QUORUMFS_SAN:-}" ]; then # Sanitizers need memory of their own.
        [ "$(memory_kib "$WATCHER" VmHWM)" -lt 24576 ]
        [ "$(memory_kib "${PIDS[1]}" VmHWM)" -lt 262144 ]
    fi
    touch "$T/awake"
    wait_for 60 eval 'tail -c 50 "$T/slow.lines" | grep "created /end 0"' # The file grows to 40 MB.
    # There is exactly one gap, in zxid order with the changes; nothing else is missing.
    awk -v told="$since" '
        $2 == "gap" { split($3, gap, "-"); bad += gap[1] <= told || gap[2] < gap[1]; told = gap[2] - 1; gaps++; next }
        { bad += $1 <= told; told = $1; changes++ }
        END { print bad, gaps, changes; exit bad || gaps != 1 || changes <= 5000 || changes >= 11500 }' \
        <(cut -c 1-60 "$T/slow.lines")
    end_watch
}

# names NAME: prints the paths of the nodes whose creation the watcher saw.
names() { awk '$2 == "created" { print $3 }' "$T/$1.lines"; }

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a watcher misses and repeats none of 2,000 changes while its replica is killed repeatedly" {
    start_ensemble 3
    ctl 1 create --dir /load
    since=$(zxid_now)
    watch calm 3 -r --since "$since" /
    watch stormy 1 -r --since "$since" /
    start_load x 3 2 1
    goes_on x 300
    for i in 1 2 1 2; do
        kill_replica "$i"
        goes_on x 400
        revive "$i"
        catches_up "$i" 3
    done
    goes_on x 200
    end_load x
    ctl 3 create /load-end 1
    wait_for 20 grep -q "created /load-end 0" "$T/calm.lines"
    wait_for 20 grep -q "created /load-end 0" "$T/stormy.lines"
    check_load 3 x
    [ "$(wc -l <"$T/calm.lines")" -gt 2000 ]
    not grep ' gap ' "$T/calm.lines"
    cmp "$T/calm.lines" "$T/stormy.lines"
    # The watcher saw exactly the nodes that the writer created, each once.
    diff <(names stormy | grep /load/ | sort) <(cut -d ' ' -f 1 "$T/x.acked" | sed 's,^,/load/,' | sort)
}

@test "untrusted users see changes only where they may read" {
    needs_root
    start_ensemble 1
    ctl 1 create --dir -m 700 /secret
    ctl 1 create --dir -m 755 /open
    ctl 1 create --dir -m 755 /secret/inner
    since=$(zxid_now)
    in_background quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" watch -r --since "$since" / \
        >"$T/anyone.lines" 2>"$T/anyone.err"
    ctl 1 create /secret/a 1
    ctl 1 create /secret/inner/b 1
    ctl 1 create /open/c 1
    ctl 1 mv /secret/a /open/a
    ctl 1 mv /open/c /secret/c
    ctl 1 mv /secret/c /secret/d
    ctl 1 create /end 1
    wait_for 5 grep -q " created /end 0" "$T/anyone.lines"
    diff <(events anyone) - <<'END'
created /open/c 0
created /open/a 0
removed /open/c 0
created /end 0
END
}

# The reloader of the tests below: appends its variables and its file to $T/loaded.
LOADER='{ echo "$QUORUMFS_PATH $QUORUMFS_VERSION $QUORUMFS_ZXID"; stat -c %a "$QUORUMFS_FILE"; cat "$QUORUMFS_FILE"; echo; } >>"$LOADED"'

loaded() { grep -qxF "$1" "$T/loaded"; }

@test "--exec runs at the start and after changes, with the data in a private file" {
    start_ensemble 1
    export LOADED=$T/loaded TMPDIR=$T/tmp
    mkdir "$T/tmp"
    ctl 1 create /conf "first"
    watch exec 1 --exec "$LOADER" --debounce 20 /conf
    wait_for 5 loaded first
    ctl 1 set /conf second
    wait_for 5 loaded second
    [ "$(grep -c '^600$' "$T/loaded")" -eq 2 ]
    [ "$(awk '$1 == "/conf" && $2 == 1 { print $3 }' "$T/loaded")" -ge "$(field mzxid ctl 1 --json stat /conf)" ]
    # The node is removed, and then recreated by a rename.
    ctl 1 rm /conf
    wait_for 5 grep -q "the node does not exist" "$T/exec.err"
    ctl 1 create /new third
    ctl 1 mv /new /conf
    wait_for 5 loaded third
    end_watch
    [ -z "$(ls -A "$T/tmp")" ]
}

@test "a version that --check refuses is reported, not run, and not checked twice" {
    start_ensemble 1
    export LOADED=$T/loaded CHECKED=$T/checked
    ctl 1 create /conf "good 1"
    watch exec 1 --exec "$LOADER" --debounce 20 --check 'echo x >>"$CHECKED"; grep -q good "$QUORUMFS_FILE"' /conf
    wait_for 5 loaded "good 1"
    ctl 1 set /conf "bad 2"
    wait_for 5 grep -q "cannot apply zxid .*the check exited with status 1; this version is skipped" "$T/exec.err"
    # The node changes again, but its data stays the same.
    mount_tree a 1
    chmod 600 "$T/a/conf"
    ctl 1 set /conf "good 3"
    wait_for 5 loaded "good 3"
    not grep bad "$T/loaded"
    [ "$(wc -l <"$CHECKED")" -eq 3 ]
    end_watch
}

@test "commands run one at a time; changes meanwhile lead to one more run" {
    start_ensemble 1
    export LOADED=$T/loaded HOLD=$T/hold
    ctl 1 create /conf 0
    watch exec 1 --debounce 50 /conf \
        --exec 'echo begin >>"$LOADED"; while [ -e "$HOLD" ]; do sleep 0.05; done; cat "$QUORUMFS_FILE" >>"$LOADED"; echo >>"$LOADED"; echo end >>"$LOADED"'
    wait_for 5 loaded end
    # Changes that arrive less than 50 ms apart must not postpone the command forever.
    for ((i = 1000; i > 0; i--)); do
        ctl 1 set /conf "early $i"
        ! has_lines "$T/loaded" 5 || break
    done
    [ "$(grep -c begin "$T/loaded")" -ge 2 ]
    ctl 1 set /conf 50
    wait_for 5 loaded 50
    # Changes during a run of the command cause one more run, with the newest data.
    touch "$HOLD"
    runs=$(grep -c begin "$T/loaded")
    ctl 1 set /conf held
    wait_for 5 eval '[ "$(grep -c begin "$T/loaded")" -gt "$runs" ]'
    for i in $(seq 51 70); do ctl 1 set /conf "$i"; done
    rm "$HOLD"
    wait_for 5 loaded 70
    end_watch
    [ "$(grep -c begin "$T/loaded")" -eq $((runs + 2)) ]
    # The runs did not overlap.
    [ "$(grep -c end "$T/loaded")" -eq $((runs + 2)) ]
    awk '$1 == "begin" { if (open) exit 1; open = 1 } $1 == "end" { if (!open) exit 1; open = 0 }' "$T/loaded"
}

@test "on a signal the watcher waits for the running command; --once returns the command's status" {
    start_ensemble 1
    export LOADED=$T/loaded
    ctl 1 create /conf 0
    slow='echo begin >>"$LOADED"; sleep 0.5; echo end >>"$LOADED"' # duration: a watcher that does not wait ends earlier
    watch exec 1 --exec "$slow" --debounce 1 /conf
    wait_for 5 loaded begin
    end_watch
    loaded end
    watch once 1 --since "$(zxid_now)" --once --exec 'exit 7' --check 'true' --debounce 1 /conf
    ctl 1 set /conf 1
    ends_with 7 "$WATCHER"
    run -7 ctl 1 watch --since "$(($(zxid_now) - 2))" --once --exec 'exit 7' --debounce 1 /conf
    run -143 ctl 1 watch --since "$(($(zxid_now) - 2))" --once --exec 'kill $$' --debounce 1 /conf
    fails 1 '*the check exited with status 3*' \
        ctl 1 watch --since "$(($(zxid_now) - 2))" --once --exec 'exit 0' --check 'exit 3' --debounce 1 /conf
    fails 1 '*no replica answers*' quorumctl --server "unix:$T/nobody" --timeout 1 watch /conf
}

# nginx_config TEXT: prints a configuration that answers every request with TEXT.
nginx_config()
{
    cat <<END
daemon off;
user root;
pid $T/nginx/pid;
error_log $T/nginx/error.log notice;
worker_processes 1;
events { worker_connections 64; }
http {
    access_log off;
    client_body_temp_path $T/nginx/body;
    proxy_temp_path $T/nginx/proxy;
    fastcgi_temp_path $T/nginx/fastcgi;
    uwsgi_temp_path $T/nginx/uwsgi;
    scgi_temp_path $T/nginx/scgi;
    server {
        listen 127.0.0.1:$PORT_NGINX;
        return 200 "$1";
    }
}
END
}

serves_text() { [ "$(curl -s -m 5 "http://127.0.0.1:$PORT_NGINX/")" = "$1" ]; }

@test "nginx behind --check and --exec never loads a bad or partial configuration" {
    start_ensemble 1
    mount_tree a 1
    PORT_NGINX=$(free_ports 1)
    mkdir "$T/nginx"
    nginx_config "good 0" >"$T/nginx/conf"
    ctl 1 create /conf - <"$T/nginx/conf"
    in_background /usr/sbin/nginx -p "$T/nginx" -e "$T/nginx/error.log" -c "$T/nginx/conf"
    wait_for 10 serves_text "good 0"
    # Record every answer of nginx.
    in_background curl -fsS -m 5 --fail-early --rate 50/s -H 'Connection: close' -w '\n' \
        "http://127.0.0.1:$PORT_NGINX/[1-100000]" -N >"$T/seen"
    poller=$!
    watch exec 1 --debounce 10 /conf \
        --check "/usr/sbin/nginx -q -t -p '$T/nginx' -e stderr -c \"\$QUORUMFS_FILE\"" \
        --exec "cp \"\$QUORUMFS_FILE\" '$T/nginx/conf.new' && mv '$T/nginx/conf.new' '$T/nginx/conf' &&
            kill -HUP \$(cat '$T/nginx/pid')"
    for i in $(seq 1 40); do
        case $((i % 4)) in
        1) nginx_config "bad $i" | sed 's/access_log off;/no_such_directive;/' ;;
        2) whole=$(nginx_config "bad $i") && printf %s "${whole:0:$((${#whole} / 2))}" ;;
        *) nginx_config "good $i" ;;
        esac >"$T/next"
        # Write good and bad configurations both in place and by rename.
        if [ $((i / 4 % 2)) -eq 0 ]; then
            cat "$T/next" >"$T/a/conf"
        else
            cat "$T/next" >"$T/a/conf.new"
            mv "$T/a/conf.new" "$T/a/conf"
        fi
        [ "$i" -ne 10 ] || wait_for 10 grep "this version is skipped" "$T/exec.err"
        [ $((i % 12)) -ne 0 ] || wait_for 10 grep -x "good $i" "$T/seen"
    done
    wait_for 10 serves_text "good 40"
    wait_for 10 grep -x "good 40" "$T/seen"
    kill "$poller" # The poller must still be running: a failed request would have ended it.
    not grep -v '^good ' "$T/seen"
    [ "$(sort -u "$T/seen" | wc -l)" -ge 3 ]
    # The running nginx never got a configuration that it could not load.
    run -1 grep -E '\[(emerg|alert)\]' "$T/nginx/error.log"
    grep -q "the check exited with status 1; this version is skipped" "$T/exec.err"
    end_watch
}
