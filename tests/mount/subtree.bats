# SPDX-License-Identifier: Apache-2.0
#
# A subtree mount is confined: no request changes or reveals anything outside the subtree.

load ../lib/mounts

: "${REPLICAS:=2}"

setup()
{
    join_replicas
    export_folders
    mount_tree a 1
    mkdir -p "$A/sub/d" "$A/outside"
    echo x >"$A/a"
    echo x >"$A/outside/a"
    OPTIONS="-o subtree=/sub" mount_tree part 2
}

@test "no line of ctl changes anything outside, or ends the mount" {
    local seed=${SEED:-$RANDOM}
    echo "SEED=$seed"
    timeout 100 python3 -S "$BATS_TEST_DIRNAME/ctl_lines.py" "$T/part" "$A" sub "$seed" "${LINES_COUNT:-400}"
    # From inside, the root of the subtree is an ordinary directory.
    exec 9<>"$T/part/.quorumfs/ctl"
    echo "create -s / x" >&9
    read -r ok path <&9
    [[ "$ok $path" =~ ^ok\ /[0-9]{10}$ ]]
    has "$T/part$path" x
    echo "set / data" >&9
    has "$T/part/.znode-data" data
    exec 9>&-
}

@test "events report only changes inside the subtree, with paths relative to it" {
    local zxid
    exec 9<>"$T/part/.quorumfs/ctl"
    echo sync >&9
    read -r _ zxid <&9
    exec 9>&-
    in_background cat "$T/part/.quorumfs/events?since=$zxid" >"$T/events"
    mkdir "$A/e"             # outside
    mv "$A/e" "$A/outside/e" # outside
    mv "$A/outside/e" "$A/sub/in"
    mv "$A/sub/in" "$A/sub/d/in"
    mv "$A/sub/d/in" "$A/outside/out"
    mv "$A/outside" "$A/else"
    mkdir "$A/subway" "$A/sub/last"
    wait_for 10 grep -q last "$T/events"
    cut -d ' ' -f 2- "$T/events" | diff - <(printf '%s\n' "created /in 0" "renamed /in 0 /d/in" "removed /d/in 0" "created /last 0")
}

@test "a mounted subtree keeps working when it is renamed, and the directory that takes its place is untouched" {
    exec 9<>"$T/part/.quorumfs/ctl"
    local zxid
    echo sync >&9
    read -r _ zxid <&9
    in_background cat "$T/part/.quorumfs/events?since=$zxid" >"$T/events"
    mv "$A/sub" "$A/outside/moved"
    mkdir -p "$A/sub/d"
    sync "$T/part"
    echo "create /mine x" >&9
    [ "$(cat <&9)" = "ok /mine" ]
    printf 'multi\ncreate -d /d/e\ncreate /d/e/f x\ncommit\n' >"$T/lines"
    cat "$T/lines" >&9
    mv "$A/outside" "$A/else"
    sync "$T/part"
    echo "create -s / x" >&9
    mkdir "$A/sub/not-mine" "$A/else/moved/last"
    wait_for 10 grep -q last "$T/events"
    sync "$A"
    has <(find "$A/sub" -mindepth 1 -printf '%P\n' | sort) d not-mine
    [ "$(cat "$A/else/moved/mine" "$A/else/moved/d/e/f")" = xx ]
    [ "$(ls "$A/else/moved" | wc -l)" -eq 4 ]
    cut -d ' ' -f 2,3 "$T/events" | grep -v '^attr' |
        diff - <(printf 'created %s\n' /mine /d/e /d/e/f /0000000002 /last)
    # Once the subtree is removed, the mount shows the directory at its first path.
    mv "$A/sub" "$A/later"
    rm -r "$A/else/moved"
    mkdir -p "$A/else/moved"
    wait_for 10 is_figure "$T/part" state 'directory removed'
    mv "$A/later" "$A/sub"
    wait_for 10 test -d "$T/part/not-mine"
    echo "create /again x" >&9
    sync "$A"
    [ -f "$A/sub/again" ]
    [ "$(cat <&9)" = "ok /again" ]
    exec 9>&-
    lists "$A/else/moved"
    wait_for 10 grep -q "removed / " "$T/events"
}

@test "a key and its mount follow the directory that is currently at the key's path" {
    mkdir -p "$A/own/d"
    echo one | tee "$A/own/f" >"$A/own/d/f"
    mount_with_key k --path /own
    [ "$(cat "$T/k/f" "$T/k/d/f")" = $'one\none' ]
    mkdir -p "$A/other/d"
    echo two | tee "$A/other/f" >"$A/other/d/f"
    mv "$A/own" "$A/was"
    mv "$A/other" "$A/own"
    wait_for 10 prints $'two\ntwo' cat "$T/k/f" "$T/k/d/f"
    echo three >"$T/k/f"
    sync "$A"
    [ "$(cat "$A/own/f" "$A/was/f")" = $'three\none' ]
    ctl 1 key rm k
}

@test "an open file that leaves the key's path and comes back is still published in time" {
    mkdir "$A/own"
    echo old >"$A/own/f"
    ctl 1 key add k --path /own >"$T/k.key"
    mount_with k -o "key=$T/k.key,publish_after=3" "127.0.0.1:${CLIENT_PORTS[1]}"
    exec 7<>"$T/k/f"
    echo new >&7
    mv "$A/own/f" "$A/outside/f"
    sleep 0.5 # duration: several ticks of the mount's timer
    mv "$A/outside/f" "$A/own/f"
    wait_for 10 test -e "$T/k/f"
    wait_for 20 prints new cat "$A/own/f"
    exec 7>&-
    ctl 1 key rm k
}
