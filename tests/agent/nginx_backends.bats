#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The shipped nginx-backends.conf with a real nginx (docs/using/recipes.md, "A proxy's list of backends"). A signal takes
# the place of the unit's reload, which services.bats covers.
#
# bats file_tags=large

load ../lib/ensemble

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

# configure_nginx NAME PORT LOCATION [HTTP]
configure_nginx()
{
    cat >"$T/$1.conf" <<CONF
daemon off; pid $T/$1.pid; error_log $T/$1.log; events {}
http { access_log off; ${4:-} server { listen 127.0.0.1:$2; location / { $3 } } }
CONF
}

start_backend()
{
    configure_nginx "web$1" "${PORTS[$1]}" "return 200 'web$1\n';"
    in_background "$QUORUMFS_BIN/quorumctl" --server "$(servers)" run --session-timeout 5 \
        --register "/services/web/web$1=127.0.0.1:${PORTS[$1]}" -- nginx -c "$T/web$1.conf" -g 'master_process off;'
}

start_agent()
{
    sed -e "s|^#server.*|server = $(servers)|; s|/etc/nginx-backends|$T/backends|; s|^service.*|state = $T/state|" \
        -e "s|^exec.*|exec = nginx -s reload|; s|nginx -[qs]|nginx -c $T/proxy.conf @&|; s|@nginx ||" \
        "$BATS_TEST_DIRNAME/../../packaging/watches/nginx-backends.conf" >"$T/watch.conf"
    in_background "$QUORUMFS_BIN/quorumctl" watch --file "$T/watch.conf" >>"$T/agent.log" 2>&1
}

# answers_are NAMES: the proxy tries no second backend, so a dead one in its list shows as an error page.
answers_are() { [ "$(curl -s --noproxy '*' "http://127.0.0.1:${PORTS[0]}/[1-6]" | sort -u | xargs)" = "$1" ]; }

@test "a killed backend leaves the proxy's list, and neither an outage nor the last death empties it" {
    needs_root
    start_ensemble 1
    read -ra PORTS <<<"$(free_ports 3)"
    ctl 1 create --dir /services
    ctl 1 create --dir /services/web
    ctl 1 create /services/web/wrong '127.0.0.1:1; server 127.0.0.1:2'
    configure_nginx proxy "${PORTS[0]}" "return 200 'none\n';"
    in_background nginx -c "$T/proxy.conf"
    wait_for 20 answers_are none
    start_backend 1
    start_agent
    wait_for 30 test -e "$T/backends/.upstream"
    configure_nginx next "${PORTS[0]}" 'proxy_pass http://web; proxy_next_upstream off;' "include $T/backends/.upstream;"
    sed -i "s|$T/next|$T/proxy|g" "$T/next.conf"
    mv "$T/next.conf" "$T/proxy.conf"
    start_backend 2
    wait_for 30 answers_are 'web1 web2'
    [ "$(grep -c server "$T/backends/.upstream")" = 2 ]

    kill_replica 1
    pause 7 # duration: longer than the sessions of the backends
    answers_are 'web1 web2'
    start_replicas
    wait_for 30 answers_are 'web1 web2'

    kill -9 "$(<"$T/web1.pid")"
    lists_only() { [ "$(grep server "$T/backends/.upstream")" = "server 127.0.0.1:${PORTS[$1]};" ]; }
    wait_for 30 lists_only 2
    wait_for 30 answers_are web2

    ctl 1 rm /services/web/wrong
    : >"$T/agent.log"
    kill -9 "$(<"$T/web2.pid")"
    wait_for 30 grep 'no server has registered' "$T/agent.log"
    lists_only 2
    start_backend 1
    wait_for 30 lists_only 1
    wait_for 30 answers_are web1
}
