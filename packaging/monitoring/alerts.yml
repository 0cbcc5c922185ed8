# SPDX-License-Identifier: Apache-2.0
#
# Alerts for Prometheus. Each replica is a target: HOST:8080, with `http = HOST:8080` in its configuration. The metrics
# of mounts come through node_exporter: docs/using/monitoring.md, "Monitoring".
groups:
  - name: quorumfs
    rules:
      - alert: QuorumfsTakesNoChanges
        # absent() covers the case that no replica answers, in which max() returns nothing.
        expr: max(quorumfs_ready) == 0 or absent(quorumfs_ready)
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: No replica accepts changes
          description: No majority of the members is connected, or their disks are full. `quorumctl status` says which; see docs/using/monitoring.md, "Health".
      - alert: QuorumfsReplicaDown
        expr: up{job="quorumfs"} == 0 or quorumfs_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The replica {{ $labels.instance }} is not serving clients
          description: One more lost replica may stop all changes. Look at its log.
      # Every replica reports on all members, so these rules also cover a member that Prometheus does not scrape.
      - alert: QuorumfsMemberUnreachable
        expr: max by (job, member) (quorumfs_member_risk{reason="unreachable"} and on (job, instance) quorumfs_ready == 1) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.member }} is unreachable
          description: '`quorumctl status` says since when, why, and whether one more failure stops all changes.'
      - alert: QuorumfsReplicaBehind
        expr: max by (job, member) (quorumfs_member_lag_entries > 10000 or quorumfs_member_risk{reason="behind"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.member }} is behind the leader
          description: Its disk is full, or its disk or its network is too slow.
      - alert: QuorumfsMemberOutOfSpace
        expr: max by (job, member) (quorumfs_member_risk{reason="disk"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of member {{ $labels.member }} is nearly full
          description: A member with a full disk saves no changes. Make space; no restart is needed.
      - alert: QuorumfsClockWrong
        expr: max by (job, member) (quorumfs_member_risk{reason="clock"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of member {{ $labels.member }} is more than 10 s off
          description: Files keep correct times while a majority of the clocks agrees. Run a time service.
      - alert: QuorumfsVersionsDiffer
        expr: count by (job) (count by (job, version) (quorumfs_member_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The members run {{ $value }} versions
          description: An upgrade is not finished. `quorumctl status` shows the version of each member.
      - alert: QuorumfsDiskNearlyFull
        expr: quorumfs_disk_free_bytes / quorumfs_disk_bytes < 0.1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} has less than 10 % left
          description: Changes that need space are refused before it is full.
      - alert: QuorumfsSlowDisk
        expr: histogram_quantile(0.99, rate(quorumfs_log_sync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} needs {{ $value }} s to save the log
          description: Every change waits for the disks of a majority.
      - alert: QuorumfsElections
        expr: changes(quorumfs_term[10m]) > 3
        labels: {severity: warning}
        annotations:
          summary: The leader changes often
          description: Look for hosts that are paused or overloaded, or for a network that loses packets.
      - alert: QuorumfsMountCutOff
        expr: quorumfs_mount_connected == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The mount {{ $labels.mountpoint }} of {{ $labels.instance }} cannot reach a replica that has a leader
          description: Programs can read cached data; writes fail with EROFS.
      - alert: QuorumfsMountLost
        expr: increase(quorumfs_mount_lost_locks_total[10m]) > 0 or increase(quorumfs_mount_lost_nodes_total[10m]) > 0 or increase(quorumfs_mount_lost_closes_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Programs below {{ $labels.mountpoint }} of {{ $labels.instance }} lost locks, nodes or the content of a file
          description: The host was paused or cut off for longer than its session timeout. The programs got EIO. See the log of the mount.
      - alert: QuorumfsHostRefuses
        expr: max by (path) (quorumfs_hosts{state="refused"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} of the hosts refused the newest change of {{ $labels.path }}"
          description: They keep the last state that worked. `quorumctl rollout status /` shows the hosts and their reasons.
      - alert: QuorumfsHostsPinned
        expr: time() - min by (path) (quorumfs_pinned_since_seconds) > 86400
        labels: {severity: warning}
        annotations:
          summary: For more than a day, only some hosts have taken the changes of {{ $labels.path }}
          description: End the trial with `quorumctl rollout all`. `quorumctl rollout status /` shows the pinned path.
