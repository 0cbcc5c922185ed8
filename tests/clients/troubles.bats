# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Gives the servers the troubles of troubles.txt, and compares the states that Curator reports with the recorded ones
# (docs/reference/zookeeper.md, "Outages"). CLIENTS_AGAINST=zookeeper checks ZooKeeper's column, as the soak does.
# TROUBLES is a pattern that selects rows.

load ../lib/troubles

KIND=${CLIENTS_AGAINST:-quorumfs}

rows() { grep -v '^#' "$BATS_TEST_DIRNAME/troubles.txt" | grep -E "${TROUBLES:-.}"; }

start_clients()
{
    compile_java "$CURATOR_JARS" "$T" "$BATS_TEST_DIRNAME/CuratorStates.java"
    coproc CURATOR {
        exec $(in_netns 4) "${JAVA[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=error -Dzookeeper.sasl.client=false \
            -cp "$CURATOR_JARS:$T" CuratorStates "$(connect_string)" 2>"$T/curator.log" 3>&- 8>&-
    }
    OTHERS+=("$CURATOR_PID")
}

# Sets STATES, with a letter for each server.
read_states() { echo >&"${CURATOR[1]}" && read -r -t 180 -u "${CURATOR[0]}" STATES; }

# states_after TROUBLE SECONDS SERVERS: sets RESULT.
states_after()
{
    # A renewal of the sessions can take 0.6 s. Two cuts without one between them are one long cut.
    pause 1 # duration: of the calm between two troubles
    wait_for 180 read_roles
    local i order=("$LEADER" "$FOLLOWER" "$OTHER")
    local -A ids=([all]=${order[*]} [leader]=$LEADER [follower]=$FOLLOWER [followers]="$FOLLOWER $OTHER")
    # shellcheck disable=SC2086 # words are wanted
    "trouble_$1" "$2" ${ids[$3]}
    read_states
    RESULT=
    for i in "${order[@]}"; do
        RESULT+=${STATES:i-1:1}
    done
}

@test "Curator reports the recorded states in each trouble" {
    local trouble seconds whom wrong=0
    local -A expected
    prepare_hosts 'plain = everywhere'
    servers_start
    start_clients
    read_states
    while read -r -u 7 trouble seconds whom 'expected[zookeeper]' 'expected[quorumfs]' _; do
        states_after "$trouble" "$seconds" "$whom"
        echo "$trouble $seconds $whom: $RESULT, expected ${expected[$KIND]}"
        # shellcheck disable=SC2053 # ? is a wildcard
        [[ $RESULT != *L* && $RESULT == ${expected[$KIND]} ]] || wrong=$((wrong + 1))
    done 7< <(rows)
    [ -n "$RESULT" ]
    [ "$wrong" -eq 0 ]
}

@test "where only ZooKeeper keeps a client connected, the manual says why" {
    local i theirs ours reason
    while read -r _ _ _ theirs ours reason; do
        for i in 0 1 2; do
            if [[ ${theirs:i:1} != s && ${ours:i:1} != . ]]; then
                grep -F -e "- ${reason:-a row lacks its reason}" "$BATS_TEST_DIRNAME/../../docs/reference/zookeeper.md"
            fi
        done
    done < <(rows)
}
