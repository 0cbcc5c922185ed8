# SPDX-License-Identifier: Apache-2.0
"""backends_fuzz.py DIRECTORY: fills it with mutated addresses, and prints those that are valid by Python's own parser."""
import ipaddress
import os
import random
import re
import sys

SEEDS = ['192.0.2.1:8000', '10.255.0.25:65535', '[2001:db8::1]:80', '[1:2:3:4:5:6:7:abcd]:1', '[::1]:443', '[fd00:1:2:3:4:5::]:9']
PIECES = [*'0123456789afg:.[];#&/\\"{} -%', '::', ':1', '', '', '']


def is_valid(text):
    match = re.fullmatch(r'(?:\[([0-9a-f:]+)\]|([0-9.]+)):([1-9][0-9]*)', text)
    if not match or int(match[3]) > 65535:
        return False
    try:
        if match[1]:
            return not ipaddress.IPv6Address(match[1]).is_unspecified and match[1].count(':') < 8  # nginx refuses more
        return 0 < ipaddress.IPv4Address(match[2]).packed[0] < 224
    except ValueError:
        return False


random.seed(int(os.environ.get('SEED', 1)))
for number in range(5000):
    text = random.choice(SEEDS)
    for _ in range(random.randint(1, 3)):
        at = random.randint(0, len(text))
        text = text[:at] + random.choice(PIECES) + text[at + random.randint(0, 2):]
    with open(f'{sys.argv[1]}/{number}', 'w', encoding=random.choice(['utf-8', 'utf-8-sig'])) as file:
        file.write(random.choice([text, text.upper()]) + random.choice(['', '\n', ' \r\n']))
    if is_valid(text.strip()):
        print(text.strip())
