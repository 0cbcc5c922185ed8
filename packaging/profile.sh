#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# For `make PGO=1`: runs a load on the instrumented quorumd, and puts its profile where gcc looks for it, beside the
# objects of build/pgo.
set -eu
cd "$(dirname "$0")/.."

mkdir -p build/pgo
find build/pgo build/pgo-training -name '*.gcda' -delete
QUORUMFS_BIN=$PWD/build/release/bin QUORUMFS_TESTS=$PWD/build/release/tests \
    ROUNDS=1 MS=2000 LOADS="set:1 set:64 get:64 create:64" \
    tests/bench/compare.sh build/pgo-training/bin/quorumd >/dev/null
cd build/pgo-training
if [ ! -e obj/server/replica.gcda ]; then
    echo "profile.sh: the replicas wrote no profile, because none ended cleanly; try again, or build without PGO=1" >&2
    exit 1
fi
find . -name '*.gcda' -exec cp --parents -t ../pgo {} +
