#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# With --json, each failure of quorumctl prints one object (fs/ctl/core/message.h).

load ../lib/cluster

# fails_as ERROR COMMAND...: the command fails with a message, and its whole output is one object with that error.
fails_as()
{
    echo "trying: ${*:2}"
    not "${@:2}" >"$T/out" 2>"$T/err"
    cat "$T/out" "$T/err"
    grep -q '^quorumctl: ' "$T/err"
    jq -es --arg error "$1" 'length == 1 and .[0].error == $error and (.[0].text | length > 0)' "$T/out"
}

without_key() { quorumctl --json --server "unix:$T/socket" --key "$T/none" "$@"; }
q_json() { q --json "$@"; }

# bats test_tags=large
@test "each command prints one object for a wrong option, and for a missing key" {
    local commands command words
    commands=$(quorumctl --help | sed -n 's/^  \([a-z]\+\)  .*/\1/p')
    matches "$commands" 'ls*help'
    mkdir "$T/dir"
    echo text >"$T/dir/file"
    for command in $commands; do
        fails_as INVALID without_key "$command" --frobnicate
        case $command in
        ca | help | setup | join) continue ;; # These need no key, or refuse --json.
        sync | verify | status | members | hosts | top | slow) words=() ;;
        set | mv) words=(/a /b) ;;
        put | deploy | restore) words=("$T/dir/file" /a) ;;
        lock | elect | once) words=(/a -- true) ;;
        run) words=(--register /a -- true) ;;
        rollout) words=(status /a) ;;
        diff) words=(--at 1 /a) ;;
        snapshot) words=(save "$T/saved") ;;
        session | key) words=(ls) ;;
        import) continue ;; # It reads its files first; see the test of the summary.
        export) words=(--files "$T/dir" /a) ;;
        *) words=(/a) ;;
        esac
        fails_as CONFIG without_key "$command" "${words[@]}"
    done
}

@test "a snapshot on standard output gets no object" {
    for name in - /dev/stdout; do
        refuses 1 '*none*' without_key snapshot save "$name"
        refuses 1 '*no quorumfs is mounted*' without_key --mount "$T" snapshot save "$name"
    done
}

# bats file_tags=large

@test "the object of a later step has the code of its cause" {
    start_ensemble 1
    q_json create /a x
    q_json snapshot save "$T/saved"
    echo text >"$T/text"
    fails_as NO_NODE q_json snapshot save "$T/none/saved"
    fails_as NO_SPACE q_json snapshot save /dev/full
    fails_as CORRUPT q_json snapshot show "$T/text"
    fails_as EXISTS q_json restore "$T/saved" /a
    fails_as NO_NODE q_json restore "$T/saved" /b
    fails_as IO q_json restore "$T/none" /b
    q_json ca -d "$T" client name
    fails_as EXISTS q_json ca -d "$T" client name
    fails_as NO_NODE q_json ca -d "$T/"$'\xff' client name
    fails_as NO_NODE q_json lock /lock -- "$T/none"
    fails_as TIMEOUT ctl 1 lock /lock -- quorumctl --server "$(servers)" --json lock -w 1 /lock -- true
    zxid=$(ctl 1 sync)
    q_json set /a y
    fails_as CONFIG q_json watch --since "$zxid" --once --debounce 1 --exec false /a
    fails_as NOT_DIR q_json watch --since "$zxid" --once --state "$T/text/state" --exec true /a
}

@test "a summary takes the failure in, and rm has an object for each path" {
    start_ensemble 1
    fails_as NO_NODE q_json export --files "$T/files" /none
    is_true '.complete == false' "$T/out"
    q_json create /a x
    q_json export --files "$T/whole" /a
    fails_as CONFIG without_key import --stale --files "$T/whole" /a
    not q_json rm /none /a /other >"$T/out"
    jq -es 'map(.error) == ["NO_NODE", null, "NO_NODE"]' "$T/out"
}

@test "without a replica, a restore says that nothing was changed" {
    for how in '--replace snapshot /a' '--missing snapshot /a' 'snapshot /a /b' '--replace snapshot /a/b'; do
        read -ra words <<<"$how"
        fails 1 '*no replica answers and nothing was changed*(NO_LEADER)' \
            quorumctl --server "unix:$T/none" --timeout 0.2 restore "${words[@]}"
    done
}
