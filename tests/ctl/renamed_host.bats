#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# docs/using/mounts.md, "A host whose name changes".
#
# bats file_tags=large

load ../lib/deploy
load ../lib/templates

# boot_as HOST-NAME MACHINE-ID [OPTION...]
boot_as()
{
    [ -z "${AGENT:-}" ] || { kill "$AGENT" && wait "$AGENT"; }
    in_background unshare --uts --mount sh -ec 'hostname "$0"; mount -t tmpfs etc /etc; echo "$1" >/etc/machine-id; shift; exec "$@"' \
        "$1" "$2" quorumctl --server "unix:$T/1/sock" watch --install "$T/etc" --state "$T/state" "${@:3}" /config/app >>"$T/agent.log" 2>&1
    AGENT=$!
}

has_role() { wait_for 20 prints "$1" cat "$T/etc/conf" && wait_for 20 q rollout wait -w 1 /config/app; }

begin_as_primary()
{
    needs_namespaces
    version conf.qtmpl '{{ role }}' .qvalues 'role = replica\n[db1]\nrole = primary\n[web*]\nrole = web'
    send --no-hosts
    boot_as db1 a
    has_role primary
}

@test "a host that boots as localhost keeps its files and reports both names, until it has its name again" {
    begin_as_primary
    boot_as localhost a
    reports localhost '.state == "refused"'
    fails 3 '*localhost*was called db1*' q rollout wait -w 20 /config/app
    prints primary cat "$T/etc/conf"
    boot_as db1 a
    has_role primary
    wait_for 20 gives '[.hosts[].host] == ["db1"]' q --json rollout status --long /config/app
}

@test "a chosen name, a gained section and another machine id each let the new values through" {
    begin_as_primary
    boot_as db2 a
    reports db2 '.state == "refused"'
    boot_as db2 a --name db2
    has_role replica
    boot_as db1 a
    has_role primary
    boot_as web1 a
    has_role web
    boot_as db3 b
    has_role replica
}
