# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Git repositories for the tests of releases and of the soak: `load ../lib/repository`. $SOURCES is the directory of the
# sources under test.

SOURCES=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)

# Neither the user's git nor the make that runs the tests may influence them.
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
unset MAKEFLAGS MAKELEVEL

# Commits all files of the current directory, with a date that is older than any build.
commit_all()
{
    git add --all
    GIT_COMMITTER_DATE='2020-01-01T00:00:00Z' git -c user.name=test -c user.email=test commit --quiet --message=test
}

# enter_new_repository FOLDER [PATH...]: makes a repository of these sources (default: all), as they are now, and
# changes to it. A heading `Unreleased` is left out of the changelog, so that a release can be made.
enter_new_repository()
{
    local folder=$1
    shift
    [ $# -ne 0 ] || set -- .
    mkdir -p "$folder"
    tar -C "$SOURCES" -c --anchored --exclude=./{.git,build,run,quorum-data} "$@" | tar -C "$folder" -x --no-same-owner
    cd "$folder" || return 1
    [ ! -e docs/CHANGELOG.md ] || sed -i '/^## Unreleased/d' docs/CHANGELOG.md
    git -c init.defaultBranch=main init --quiet
    git config core.compression 0
    commit_all
}
