# SPDX-License-Identifier: Apache-2.0
#
# hear.py FILE: records all network traffic of this host, until it is ended.
import socket
import sys

ETH_P_ALL = 3
link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.ntohs(ETH_P_ALL))
with open(sys.argv[1], 'wb', buffering=0) as file:
    while True:
        file.write(link.recv(1 << 16))
