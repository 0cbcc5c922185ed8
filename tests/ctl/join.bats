#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# `quorumctl join` and host.conf (docs/using/mounts.md), without systemd. host1 has the replica.

load ../lib/fresh_hosts

ETC=/etc/quorumfs
NOBODY=(setpriv --reuid=65534 --regid=65534 --clear-groups)

join_web() { ctl_on 1 key add web | ctl_on 2 join --key - "$@"; }
files_of() { on_host "$1" grep -r '' $ETC; }

start()
{
    for i in 1 2 3; do
        on_host "$i" rm -r /run/systemd
    done
    ctl_on 1 setup host1 >/dev/null
    on_host 1 sed -i -e s/127.0.0.1/0.0.0.0/ $ETC/quorumd.conf
    on_host 1 systemctl --no-block enable --now quorumd
    wait_for 20 ctl_on 1 key ls
}

@test "join mounts the tree, needs no options afterwards, can be repeated, and replaces no file" {
    start
    prints '*at each boot*--file /etc/quorumfs/mounts/q*' ctl_on 1 join host1 /srv/q/
    prints $'server = unix:/run/quorumfs/quorumd.sock,host1\nkey = /etc/quorumfs/host.key' on_host 1 cat $ETC/host.conf
    (umask 077 && join_web host1 '/srv/my tree')
    prints $'644\n600' on_host 2 stat -c %a $ETC/host.{conf,key}
    on_host 2 sh -c 'echo hello >"/srv/my tree/file"'
    prints hello ctl_on 2 get /file
    before=$(files_of 2)
    ctl_on 1 join host1 /srv/q
    join_web host1 '/srv/my tree'
    fails 1 '*host.conf exists and differs*server = host3*' ctl_on 2 join host3
    fails 1 '*my_tree exists and differs*MOUNTPOINT=/srv/my_tree*' ctl_on 2 join host1 /srv/my_tree
    ctl_on 1 key add other --output "$T/other"
    refuses 1 '*has another key*remove the file' ctl_on 2 join --key "$T/other" host1
    [ "$(files_of 2)" = "$before" ]
}

# bats file_tags=large

@test "a new mount file names only the key, and join accepts further options" {
    local needed=key=$ETC/host.key
    start
    ctl_on 1 key add narrow --read-only | ctl_on 3 join --key - host1 /srv/q
    on_host 3 grep -x "OPTIONS=$needed" $ETC/mounts/q
    on_host 3 grep -x 'options defaults' /srv/q/.quorumfs/status
    for options in "$needed,stop_jobs,session_timeout=60,publish_after=300" "publish_after=5,$needed"; do
        on_host 3 sed -i "s|^OPTIONS=.*|OPTIONS=$options|" $ETC/mounts/q
        ctl_on 3 join host1 /srv/q
        on_host 3 grep -x "OPTIONS=$options" $ETC/mounts/q
    done
    for options in publish_after=300 key=/other.key "$needed,ro"; do
        on_host 3 sed -i "s|^OPTIONS=.*|OPTIONS=$options|" $ETC/mounts/q
        fails 1 '*exists and differs*' ctl_on 3 join host1 /srv/q
    done
}

@test "a failed join keeps the key of its pipe, and a server that is down gets a warning" {
    start
    fails 1 '*has no key*quorumctl key add*' ctl_on 2 join host1
    fails 1 '*is empty*key rm*' ctl_on 2 join --key - host1 </dev/null
    fails 1 '*standard input:1:*' ctl_on 2 join --key - host1 <<<nonsense
    fails 2 '*separate servers by commas*' ctl_on 2 join host1 host3
    fails 1 '*cannot resolve the name hots3*' join_web host1,hots3
    fails 1 '*host3: connection refused*' join_web --timeout 1 host3
    fails 1 '*/etc is not empty*' join_web host1 /etc
    not on_host 2 test -e $ETC/host.conf
    fails 0 '*warning: host3: connection refused*' join_web host1,host3
}

@test "join deletes a new key that is refused, and never brings a removed one back" {
    start
    ctl_on 1 join --name one host1
    ctl_on 1 key rm one
    on_host 1 cat $ETC/host.key | fails 1 '*refuses the key*' ctl_on 2 join --timeout 1 --key - host1
    not files_of 2
    fails 1 '*refuse the key in*' ctl_on 1 join --timeout 1 --name one host1
    on_host 1 test -s $ETC/host.key
}

@test "join fails unless its own mount answers, and replaces a dead one" {
    start
    on_host 2 mkdir -p /run/systemd/system /srv/q
    fails 1 '*journalctl -u quorumfs@q*' join_web host1 /srv/q
    echo '#!/bin/sh' >"$T/bin/systemctl"
    fails 1 '*is not mounted*' join_web --timeout 1 host1 /srv/q
    on_host 2 quorumfs -o key=$ETC/host.key host1 /srv/q 3>&- 8>&-
    join_web host1 /srv/q
    on_host 2 sh -c 'rm -r /run/systemd; pids=$(pgrep ^quorumfs); kill -STOP $pids; kill -KILL $pids'
    wait_for 20 not on_host 2 ls /srv/q
    join_web host1 /srv/q
    on_host 2 touch /srv/q/file
}

@test "join with a new key fails until the mount uses it, names the units, and prints the limits of the key" {
    start
    ctl_on 1 create --dir /config
    ctl_on 1 key add narrow --read-only --path /config --output "$T/narrow"
    prints '*is for /config only, read-only.*Only the directory /config is mounted at /srv/q, read-only.' \
        ctl_on 2 join --key "$T/narrow" host1 /srv/q
    on_host 2 sh -c "rm $ETC/host.key; mkdir $ETC/watches; touch $ETC/watches/nginx.conf"
    fails 1 '*still uses the previous key*quorumfs@q*quorumfs-watch@nginx*' join_web host1 /srv/q
    fails 1 '*still uses the previous key*' join_web host1 /srv/q
    fails 1 '*still uses the previous key*' join_web host1
    on_host 2 umount /srv/q
    prints '*for the whole tree*The tree is mounted at /srv/q.' join_web host1 /srv/q
    on_host 2 rm $ETC/host.key
    ctl_on 1 key replace web | fails 1 '*still uses the previous key*' ctl_on 2 join --key - host1 /srv/q
    ctl_on 1 key retire web
    wait_for 30 ctl_on 2 join host1 /srv/q
}

@test "a user's plain commands find the mount, and status says why it does not work, also beside a replica" {
    user() { on_host "$1" "${NOBODY[@]}" /srv/quorumctl "${@:2}"; }
    start
    ctl_on 1 join --name one host1 /srv/q
    join_web host1 /srv/q
    ctl_on 1 create /file text
    for i in 1 2; do
        on_host "$i" cp "$QUORUMFS_BIN/quorumctl" /srv
        prints '*works*' user "$i" status
        user "$i" sync
        prints text user "$i" get /file
    done
    fails 1 '*use sudo*in a mount: rm*' user 2 rm /file
    ctl_on 1 key rm one
    ctl_on 1 key rm web
    for i in 1 2; do
        wait_for 30 on_host "$i" grep -x 'state key refused' /srv/q/.quorumfs/status
        fails $((i == 1 ? 0 : 1)) '*the mount /srv/q does not work: key refused*' user "$i" status
        on_host "$i" umount -l /srv/q
    done
    fails 0 '*no mount*is running*' user 1 status
    fails 1 '*no mount*is running*' user 2 status
}

@test "other servers do not get the key of host.conf, and other keys get its servers" {
    start
    join_web --name blue host1
    fails 1 '*key*' ctl_on 2 --timeout 2 --server host1 ls /
    ctl_on 1 key add boss --admin --output "$T/boss"
    fails 1 '*NOT_ADMIN*' ctl_on 2 key ls
    ctl_on 2 --key "$T/boss" key ls
    QUORUMFS_KEY=$T/boss ctl_on 2 key ls
    on_host 2 cp "$QUORUMFS_BIN/quorumctl" /srv
    fails 1 "*may not read this host's key*" on_host 2 "${NOBODY[@]}" /srv/quorumctl ls /
    ctl_on 1 history --create /config/app
    printf '%s\n' 'path = /config/app' 'exec = echo "$QUORUMFS_HOST" >/srv/name' >"$T/watch"
    AS=in_background on_host 2 timeout 1000 quorumctl watch --file "$T/watch"
    wait_for 20 on_host 2 grep -x blue /srv/name
}

@test "on the host of a replica, only lasting commands that can read the key use host.conf" {
    start
    ctl_on 1 join host1
    ctl_on 1 create --dir --mode 777 /open
    on_host 1 cp "$QUORUMFS_BIN/quorumctl" /srv
    on_host 1 "${NOBODY[@]}" /srv/quorumctl lock /open/job -- true
    ctl_on 1 key ls
    on_host 1 rm /run/quorumfs/quorumd.sock
    ctl_on 1 lock /job -- true
    ctl_on 1 run --register /service -- true
    fails 1 '*no such socket*' ctl_on 1 --timeout 1 ls /
}

@test "host.conf may have a BOM and CRLF, and a wrong line is named" {
    start
    join_web host1
    on_host 2 sed -i '1s/^server/\xef\xbb\xbfServer/; s/$/ # mine\r/' $ETC/host.conf
    ctl_on 2 ls /
    join_web host1
    for line in 'nmae = x' 'name = a b' 'name =' 'server = host3' '[main]' nonsense; do
        on_host 2 sed -i "3d; 2a $line" $ETC/host.conf
        refuses 1 "*$ETC/host.conf:3: *" ctl_on 2 ls /
    done
    fails 2 "*$ETC/host.conf:3: *" ctl_on 2 watch --exec true /
    ctl_on 2 --server host1 --key $ETC/host.key ls /
}

@test "a path in a stopped mount is an error, and no node of the tree" {
    start
    join_web host1 /srv/q
    ctl_on 1 create --dir -p /srv/q
    on_host 2 sh -ec 'umount /srv/q; ln -s q /srv/link; echo "host1 /srv/r quorumfs bg 0 0" >/etc/fstab'
    for path in /srv/{q,link,r}/job; do
        fails 125 '*its mount is not running*' ctl_on 2 lock "$path" -- true
    done
    ctl_on 2 lock /srv/queue -- true
    not ctl_on 1 stat /srv/q/job
}

@test "neither the demo nor a test reaches the ensemble of a joined host" {
    start
    join_web host1
    nft_at 1 add rule inet faults input tcp dport 2181 tcp flags == syn counter
    printf '%s\n' '@test "bare" {' 'run -1 quorumctl --timeout 1 ls /' '}' >"$T/bare.bats"
    root=$BATS_TEST_DIRNAME/../..
    on_host 2 "$root/tests/bats.bash" "$T/bare.bats"
    on_host 2 env -C /srv -u SUDO_UID RUN=run PORT=2181 "$root/packaging/demo/up.sh" >"$T/said" 3>&- 8>&-
    awk '/^```$/ { is_code = 0 } is_code && /run\/[ab]|quorumctl|kill/; /^```sh/ { is_code = 1 }' \
        "$root/README.md" "$root/docs/using/tour.md" >"$T/examples"
    sed -n 's/^    \(.*quorumctl\)/\1/p' "$T/said" >>"$T/examples"
    on_host 2 env -C /srv timeout 200 bash "$T/examples" >"$T/output" 2>&1 3>&- 8>&- || true # Some examples show a failure.
    grep 'fencing number' "$T/output"
    prints '*packets 0 *' nft_at 1 list ruleset
    ctl_on 2 ls /
    not prints '*packets 0 *' nft_at 1 list ruleset
}
