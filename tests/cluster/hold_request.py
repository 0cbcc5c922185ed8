# SPDX-License-Identifier: Apache-2.0
#
# hold_request.py LISTEN REPLICA TEXT SCRIPT CLIENT...: runs CLIENT, and passes its connection from the Unix socket
# LISTEN on to REPLICA. The first request that contains TEXT waits until the shell has run SCRIPT. Exits with the status
# of CLIENT, or with an error if no request contained TEXT.
import select
import socket
import subprocess
import sys

listen, replica, text, script = sys.argv[1:5]
with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as server:
    listener.bind(listen)
    listener.listen()
    listener.settimeout(30)
    process = subprocess.Popen(sys.argv[5:])
    client, _ = listener.accept()
    server.connect(replica)
    was_held = False
    while ready := select.select([client, server], [], [], 30)[0]:
        data = ready[0].recv(1 << 20)
        if not data:
            break
        if ready[0] is client and not was_held and text.encode() in data:
            subprocess.run(script, shell=True, check=True)
            was_held = True
        (server if ready[0] is client else client).sendall(data)
    client.close()
status = process.wait()
sys.exit(status if was_held else f'no request contained {text}')
