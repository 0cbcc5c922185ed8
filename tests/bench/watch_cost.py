# SPDX-License-Identifier: Apache-2.0
#
# watch_cost.py SOCKET FILES DIRECTORIES FILE_BYTES: deploys such a directory below /config to one watch, and then one
# changed line. Prints the watch's round trips and downloaded bytes for that line. Counts as round_trips.py does.
import os
import pathlib
import select
import socket
import subprocess
import sys
import tempfile

SILENCE_S = 0.1

replica = sys.argv[1]
files, directories, file_bytes = map(int, sys.argv[2:])
ctl = ['quorumctl', '--server', f'unix:{replica}']
path = f'/config/cost{os.getpid()}'
server_of, client_of = {}, {}  # The watch has a second connection for its reports.


def relay_during(command, listener):
    process = subprocess.Popen(ctl + command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    answers = []
    round_trips = downloaded = 0
    while process.poll() is None or answers:
        ready = select.select([listener, *server_of, *client_of], [], [], SILENCE_S)[0]
        if not ready and answers:
            round_trips += 1
            for client, data in answers:
                client.sendall(data)
                downloaded += len(data)
            answers.clear()
        for source in ready:
            if source is listener:
                client, server = listener.accept()[0], socket.socket(socket.AF_UNIX)
                server.connect(replica)
                server_of[client], client_of[server] = server, client
                continue
            data = source.recv(1 << 20)
            assert data, 'a connection has ended'
            if source in server_of:
                server_of[source].sendall(data)
            else:
                answers.append((client_of[source], data))
    assert process.returncode == 0
    return round_trips, downloaded


# In memory, because the pings during the wait for a disk would count.
with tempfile.TemporaryDirectory(dir='/dev/shm') as folder, socket.socket(socket.AF_UNIX) as listener:
    site = pathlib.Path(folder, 'site')
    for i in range(files):
        (site / str(i % directories)).mkdir(parents=True, exist_ok=True)
        (site / str(i % directories) / str(i)).write_bytes(os.urandom(file_bytes))
    (site / 'port').write_text('port 80\n')
    subprocess.run(ctl + ['put', '-r', site, path], check=True, stdout=subprocess.DEVNULL)
    listener.bind(f'{folder}/link')
    listener.listen()
    watch = subprocess.Popen(['quorumctl', '--server', f'unix:{folder}/link', 'watch', path, '--install', f'{folder}/etc',
                              '--state', f'{folder}/state'], stderr=subprocess.DEVNULL)
    try:
        relay_during(['rollout', 'wait', '-n', '1', '-w', '120', path], listener)
        (site / 'port').write_text('port 81\n')
        cost = relay_during(['deploy', '-w', '120', site, path], listener)
        subprocess.run(['diff', '-r', site, f'{folder}/etc'], check=True)
        print(*cost)
    finally:
        watch.kill()
        watch.wait()
