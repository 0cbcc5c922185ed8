# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# The Debian packages, made of the programs that are built already: `load ../lib/packages`.

# build_packages: exports DEBS, a folder with the packages that tests only read. All files of one run of run.sh share
# it, because a build takes many seconds. The first caller builds, and the others wait for it.
build_packages()
{
    export DEBS=${RUN_TMPDIR:-$BATS_FILE_TMPDIR}/debs
    # Debug symbols and good compression cost seconds, and no test needs them.
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    DEB_BUILD_OPTIONS=noautodbgsym DH_OPTIONS=--no-automatic-dbgsym \
        DPKG_DEB_COMPRESSOR_TYPE=gzip DPKG_DEB_COMPRESSOR_LEVEL=1 \
        flock "$DEBS.lock" sh -ec '[ -e "$DEBS" ] || { "$0" "$DEBS.new"; mv "$DEBS.new" "$DEBS"; }' \
        "$BATS_TEST_DIRNAME/../../packaging/deb.sh"
}
