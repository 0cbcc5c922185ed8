#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   run.sh NAME
#
# Runs one fuzzer for `make fuzz`: on FUZZ_RUNS inputs of a fixed seed, or else for FUZZ_SECONDS. Only the second kind of run
# builds on what earlier runs have found.
set -eu
name=$1

if [ -n "${FUZZ_RUNS:-}" ]; then
    found=$BUILD/fixed-corpus/$name
    rm -rf "$found"
    # The other options keep the clock and random addresses out of the inputs.
    set -- -seed=1 -runs="$FUZZ_RUNS" -reload=0 -use_cmp=0
else
    found=$BUILD/corpus/$name
    set -- -max_total_time="$FUZZ_SECONDS"
fi
# No input may cause a huge allocation by claiming a length. A buffer for the largest file has 128 MiB.
set -- "$@" -malloc_limit_mb=160 -rss_limit_mb=1024
# Inputs that share a replica leave memory in it, and libFuzzer would scan the heap after each. Leaks still show at the exit.
[ "$name" != jute ] || set -- "$@" -detect_leaks=0
mkdir -p "$found"
if "$BUILD/tests/fuzz/fuzz_$name" "$@" -artifact_prefix="$BUILD/$name-" "$found" "tests/fuzz/corpus/$name" >"$found.log" 2>&1; then
    echo "fuzz_$name: $(grep -a '^Done ' "$found.log")"
else
    tail -n 80 "$found.log"
    echo "fuzz_$name has failed; $found.log has all its output"
    exit 1
fi
