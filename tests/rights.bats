# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# A test that forgets to ask for a right fails here. The stage `rights` of the soak has more settings.
#
# bats file_tags=large

load lib/rights

@test "the bats files of make test pass with Docker's default capabilities" {
    needs_machine
    cd "$BATS_TEST_DIRNAME/.." || return 1
    ln -s "$QUORUMFS_BIN" "$BATS_TEST_TMPDIR/bin" # The real BUILD must keep the counts of the outer run.
    # Few files run at a time, because the other tests share the CPUs.
    run -0 tests/restricted.py docker env -u SOAK BUILD="$BATS_TEST_TMPDIR" ONLY=.bats TEST_JOBS=2 tests/run.sh --small
    [[ $output == *'skipped: needs FUSE'* ]]
}
