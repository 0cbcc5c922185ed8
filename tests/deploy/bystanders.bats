#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# Whose reports count in a deploy (docs/using/security.md, "Deploys and reports").

load ../lib/deploy

# user NAME [PATH [COMMAND]]: starts an agent of the user 1500 in the group 1600, which by default accepts only "v1".
user()
{
    needs_root
    chmod 755 "$T"
    in_background setpriv --reuid 1500 --regid 1500 --groups 1600 quorumctl --server "unix:$T/1/sock" \
        watch -r -d 0 --name "$1" "${2:-/config/app}" --exec "${3:-grep -rq v1 \$QUORUMFS_DIR}" >>"$T/$1.log" 2>&1
}

@test "the agent of a user who may only read rolls nothing back, and says so" {
    user reader
    q rollout wait -w 20 /config/app
    grep 'warning: this agent does not count in deploys' "$T/reader.log"
    fails 1 '*--no-hosts*' deploy v2
    host web1
    q rollout wait -w 20 -n 2 /config/app
    prints '*1 host runs zxid*reader failed to apply /config/app*does not count*' deploy v2 -w 20
    wait_for 20 fails 3 '*reader failed*' q rollout status /config/app
    q set /config/app/conf v3
    wait_for 20 gives 'all(.hosts[]; .zxid >= '"$(newest)"')' q --json rollout status --long /config/app
    q rollout wait --undo -w 20 /config/app
    prints v3 q get /config/app/conf
    prints 1 grep -c 'does not count' "$T/reader.log"
}

# bats test_tags=large
@test "a deploy names the agents that do not count if they refuse or hang, also above its path, and succeeds" {
    q create -p /config/other/conf v1
    host web1
    user above /config 'grep -q v1 "$QUORUMFS_DIR/app/conf"'
    user hangs /config/app "grep -q v1 \$QUORUMFS_DIR/conf || while [ -e $T/hangs.slow ]; do sleep 0.05; done"
    user content /config/app true
    user elsewhere /config/other false
    wait_for 20 gives '[.hosts[] | select(.state != "waiting")] | length == 5' q --json rollout status --long /config
    : >"$T/hangs.slow"
    prints '*1 host runs zxid*above *hangs has not yet applied /config/app*' deploy v2 -w 20
    [[ $output != *elsewhere* ]]
    rm "$T/hangs.slow"
    wait_for 20 gives '[.bystanders[] | [.host, .state]] == [["above", "refused"]]' q --json deploy -w 20 "$T/new" /config/app
}

# bats test_tags=large
@test "the agent of a user who may write the path counts, also by a group" {
    needs_root
    mkdir -p "$T/config/app"
    cp "$T/new/conf" "$T/config/app"
    chgrp 1600 "$T/config/app"
    chmod 775 "$T/config/app"
    q put -r --modes "$T/config" /config
    user writer
    q rollout wait -w 20 /config/app
    fails 3 '*writer failed*' deploy v2 -w 20
    run -1 grep 'does not count' "$T/writer.log"
}

# bats test_tags=large
@test "the agent of a host with a key counts, even if that key may only read and knows no root" {
    q key add web1 --path /config/app --read-only --no-root --output "$T/web1.key"
    in_background quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/web1.key" watch -r -d 0 --name web1 /config/app \
        --exec 'grep -q v1 "$QUORUMFS_DIR/conf"' >>"$T/web1.log" 2>&1
    q rollout wait -w 20 /config/app
    fails 3 '*web1 failed*' deploy v2 -w 20
    run -1 grep 'does not count' "$T/web1.log"
}
