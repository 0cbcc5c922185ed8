# SPDX-License-Identifier: Apache-2.0
#
# Hosts without a replica, each in its own network namespace: 4 and 5 mount the tree with a key, 6 runs a ZooKeeper
# client. Tests their permissions, the loss of replicas, links, hosts and keys, and encryption on the wire.

load ../lib/mounts
load ../lib/netns
own_replicas

teardown()
{
    ensemble_teardown
    netns_teardown
}

add_key() { ctl 1 key add "$@" >"$T/$1.key"; }

# start N [SETTING]: starts N replicas, creates the other hosts up to 6, and adds the key `web`.
start()
{
    HOSTS=$((6 - $1)) SETTINGS=${2:-} netns_configs "$1"
    PREFIX=in_netns
    start_netns_replicas
    wait_for 20 ctl 1 key ls # wait until the feature level supports keys
    add_key web
}

# start_mounts N: starts N replicas and mounts on two hosts. Each host is given only one replica.
start_mounts()
{
    start "$1"
    mount_at 4 a 10.77.0.1 "key=$T/web.key,session_timeout=2"
    mount_at 5 b "10.77.0.$(($1 > 1 ? 2 : 1))" "key=$T/web.key"
}

# ctl_at HOST COMMAND...: runs quorumctl on that host.
ctl_at() { at_host "$1" "$QUORUMFS_BIN/quorumctl" "${@:2}"; }

# is_refused HOST OPTION,... TEXT: mounting on HOST fails with one line that contains TEXT; the replica logs it.
is_refused()
{
    mkdir "$T/refused$1"
    run -1 at_host "$1" timeout 30 "${4:-$QUORUMFS_BIN/quorumfs}" -o "$2" 10.77.0.1 "$T/refused$1"
    echo "$output"
    [[ ${#lines[@]} -eq 1 && $output == *"$3"* ]]
    grep "event=client_refused client=10.77.0.$1:" "$T/1/log"
}

@test "two hosts with a key read, write, lock, watch, and know each other's users" {
    start_mounts 1
    echo one >"$A/f"
    wait_for 5 has "$B/f" one
    chmod 777 "$A"
    as 1000 sh -c "umask 077; echo mine >'$A/own'"
    wait_for 5 has "$B/own" mine
    [ "$(stat -c '%u %a' "$B/own")" = "1000 600" ]
    run -1 as 1001 cat "$B/own"

    exec {held}<"$A/f"
    flock "$held"
    run -1 flock -n "$B/f" true
    exec {held}<&-
    flock -w 5 "$B/f" true

    watch "$B" "$T/events" -e close_write .
    echo two >"$A/f"
    wait_for 20 has_lines "$T/events" 1
}

@test "with a --no-root key, users have their own files and root is mapped to nobody" {
    start 1
    add_key users --no-root
    mount_at 4 a 10.77.0.1 "key=$T/users.key"
    mount_at 5 b 10.77.0.1 "key=$T/web.key"
    chmod 1777 "$B"
    # Not sticky: in a sticky directory, only a file's owner may open it with O_CREAT (fs.protected_regular).
    mkdir -m 777 "$B/shared"
    (umask 077 && echo secret >"$B/root" && mkdir "$B/closed" && echo inside >"$B/closed/f")
    (umask 022 && echo open >"$B/open")
    install -m 660 -o 1001 -g 2000 /dev/null "$B/shared/group"
    wait_for 5 test -e "$A/shared/group"

    # A user can use their own files, also read-only ones, and also after the opening process has exited.
    as 1000 sh -c "umask 077; mkdir '$A/own'; echo one >'$A/own/f'"
    wait_for 5 has "$B/own/f" one
    [ "$(stat -c '%u %g %a' "$B/own/f")" = "1000 1000 600" ]
    as 1000 sh -c "umask 777; echo kept >'$A/own/shut'"
    wait_for 5 has "$B/own/shut" kept
    as 1000 cp -a /etc/hostname "$A/own/copy"
    as 1000 sh -c "(exec 9>>'$A/own/f'; echo two >&9; sleep 0.1 & exit) & wait" # duration: a child that outlives the writer
    wait_for 5 has "$B/own/f" $'one\ntwo'
    echo three >"$B/own/f"
    wait_for 5 prints three as 1000 cat "$A/own/f"
    setpriv --reuid=1000 --regid=1000 --groups=2000 sh -c "echo ours >'$A/shared/group'"
    wait_for 5 has "$B/shared/group" ours

    # Access to files of other users and of root is denied. Root is mapped to the user `nobody`, even for cached files.
    local user file
    for user in 1001 0; do
        for file in root own/f closed/f; do
            fails_with "Permission denied" as "$user" cat "$A/$file"
            run ! as "$user" sh -c "echo x >'$A/$file'"
        done
        run -1 as "$user" rm -f "$A/own/f" "$A/root" "$A/open"
        run -1 as "$user" truncate -s 0 "$A/open"
        run -1 as "$user" chmod 777 "$A/open"
        [ "$(as "$user" cat "$A/open")" = open ]
    done
    echo mine >"$A/shared/of-root"
    echo again >"$A/shared/of-root"
    wait_for 5 has "$B/shared/of-root" again
    [ "$(stat -c %u "$B/shared/of-root")" = 65534 ]
    [ "$(cat "$B/own/f" "$B/open" "$B/root")" = $'three\nopen\nsecret' ]
}

@test "a host that was given one replica keeps working when that replica dies" {
    start_mounts 3
    echo one >"$A/f"
    wait_for 5 has "$B/f" one
    kill_replica 1
    echo two >"$A/f"
    wait_for 5 has "$B/f" two
    kill_replica 2 # Kill the mount's current replica. Reads continue without a majority.
    has "$B/f" two
    start_replica 1
    wait_for 20 sh -c "echo three >'$B/f'"
    wait_for 20 has "$A/f" three
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "the locks of a host that is cut off are free after its session timeout, and the host reconnects" {
    start_mounts 1
    echo one >"$A/f"
    wait_for 5 has "$B/f" one
    exec {held}<>"$A/f"
    flock "$held"
    run -1 flock -n "$B/f" true
    local begin=$SECONDS
    isolate 4
    flock -w 20 "$B/f" true
    [ $((SECONDS - begin)) -ge 1 ]
    echo two >"$B/f"
    heal
    wait_for 20 has "$A/f" two
    run -1 bash -c "echo late >&$held"
    exec {held}>&-
    has "$B/f" two
}

@test "a wrong, unknown or missing key gives one line on both sides" {
    start 1
    sed 's/^secret = .*/secret = AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHv8=/' "$T/web.key" >"$T/wrong"
    sed 's/^name = .*/name = other/' "$T/web.key" >"$T/unknown"
    chmod 600 "$T/wrong" "$T/unknown"
    in_background is_refused 4 "key=$T/wrong" "10.77.0.1:"
    # mount(8) waits two minutes for a replica, but not for another key.
    ln -s "$QUORUMFS_BIN/quorumfs" "$T/mount.quorumfs"
    in_background is_refused 5 "key=$T/unknown" "'other'" "$T/mount.quorumfs"
    in_background is_refused 6 ro "not encrypted: other hosts need a key from 'quorumctl key add', in -o key=FILE"
    wait_all "${OTHERS[@]}"
    chmod 644 "$T/wrong"
    run -1 ctl_at 4 --server 10.77.0.1 --key "$T/wrong" status
    [[ $output == "quorumctl: "*": $T/wrong: mode 0644 lets other users access it: run chmod 600" ]]
    # The mounts retry slowly: each makes only a few attempts in its ten seconds.
    [ "$(grep -c event=client_refused "$T/1/log")" -lt 30 ]
}

@test "a key that is removed ends its mounts and frees their locks" {
    start_mounts 2
    add_key other
    mount_at 6 c 10.77.0.2 "key=$T/other.key"
    echo one >"$A/f"
    wait_for 5 has "$T/c/f" one
    exec {held}<"$A/f"
    flock "$held"
    ctl 2 key rm web
    flock -w 10 "$T/c/f" true
    exec {held}<&-
    run -1 timeout 20 dd of="$B/f" conv=fsync status=none <<<two
    wait_for 20 grep -q 'event=refused' "$T/a.log"
    [ "$(grep -c 'event=refused server=10.77.0.1 ' "$T/a.log")" = 1 ]
    has "$T/c/f" one
}

@test "a key for one directory shows only that directory, to quorumctl too" {
    start 1
    ctl 1 create -p --dir /config/web
    ctl 1 create /config/secret no
    ctl 1 create /config/web/conf v1
    add_key reader --path /config/web --read-only
    mount_at 4 a 10.77.0.1 "key=$T/reader.key"
    [ "$(ls "$A")" = conf ]
    has "$A/conf" v1
    run -1 dd of="$A/conf" conv=fsync status=none <<<v2
    [[ $output == *"Read-only file system"* ]]
    [ "$(ctl_at 4 get "$A/conf")" = v1 ]
    [ "$(ctl_at 4 --mount "$A" get /config/web/conf)" = v1 ]
    run -1 ctl_at 4 --mount "$A" get /config/secret
    [[ $output == *"(ACCESS)"* ]]
    [ "$(QUORUMFS_KEY=$T/reader.key ctl_at 5 --server 10.77.0.1 get /config/web/conf)" = v1 ]
}

@test "neither contents nor keys appear on the wire" {
    start 1
    in_background nsenter --net="/run/netns/$NETNS-4" python3 -S -c '
import socket, sys
ETH_P_ALL = 3
link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.ntohs(ETH_P_ALL))
with open(sys.argv[1], "wb", buffering=0) as file:
    while True:
        file.write(link.recv(1 << 16))' "$T/heard"
    wait_for 10 test -e "$T/heard"
    mount_at 4 a 10.77.0.1 "key=$T/web.key"
    echo "a secret sentence" >"$A/f"
    ctl_at 4 --server 10.77.0.1 --key "$T/web.key" get /f
    # Prove that the tap works: it sees the unencrypted refusal of a four-letter word.
    at_host 4 timeout 5 bash -c 'exec 3<>/dev/tcp/10.77.0.1/2181; printf srvr >&3; cat <&3' | grep 'not encrypted'
    wait_for 10 grep -aq 'not encrypted' "$T/heard"
    python "$(sed -n 's/^secret = //p' "$T/web.key")" <<'PYTHON'
import base64
heard = read(f'{T}/heard')
assert len(heard) > 4096
for text in b'a secret sentence', ARGS[0].encode(), base64.b64decode(ARGS[0]):
    assert text not in heard
PYTHON
}

@test "unencrypted ZooKeeper clients of other hosts are served if the configuration says so, as nobody" {
    start 3 $'plain = everywhere\nzk_publish_addresses = true'
    mount_at 4 a 10.77.0.1 "key=$T/web.key"
    at_host 6 python3 -W ignore - <<'PYTHON'
from kazoo.client import KazooClient
zk = KazooClient('10.77.0.1:2181')
zk.start()
zk.create('/from-afar', b'x')
config = zk.get('/zookeeper/config')[0].decode()
assert all(f';10.77.0.{i}:2181' in config for i in (1, 2, 3)), config
zk.stop()
PYTHON
    wait_for 5 has "$A/from-afar" x
    # The mount runs on one host, the ZooKeeper clients on another.
    at_host 6 timeout 200 python3 -W ignore "$BATS_TEST_DIRNAME/../clients/modes.py" 10.77.0.1:2181 "$A" few
}
