#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Builds and tests this clone on a fresh Debian 13, as root.
#
#   debian13.sh              `make up`, the unit tests, a selection of the others, and ensembles of both releases
#   debian13.sh COMMAND...   runs the command there, such as `make check` or `bash`
#
# debootstrap makes the system in the directory DEBIAN13_ROOT, where it stays for the next run. The clone has the same path
# inside, but its directory `build` is build/debian13 of this machine. Processes and mounts end with the command.
set -euo pipefail
cd "$(dirname "$0")/.."

root=$(realpath -m "${DEBIAN13_ROOT:-/var/cache/quorumfs-tests/debian13}")

# The tests that depend most on the release's libraries and programs: RocksDB, libfuse, OpenSSL, systemd, dpkg,
# coreutils.
selection='unit/ raft/ packaging/demo cluster/disk cluster/encrypted cluster/ensemble packaging/packages cluster/replica
    clients/x509 mount/files mount/inotify mount/large locks/file_locks mount/options mount/programs mount/recipes'

# inside COMMAND...: runs the command in the Debian 13 system.
inside() { packaging/root.sh trixie "$root" build/debian13 "$@"; }

if [ $# -ne 0 ]; then
    inside "$@"
    exit
fi

# In a separate network namespace the demo's ports are free.
inside packaging/deps.sh build
inside make -j"$(nproc)"
inside packaging/deps.sh test
inside unshare --net sh -ec 'ip link set lo up; make up RUN=/run/demo; make down RUN=/run/demo'
inside make check ONLY="$selection"

# The replicas of Debian 13 run on this machine, with their own loader and libraries.
libraries=$root/usr/lib/$(gcc -print-multiarch)
OTHER_QUORUMD="$(echo "$libraries"/ld-linux*.so.?) --library-path $libraries $PWD/build/debian13/release/bin/quorumd" \
    make mixed-tests
