# shellcheck shell=bash disable=SC2034 # for the callers
# SPDX-License-Identifier: Apache-2.0
#
# Runs the commands of docs/using/first-deploy.md on the hosts that the page names: `load ../lib/first_hour`. The hosts have the
# numbers 1 to 4. The caller defines `type_at N TEXT`, which runs the text in root's shell on that host.

load ../lib/cluster
load ../lib/blocks

NAMES=(- host1 host2 host3 web1)
GUIDES=$BATS_TEST_DIRNAME/../../docs/using

# route STEPS: prints "MACHINE COMMAND" for each line on each host, for the steps with these digits.
route()
{
    sed -e :a -e '/\\$/{N; s/\\\n//; ba}' "$GUIDES/first-deploy.md" | awk -v steps="^## [$1]" '
        /^## / { is_wanted = $0 ~ steps }
        /^On / { hosts = $0 }
        /^```$/ { is_code = 0 }
        is_code && is_wanted {
            split("host1|your.machine host2 host3 web1", names, " ")
            for (i = 1; i <= 4; i++) if (hosts ~ names[i]) print i, $0
        }
        /^```sh/ { is_code = 1 }' | grep .
}

# walk STEPS [SED-SCRIPT]
walk()
{
    local line commands
    commands=$(route "$1")
    while read -r line; do
        type_at "${line%% *}" "${line#* }" </dev/null
    done < <(sed "${2:-}" <<<"$commands")
}

# guide N NAME [SED-SCRIPT]: runs a block of the manual on machine N.
guide()
{
    local commands
    commands=$(block_text "$2" | sed "${3:-}" | grep .)
    type_at "$1" "$commands" </dev/null
}

is_healthy() { gives '.health.state == "works"' type_at "$1" 'quorumctl --json status'; }

# Step 2, with the code. The output of host1 goes to $T/said.
start_the_replicas()
{
    local commands line
    mapfile -t commands < <(route 2)
    type_at 1 "${commands[0]#1 }" >"$T/said" 2>&1 3>&- &
    wait_for 120 grep Waiting "$T/said"
    for line in "${commands[@]:1}"; do
        grep -oE '[A-Z2-9]{4}(-[A-Z2-9]{4}){3}' "$T/said" | type_at "${line%% *}" "${line#* }"
    done
    wait $!
    wait_for_site
}

wait_for_site()
{
    local i
    for i in 1 2 3; do
        wait_for 120 is_healthy "$i"
    done
}
