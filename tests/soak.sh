#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   soak.sh [GATE|STAGE...]
#
# Implements `make soak` (docs/internals/testing.md, "The soak"). Runs each named stage, and those stages of each named gate
# that have not passed yet; by default of all gates. A failed stage does not stop the others. Ends with a table of all
# stages, and fails if one of this run has failed.
#
# A stage leaves its result and its output in $SOAK_DIR/COMMIT, unless the tree differs from the commit before or after it.
# Its newest result since the last change of the version counts, except that `check` must pass on each commit. A result
# counts only for a run with the same SOAK_SETTINGS, which make sets. A stage that lacks a program exits with 77, and is
# shown as skipped.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1
export SOAK=1
: "${SOAK_DIR:=build/soak}"

# The gate, the name and the command of each stage. The groups `platforms` and `by-name` are no gates, and run only if named.
# shellcheck disable=SC2016 # to be expanded by the stage
STAGES='
tests         check        JOB_CASES=1000 make check
tests         tidy         make tidy && make analyze && ONLY=unit/common make coverage
tests         fuzz         make fuzz FUZZ_SECONDS=20
tests         fleet        make sim-fleet SEEDS=100000 FIRST=$(date +%s) && make sim-fleet SEEDS=100 HOSTS=2000 FIRST=$(date +%s)
tests         jobs         make sim-jobs SEEDS=1000000 FIRST=$(date +%s)000000
consensus     sim          make sim SEEDS=2000 FIRST=$(date +%s)0000
consensus     sim-teeth    make sim-teeth
consensus     faults       make soak-faults
consensus     bits         BITS=200 SEED=$(date +%s) ONLY=cluster/bad_ make cluster-tests
mount         promises     make soak-promises SECONDS=900
mount         data         PROMISE_SECONDS=600 SUBJECTS=data timeout 3600 make one FILE=tests/promises/promises.bats WORD=README
mount         holders      PROMISE_SECONDS=1800 SUBJECTS=holders timeout 3600 make one FILE=tests/promises/promises.bats WORD=README
mount         open-files   PUBLISH_AFTER=3 make soak-promises SECONDS=900
mount         stalls       SOAK= make soak-stalls && STALLS=$(date +%s) make soak-promises SECONDS=300
mount         sanitizers   export SOAK= SAN=address,undefined && make mount-tests && make soak-promises SECONDS=120
mount         name-cache   export SOAK= NAME_CACHE=1 && ONLY=tests/mount/ make mount-tests && make soak-promises SECONDS=120
mount         no-names     export SOAK= NO_NAME_CACHE=1 && ONLY=tests/mount/ make mount-tests && make soak-promises SECONDS=120
compatibility upgrade      tests/upgrade.sh
compatibility previous     tests/previous_release.sh
compatibility static       make static && OTHER_QUORUMD=$PWD/build/static/bin/quorumd make mixed-tests
clients       troubles     ONLY=clients/troubles CLIENTS_AGAINST=zookeeper make check
clients       applications make -j "$(nproc)" all build/release/tests/cluster/free_ports && tests/applications.sh
packaging     packages     make -j "$(nproc)" all && tests/bats.bash tests/release/upgrade.bats
packaging     release      tests/bats.bash tests/release/reproducible.bats
packaging     workflow     tests/workflow.sh && make -j "$(nproc)" build/release/tests/cluster/free_ports && tests/bats.bash tests/release/workflow.bats
packaging     rights       tests/rights.sh
platforms     linux-5.10   tests/kernel/debian11.sh
platforms     linux-7.0    tests/kernel/linux7.sh
platforms     machines     tests/machines/run.sh
platforms     coreutils    tests/coreutils.sh
platforms     libfuse      tests/libfuse.sh
platforms     kubernetes   make -j "$(nproc)" all && tests/kubernetes.sh
platforms     debian13     tests/debian13.sh
platforms     arm64        tests/arm64.sh
by-name       old-kernel   QUORUMFS_KERNEL=6.1 ONLY="mapped exercise reading tailing _locks" make mount-tests
by-name       names-old    export NAME_CACHE=1 && ONLY=kernel/debian make check && tests/kernel/debian11.sh'

names=() gates=()
declare -A gate_of command_of
while read -r gate name command; do
    names+=("$name") gate_of[$name]=$gate command_of[$name]=$command
    [[ " ${gates[*]} platforms by-name " == *" $gate "* ]] || gates+=("$gate")
done < <(grep . <<<"$STAGES")

# A namespace that another run makes would otherwise copy the mounts of a stage, and keep them alive after their unmount.
own_mounts=(unshare --mount --propagation slave)
"${own_mounts[@]}" true 2>/dev/null || own_mounts=()

# Prints the commit, or nothing if the tree differs from it or is no clone.
clean_commit()
{
    local changes
    [ -e .git ] && changes=$(git status --porcelain --untracked-files=normal) && [ -z "$changes" ] && git rev-parse HEAD
}

# By stage: the commit, a word for the result, the seconds, and the settings.
declare -A results

read_results()
{
    local first each name
    first=$(git log -1 --format=%H -- common/base/version.h)
    for each in "$first" $(git rev-list --reverse --topo-order --ancestry-path "$first..HEAD"); do
        for name in "${names[@]}"; do
            [ ! -e "$SOAK_DIR/$each/$name" ] || results[$name]="$each $(<"$SOAK_DIR/$each/$name")"
        done
    done
}

has_passed()
{
    local tested word settings
    read -r tested word _ settings <<<"${results[$1]:-}"
    [[ $word == passed && $settings == "${SOAK_SETTINGS:-}" && ($1 != check || $tested == "$commit") ]]
}

run_stage()
{
    local name=$1 command=${command_of[$1]} folder=$SOAK_DIR/$commit begin=$SECONDS log=/dev/null word
    echo "== soak: $name: $command"
    if [ -n "$commit" ]; then
        mkdir -p "$folder"
        echo "stopped -" >"$folder/$name" # hides the result of an earlier commit
        log=$folder/$name.log
    fi
    # The output goes through tee, but the stage ends with its command, even if a leftover process holds the pipe.
    "${own_mounts[@]}" sh -c "$command" </dev/null 9<&- > >(exec tee "$log" 9<&-) 2>&1
    case $? in
    0) word=passed ;;
    77) word=skipped ;;
    *) word=failed ;;
    esac
    [ "$(clean_commit)" = "$commit" ] || commit=
    results[$name]="${commit:--} $word $((SECONDS - begin)) ${SOAK_SETTINGS:-}"
    [ -z "$commit" ] || echo "${results[$name]#* }" >"$folder/$name"
    [ "$word" != failed ]
}

print_table()
{
    local name tested word seconds settings
    printf '\n%-13s %-12s %-8s %-8s %7s\n' gate stage result commit seconds
    for name in "${names[@]}"; do
        read -r tested word seconds settings <<<"${results[$name]:-"- - -"}"
        printf '%-13s %-12s %-8s %-8.8s %7s%s\n' "${gate_of[$name]}" "$name" "$word" "$tested" "$seconds" "${settings:+  with $settings}"
    done
    if [ -n "$commit" ]; then
        echo "The results and logs are in $SOAK_DIR."
    else
        echo "This run is not recorded, because the tree is not a clean commit, or has changed meanwhile."
    fi
}

[ $# -ne 0 ] || set -- "${gates[@]}"
for wanted; do
    if [[ " ${gates[*]} platforms ${names[*]} " != *" $wanted "* ]]; then
        echo "soak.sh: '$wanted' is not one of ${gates[*]} platforms ${names[*]}" >&2
        exit 2
    fi
done

# Stages that run side by side miss their time limits.
mkdir -p "$SOAK_DIR" && exec 9<"$SOAK_DIR" || exit 1
flock -n 9 || { echo "soak.sh: waiting for the other soak that uses $SOAK_DIR" && flock 9; }

commit=$(clean_commit)
[ -z "$commit" ] || read_results
trap 'exit 130' INT TERM HUP
status=0
for wanted; do
    for name in "${names[@]}"; do
        if [ "$wanted" = "$name" ] || { [ "$wanted" = "${gate_of[$name]}" ] && ! has_passed "$name"; }; then
            run_stage "$name" || status=1
        fi
    done
done
print_table
exit "$status"
