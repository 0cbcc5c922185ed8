#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# Implements `make coverage`: runs the tests on the instrumented build, and prints the lines of the three programs that
# no test has reached, the longest runs of such lines, and their share. Like `make check`, it obeys ONLY.
set -eu
cd "$(dirname "$0")/.."

export BUILD=build/coverage
export QUORUMFS_BIN="$PWD/$BUILD/bin" QUORUMFS_TESTS="$PWD/$BUILD/tests"
unset QUORUMFS_STATIC # This build has no static programs, so their tests are skipped.
rm -rf "$BUILD/counts"
mkdir -m 1777 "$BUILD/counts"
# Tests also run the programs as other users, who must be able to write the counters.
for program in "$QUORUMFS_BIN"/*; do
    (umask 0 && "$program" --version >/dev/null)
done

# The other kinds repeat tests on an older kernel, or do not run the programs.
status=0
tests/run.sh unit raft fuzz sim fleet clients cluster mount || status=$?

llvm-profdata merge --sparse -o "$BUILD/merged" "$BUILD"/counts/*.profraw
llvm-cov export --format=lcov --skip-functions --instr-profile "$BUILD/merged" \
    "$QUORUMFS_BIN/quorumd" --object "$QUORUMFS_BIN/quorumfs" --object "$QUORUMFS_BIN/quorumctl" \
    --ignore-filename-regex="[.]h$" common fs server >"$BUILD/lcov.info"

awk -F '[:,]' -v top="$PWD/" '
    function end_run() {
        if (count != 0) {
            runs = runs " " first (last != first ? "-" last : "")
            print count, file ":" first "-" last | "sort -rn | head -n 10"
        }
        count = 0
    }
    $1 == "SF" { file = substr($0, 4 + length(top)) }
    $1 == "DA" { lines++ }
    $1 == "DA" && $3 != 0 { end_run() }
    $1 == "DA" && $3 == 0 {
        missed++
        last = $2
        if (count++ == 0) {
            first = $2
        }
    }
    $1 == "end_of_record" {
        end_run()
        if (runs != "") {
            print file ":" runs
        }
        runs = ""
    }
    END {
        print "\nThe longest runs of lines that no test reaches:"
        fflush()
        close("sort -rn | head -n 10")
        printf "\n%d of %d lines are not reached (%.1f %%)\n", missed, lines, 100 * missed / lines
    }' "$BUILD/lcov.info"
exit "$status"
