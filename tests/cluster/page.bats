#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The status page in Chromium. SHOTS=FOLDER saves screenshots, and HOSTS=997 makes 1,000 hosts, and FILES=20000 a
# larger directory.
#
# shellcheck disable=SC2016 # other shells expand these commands
#
# bats file_tags=large

load ../lib/cluster
load ../lib/cut

# Without a slash, a blank or a comma, so that it can name both a file and a host.
export HTML='<img>&lt;"+%41'

tree_has() { curl -sfG --data-urlencode "path=$1" "http://${HTTP[1]}/tree" | is_true "$2"; }

@test "the page shows hosts, keys, files and changes, with names as text, also on a phone and with many hosts" {
    needs_root
    give_http_ports 1
    start_ensemble 3
    for name in web1 spare many; do
        ctl 1 key add "$name" >"$T/$name.key"
    done
    OPTIONS="-o name=web1,key=$T/web1.key" mount_tree a 2
    umask 022
    mkdir -p "$T/a/"{config,team,private,data/deep}
    chmod 700 "$T/a/private"
    truncate -s 1K "$T/a/"{team,private}/file "$T/a/data/deep/file"
    truncate -s 2K "$T/a/data/file"
    sync "$T/a"
    ctl 1 quota --bytes 2048 /team
    ctl 1 history --keep 1d /config
    ctl 1 create /config/main
    echo "$HTML" >"$T/a/config/$HTML"
    printf 'option %s\n' {1..20} >"$T/a/config/app.conf"
    sed -i -e "s|^option 4\$|${HTML//&/\\&}|" -e '/^option 18$/d' "$T/a/config/app.conf"
    sync "$T/a"
    start_ctl 1 watch -r --name db1 --exec true /config
    away=$!
    start_ctl 2 --key "$T/web1.key" watch -r --name web1 --exec true /config
    ctl 1 rollout wait -w 60 -n 2 /config
    end_process "$away"
    start_ctl 1 watch -r --name "$HTML" --exec 'cat "$QUORUMFS_DIR"/\<*; false' /config
    kill_replica 3
    # More hosts than one answer holds.
    timeout 400 python3 -B tests/cluster/page.py "http://${HTTP[1]}/" "$T" "${HOSTS:-510}" \
        "$QUORUMFS_TESTS/bench/bench_rollout" hosts "$T/many.key" "${HOSTS:-510}" \
        "127.0.0.1:${CLIENT_PORTS[1]}" "127.0.0.1:${CLIENT_PORTS[2]}" 3>&- 8>&-
}

@test "the page shows a deploy's stage, an unhealthy host whose name changes direction, and a dead deploy" {
    give_http_ports 1
    start_ensemble 3
    ctl 1 create --dir /config
    ctl 1 history --keep 1d /config
    ctl 1 create /config/nginx v1
    for i in {1..7}; do
        start_ctl $((i % 3 + 1)) watch --name "web$i" --exec true /config/nginx
    done
    start_ctl 1 watch --name $'db\xe2\x80\xae1' --exec true --health "test ! -e '$T/sick'" --health-interval 200ms /config/nginx
    ctl 1 rollout wait -w 60 -n 8 /config/nginx
    echo v2 >"$T/nginx"
    chmod 644 "$T/nginx"
    start_ctl 1 deploy --canary web1,web2 --stages 50% --bake 10m -m 'keep <title> short' "$T/nginx" /config/nginx
    timeout 400 python3 -B tests/cluster/page_deploy.py "http://${HTTP[1]}/" "$T" $! 3>&- 8>&-
}

@test "the page shows how far a rollback is, then the failed deploy, and its pipeline as idle" {
    give_http_ports 1
    start_ensemble 1
    ctl 1 create --dir /config
    ctl 1 history --keep 1d /config
    ctl 1 create /config/nginx v1
    ctl 1 key add ci --path /config --output "$T/ci.key"
    start_ctl 1 watch --name web1 --exec true /config/nginx
    start_ctl 1 watch --name "$HTML" --exec "! grep sesame \"\$QUORUMFS_FILE\" && while [ -e '$T/slow' ]; do sleep 0.1; done" /config/nginx
    ctl 1 rollout wait -w 60 -n 2 /config/nginx
    echo sesame | install -m 644 /dev/stdin "$T/nginx"
    touch "$T/slow"
    timeout 400 python3 -B tests/cluster/page_rollback.py "http://${HTTP[1]}/" "$T" \
        quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/ci.key" deploy --canary web1 "$T/nginx" /config/nginx 3>&- 8>&-
}

@test "the page shows batches, which commit runs where and unhealthy hosts, and a click leads to its path" {
    give_http_ports 1
    start_ensemble 1
    ctl 1 history --create /config
    umask 022
    mkdir -p "$T/app" "$T/db/closed"
    chmod 700 "$T/db/closed"
    echo v1 | tee "$T/app/conf" "$T/db/closed/conf"
    ctl 1 deploy --no-hosts -m '3f2a1bc raise the limit of connections' "$T/app" /config/app
    ctl 1 deploy --no-hosts "$T/db" /config/db
    echo v2 | tee "$T/app/conf" "$T/db/closed/conf"
    ctl 1 deploy --no-hosts -m sesame "$T/db" /config/db
    for i in {1..5}; do
        start_ctl 1 watch -r --name "web$i" --exec "while [ $i -gt 2 -a -e '$T/slow' ]; do sleep 0.1; done" /config/app
    done
    start_ctl 1 watch -r --name db1 --exec true --health "test ! -e '$T/slow'" --health-interval 500ms /config/db
    ctl 1 rollout wait -w 60 -n 5 /config/app
    ctl 1 rollout wait -w 60 -n 1 /config/db
    touch "$T/slow"
    start_ctl 1 deploy --canary web1,web2 --batch 1 -m "9c0de41 $HTML" "$T/app" /config/app
    timeout 400 python3 -B tests/cluster/page_batches.py "http://${HTTP[1]}/" "$T" $! 3>&- 8>&-
    rm "$T/slow"
    curl -sf "http://${HTTP[1]}/metrics" | grep 'deploy_abandoned{.*/config/app.*} 1$'
    not grep sesame <(curl -sf "http://${HTTP[1]}/"{status,histories})
}

# lock_files COUNT PREFIX: starts a program that holds an flock on each of so many files, and waits for that.
lock_files()
{
    rm -f "$T/holds"
    in_background python3 -IS -c 'import fcntl, os, signal, sys
for i in range(int(sys.argv[2])):
    fcntl.flock(os.open(sys.argv[3] + (str(i) if sys.argv[2] != "1" else ""), os.O_CREAT | os.O_RDWR, 0o644), fcntl.LOCK_EX)
open(sys.argv[1], "w").close()
signal.pause()' "$T/holds" "$@"
    wait_for 120 test -e "$T/holds"
}

has_locks() { gives ".locks | length == $2" ctl 1 --json locks "$1"; }

@test "an operator finds locks, files, links and versions, keeps focus and selection, and can read all text" {
    give_http_ports 1
    start_ensemble 1
    umask 022
    OPTIONS='-o name=web1' mount_tree a
    OPTIONS='-o name=web2' mount_tree b
    mount_for_cut web3
    ctl 1 create --dir --lifetime lock /locks
    mkdir "$T/a/"{many,closed,unlisted}
    chmod 700 "$T/a/closed"
    chmod 711 "$T/a/unlisted"
    install -m 600 /dev/null "$T/a/private"
    seq -f "$T/a/many/file%.0f" 0 $((${FILES:-1100} - 1)) | xargs -P 8 -n 150 touch
    echo old >"$T/a/old"
    touch -d '2001-02-03 04:05:06 UTC' "$T/a/old"

    ctl 1 history --create /edits
    ln -s ../old "$T/a/edits/link"
    mkdir -m 700 "$T/a/edits/closed"
    for i in {0..9}; do echo public >"$T/a/edits/file$i"; done
    for i in {1..30}; do echo secret >"$T/a/edits/closed/new" && mv "$T/a/edits/closed/"{new,file}; done

    # After the rollback, the host has read its file at a later zxid than that of any change to it.
    ctl 1 history --create /service
    ctl 1 create /service/conf good
    start_ctl 1 watch --name web1 --exec '! grep bad "$QUORUMFS_FILE"' /service/conf
    ctl 1 rollout wait -w 60 -n 1 /service/conf
    echo bad >"$T/conf"
    not ctl 1 deploy "$T/conf" /service/conf
    ctl 1 set /service/conf 'bad too'

    lock_files 12 "$T/a/other"
    lock_files 1 "$T/web3/idle"
    cut_off web3
    printf 'mkdir "$1" && sleep 1000\n' >"$T/nightly"
    in_background setsid sh "$T/nightly" "$T/b/locks/job"
    local jobs=("-$!") name
    for name in closed/sesame unlisted/sesame private wanted; do
        in_background setsid flock "$T/a/$name" sleep 1000
        jobs+=("-$!")
        wait_for 20 has_locks "/$name" 1
    done
    in_background flock -s "$T/b/wanted" cat
    wait_for 20 has_locks /wanted 2
    wait_for 20 ctl 1 stat /locks/job
    run timeout 400 python3 -B tests/cluster/page_operator.py "http://${HTTP[1]}/" "$T" "${FILES:-1100}" 3>&- 8>&-
    curl -sf "http://${HTTP[1]}/status" >"$T/status"
    mend web3
    kill -- "${jobs[@]}"
    echo "$output"
    [ "$status" = 0 ]
    is_true '.locks | map(select(.path == null)) == [{path: null}, {path: null}, {path: null}]' "$T/status"
}

@test "the page cuts a long list of locks, says so, and keeps the one with a waiter" {
    give_http_ports 1
    start_ensemble 1
    umask 022
    mount_tree a
    lock_files "${LOCKS:-520}" "$T/a/file"
    local last=/file$((${LOCKS:-520} - 1))
    in_background flock "$T/a$last" true
    wait_for 20 has_locks "$last" 2
    curl -sf "http://${HTTP[1]}/status" |
        is_true '.more_locks and (.locks[:2] | map([.path, .waits])) == [[$last, false], [$last, true]]' --arg last "$last"
}

@test "the page gets no writer, earlier version or size that is not public" {
    give_http_ports 1
    start_ensemble 1
    ctl 1 create --dir /config
    ctl 1 history --keep 1d /config
    mount_tree a 1
    umask 022
    (umask 077 && mkdir "$T/a/config/closed" && echo secret | tee "$T/a/config/"{closed/file,hidden,opened})
    echo public >"$T/a/config/opened"
    chmod 644 "$T/a/config/opened"
    sync "$T/a/config"
    tree_has /config/hidden '.data == null and .writer == null and .last_change == null'
    tree_has /config/opened '.data == "public\n" and .last_change.event == "written" and .last_change.data == null'
    tree_has /config '.total == {bytes: 14, nodes: 3, is_partial: true}'
}

own_network() { echo "nsenter --net=/proc/$NETWORK/ns/net"; }

@test "the page names keys only on the loopback interface" {
    needs_network
    in_background unshare -n sh -c 'ip link set lo up && ip address add 192.0.2.1/32 dev lo && : >"$1" && exec sleep 1000' - "$T/up"
    NETWORK=$!
    wait_for 10 test -e "$T/up"
    HTTP=(none 0.0.0.0:8080)
    SETTINGS='http_tree = true' PREFIX=own_network start_ensemble 1
    ctl 1 key add web1 >"$T/web1.key"
    ctl 1 key add spare >/dev/null
    ctl 1 --key "$T/web1.key" ls /
    keys_are() { $(own_network) curl -sf "http://$1:8080/hosts" | is_true "[.hosts[].key, .unused_keys[].key] == $2"; }
    keys_are 127.0.0.1 '["web1", "spare"]'
    keys_are 192.0.2.1 '[null, null]'
}
