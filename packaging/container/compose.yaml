# SPDX-License-Identifier: Apache-2.0
#
# Three replicas and a mount on one host: docs/using/containers.md, "Compose".

x-replica: &replica
  image: localhost/quorumfs
  restart: unless-stopped
  stop_grace_period: 30s
  environment:
    QUORUMFS_MEMBERS: replica1,replica2,replica3
  secrets: [peer.key]

services:
  replica1:
    <<: *replica
    container_name: quorumfs-1
    hostname: replica1
    volumes: ["data1:/var/lib/quorumfs"]
    ports: ["127.0.0.1:8080:8080"]
  replica2:
    <<: *replica
    container_name: quorumfs-2
    hostname: replica2
    volumes: ["data2:/var/lib/quorumfs"]
  replica3:
    <<: *replica
    container_name: quorumfs-3
    hostname: replica3
    volumes: ["data3:/var/lib/quorumfs"]

  # The tree appears at /mnt/quorumfs/tree of the host.
  mount:
    image: localhost/quorumfs
    container_name: quorumfs-mount
    command: [mount]
    restart: unless-stopped
    # Locked jobs have 20 s to end.
    stop_grace_period: 30s
    environment:
      QUORUMFS_SERVERS: replica1,replica2,replica3
    secrets: [mount.key]
    devices: [/dev/fuse]
    cap_add: [SYS_ADMIN, SYS_PTRACE, LINUX_IMMUTABLE]
    security_opt: ["apparmor=unconfined"]
    # Locks and lifetimes need to see the processes of other containers. podman-compose 1.0.3 ignores this line.
    pid: host
    volumes: ["/mnt/quorumfs:/mnt/quorumfs:rshared"]

volumes:
  data1:
  data2:
  data3:

secrets:
  peer.key:
    file: ./peer.key
  mount.key:
    file: ./mount.key
