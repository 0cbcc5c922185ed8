# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Reads the commands and settings of docs/using/recipes.md, or of the page $PAGE: `load ../lib/recipes` after ../lib/mounts.

# recipe SECTION N [MOUNT]: prints the N-th code block of that section, or fails. The paths in the block are rewritten:
# it uses MOUNT, and finds /etc, /run and /var below $ROOT or $T. The section '' is the text before the first one.
recipe()
{
    awk -v section="## $1" -v wanted="$2" '
        BEGIN { is_here = section == "## " }
        /^## / { is_here = $0 == section }
        is_here && /^    / { count += !in_block; if (count == wanted) print substr($0, 5) }
        { in_block = /^    / }' "$BATS_TEST_DIRNAME/../../docs/using/${PAGE:-recipes}.md" |
        sed "s|/mnt/q|${3:-$A}|g; s, /\(etc\|run\|var\)/, ${ROOT:-$T}/\1/,g" | grep .
}

# lock_recipe SECTION N [MOUNT]: the same for docs/reference/locks.md.
lock_recipe() { PAGE=../reference/locks recipe "$@"; }

# follow SECTION N [MOUNT]: runs that block in this shell.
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
