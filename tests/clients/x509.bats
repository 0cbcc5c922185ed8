# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper clients with certificates of quorumctl ca: kazoo, and Java's client with its default settings.

load ../lib/clients

setup()
{
    ensemble_setup
    cd "$T" || return 1
    ca client web1
    ca server replica >lines
}

ca() { "$QUORUMFS_BIN/quorumctl" ca "$@"; }

start() { start_with 1 "$(<lines)"; }

@test "clients with certificates own the nodes that they create, by the name in the certificate" {
    start
    zk 'own = support.kazoo(address.replace("127.0.0.1", "localhost"), use_ssl=True, verify_certs=True, ca="ca.pem",
                    certfile="web1.pem", keyfile="web1.key")
own.create("/mine", b"secret text", acl=[make_acl("auth", "", all=True)])
assert own.get("/mine")[0] == b"secret text"
assert own.get_acls("/mine")[0][0].id == ("x509", "CN=web1")
denied(zk.get, "/mine")'
    [ "$(ctl 1 acl /mine)" = x509:CN=web1:cdrwa ]
    ZKCLI_OPTIONS=(-Dzookeeper.client.secure=true -Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty
        -Dzookeeper.ssl.keyStore.location="$T/client.p12" -Dzookeeper.ssl.keyStore.password=secret
        -Dzookeeper.ssl.trustStore.location="$T/ca.pem")
    openssl pkcs12 -export -in web1.pem -inkey web1.key -passout pass:secret -out client.p12
    run zkcli "localhost:${CLIENT_PORTS[1]}" -waitforconnection <<<$'whoami\nget /mine'
    says "x509: CN=web1" "secret text"
}

@test "TLS needs no client certificate only with plain = everywhere" {
    start
    anonymous() { timeout 20 openssl s_client -quiet -connect "$(address 1)" -CAfile ca.pem <<<srvr | grep -q '^Mode:'; }
    run ! anonymous
    restart_with 's/^plain = .*/plain = everywhere/'
    wait_for 10 anonymous
    zk 'support.kazoo(address.replace("127.0.0.1", "localhost"), use_ssl=True, ca="ca.pem").create("/anonymous")'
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

# ask_srvr OPTION...: connects with the certificate of web1, and sends `srvr`.
ask_srvr()
{
    timeout 20 openssl s_client -quiet -connect "127.0.0.1:${CLIENT_PORTS[1]}" -cert web1.pem -key web1.key -CAfile ca.pem \
        "$@" <<<srvr
}

@test "a certificate works with each cipher suite of TLS 1.3, and the log says if no suite fits" {
    start
    for suite in TLS_AES_128_GCM_SHA256 TLS_AES_256_GCM_SHA384 TLS_CHACHA20_POLY1305_SHA256; do
        ask_srvr -tls1_3 -ciphersuites "$suite" | grep Mode:
    done
    run ! ask_srvr -tls1_3 -ciphersuites TLS_AES_128_CCM_SHA256
    wait_for 5 grep -q 'event=client_refused.*no cipher suite' 1/log
}

@test "a client with a certificate gets no key by naming it" {
    start
    ctl 1 key add --read-only guest >/dev/null # A ZooKeeper client with this key would be refused.
    ask_srvr -tls1_3 -ciphersuites TLS_AES_256_GCM_SHA384 -psk_identity guest -psk "$(printf %064d 1)" | grep Mode:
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
    check_reports "tls_cert, tls_key and tls_ca must be set together"
    sed -i "1i tls_key = $T/web1.key" 1/conf
    check_reports "web1.key: cannot read a private key"
}

@test "quorumctl ca replaces no file, and only the owner can read the keys" {
    mkdir before
    cp ca.* web1.* before
    [ "$(stat -c %a -- *.key | sort -u) $(stat -c %a -- *.pem | sort -u)" = "600 644" ]
    run -1 ca server web1
    [ "$output" = "quorumctl: ca: web1.key: the file already exists and will not be overwritten; remove it or use --directory" ]
    rm web1.key
    run -1 ca server web1
    [ "$output" = "quorumctl: ca: web1.pem: the file already exists and will not be overwritten; remove it or use --directory" ]
    [ ! -e web1.key ]
    run -2 ca client "web1,DNS:other"
    run -2 ca client ca
    cmp ca.key before/ca.key
    cmp web1.pem before/web1.pem
    rm ca.pem
    run -1 ca client web2
    says "ca.pem: No such file"
}

@test "a client with a certificate needs no setting plain, and --check does not warn of it" {
    start
    restart_with '/^plain = /d'
    "$PYTHON" -W ignore - "localhost:${CLIENT_PORTS[1]}" "$T/1/conf" "$QUORUMFS_BIN/quorumd" <<'END'
import subprocess, sys
from kazoo.client import KazooClient
zk = KazooClient(sys.argv[1], use_ssl=True, ca='ca.pem', certfile='web1.pem', keyfile='web1.key')
zk.start(60)
zk.create('/mine')
assert b'ZooKeeper' not in subprocess.run([sys.argv[3], '--config', sys.argv[2], '--check'], capture_output=True, check=True).stderr
zk.stop()
END
}
