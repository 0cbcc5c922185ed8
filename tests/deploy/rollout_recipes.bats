# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# Tests the recipes in which hosts report the result of a rollout, as the manual has them. nginx is set up with
# `--exec`. Each host has a folder $T/webN for its /etc, /run and /var.

load ../lib/mounts
load ../lib/netns
load ../lib/recipes
own_replicas

: "${REQUEST_RATE:=30}" # requests per second to each nginx

setup()
{
    needs_fuse
    ensemble_setup
    export_folders
    WATCHERS=() SERVERS=() LOADS=()
    PATH=$T/bin:$QUORUMFS_BIN:$PATH
    start_ensemble 1
    mount_tree a 1
    mkdir "$A/config"
    ctl 1 history --keep 30d /config
    script reload-workers <"$BATS_TEST_DIRNAME/reload-workers"
}

teardown()
{
    [ -n "${T:-}" ] || return 0
    signal_ours TERM "${WATCHERS[@]}"
    [ ! -s "$T/web1/run/dnsmasq.pid" ] || end_process "$(cat "$T/web1/run/dnsmasq.pid")"
    ensemble_teardown
    netns_teardown
}

# start_watch N COMMAND: runs the watch command as host N, in that host's network namespace if it has one.
start_watch()
{
    local network=()
    [ -z "${NETNS:-}" ] || network=(nsenter --net="/run/netns/$NETNS-$1")
    in_background env ROOT="$T/web$1" "${network[@]}" unshare --uts bash -c "hostname web$1; exec $2" >>"$T/web$1.log" 2>&1
    WATCHERS[$1]=$!
}

# watch_as N NAME: runs, as host N, the watch file in that block of the manual.
watch_as()
{
    ROOT=$T/web$1 recipe "$2" >"$T/watch$1.conf"
    start_watch "$1" "quorumctl --mount $A watch --file $T/watch$1.conf"
}

# watch_nginx N: starts an agent on host N whose own command copies the files and reloads nginx.
watch_nginx()
{
    local root=$T/web$1
    cat >"$T/watch$1.conf" <<CONF
path = /config/nginx
recursive = true
back = true
check = unshare --mount sh -c 'mount --bind "\$QUORUMFS_DIR" $root/etc/nginx && nginx -q -t'
exec = rsync -aA --checksum --delete "\$QUORUMFS_DIR/" $root/etc/nginx/ && reload-workers HUP $root/run/nginx.pid || { tail -n 2 $root/var/log/nginx/error.log; exit 1; }
CONF
    start_watch "$1" "quorumctl --mount $A watch --file $T/watch$1.conf"
}

# hosts_have N PATH: waits until N hosts have installed the current state of PATH.
hosts_have() { ctl 1 rollout wait -n "$1" -w 30 "$2"; }

# ---- nginx ----

nginx_site() { printf 'server { listen 80; %s return 200 %s; }\n' "${2:-}" "$1"; }

# serves_text N TEXT: true if the latest answer of host N to its client was TEXT.
serves_text() { [[ $(tail -n 1 "$T/answers$1") == *" $2" ]]; }

# start_host N TEXT: starts nginx on host N with local files that serve TEXT, and a client that polls it.
start_host()
{
    local network=(nsenter --net="/run/netns/$NETNS-$1")
    in_background env ROOT="$T/web$1" "${network[@]}" nginx >>"$T/nginx.log" 2>&1
    SERVERS[$1]=$!
    wait_for 10 prints "$2" at_host "$1" curl -s http://127.0.0.1/
    in_background "${network[@]}" python3 -S "$BATS_TEST_DIRNAME/http_load.py" "$REQUEST_RATE" >>"$T/answers$1"
    LOADS[$1]=$!
    watch_nginx "$1"
}

stop_host()
{
    end_process "${LOADS[$1]}"
    end_process "${WATCHERS[$1]}"
    end_process "${SERVERS[$1]}"
    unset "WATCHERS[$1]"
}

roll_out() { quorumctl --mount "$A" rollout wait --undo -w 60 /config/nginx; }

two_run_and_one_refuses()
{
    [ "$(ctl 1 --json rollout status /config/nginx | jq -c '.paths[0] | [.applied, .refused]')" = '[2,1]' ]
}

# is_undone REASON HOSTS: checks that a host refuses the change with REASON, and that the tree and all hosts then have
# the old files again.
is_undone()
{
    local i
    run -3 roll_out
    echo "$output"
    [[ $output == *"$1"* ]]
    hosts_have "$2" /config/nginx
    sync "$A"
    diff -r "$T/good" "$A/config/nginx"
    for ((i = 1; i <= $2; i++)); do
        diff -r "$T/good" "$T/web$i/etc/nginx"
    done
}

# Gives three hosts the files of $T/good. The directory ssl is private and has no history.
prepare_nginx()
{
    local i
    netns_setup 3
    script nginx <<'SCRIPT'
#!/bin/sh
exec /usr/sbin/nginx -e "$ROOT/var/log/nginx/error.log" -c "$ROOT/etc/nginx/nginx.conf" \
    -g "daemon off; pid $ROOT/run/nginx.pid;" "$@"
SCRIPT
    mkdir -p "$T/good/sites"
    mkdir -m 700 "$T/good/ssl"
    echo 'user root; events {} http { access_log off; include ssl/key.conf; include sites/*.conf; }' >"$T/good/nginx.conf"
    echo '# first key' >"$T/good/ssl/key.conf"
    nginx_site v1 >"$T/good/sites/main.conf"
    cp -a "$T/good" "$A/config/nginx"
    ctl 1 history --none /config/nginx/ssl
    for i in 1 2 3; do
        mkdir -p "$T/web$i/"{etc,run,var/log/nginx}
        cp -a "$T/good" "$T/web$i/etc/nginx"
    done
}

# bats test_tags=large
@test "nginx on three hosts answers every request while three bad changes are refused and undone" {
    local i site=$A/config/nginx/sites/main.conf
    prepare_nginx
    for i in 1 2 3; do
        start_host "$i" v1
    done
    hosts_have 3 /config/nginx

    nginx_site bad 'sevrer_name example.org;' >"$site"
    is_undone '/etc/nginx/sites/main.conf:1' 3

    stop_host 3
    nginx_site v2 | tee "$T/good/sites/main.conf" >"$site"
    echo '# second key' | tee "$T/good/ssl/key.conf" >"$A/config/nginx/ssl/key.conf"
    roll_out
    diff -r "$T/good" "$T/web1/etc/nginx"
    nginx_site bad 'include tls.conf;' >"$site"
    is_undone '/etc/nginx/tls.conf" failed (2: No such file' 2

    # The host returns with its old files, and installs the change that it has missed.
    start_host 3 v1
    hosts_have 3 /config/nginx
    wait_for 10 serves_text 3 v2

    # Only the second host has the port in use. The others serve the change until it is undone.
    in_background nsenter --net="/run/netns/$NETNS-2" python3 -S -c \
        'import socket, signal; s = socket.create_server(("", 8080)); print(flush=True); signal.pause()' >"$T/bound"
    wait_for 10 test -s "$T/bound"
    nginx_site v3 'listen 8080;' >"$site"
    is_undone 'Address already in use' 3

    for i in 1 2 3; do
        wait_for 10 serves_text "$i" v2
        stop_host "$i"
    done
    cut -d ' ' -f 2- "$T"/answers[123] | sort | uniq -c
    [ "$(cut -d ' ' -f 2- "$T/answers1" | sort -u | xargs)" = "v1 v2 v3" ]
    [ "$(cut -d ' ' -f 2- "$T/answers2" | sort -u | xargs)" = "v1 v2" ]
    [ "$(cut -d ' ' -f 2- "$T/answers3" | sort -u | xargs)" = "v1 v2 v3" ]
    cat "$T"/answers[123] | sort -n |
        awk -v rate="$REQUEST_RATE" 'NR == 1 { first = $1 } END { exit NR < 2 * rate * ($1 - first) }'
}

# bats test_tags=large
@test "nginx keeps its accepted sites although one host is sick from the start, and a dead canary fails the wait" {
    local i site=$A/config/nginx/sites/main.conf
    prepare_nginx
    start_host 1 v1
    start_host 2 v1
    rm -r "$T/web3/var/log/nginx" # The check fails without this folder.
    watch_nginx 3
    wait_for 20 two_run_and_one_refuses

    nginx_site v2 | tee "$T/good/sites/main.conf" >"$site"
    run -3 roll_out
    [[ $output == *"web3 failed to apply"*"Not rolled back"* ]]
    wait_for 10 serves_text 1 v2
    nginx_site bad 'sevrer_name example.org;' >"$site"
    run -3 roll_out
    [[ $output == *"sevrer_name"*"Rolled back"* ]]
    wait_for 20 two_run_and_one_refuses
    sync "$A"
    diff -r "$T/good" "$A/config/nginx"

    # The first canary dies before it has installed the change, and the second one runs it.
    ctl 1 rollout only web1,web2 /config/nginx
    kill -STOP "${WATCHERS[1]}"
    nginx_site v3 >"$site"
    kill -KILL "${WATCHERS[1]}"
    ctl 1 session kill "$(ctl 1 session ls | awk '/ web1/ && /quorumctl/ { print $1 }')"
    run -4 ctl 1 rollout wait /config/nginx
    [[ $output == *"web1 has gone offline since the change"* ]]
    wait_for 10 serves_text 2 v3
    diff -r "$T/good" "$T/web1/etc/nginx"
}

# bats test_tags=large
@test "the check of nginx reads the new files through the absolute paths and links of Debian's layout" {
    prepare_nginx
    local etc=$T/web1/etc/nginx
    mkdir "$A/config/nginx/sites-enabled"
    ln -s "$etc/sites/main.conf" "$A/config/nginx/sites-enabled/main"
    echo "user root; events {} http { access_log off; include $etc/sites-enabled/*; }" >"$A/config/nginx/nginx.conf"
    start_host 1 v1
    hosts_have 1 /config/nginx
    nginx_site bad 'sevrer_name example.org;' >"$A/config/nginx/sites/main.conf"
    run -3 ctl 1 rollout wait -w 30 /config/nginx
    [[ $output == *sevrer_name* ]]
    contains "$T/web1.log" 'the check exited with status 1'
    prints "$(nginx_site v1)" cat "$etc/sites-enabled/main"
}

# ---- the other programs ----

# bats test_tags=large
@test "dnsmasq runs again with its previous options if the new ones stop its start" {
    PORT=$(free_ports 1)
    mkdir -p "$T/web1/"{etc/dnsmasq.d,run}
    script systemctl <<SCRIPT
#!/bin/sh
[ "\$2" = restart ] || exec printf '%s\\n' LoadState=loaded ActiveState=active CanReload=yes
pid=\$(cat "\$ROOT/run/dnsmasq.pid" 2>/dev/null) && kill "\$pid" &&
    while grep -qs '^State:.[^Z]' "/proc/\$pid/status"; do sleep 0.02; done
rm -f "\$ROOT/run/dnsmasq.pid"
exec dnsmasq --conf-file="\$ROOT/etc/dnsmasq.d/options.conf" --pid-file="\$ROOT/run/dnsmasq.pid" --port=$PORT \
    --listen-address=127.0.0.1 --bind-interfaces --no-resolv --no-hosts --log-facility="\$ROOT/dnsmasq.log"
SCRIPT
    echo 'address=/db.example/192.0.2.7' >"$A/config/dnsmasq.conf"
    watch_as 1 agent-restart
    hosts_have 1 /config
    resolves db.example 192.0.2.7
    printf 'address=/db.example/192.0.2.8\ninterface=missing0\n' >"$A/config/dnsmasq.conf"
    run -3 ctl 1 rollout wait -w 30 /config
    [[ $output == *"unknown interface missing0"* ]]
    resolves db.example 192.0.2.7
    echo 'address=/db.example/192.0.2.9' >"$A/config/dnsmasq.conf"
    hosts_have 1 /config
    resolves db.example 192.0.2.9
}

@test "a service that knows only SIGHUP gets one for each good change" {
    mkdir -p "$T/web1/"{etc,run}
    in_background bash -c 'trap "cat $0/etc/app.json >>$0/loaded" HUP; echo $$ >"$0/run/app.pid"
        exec 9<> <(:); while :; do read -r -t 0.05 -u 9; done' "$T/web1"
    wait_for 10 test -s "$T/web1/run/app.pid"
    echo '{"v": 1}' >"$A/config/app.json"
    watch_as 1 agent-sighup
    wait_for 10 grep 1 "$T/web1/loaded"
    echo '{"v": ' >"$A/config/app.json"
    run -3 ctl 1 rollout wait --undo -w 30 /config
    hosts_have 1 /config
    echo '{"v": 2}' >"$A/config/app.json"
    wait_for 10 grep 2 "$T/web1/loaded"
    [ "$(jq -j .v "$T/web1/loaded")" = 12 ]
}

@test "a deploy gives a folder to one host and then to all, and stops if the first one refuses it" {
    local i
    deploy() { quorumctl --mount "$A" deploy --canary web1 -w 60 "$1" /config/app; }
    mkdir "$T/new"
    echo 1 | tee "$T/new/a" >"$T/new/b"
    cp -r "$T/new" "$A/config/app"
    for i in 1 2; do
        start_watch "$i" "quorumctl --mount $A watch -r --debounce 0 /config/app \
            --check 'cd \$QUORUMFS_DIR && echo \$QUORUMFS_HOST \$(cat a b) >>$T/checked && cmp a b' --exec true"
    done
    hosts_have 2 /config/app
    : >"$T/checked"

    echo 2 | tee "$T/new/a" >"$T/new/b"
    deploy "$T/new"
    echo 3 >"$T/new/a"
    run -3 deploy "$T/new"
    sync "$A"
    has "$A/config/app/a" 2
    echo 3 >"$T/new/b"
    deploy "$T/new"
    diff - "$T/checked" <<'END'
web1 2 2
web2 2 2
web1 3 2
web1 3 3
web2 3 3
END
}
