#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Replicas that know each other by name go on while the names cannot be resolved.

load ../lib/cluster

# The prefix that gives a replica the file $T/hosts as its only source of names.
with_own_names() { echo "unshare --mount sh -e $T/with-names"; }

@test "a replica that restarts while only its own name is known joins the others again" {
    needs_namespaces
    write_configs 2
    sed -i -E 's/^([12]) = 127.0.0.1/\1 = replica\1.test/' "$T"/[12]/conf
    echo '127.0.0.1 replica1.test replica2.test' >"$T/hosts"
    echo 'hosts: files' >"$T/nsswitch.conf"
    cat >"$T/with-names" <<SCRIPT
mount --bind '$T/hosts' /etc/hosts
mount --bind '$T/nsswitch.conf' /etc/nsswitch.conf
exec "\$@"
SCRIPT
    # shellcheck disable=SC2034 # start_replica uses it
    PREFIX=with_own_names
    start_replicas
    echo '127.0.0.1 replica2.test' >"$T/hosts"
    kill_replica 2
    start_replica 2
    wait_for 30 takes_changes 2
    echo '127.0.0.1 replica1.test' >"$T/hosts"
    kill_replica 1
    start_replica 1
    wait_for 30 takes_changes 1
}
