# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# The listings of tests/cluster/compat: `load ../lib/compat` after ensemble.bash. Replica 1 serves the mount $T/a.

# Prints every state that the history of /past has kept, its pin and the host that has reported.
dump_past()
{
    local zxid
    for zxid in $(ctl 1 log --all --json /past | grep -oE '"zxid": ?[0-9]+' | grep -oE '[0-9]+' | sort -nu); do
        (
            cd "$T/a/past/.quorumfs/at/$zxid" || exit
            find . -printf "at $zxid %p|%M|%U:%G|%l\n" | LC_ALL=C sort
            find . -type f | LC_ALL=C sort | xargs -r sha1sum
        )
    done
    { ctl 1 rollout status --long /past || true; } | grep -oE 'web1,db\?|^ *web1' | LC_ALL=C sort -u
}

# dump_tree [extended]: prints the listing.
dump_tree()
{
    python3 "${BASH_SOURCE[0]%/*}/../cluster/compat/dump.py" "$T/a" "$@"
    [ ! -d "$T/a/past" ] || dump_past
}

# Prints a path of the tree above PATH_MAX.
deep_path() { printf '/deep' && printf '/%0250d' {1..20}; }

# first_try PATH [SESSION PASSWORD]: see first_try.py.
first_try() { timeout 60 python3 -IBS "${BASH_SOURCE[0]%/*}/../cluster/compat/first_try.py" "$T/1/sock" "$@"; }
