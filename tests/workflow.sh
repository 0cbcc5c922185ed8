#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# Checks the files in .github/workflows with actionlint; a stage of `make soak`. Debian lacks actionlint, so micromamba
# installs it from conda-forge into build/actionlint. Without either program the check is skipped, with status 77.
set -eu
cd "$(dirname "$0")/.."

PATH=$PATH:$PWD/build/actionlint/bin
if ! command -v actionlint >/dev/null; then
    if ! command -v micromamba >/dev/null; then
        echo "workflow.sh: SKIPPED, because neither actionlint nor micromamba is installed"
        exit 77
    fi
    micromamba create --yes --quiet --prefix "$PWD/build/actionlint" --channel conda-forge actionlint
fi
actionlint .github/workflows/*.yml
echo "workflow.sh: actionlint $(actionlint -version | head -n 1) finds nothing"
