# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Runs the commands and settings of the manual in a test's directories: `load ../lib/recipes` after ../lib/mounts.

load ../lib/blocks

# recipe NAME [MOUNT]: prints that code block, or fails. The paths in the block are rewritten: it uses MOUNT, and finds /etc,
# /run and /var below $ROOT or $T.
recipe() { block_text "$1" | sed "s|/mnt/q|${2:-$A}|g; s, /\(etc\|run\|var\)/, ${ROOT:-$T}/\1/,g" | grep .; }

# follow NAME [MOUNT]: runs that block in this shell.
follow()
{
    local commands
    commands=$(recipe "$@")
    eval "$commands"
}

# resolves NAME ADDRESS: dnsmasq at $PORT resolves NAME to ADDRESS, or to nothing if ADDRESS is empty.
resolves()
{
    python3 -S - "$PORT" "$@" <<'PYTHON'
import socket, sys
port, name, address = sys.argv[1:]
question = b'\0\1\1\0\0\1' + bytes(6) + b''.join(bytes([len(part)]) + part.encode() for part in name.split('.')) + b'\0\0\1\0\1'
with socket.socket(type=socket.SOCK_DGRAM) as server:
    server.settimeout(1)
    server.sendto(question, ('127.0.0.1', int(port)))
    answer = server.recv(512)
assert (answer[7], answer[7] and socket.inet_ntoa(answer[-4:])) == ((1, address) if address else (0, 0))
PYTHON
}

# script NAME: saves standard input as a command in $T/bin.
script()
{
    mkdir -p "$T/bin"
    cat >"$T/bin/$1"
    chmod +x "$T/bin/$1"
}

# answers TEXT: the web server at $PORT answers with this text.
answers() { prints "$1" curl -s "http://127.0.0.1:$PORT/"; }
