# SPDX-License-Identifier: Apache-2.0
"""cut.py LISTEN REPLICA: passes a Unix socket on to a replica. SIGSTOP cuts its clients off, and SIGCONT mends that."""
import sys

import proxy

proxy.serve(proxy.listen(sys.argv[1]), sys.argv[2], lambda connection, piece: None)
