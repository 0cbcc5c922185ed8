# shellcheck shell=bash disable=SC2034,SC2317 # recipes.bash reads the variables, and the manual calls the functions
# SPDX-License-Identifier: Apache-2.0
#
# Runs the manual's commands for operators against the replicas of a test: `load ../lib/manual` after ../lib/cluster.
# Replica I has its /etc and /var below $T/I, and is the only unit that `systemctl` knows there, unless the test defines
# `other_unit VERB UNIT...`.
#
#   write_configs 3;  lay_out 1 2 3;  start_replicas;  on 1 shrink

load ../lib/recipes

# lay_out I...: moves the configuration, the key and the data of these replicas to the paths of the manual.
lay_out()
{
    local i etc
    for i; do
        etc=$T/$i/etc/quorumfs
        mkdir -p "$etc/"{mounts,watches} "$T/$i/var/lib"
        cp -p "$T/key" "$etc/peer.key"
        sed "s|^key_file = .*|key_file = $etc/peer.key|; s|^data = .*|data = $T/$i/var/lib/quorumfs|" "$T/$i/conf" >"$etc/quorumd.conf"
        ln -sf "$etc/quorumd.conf" "$T/$i/conf"
    done
}

# on I NAME [SED-SCRIPT]: runs a block of the manual on the host of replica I, after the script has replaced its examples.
on()
{
    local HOST=$1 commands
    commands=$(A=/mnt/q ROOT=$T/$1 recipe "$2" | sed "${3:-}")
    [ -n "$commands" ]
    eval "$commands"
}

# The stand-ins for the programs of that host. `on` sets HOST.
quorumctl() { command quorumctl ${HOST:+--server "unix:$T/$HOST/sock"} "$@"; }

systemctl()
{
    local reloads
    case $* in
    'start quorumd') start_replica "$HOST" ;;
    'stop quorumd' | 'mask --now quorumd' | 'disable --now quorumd') [ -z "${PIDS[HOST]:-}" ] || stop_replica "$HOST" ;;
    'restart quorumd') stop_replica "$HOST" && start_replica "$HOST" ;;
    'reload quorumd')
        reloads=$(grep -c event=reloaded "$T/$HOST/log" || true)
        daemon "$HOST" --check
        kill -HUP "${PIDS[HOST]}"
        wait_for 20 has_reloaded $((reloads + 1))
        ;;
    'unmask quorumd' | daemon-reload) ;;
    *) other_unit "$@" ;;
    esac
}

has_reloaded() { [ "$(grep -c event=reloaded "$T/$HOST/log")" = "$1" ]; }

works() { gives '.health.state == "works"' ctl "$1" --timeout 1 --json status; }
