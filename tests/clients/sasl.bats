# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper clients that log in by SASL: Java's with a password (DIGEST-MD5), and with Kerberos from a server of
# its own on loopback.

load ../lib/ensemble
load ../lib/zookeeper

REALM=TEST.EXAMPLE

setup() { ensemble_setup; }

teardown() { ensemble_teardown; }

# start SETTINGS...: a replica with these lines of configuration.
start()
{
    write_configs 1
    printf '%s\n' "$@" | cat - "$T/1/conf" >"$T/conf" && mv "$T/conf" "$T/1/conf"
    start_replica 1
    wait_for 10 serves 1
}

# zkcli MODULE OPTIONS: runs zkCli.sh with this login module on the commands of standard input.
zkcli()
{
    printf 'Client { %s required %s; };\n' "$1" "$2" >"$T/jaas"
    timeout 30 "${JAVA[@]}" -Djava.security.auth.login.config="$T/jaas" -Djava.security.krb5.conf="$T/krb5.conf" \
        -Dzookeeper.sasl.client.canonicalize.hostname=false -Dorg.slf4j.simpleLogger.defaultLogLevel=error \
        -cp "$ZOOKEEPER_JARS" org.apache.zookeeper.ZooKeeperMain -waitforconnection \
        -server "localhost:${CLIENT_PORTS[1]}" 2>&1
}

by_password()
{
    zkcli org.apache.zookeeper.server.auth.DigestLoginModule "username=\"$1\" password=\"$2\""
}

# Reads a node without logging in, and prints the data or the error.
anonymous()
{
    "$PYTHON" - "127.0.0.1:${CLIENT_PORTS[1]}" "$1" <<'PYTHON'
import sys
from kazoo.client import KazooClient
zk = KazooClient(hosts=sys.argv[1])
zk.start(timeout=20)
try:
    print(zk.get(sys.argv[2])[0].decode())
except Exception as error:
    print(type(error).__name__)
zk.stop()
PYTHON
}

@test "a user with a password owns the nodes that it creates" {
    (umask 077 && printf 'bob = "bob'\''s #secret"\r\nalice = other\r\n' >"$T/users")
    start "zk_sasl_users = $T/users" "zk_super_user = sasl:alice"
    run by_password bob "bob's #secret" <<<$'whoami\ncreate /mine m auth::cdrwa\ncreate /hers h sasl:alice:cdrwa\nget /hers\nget /mine'
    echo "$output"
    [[ $output == *"sasl: bob"* ]]
    [[ $output == *"Created /mine"* ]]
    [[ $output == *"NoAuth for /hers"* || $output == *"Insufficient permission : /hers"* ]]
    [ "$(ctl 1 acl /mine)" = sasl:bob:cdrwa ]
    [ "$(anonymous /mine)" = NoAuthError ]
    run by_password alice other <<<'get /mine'
    grep -x m <<<"$output" # no ACL binds zk_super_user
    ctl 1 acl --set sasl:bob:cdrwa,world:anyone:r /mine
    [ "$(anonymous /mine)" = m ]
}

@test "a wrong password, and a login that the replica does not know, end with AuthFailed" {
    (umask 077 && echo 'bob = secret' >"$T/users")
    start "zk_sasl_users = $T/users"
    run by_password bob wrong <<<'ls /'
    echo "$output"
    [[ $output == *AuthFailed* ]]
    grep -q 'event=login_refused' "$T/1/log"
    stop_replica 1
    sed -i '/^zk_sasl_users/d' "$T/1/conf"
    start_replica 1
    wait_for 10 serves 1
    run by_password bob secret <<<'ls /'
    echo "$output"
    [[ $output == *AuthFailed* ]]
    grep -q 'event=login_unknown' "$T/1/log"
}

# A Kerberos server on loopback with keys for our service and for a broker, and the files of both.
start_kerberos()
{
    local port
    port=$(free_ports 1)
    export KRB5_CONFIG=$T/krb5.conf KRB5_KDC_PROFILE=$T/kdc.conf KRB5RCACHENAME=dfl:$T/replays
    printf '[libdefaults]\n default_realm = %s\n dns_lookup_kdc = false\n rdns = false\n[realms]\n %s = {\n  kdc = 127.0.0.1:%s\n }\n' \
        "$REALM" "$REALM" "$port" >"$KRB5_CONFIG"
    printf '[kdcdefaults]\n kdc_listen = 127.0.0.1:%s\n kdc_tcp_listen = 127.0.0.1:%s\n[realms]\n %s = {\n  database_name = %s/principal\n  key_stash_file = %s/stash\n }\n' \
        "$port" "$port" "$REALM" "$T" "$T" >"$KRB5_KDC_PROFILE"
    /usr/sbin/kdb5_util create -s -P master -r "$REALM"
    /usr/sbin/kadmin.local <<END
addprinc -randkey zookeeper/localhost
addprinc -randkey kafka/broker1
ktadd -k $T/server.keytab zookeeper/localhost
ktadd -k $T/broker.keytab kafka/broker1
END
    in_background /usr/sbin/krb5kdc -n
    wait_for 10 accepts "$port"
}

accepts() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

@test "Kerberos: a broker is known by its principal, or by its name alone" {
    start_kerberos
    start "zk_sasl_keytab = $T/server.keytab"
    local module=com.sun.security.auth.module.Krb5LoginModule
    local options="useKeyTab=true storeKey=true keyTab=\"$T/broker.keytab\" principal=\"kafka/broker1@$REALM\""
    run zkcli "$module" "$options" <<<$'whoami\ncreate /broker b auth::cdrwa'
    echo "$output"
    [[ $output == *"sasl: kafka/broker1@$REALM"* ]]
    [ "$(ctl 1 acl /broker)" = "sasl:kafka/broker1@$REALM:cdrwa" ]
    stop_replica 1
    sed -i '1i zk_sasl_remove_host = true\nzk_sasl_remove_realm = true' "$T/1/conf"
    start_replica 1
    wait_for 10 serves 1
    run zkcli "$module" "$options" <<<$'whoami\nget /broker'
    echo "$output"
    [[ $output == *"sasl: kafka"$'\n'* ]]
    [[ $output == *"Insufficient permission : /broker"* || $output == *NoAuth* ]]
}

@test "--check reports errors in the users file and the keytab" {
    write_configs 1
    printf 'bob = secret\n' >"$T/users"
    chmod 644 "$T/users"
    sed -i "1i zk_sasl_users = $T/users" "$T/1/conf"
    run "$QUORUMFS_BIN/quorumd" --check --config "$T/1/conf"
    echo "$output"
    [ "$status" = 2 ]
    [[ $output == *"$T/users"*"lets other users access it"* ]]
    chmod 600 "$T/users"
    printf 'bob = a\nbob = b\n' >"$T/users"
    run "$QUORUMFS_BIN/quorumd" --check --config "$T/1/conf"
    [ "$status" = 2 ]
    [[ $output == *"$T/users:2: bob: this user is given twice"* ]]
    sed -i "s|zk_sasl_users = .*|zk_sasl_keytab = $T/users|" "$T/1/conf"
    run "$QUORUMFS_BIN/quorumd" --check --config "$T/1/conf"
    [ "$status" = 2 ]
    [[ $output == *"$T/users: it has no key for zookeeper/HOST@REALM"* ]]
}
