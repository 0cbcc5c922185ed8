#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# A stage of `make soak`: runs the last release's own end-to-end tests against the programs of this tree, or those in NEW_BIN.
# These are its bats files of `make test`, all its tests of quorumctl, locks, agents and deploys, and those that run the recipes of
# its guides. Each failure must stand in previous_release.txt. ONLY='word...' selects other files.
set -euo pipefail
cd "$(dirname "$0")/.."

release=$(<tests/last_release)
# The files of those subjects, by their paths in that release.
subjects=(tests/{ctl,locks,agent,deploy}/ tests/packaging/{examples,discovery,floating_address,queue}
    tests/cluster/{audit,members,recover,sites,take_over}. tests/mount/{recipes,safe_forms} tests/clients/move)
accepted=$PWD/tests/previous_release.txt
: "${NEW_BIN:=$PWD/build/release/bin}"
make -s -j"$(nproc)" all

old=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-old.XXXXXX")
trap 'rm -rf --one-file-system "$old"' EXIT
chmod 755 "$old"
git archive "$release" | tar -C "$old" -x
cd "$old"
# Many tests read an old version from its start, and a busy machine would make that a rewind.
export QUORUMFS_REWIND_MS=3600000
sed -n 's/^skip: //p' "$accepted" >skipped
sed -i "/^    setup\$/a ! grep -qxF -e \"\${names[\$1]}\" '$old/skipped' || skip 'see previous_release.txt'" tests/bats.bash
make -s -j"$(nproc)" everything >/dev/null
# The tests with systemd make their packages of this directory.
cp "$NEW_BIN"/quorum* build/release/bin
export BUILD=build/release QUORUMFS_BIN=$old/build/release/bin QUORUMFS_TESTS=$old/build/release/tests
unset CI SOAK QUORUMFS_STATIC

{
    ONLY=${ONLY:-.bats} tests/run.sh --small || true
    ONLY=${ONLY:-${subjects[*]}} tests/run.sh --large || true
} | tee log
diff -r "$NEW_BIN" build/release/bin
tail -n 1 log | grep -q '^[1-9][0-9]* passed'

# A line `failed in FILE: WHY` is about a file that has broken off.
sed -nE 's/^    not ok [0-9]+ (.*) \([0-9]+ s\)$/\1/p; /^failed in .*: /p' log | sort -u >failed
if grep -vxFf "$accepted" failed; then
    echo "previous_release.sh: these tests of $release fail; fix the break, or give its reason in $accepted" >&2
    exit 1
fi
echo "previous_release.sh: no break; $(wc -l <failed) tests fail for an accepted reason"
