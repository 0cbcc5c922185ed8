# SPDX-License-Identifier: Apache-2.0
"""Translates the pod of a StatefulSet or DaemonSet for podman, which does not run them itself.

    pod.py MANIFEST options NAME    prints the arguments of `podman run`, each ended by a zero; a secret is /run/SECRET
    pod.py MANIFEST PROBE           prints the command of this probe, or its PORT/PATH
"""
import re
import shlex
import sys

import yaml


def volume(pod, name, mount):
    """Claims and empty folders are /run/NAME/VOLUME."""
    source = next((each for each in pod['volumes'] if each['name'] == mount['name']), {})
    if 'secret' in source:
        return f"--volume=/run/{source['secret']['secretName']}:{mount['mountPath']}:ro"
    if 'hostPath' in source:
        propagation = {'Bidirectional': 'rshared', 'HostToContainer': 'rslave'}[mount['mountPropagation']]
        return f"--volume={source['hostPath']['path']}:{mount['mountPath']}:{propagation}"
    return f"--volume=/run/{name}/{mount['name']}:{mount['mountPath']}"


def options(spec, pod, container, name):
    yield from (f'--name={name}', f'--hostname={name}')
    if 'serviceName' in spec:
        yield from (f"--network-alias={name}.{spec['serviceName']}{suffix}" for suffix in ('', '.quorumfs.svc'))
    if pod.get('hostPID'):
        yield '--pid=host'
    if 'securityContext' in pod:
        yield '--user={runAsUser}:{runAsGroup}'.format(**pod['securityContext'])
    security = container['securityContext']
    if security.get('privileged'):
        yield '--privileged'
    if security.get('readOnlyRootFilesystem'):
        yield from ('--read-only', '--read-only-tmpfs=false')
    yield from (f'--cap-drop={each}' for each in security.get('capabilities', {}).get('drop', []))
    known = {'NODE': 'node1', 'POD': name, 'NAMESPACE': 'quorumfs'}
    for variable in container['env']:
        value = re.sub(r'\$\((\w+)\)', lambda match: known[match[1]], variable.get('value', ''))
        yield f"--env={variable['name']}={value}"
    yield from (volume(pod, name, mount) for mount in container['volumeMounts'])
    yield from (container['image'], *container['args'])


def probe(container, kind):
    if 'exec' in container[kind]:
        return shlex.join(container[kind]['exec']['command'])
    get = container[kind]['httpGet']
    port = next(each['containerPort'] for each in container['ports'] if each['name'] == get['port'])
    return f"{port}{get['path']}"


def main(manifest, question, *name):
    with open(manifest, encoding='utf-8') as file:
        spec = next(each['spec'] for each in yaml.safe_load_all(file) if 'template' in each['spec'])
    pod = spec['template']['spec']
    container, = pod['containers']
    if question == 'options':
        print(*options(spec, pod, container, *name), sep='\0', end='\0')
    else:
        print(probe(container, question))


main(*sys.argv[1:])
