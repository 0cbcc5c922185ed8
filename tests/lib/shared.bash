# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Three replicas that the tests of a file share: `load ../lib/shared` in place of ensemble.bash. Starting them takes
# longer than most tests. Each test finds an empty tree. It may kill replicas and start them again.
#
# SETTINGS has lines for the configurations: SETTINGS='file_bytes_max = 1M'. Tests that need data folders or
# exit statuses of replicas are in files that use ensemble.bash.

load ../lib/ensemble

setup_file() { share_ensemble 3; }
setup() { join_replicas; }
teardown() { ensemble_teardown; }
teardown_file() { ensemble_teardown; }

# share_ensemble N
share_ensemble()
{
    ensemble_setup
    start_ensemble "$1"
    export SHARED=$T
    keep_replicas
    disown "${PIDS[@]}" # else bash reports their exit
}

# Saves the pids and ports for the next test, which runs in another process.
keep_replicas()
{
    declare -p PIDS CLIENT_PORTS PEER_PORTS | sed 's/^declare -a/declare -ga/' >"$SHARED/replicas"
}

load_replicas()
{
    # shellcheck disable=SC1091
    . "$SHARED/replicas"
    COUNT=${#PIDS[@]}
    KEPT="${PIDS[*]}"
}

join_replicas()
{
    ensemble_setup
    load_replicas
    ln -s "$SHARED"/[1-9] "$SHARED/key" "$T"
}

# Restores the shared state after a test: all replicas run, and the tree is empty. After a failed test the data folders
# are replaced.
return_replicas()
{
    local i at ask lines line missing=()
    if [ "$SHARED" = "$T" ]; then
        load_replicas
        end_replicas
        return
    fi
    if [ -z "${BATS_TEST_COMPLETED:-}" ]; then
        end_replicas
        rm -rf "$SHARED"/[1-9]/data
    fi
    for ((i = 1; i <= COUNT; i++)); do
        if [ -z "${PIDS[i]:-}" ]; then
            start_replica "$i"
            missing+=("$i")
        fi
    done
    [ "$KEPT" = "${PIDS[*]}" ] || keep_replicas
    for i in "${missing[@]}"; do
        wait_for 20 takes_changes "$i"
    done
    # Start few processes: each costs milliseconds, and this runs after every test.
    printf -v at 'unix:%s/sock,' "$T"/[1-9]
    ask=("$QUORUMFS_BIN/quorumctl" --server "${at%,}" --timeout 20)
    # End the sessions of killed programs and mounts.
    mapfile -s 1 -t lines < <("${ask[@]}" session ls)
    for line in "${lines[@]}"; do
        "${ask[@]}" session kill "${line%% *}" || true
    done
    wait_for 10 "${ask[@]}" rm -r /
}
