#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   ./install.sh [install | uninstall]
#
# Installs, upgrades or removes the programs of this archive, below PREFIX (default: /usr/local).
set -eu
# packaging/install.sh runs in the archive's directory.
case ${PREFIX:=/usr/local} in
/*) ;;
*) PREFIX=$PWD/$PREFIX ;;
esac
BUILD=. "$(dirname "$0")/packaging/install.sh" "${1:-install}"
[ "${1:-install}" != install ] || [ -n "${DESTDIR:-}" ] || echo "quorumfs is installed in $PREFIX."
