#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   soak.sh [STAGE...]
#
# Implements `make soak`: runs these stages, or else all that have not passed on this commit yet. A failed stage does
# not stop the others. Ends with a table of all stages, and fails if one of those asked for has failed.
#
# A stage leaves its result and its output in build/soak/COMMIT, unless the tree differs from the commit before or after
# it. A result counts only for a run with the same SOAK_SETTINGS, which make sets. A stage that lacks a program exits
# with 77, and is shown as skipped.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1
export SOAK=1

# The name and the command of each stage.
# shellcheck disable=SC2016 # to be expanded by the stage
STAGES='
check        JOB_CASES=1000 make check
old-kernel   QUORUMFS_KERNEL=6.1 ONLY="mapped exercise reading followers _locks" make mount-tests
linux-5.10   tests/kernel/debian11.sh
static       make static && OTHER_QUORUMD=$PWD/build/static/bin/quorumd make mixed-tests
fleet        make sim-fleet SEEDS=100000 FIRST=$(date +%s) && make sim-fleet SEEDS=100 HOSTS=2000 FIRST=$(date +%s)
jobs         make sim-jobs SEEDS=1000000 FIRST=$(date +%s)000000
stalls       make soak-stalls && STALLS=$(date +%s) make soak-promises SECONDS=900
faults       make soak-faults
bits         BITS=200 SEED=$(date +%s) ONLY=cluster/bad_ make cluster-tests
promises     make soak-promises
data         make soak-promises SUBJECTS=data
sanitizers   make SAN=address,undefined mount-tests && make SAN=address,undefined soak-promises SECONDS=300
name-cache   export NAME_CACHE=1 && make mount-tests && make soak-promises && make SAN=address,undefined soak-promises SECONDS=60
no-names     export NO_NAME_CACHE=1 && make mount-tests && make soak-promises SECONDS=300
names-old    export NAME_CACHE=1 && ONLY=kernel/debian make check && tests/kernel/debian11.sh
upgrade      tests/upgrade.sh
previous     tests/previous_release.sh
packages     make -j "$(nproc)" all && tests/bats.bash tests/release/upgrade.bats
release      tests/bats.bash tests/release/reproducible.bats
workflow     tests/workflow.sh && make -j "$(nproc)" build/release/tests/cluster/free_ports && tests/bats.bash tests/release/workflow.bats
rights       tests/rights.sh
coreutils    tests/coreutils.sh
libfuse      tests/libfuse.sh
kubernetes   make -j "$(nproc)" all && tests/kubernetes.sh
troubles     export ONLY=clients/troubles && make check && CLIENTS_AGAINST=zookeeper make check
applications make -j "$(nproc)" all build/release/tests/cluster/free_ports && tests/applications.sh
debian13     tests/debian13.sh
arm64        tests/arm64.sh'
mapfile -t names < <(awk 'NF { print $1 }' <<<"$STAGES")

# A namespace that another run makes would otherwise copy the mounts of a stage, and keep them alive after their unmount.
own_mounts=(unshare --mount --propagation slave)
"${own_mounts[@]}" true 2>/dev/null || own_mounts=()

# Prints the commit, or nothing if the tree differs from it or is no clone.
clean_commit()
{
    local changes
    [ -e .git ] && changes=$(git status --porcelain --untracked-files=normal) && [ -z "$changes" ] && git rev-parse HEAD
}

# By stage: a word for the result, the seconds, and the settings.
declare -A results

read_results()
{
    local name
    for name in "${names[@]}"; do
        [ ! -e "$folder/$name" ] || results[$name]=$(<"$folder/$name")
    done
}

has_passed()
{
    local word settings
    read -r word _ settings <<<"${results[$1]:-}"
    [ "$word" = passed ] && [ "$settings" = "${SOAK_SETTINGS:-}" ]
}

run_stage()
{
    local name=$1 begin=$SECONDS log=/dev/null command word
    command=$(sed -n "s/^$name  *//p" <<<"$STAGES")
    echo "== soak: $name: $command"
    if [ -n "$commit" ]; then
        mkdir -p "$folder"
        rm -f "$folder/$name"
        log=$folder/$name.log
    fi
    # The output goes through tee, but the stage ends with its command, even if a leftover process holds the pipe.
    "${own_mounts[@]}" sh -c "$command" </dev/null > >(tee "$log") 2>&1
    case $? in
    0) word=passed ;;
    77) word=skipped ;;
    *) word=failed ;;
    esac
    results[$name]="$word $((SECONDS - begin)) ${SOAK_SETTINGS:-}"
    [ "$(clean_commit)" = "$commit" ] || commit=
    [ -z "$commit" ] || echo "${results[$name]}" >"$folder/$name"
}

print_table()
{
    local name word seconds settings
    printf '\n%-12s %-8s %7s\n' stage result seconds
    for name in "${names[@]}"; do
        read -r word seconds settings <<<"${results[$name]:-"- -"}"
        printf '%-12s %-8s %7s%s\n' "$name" "$word" "$seconds" "${settings:+  with $settings}"
    done
    if [ -n "$commit" ]; then
        echo "The results and logs are in $folder."
    else
        echo "This run is not recorded, because the tree is not a clean commit, or has changed meanwhile."
    fi
}

for name; do
    if [[ " ${names[*]} " != *" $name "* ]]; then
        echo "soak.sh: '$name' is not one of ${names[*]}" >&2
        exit 2
    fi
done

commit=$(clean_commit)
folder=build/soak/$commit
[ -z "$commit" ] || read_results
if [ $# -eq 0 ]; then
    for name in "${names[@]}"; do
        has_passed "$name" || set -- "$@" "$name"
    done
fi

trap 'exit 130' INT TERM HUP # an interrupted stage has no result
status=0
for name; do
    run_stage "$name"
    [[ ${results[$name]} != failed* ]] || status=1
done
print_table
exit "$status"
