# SPDX-License-Identifier: Apache-2.0
"""steady_client.py PORT: asks the local proxy for its page until it is killed, and prints each answer or error."""
import http.client
import sys
import time
import urllib.request

while True:
    try:
        print(urllib.request.urlopen(f'http://127.0.0.1:{sys.argv[1]}/', timeout=60).read().decode().strip(), flush=True)
    except (OSError, http.client.HTTPException) as error:
        print('lost:', error, flush=True)
    time.sleep(0.1)  # pace
