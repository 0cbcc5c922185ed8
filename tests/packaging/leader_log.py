#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Prints the time and a name for this term of office, 20 times a second, while this host acts as the leader.

    leader_log.py --port PORT     acts as long as it runs, and answers HTTP
    leader_log.py ADDRESS         acts while the host has that address
"""
import http.server
import socket
import sys
import threading
import time


def has_address():
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((sys.argv[1], 0))
        except OSError:
            return False
    return True


is_service = sys.argv[1] == '--port'
if is_service:
    server = http.server.HTTPServer(('127.0.0.1', int(sys.argv[2])), http.server.SimpleHTTPRequestHandler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
began = None
while True:
    now = time.time()
    began = (began or now) if is_service or has_address() else None
    if began:
        print(f'{now:.6f} {socket.gethostname()} {began}', flush=True)
    time.sleep(0.05)  # pace
