# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Runs the blocks of docs/using/migration.md: `load ../lib/move_guide`. The host zkI is the folder $T/I, with the replica's
# conf and sock, and ZooKeeper's dataDir `zookeeper`. The test defines
# `systemctl_everywhere ARGUMENTS`, which is called once all hosts have asked for that.

load ../lib/blocks

# shellcheck disable=SC2016 # for the commands' shells
write_host_commands()
{
    mkdir -p "$T/guide"
    write_command ssh 'export HOST=$T/${1#zk}; command=${*:2}
        command=${command//\/etc\/quorumfs\/quorumd.conf/$HOST/conf}
        exec sh -c "${command//\/var\/lib\/zookeeper/$HOST/zookeeper}"'
    write_command quorumctl 'exec "$QUORUMFS_BIN/quorumctl" --server "unix:${HOST:-$T/1}/sock" "$@"'
    write_command systemctl 'echo "$*" >"$HOST/asks"; while [ -e "$HOST/asks" ]; do sleep 0.02; done # poll'
}

write_command() { printf '#!/bin/bash\n%s\n' "$2" | install /dev/stdin "$T/guide/$1"; }

# serve_hosts COUNT PID: succeeds once the block has ended.
serve_hosts()
{
    local asked
    asked=$(cat "$T"/?/asks 2>/dev/null) || true
    if [ "$(grep -c . <<<"$asked")" = "$1" ]; then
        systemctl_everywhere "${asked%%$'\n'*}"
        rm "$T"/?/asks
    fi
    has_ended "$2"
}

# run_guide_block NAME COUNT [SED-SCRIPT]: runs a block for COUNT hosts, after the reader's changes. Its output is in
# $T/guide/out.
run_guide_block()
{
    local script
    write_host_commands
    script=$(block_text move-hosts && block_text "$1")
    script=$(sed -e "s/zk1 zk2 zk3/$(seq -s ' ' -f zk%g "$2")/" -e "${3:-}" <<<"$script")
    in_background env T="$T" TMPDIR="$T" QUORUMFS_BIN="$QUORUMFS_BIN" PATH="$T/guide:$PATH" bash -c "$script" >"$T/guide/out" 2>&1
    wait_for 300 serve_hosts "$2" $!
    cat "$T/guide/out"
}
