#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   saver.sh NAME DIRECTORY SECONDS
#
# A service that needs some seconds to stop. It then ends its open file NAME.journal, and saves NAME.state by its path.
name=$1 directory=$2 seconds=$3
exec 2>/dev/ttyS1
exec 3>>"$directory/$name.journal"

save()
{
    sleep "$seconds" # duration: of the stop
    echo last >&3 && echo saved >"$directory/$name.state" && echo "$name has saved" >&2
    exit
}

trap save TERM
echo first >&3 && echo "$name runs" >&2
while :; do
    sleep 1000 3>&- &
    wait
done
