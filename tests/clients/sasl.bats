# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's Java client logs in by SASL: with a password (DIGEST-MD5), and with a ticket from a private Kerberos
# server on loopback.

load ../lib/clients
load ../lib/kerberos

# login MODULE OPTIONS COMMAND...: runs the commands in zkCli.sh with this login module; `says` checks the output.
login()
{
    printf 'Client { %s required %s; };\n' "$1" "$2" >"$T/jaas"
    ZKCLI_OPTIONS=(-Djava.security.auth.login.config="$T/jaas" -Djava.security.krb5.conf="$T/krb5.conf"
        -Dzookeeper.sasl.client.canonicalize.hostname=false)
    run zkcli "localhost:${CLIENT_PORTS[1]}" -waitforconnection < <(printf '%s\n' "${@:3}")
}

# by_password USER PASSWORD COMMAND...: runs the commands after a SASL login with a password.
by_password() { login org.apache.zookeeper.server.auth.DigestLoginModule "username=\"$1\" password=\"$2\"" "${@:3}"; }

@test "a user with a password owns the nodes that it creates" {
    (umask 077 && printf 'bob = "bob'\''s #secret"\r\nalice = other\r\n' >"$T/users")
    start_with 1 "zk_sasl_users = $T/users" "zk_super_user = sasl:first" "zk_super_user = sasl:alice" "zk_super_user = x509:CN=last"
    by_password bob "bob's #secret" whoami 'create /mine m auth::cdrwa' 'create /hers h sasl:alice:cdrwa' 'get /hers' \
        'get /mine'
    says "sasl: bob" "Created /mine" "Insufficient permission : /hers"
    [ "$(ctl 1 acl /mine)" = sasl:bob:cdrwa ]
    zk 'denied(zk.get, "/mine")'
    # SIGHUP reads the users again, and a bad file changes nothing.
    sed -i s/other/renewed/ "$T/users"
    kill -HUP "${PIDS[1]}"
    wait_for 10 grep -q event=reloaded "$T/1/log"
    wait_for 10 serves 1
    echo nonsense >"$T/users"
    kill -HUP "${PIDS[1]}"
    wait_for 10 grep -q event=users_refused "$T/1/log"
    by_password alice renewed 'get /mine'
    grep -x m <<<"$output" # ACLs do not restrict zk_super_user
    ctl 1 acl --set sasl:bob:cdrwa,world:anyone:r /mine
    zk 'assert zk.get("/mine")[0] == b"m"'
}

@test "a wrong password, and a login that the replica does not know, end with AuthFailed" {
    (umask 077 && echo 'bob = secret' >"$T/users")
    start_with 1 "zk_sasl_users = $T/users"
    by_password bob wrong 'ls /'
    says AuthFailed
    grep -q 'event=login_refused' "$T/1/log"
    restart_with '/^zk_sasl_users/d'
    by_password bob secret 'ls /'
    says AuthFailed
    grep -q 'event=login_unknown' "$T/1/log"
}

@test "Kerberos: a broker is known by its principal, or by its name alone" {
    start_kerberos localhost
    start_with 1 "zk_sasl_keytab = $T/server.keytab"
    local module=com.sun.security.auth.module.Krb5LoginModule
    local options="useKeyTab=true storeKey=true keyTab=\"$T/broker.keytab\" principal=\"kafka/broker1@$REALM\""
    login "$module" "$options" whoami 'create /broker b auth::cdrwa'
    says "sasl: kafka/broker1@$REALM"
    [ "$(ctl 1 acl /broker)" = "sasl:kafka/broker1@$REALM:cdrwa" ]
    restart_with '1i zk_sasl_remove_host = true\nzk_sasl_remove_realm = true'
    login "$module" "$options" whoami 'get /broker'
    says $'sasl: kafka\n' "Insufficient permission : /broker"
}

@test "--check reports errors in the users file and the keytab" {
    SETTINGS="zk_sasl_users = $T/users" write_configs 1
    printf 'bob = secret\n' >"$T/users"
    chmod 644 "$T/users"
    check_reports "$T/users" "lets other users access it"
    chmod 600 "$T/users"
    printf 'bob = a\nbob = b\n' >"$T/users"
    check_reports "$T/users:2: this user is given twice"
    sed -i s/zk_sasl_users/zk_sasl_keytab/ "$T/1/conf"
    check_reports "$T/users: it has no key for zookeeper/HOST@REALM"
}

@test "no error in the users file shows a part of its line" {
    local line
    SETTINGS="zk_sasl_users = $T/users" write_configs 1
    for line in "bob = 'hunter2" "bob = 'x'hunter2" 'bob hunter2' '[hunter2]' 'hunter2=='; do
        (umask 077 && printf '%s\n' 'hunter2==' "$line" >"$T/users")
        check_reports "$T/users:2: "
        [[ $output != *hunter2* ]]
    done
}

@test "a user who can never log in gets a warning" {
    (umask 077 && printf '%s\n' 'bob = hunter2' 'bob@site = hunter2' 'alice = #hunter2' '= hunter2' >"$T/users")
    start_with 1 "zk_sasl_users = $T/users"
    run grep 'level=warn .*event=user_cannot_log_in' "$T/1/log"
    says line=2 @ line=3 quotes line=4 name
    [[ $output != *line=1* && $output != *hunter2* ]]
    run -0 "$QUORUMFS_BIN/quorumd" --check --config "$T/1/conf"
    says 'has an @'
    by_password alice '' 'ls /'
    says AuthFailed
}
