# shellcheck shell=bash disable=SC2153
# SPDX-License-Identifier: Apache-2.0
#
# Which ZooKeeper clients a replica admits (docs/reference/zookeeper.md, "Admitting clients").

load ../lib/clients
load ../lib/cluster

setup()
{
    ensemble_setup
    chmod 711 "$T"
}

# gets_session ADDRESS [UID]: sends a ConnectRequest to HOST:PORT or to a socket file, and succeeds if it is answered.
gets_session()
{
    setpriv --reuid "${2:-0}" --regid "${2:-0}" --clear-groups "$PYTHON" -Sc '
import socket, struct, sys
host, _, port = sys.argv[1].partition(":")
with socket.socket(socket.AF_INET if port else socket.AF_UNIX) as server:
    server.settimeout(60)
    server.connect((host, int(port)) if port else host)
    server.sendall(struct.pack(">iiqiqi16s", 44, 0, 0, 30000, 0, 16, b""))
    print("session" if server.recv(4) else "refused")' "$1"
}

@test "by default only root is a ZooKeeper client, on the socket; words and quorumctl work as before" {
    needs_root
    start_with 1
    prints session gets_session "$(address 1)"
    prints session gets_session "$T/1/sock" 1500
    restart_with '/^plain = /d'
    prints refused gets_session "$(address 1)"
    has_logged 1 "event=client_refused .*'plain = loopback'"
    prints refused gets_session "$T/1/sock" 1500
    prints session gets_session "$T/1/sock"
    prints '*Mode: standalone*' four_letters "$(address 1)" srvr
    remote ls /
}

@test "--check warns while a ZooKeeper client is connected that a restart would refuse" {
    start_with 1
    mount_tree a 1
    cp "$T/1/conf" "$T/admitting"
    configure 1 plain
    check() { quorumd --config "$1" --check 2>&1; }
    prints 'configuration is good; the replica runs' check "$T/1/conf"
    zk "import subprocess
def check(name): return subprocess.run(['quorumd', '--config', name, '--check'], capture_output=True, text=True, check=True).stderr
assert check('$T/admitting') == ''
warning = check('$T/1/conf')
assert 'ZooKeeper clients: 1, such as 127.0.0.1:' in warning and 'plain = loopback' in warning, warning"
    configure 1 socket none
    zk "import subprocess
assert b'ZooKeeper clients: 1' in subprocess.run(['quorumd', '--config', '$T/1/conf', '--check'], capture_output=True).stderr"
}
