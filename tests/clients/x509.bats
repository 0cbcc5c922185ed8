# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper clients with certificates of quorumctl ca: kazoo, and Java's client with its default settings.

bats_require_minimum_version 1.5.0
load ../lib/ensemble
load ../lib/zookeeper

NETTY=org.apache.zookeeper.ClientCnxnSocketNetty

setup()
{
    ensemble_setup
    cd "$T" || return 1
    ca client web1
    ca server replica >lines
    write_configs 1
    cat lines 1/conf >conf
    mv conf 1/conf
}

teardown()
{
    cd / && ensemble_teardown
}

ca() { "$QUORUMFS_BIN/quorumctl" ca "$@"; }

start()
{
    start_replica 1
    wait_for 10 serves 1
}

zkcli()
{
    local options=("${JAVA[@]:1}")
    openssl pkcs12 -export -in web1.pem -inkey web1.key -passout pass:secret -out client.p12
    keytool "${options[@]/#/-J}" -importcert -noprompt -file ca.pem -keystore trust.p12 -storetype PKCS12 \
        -storepass secret 2>/dev/null
    timeout 30 "${JAVA[@]}" -Dzookeeper.client.secure=true -Dzookeeper.clientCnxnSocket=$NETTY \
        -Dzookeeper.ssl.keyStore.location="$T/client.p12" -Dzookeeper.ssl.keyStore.password=secret \
        -Dzookeeper.ssl.trustStore.location="$T/trust.p12" -Dzookeeper.ssl.trustStore.password=secret \
        -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$ZOOKEEPER_JARS$(printf ":/usr/share/java/netty-%s.jar" buffer codec common handler resolver transport)" \
        org.apache.zookeeper.ZooKeeperMain -waitforconnection -server "localhost:${CLIENT_PORTS[1]}" 2>&1
}

@test "clients with certificates own the nodes that they create, by the name in the certificate" {
    start
    timeout 60 "$PYTHON" -W ignore - "${CLIENT_PORTS[1]}" "$T" <<'PYTHON'
import sys
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import ACL, Id
port, folder = sys.argv[1:]
own = KazooClient(hosts='localhost:' + port, use_ssl=True, verify_certs=True, ca=folder + '/ca.pem',
                  certfile=folder + '/web1.pem', keyfile=folder + '/web1.key')
own.start(timeout=20)
own.create('/mine', b'secret text', acl=[ACL(31, Id('auth', ''))])
assert own.get('/mine')[0] == b'secret text'
assert own.get_acls('/mine')[0][0].id == Id('x509', 'CN=web1'), own.get_acls('/mine')
other = KazooClient(hosts='localhost:' + port)
other.start(timeout=20)
try:
    other.get('/mine')
    raise AssertionError('an unencrypted client reads it')
except NoAuthError:
    pass
own.stop()
other.stop()
PYTHON
    [ "$(ctl 1 acl /mine)" = x509:CN=web1:cdrwa ]
    run zkcli <<<$'whoami\nget /mine'
    echo "$output"
    [[ $output == *"x509: CN=web1"* ]]
    [[ $output == *"secret text"* ]]
}

# ZooKeeper's C client, built with OpenSSL, ignores data that follows an answer in the same TLS record.
@test "each answer has a TLS record of its own" {
    start
    timeout 60 "$PYTHON" - "${CLIENT_PORTS[1]}" <<'PYTHON'
import socket, ssl, struct, sys
context = ssl.create_default_context(cafile='ca.pem')
context.load_cert_chain('web1.pem', 'web1.key')
client = context.wrap_socket(socket.create_connection(('localhost', int(sys.argv[1]))), server_hostname='localhost')
packet = lambda body: struct.pack('>i', len(body)) + body
client.sendall(packet(struct.pack('>iqiqi16s', 0, 0, 10000, 0, 16, bytes(16))))
client.recv(65536)
client.sendall(packet(struct.pack('>ii', -2, 11)) * 100)
for i in range(100):
    answer = client.recv(65536)  # of one record at most
    assert len(answer) == 4 + struct.unpack('>i', answer[:4])[0], (i, len(answer))
PYTHON
}

@test "foreign certificates and an incomplete TLS configuration are refused with a reason" {
    start
    mkdir others
    ca client web1 -d others
    run timeout 10 openssl s_client -connect "127.0.0.1:${CLIENT_PORTS[1]}" -cert others/web1.pem -key others/web1.key \
        -CAfile ca.pem </dev/null
    wait_for 5 grep -q 'event=client_refused.*certificate' 1/log
    stop_replica 1
    sed -i '/^tls_key/d' 1/conf
    run "$QUORUMFS_BIN/quorumd" --check --config 1/conf
    [ "$status" = 2 ]
    [[ $output == *"tls_cert, tls_key and tls_ca must be set together"* ]]
    sed -i "1i tls_key = $T/web1.key" 1/conf
    run "$QUORUMFS_BIN/quorumd" --check --config 1/conf
    [ "$status" = 2 ]
    [[ $output == *"web1.key: cannot read a private key"* ]]
}

@test "quorumctl ca replaces no file, and only the owner can read the keys" {
    mkdir before
    cp ca.* web1.* before
    [ "$(stat -c %a -- *.key | sort -u) $(stat -c %a -- *.pem | sort -u)" = "600 644" ]
    run -1 ca server web1
    [ "$output" = "quorumctl: ca: web1.key: the file exists and is not replaced; remove it or use --directory" ]
    rm web1.key
    run -1 ca server web1
    [ "$output" = "quorumctl: ca: web1.pem: the file exists and is not replaced; remove it or use --directory" ]
    [ ! -e web1.key ]
    run -2 ca client "web1,DNS:other"
    run -2 ca client ca
    cmp ca.key before/ca.key
    cmp web1.pem before/web1.pem
    rm ca.pem
    run -1 ca client web2
    [[ $output == *"ca.pem: No such file"* ]]
}
