#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Real servers whose workers lock files outside a lock directory (docs/reference/locks.md, "Which locks make a job").

# bats file_tags=large

# shellcheck disable=SC2034 # for cases.bash
CASES=bystanders.py
load ../lib/cases

@test "a cut and a restart of the mount end no server and no shell: php-fpm, Postfix, a scheduler of logrotate, SQLite and bash" {
    chmod 755 "$T"
    play servers_survive
}
