# SPDX-License-Identifier: Apache-2.0
#
# The job of solr.bats, as Records.java describes it: adds numbered documents to a collection with a replica on each of
# two nodes. `solr_records.py security` prints a security.json with the job's login, and `solr_records.py health` waits until
# all replicas are active.
import base64
import hashlib
import itertools
import json
import os
import sys
import time
import urllib.parse
import urllib.request

sys.path.append(os.path.join(os.path.dirname(__file__), '..', 'lib'))
from waiting import wait_until  # noqa: E402

USER, PASSWORD = 'admin', 'secret'
PORTS = (8981, 8982)
PATIENCE_S = 240
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def encode(data):
    return base64.b64encode(data).decode()


def security():
    salt = os.urandom(32)
    proof = hashlib.sha256(hashlib.sha256(salt + PASSWORD.encode()).digest()).digest()
    return {'authentication': {'class': 'solr.BasicAuthPlugin', 'blockUnknown': True, 'realm': 'before-the-edit',
                               'credentials': {USER: f'{encode(proof)} {encode(salt)}'}}}


def ask(port, path, body=None, **query):
    headers = {'Content-Type': 'application/json', 'Authorization': 'Basic ' + encode(f'{USER}:{PASSWORD}'.encode())}
    url = f'http://127.0.0.1:{port}/solr/{path}?{urllib.parse.urlencode(query)}'
    request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers)
    with OPENER.open(request, timeout=120) as answer:
        return json.load(answer)


def wait_for_solr(condition):
    """Solr refuses requests while a node has no session, or restarts."""
    def holds():
        try:
            return condition()
        except OSError as error:
            print('waiting:', error)
            return False

    wait_until(holds, seconds=PATIENCE_S, interval=1)


def cluster(port):
    return ask(port, 'admin/collections', action='CLUSTERSTATUS')['cluster']


def is_healthy(port):
    state = cluster(port)
    return len(state['live_nodes']) == 2 and all(each['health'] == 'GREEN' for each in state['collections'].values())


def wait_for_health():
    wait_for_solr(lambda: all(map(is_healthy, PORTS)))


def both_replicas_have(alias, count):
    ask(PORTS[1], f'{alias}/update', {'commit': {}})
    replicas = cluster(PORTS[0])['collections']['numbers']['shards']['shard1']['replicas'].values()
    assert len(replicas) == 2, replicas
    for replica in replicas:
        port = urllib.parse.urlsplit(replica['base_url']).port
        answer = ask(port, replica['core'] + '/select', q='*:*', fl='id', rows=count, distrib='false')
        missing = set(range(count)) - {int(document['id']) for document in answer['response']['docs']}
        if missing:
            print(f'the node on port {port} lacks {sorted(missing)}')
            return False
    return True


def verify(count):
    wait_for_health()
    alias = f'alias{count}'
    ask(PORTS[0], 'admin/collections', action='CREATEALIAS', name=alias, collections='numbers')
    # A replica can count as active while it still recovers. A lost document never comes back.
    wait_for_solr(lambda: both_replicas_have(alias, count))


def run():
    wait_for_health()
    ask(PORTS[0], 'admin/collections', action='CREATE', name='numbers', numShards=1, replicationFactor=2,
        **{'collection.configName': 'numbers'})
    for number in itertools.count():
        wait_for_solr(lambda: ask(PORTS[number % 2], 'numbers/update', [{'id': str(number)}]))
        print('acknowledged', number)
        if os.path.exists('verify'):
            os.remove('verify')
            verify(number + 1)
            print('verified', number + 1)
        time.sleep(0.2)  # pace


if sys.argv[1:] == ['security']:
    print(json.dumps(security()))
elif sys.argv[1:] == ['health']:
    wait_for_health()
else:
    run()
