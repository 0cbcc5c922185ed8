#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   one.sh FILE WORD MAKE...
#
# Implements `make one`: builds what the test file needs with the command MAKE, and runs its tests that have WORD in their name.
set -euo pipefail
cd "$(dirname "$0")/.."
file=$(realpath -m --relative-to=. "${1:-.}") word=$2
shift 2

# with_helpers FILE: prints the file, and the libraries and scripts that it uses, also through each other.
with_helpers()
{
    local name helper
    [[ -f $1 && $seen != *" $1 "* ]] || return 0
    seen+=" $1 "
    echo "$1"
    while read -r name; do
        for helper in {"${1%/*}",tests/lib,tests/promises}/"$name"{,.bash,.py}; do
            with_helpers "$helper"
        done
    done < <(grep -v '^ *#' "$1" | grep -oP '^(load \S*/|import |from )\K\w+|\w+\.(py|sh)\b')
}

# Prints the make targets that the bats file needs.
needed_targets()
{
    local seen='' helpers tool
    mapfile -t helpers < <(with_helpers "$file")
    echo all
    ! grep -q QUORUMFS_STATIC "${helpers[@]}" || [ -z "$QUORUMFS_STATIC" ] || echo static-programs
    grep -ohP 'QUORUMFS_TESTS\W*/\K[\w/.]+' "${helpers[@]}" | while read -r tool; do
        [ ! -e "tests/$tool.c" ] || echo "$BUILD/tests/$tool"
    done
}

if [[ -f $file && $file == tests/*/test_*.c ]]; then
    packaging/deps.sh unit
    "$@" "$BUILD/${file%.c}"
    # shellcheck disable=SC2086 # words are wanted
    TEST_WORD=$word exec ${QUORUMFS_EMULATOR:-} "$BUILD/${file%.c}"
elif [[ -f $file && $file == *.bats ]]; then
    packaging/deps.sh small
    mapfile -t targets < <(needed_targets)
    "$@" "${targets[@]}"
    own_mounts=(unshare --mount --propagation slave)
    "${own_mounts[@]}" true 2>/dev/null || { own_mounts=() && export CANNOT_MOUNT=yes; }
    exec "${own_mounts[@]}" tests/bats.bash -f "$word" "$file"
fi
echo "make one: '$file' is no .bats or test_*.c file; try: make one FILE=tests/mount/files.bats WORD=half" >&2
exit 2
