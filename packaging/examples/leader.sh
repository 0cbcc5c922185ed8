#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# leader.sh DIRECTORY COMMAND [ARGUMENT]...
#
# Runs a service on one of several hosts, and on another one when that fails:
#
#     leader.sh /cluster/election/scheduler /usr/sbin/scheduler
#     quorumctl elect /cluster/election/scheduler      # on any host: shows the leader
#
# DIRECTORY is in a mounted tree. With systemd, take the unit of docs/using/election.md instead, which also checks health.
#
# - Never two at once: a service that may have lost the leadership is killed before the next one starts.
# - The next one starts within a second if the service or quorumctl is killed, and after the session
#   timeout if the host dies or is cut off. That is a little longer than the mount's session_timeout: 73 s for 60 s.
# - DIRECTORY/fence holds the fencing token of the newest leader, higher than all earlier ones. Each leader writes it
#   before the service starts. So a leader that was frozen finds a higher number there than its
#   $QUORUMFS_FENCE: check this before important writes.
# - A service that ends by itself, with any status, is started again, here or on another host.
set -eu

[ $# -ge 2 ] || { echo "usage: leader.sh DIRECTORY COMMAND [ARGUMENT]..." >&2; exit 2; }
folder=$1
shift
trap 'exit 0' INT TERM HUP

while :; do
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    quorumctl elect "$folder" -- sh -c '
        # A redirection follows links, so it gets a name that nobody can guess.
        new=$(mktemp -u "$1/.fence.XXXXXX") && echo "$QUORUMFS_FENCE" >"$new" && mv -fT "$new" "$1/fence" || exit 1
        shift
        exec "$@"
    ' leader "$folder" "$@" &
    quorumctl=$!
    trap 'kill "$quorumctl"; wait "$quorumctl" || :; exit 0' INT TERM HUP
    wait "$quorumctl" || :
    sleep 1 # Avoid a busy loop if the service exits at once.
done
