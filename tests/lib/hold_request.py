# SPDX-License-Identifier: Apache-2.0
#
# hold_request.py LISTEN REPLICA TEXT SCRIPT CLIENT...: runs CLIENT, and passes its connection from the Unix socket
# LISTEN on to REPLICA. The first request that contains TEXT waits until the shell has run SCRIPT. Exits with the status
# of CLIENT, or with an error if no request contained TEXT.
import subprocess
import sys
import threading

sys.dont_write_bytecode = True
import proxy  # noqa: E402

listen, replica, text, script = sys.argv[1:5]
statuses = []
script_runs = threading.Lock()


def gate(_, piece):
    if not statuses and not piece.is_from_replica and text.encode() in piece.data:
        with script_runs:
            statuses.append(None)
            statuses[0] = subprocess.call(script, shell=True)


proxy.in_thread(proxy.serve, proxy.listen(listen), replica, gate)
status = subprocess.call(sys.argv[5:])
with script_runs:
    if statuses != [0]:
        sys.exit(f'the script has failed: {statuses[0]}' if statuses else f'no request contained {text}')
sys.exit(status)
