#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   ./demo.sh [up | down]
#
# Starts or stops three replicas and two mounts with the programs of this archive. Run it as root. RUN names their
# directory (default: run), and PORT the first client port (default: 2181).
here=$(cd "$(dirname "$0")" && pwd)
export QUORUMFS_BIN="$here/bin" DEMO_COMMAND="$0"
case ${1:-up} in
up | down) exec "$here/packaging/demo/${1:-up}.sh" ;;
*)
    echo "demo.sh: up or down" >&2
    exit 2
    ;;
esac
