#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   rights.sh [SETTING...]
#
# A stage of `make soak`: in a fresh clone, runs `make up`, the commands that it prints, `make down` and `make test` with the
# rights of each setting of restricted.py.
set -euo pipefail
cd "$(dirname "$0")/.."
[ $# -ne 0 ] || set -- docker docker-fuse user user-fuse

work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
chmod 755 "$work"
git clone -q . "$work/clone"
cd "$work/clone"
make -s -j"$(nproc)" everything
port=$(build/release/tests/cluster/free_ports $$ 1 0 1 2 707 708 709 710 711 712)

# The second `mkdir` has to fail, and the commands may leave an agent running.
cat >"$work/newcomer" <<'SCRIPT'
trap 'make down' EXIT
make up | tee build/said
{ sed -n 's/&& mkdir \(.*\)/\&\& ! mkdir \1 || exit/; s/^    //p' build/said; echo '[ -z "$!" ] || kill $!'; } >build/commands
sh -ex build/commands
make down
make test
SCRIPT

status=0
for setting; do
    echo "== $setting"
    rm -rf --one-file-system run
    case $setting in
    user*) chown -R nobody: . ;;
    *) chown -R 0:0 . ;;
    esac
    only=
    [[ $setting != *-fuse ]] || only=.bats # FUSE makes no difference to unit tests and simulators.
    tests/restricted.py "$setting" env -i ONLY="$only" PATH=/usr/bin:/usr/sbin HOME="$PWD/build" PORT="$port" \
        bash -eo pipefail "$work/newcomer" || status=1
done
exit "$status"
