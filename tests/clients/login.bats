# shellcheck shell=bash disable=SC2034 # clients.bash reads ZKCLI_OPTIONS
# SPDX-License-Identifier: Apache-2.0
#
# `plain = login` (docs/using/security.md, "Required logins"). The replica and its clients have a network namespace each,
# because clients on the replica's own host need no login.
# bats file_tags=large

load ../lib/clients
load ../lib/kerberos
load ../lib/netns

REPLICA=10.77.0.1:2181
PASSWORD='"sasl_options": {"mechanism": "DIGEST-MD5", "username": "bob", "password": "secret"}'

teardown()
{
    ensemble_teardown
    netns_teardown
}

# prepare LINE...: configures the replica, which is not started yet.
prepare()
{
    (umask 077 && echo 'bob = secret' >"$T/users")
    SETTINGS=$(printf '%s\n' 'plain = login' "zk_sasl_users = $T/users" 'audit_path = /' "$@") HOSTS=1 netns_configs 1
    JAVA=(nsenter "--net=/run/netns/$NETNS-2" "${JAVA[@]}")
}

start() { PREFIX=in_netns start_netns_replicas; }
login() { at_host 2 timeout 100 "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/login.py" "$@"; }
has_created() { grep "at=audit event=create key=- login=$1 .*client=10.77.0.2:.* uid=- path=$2 result=OK" "$T/1/log"; }

# java_login MODULE OPTIONS COMMAND [JVM-OPTION...]: runs the command in zkCli.sh with this login module.
java_login()
{
    printf 'Client { %s required %s; };\n' "$1" "$2" >"$T/jaas"
    ZKCLI_OPTIONS=(-Djava.security.auth.login.config="$T/jaas" -Djava.security.krb5.conf="$T/krb5.conf"
        -Dzookeeper.sasl.client.canonicalize.hostname=false "${@:4}")
    run zkcli "$REPLICA" -waitforconnection <<<"$3"
}

java_bob() { java_login org.apache.zookeeper.server.auth.DigestLoginModule "username=\"bob\" password=\"$1\"" "${@:2}"; }

start_strict_zookeeper()
{
    printf 'Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="secret"; };\n' >"$T/jaas"
    ZOOKEEPER_OPTIONS+=(-Djava.security.auth.login.config="$T/jaas" -Dzookeeper.fips-mode=false
        -Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
        -Dzookeeper.enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=sasl)
    SERVER_JARS=$ZOOKEEPER_JARS_39 start_zookeeper 1
}

@test "import and export name the remedy if ZooKeeper requires a login" {
    start_strict_zookeeper
    start_with 1
    for option in --dry-run --follow --merge --auth=digest:super:secret; do
        run -1 ctl 1 import "$option" "zk://$ZOOKEEPER/"
        says 'requires a login' SASL --files
    done
    ctl 1 create /app
    run -1 ctl 1 export /app "zk://$ZOOKEEPER/app"
    says 'requires a login' SASL --files
}

@test "only the words of probes need no login, and zk_words still limits them" {
    send() { run at_host 2 bash -c "exec 5<>/dev/tcp/${REPLICA/://} && printf $1 >&5 && cat <&5"; }
    prepare 'zk_words = *'
    start
    for pair in ruok=imok srvr=Mode: isro=rw mntr=zk_version conf=clientPort; do
        send "${pair%=*}"
        says "${pair#*=}"
    done
    run ! grep -e client_refused -e result=ACCESS "$T/1/log"
    for word in stat cons envi dirs wchs wchc wchp crst srst dump gtmk stmk none; do
        send "$word"
        says 'need a key'
        [[ $output != *everywhere* ]]
    done
    run ! grep everywhere "$T/1/log"
    PREFIX=in_netns restart_with '/^zk_words/d'
    send mntr
    says 'not in the whitelist'
}

@test "without a login a client gets the answers of ZooKeeper with enforce.auth.enabled" {
    start_strict_zookeeper
    py login answers "$ZOOKEEPER" >"$T/expected"
    prepare
    start
    login answers "$REPLICA" | diff "$T/expected" -
    [ "$(grep -c SESSIONCLOSEDREQUIRESASL "$T/expected")" = 11 ]
    [ "$(grep -c 'at=audit event=login .*client=10.77.0.2:.*result=ACCESS' "$T/1/log")" = 11 ]
    run ! ctl 1 stat /anonymous
}

@test "a session without a login ends with its connection, unless it was only resumed" {
    prepare 'jute_maxbuffer = 4M'
    start
    owner=$(login sessions "$REPLICA")
    grep 'at=audit event=login .*has not logged in in time' "$T/1/log"
    only_owner() { [ "$(ctl 1 session ls | awk '/ZooKeeper client/ { print $1 }')" = "$owner" ]; }
    wait_for 10 only_owner
    run ! grep event=session_kill "$T/1/log"
}

@test "Java's client and kazoo log in by password; the C client without one and quorumctl are refused" {
    prepare
    start
    ctl 1 acl --set world:anyone:cdrwa /
    java_bob secret 'create /java'
    has_created sasl:bob /java
    java_bob wrong 'create /wrong'
    run ! ctl 1 stat /wrong
    login kazoo "$REPLICA" /kazoo "{$PASSWORD}"
    has_created sasl:bob /kazoo
    at_host 2 timeout 60 "$QUORUMFS_TESTS/clients/mt_client" "$REPLICA" refused
    run -1 at_host 2 "$QUORUMFS_BIN/quorumctl" --server "$REPLICA" --timeout 5 ls /
    says 'need a key'
    [[ $output != *everywhere* ]]
    ctl 1 key add web --output "$T/web.key"
    at_host 2 "$QUORUMFS_BIN/quorumctl" --server "$REPLICA" --key "$T/web.key" stat /java
    at_host 1 "$QUORUMFS_BIN/quorumctl" --server "$REPLICA" stat /java
}

@test "Java's client and kazoo log in by Kerberos" {
    prepare "zk_sasl_keytab = $T/server.keytab"
    start_kerberos "${REPLICA%:*}" nsenter "--net=/run/netns/$NETNS-2"
    start
    ctl 1 acl --set world:anyone:cdrwa /
    java_login com.sun.security.auth.module.Krb5LoginModule \
        "useKeyTab=true storeKey=true keyTab=\"$T/broker.keytab\" principal=\"kafka/broker1@$REALM\"" 'create /java'
    has_created "sasl:kafka/broker1@$REALM" /java
    KRB5_CLIENT_KTNAME=$T/broker.keytab KRB5CCNAME=$T/tickets \
        login kazoo "$REPLICA" /kazoo '{"sasl_options": {"mechanism": "GSSAPI"}}'
    has_created "sasl:kafka/broker1@$REALM" /kazoo
}

@test "TLS needs a certificate or a login, with plain = everywhere neither, and with loopback a certificate" {
    local tls='"use_ssl": true, "ca": "ca.pem"'
    cd "$T"
    "$QUORUMFS_BIN/quorumctl" ca client web1
    prepare "$("$QUORUMFS_BIN/quorumctl" ca server replica "${REPLICA%:*}")"
    start
    ctl 1 acl --set world:anyone:cdrwa /
    java_bob secret 'create /java' -Dzookeeper.client.secure=true -Dzookeeper.ssl.trustStore.location="$T/ca.pem" \
        -Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty
    has_created sasl:bob /java
    login kazoo "$REPLICA" /kazoo "{$tls, $PASSWORD}"
    login kazoo "$REPLICA" /certified "{$tls, \"certfile\": \"web1.pem\", \"keyfile\": \"web1.key\"}"
    has_created '- certificate=CN=web1' /certified
    login anonymous_tls "$REPLICA" ca.pem
    send() { at_host 2 timeout 20 openssl s_client -quiet -connect "$REPLICA" -CAfile ca.pem <<<"$1"; }
    run send srvr
    says Mode:
    run send dump
    says 'need a key'
    PREFIX=in_netns restart_with 's/^plain = .*/plain = everywhere/'
    login kazoo "$REPLICA" /anonymous "{$tls}"
    PREFIX=in_netns restart_with 's/^plain = .*/plain = loopback/'
    run send srvr
    wait_for 10 grep 'event=client_refused.*neither a key nor a certificate' 1/log
}

@test "plain = login needs a way to log in" {
    SETTINGS='plain = login' write_configs 1
    check_reports 'plain = login: nobody could log in' zk_sasl_users
}

@test "the audit log has the ACLs, quotas, broken locks and refusals of ZooKeeper clients, and no password" {
    start_servers 1
    zk bob:hunter2 'zk.create("/mine", b"", acl=[make_acl("auth", "", all=True)])
zk.set_acls("/mine", [make_acl("auth", "", read=True)])
zk.ensure_path("/zookeeper/quota/mine")
other = support.kazoo(address)
other.create("/lock", ephemeral=True)
zk.delete("/lock")
denied(other.get, "/mine")
multi = other.transaction()
multi.create("/fine")
multi.set_data("/mine", b"x")
multi.commit()'
    run grep at=audit "$T/1/log"
    says 'event=acl key=- login=digest:bob client=127.0.0.1:' 'path=/mine result=OK' \
        event=create 'path=/zookeeper/quota/mine result=OK' event=remove 'path=/lock breaks_lock_of=' \
        'event=read key=- login=- ' 'path=/mine result=ACCESS' event=write 'path=/mine result=ACCESS'
    [[ $output != *hunter2* && $output != *path=/fine* ]]
}
