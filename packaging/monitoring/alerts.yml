# SPDX-License-Identifier: Apache-2.0
#
# Alerts for Prometheus. Each replica is a target: HOST:8080, with `http = HOST:8080` in its configuration. The metrics
# of mounts come through node_exporter: docs/using/monitoring.md, "Monitoring".
#
# The targets of two ensembles must differ in one of the labels job, namespace and ensemble.
groups:
  - name: quorumfs
    rules:
      # A program that has died has no metrics. So the two rules that read themselves remember a replica or a mount for
      # as long as its target exists. last_over_time() covers a restart of Prometheus, and targets that vanish.
      - record: quorumfs:replica_up
        expr: |
          up{job="quorumfs"}
          or (up and on (job, instance) (quorumfs_ready or last_over_time(quorumfs:replica_up[1h])))
      - record: quorumfs:ensemble_ready
        expr: |
          max by (job, namespace, ensemble) (
            quorumfs_ready or 0 * last_over_time(quorumfs_ready[1h]) or 0 * quorumfs:replica_up)
      # node_exporter reports an error for the link to a dead mount. Without that error, the operator has removed the link.
      - record: quorumfs:mount_missing
        expr: |
          (0 * last_over_time(quorumfs_mount_connected[1h]) + 1
            or (last_over_time(quorumfs:mount_missing[1h]) and on (instance) up))
          unless quorumfs_mount_connected
          unless on (instance) node_textfile_scrape_error == 0
      - alert: QuorumfsTakesNoChanges
        # absent() covers the case that Prometheus knows no replica at all.
        expr: quorumfs:ensemble_ready == 0 or absent(quorumfs:ensemble_ready)
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: No replica accepts changes
          description: No majority of the members is connected, or their disks are full. `quorumctl status` says which; see docs/using/monitoring.md, "Health".
      - alert: QuorumfsReplicaDown
        expr: quorumfs:replica_up == 0 or quorumfs_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The replica {{ $labels.instance }} is not serving clients
          description: One more lost replica may stop all changes. Look at its log.
      # Every replica reports on all members, so these rules also cover a member that Prometheus does not scrape.
      - alert: QuorumfsMemberUnreachable
        expr: max by (job, namespace, ensemble, member) (quorumfs_member_risk{reason="unreachable"} and on (job, instance) quorumfs_ready == 1) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.member }} is unreachable
          description: '`quorumctl status` says since when, why, and whether one more failure stops all changes.'
      - alert: QuorumfsReplicaBehind
        expr: max by (job, namespace, ensemble, member) (quorumfs_member_lag_entries > 10000 or quorumfs_member_risk{reason="behind"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.member }} is behind the leader
          description: Its disk is full, or its disk or its network is too slow.
      - alert: QuorumfsMemberOutOfSpace
        expr: max by (job, namespace, ensemble, member) (quorumfs_member_risk{reason="disk"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of member {{ $labels.member }} is nearly full
          description: A member with a full disk saves no changes. Make space; no restart is needed.
      - alert: QuorumfsClockWrong
        expr: max by (job, namespace, ensemble, member) (quorumfs_member_risk{reason="clock"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of member {{ $labels.member }} is more than 10 s off
          description: Files keep correct times while a majority of the clocks agrees. Run a time service.
      - alert: QuorumfsDataDamaged
        # A repair can end before anybody looks, but the disk remains suspect.
        expr: >-
          max by (job, namespace, ensemble, member) (max_over_time(quorumfs_member_risk{reason="damaged"}[1h])) == 1
          or time() - max by (job, namespace, ensemble, member) (quorumfs_last_damage_seconds > 0) < 86400
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.member }} has had damaged data within the last day
          description: Check its disk. `quorumctl status` shows whether it has repaired itself.
      - alert: QuorumfsScrubOverdue
        # A new member has had no scrub, and gets its first one within a day.
        expr: time() - max by (job, namespace, ensemble, member) (quorumfs_last_scrub_seconds) > 86400
        for: 2d
        labels: {severity: warning}
        annotations:
          summary: No scrub of member {{ $labels.member }} has passed for days
          description: Damage on its disk would go unnoticed. Run `quorumctl verify`.
      - alert: QuorumfsSnapshotOverdue
        # The value 0 means that the ensemble has never had a snapshot, so it fires too.
        expr: time() - max by (job, namespace, ensemble) (quorumfs_last_snapshot_seconds) > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No snapshot was saved in the last two days
          description: A restore would lose all changes since the last one. See `systemctl status quorumfs-snapshot.service`.
      - alert: QuorumfsDataDiffers
        # A restart makes a member forget the difference until the next daily scrub.
        expr: max by (job, namespace, ensemble, member) (max_over_time(quorumfs_member_risk{reason="differs"}[25h])) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The data of member {{ $labels.member }} differs from that of others
          description: Nothing repairs this by itself. `quorumctl verify` names the remedy.
      - alert: QuorumfsMemberCloned
        expr: max by (job, namespace, ensemble, member) (quorumfs_member_risk{reason="cloned"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Two machines act as member {{ $labels.member }}
          description: That can lose writes. `quorumctl status` names both addresses; stop the clone.
      - alert: QuorumfsCertificateExpires
        expr: max by (job, namespace, ensemble, member) (quorumfs_member_risk{reason="certificate"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A certificate of member {{ $labels.member }} expires within 30 days, or is not valid now
          description: '`quorumd --check` on that host names it. Replace it in tls_cert or tls_ca, and reload.'
      - alert: QuorumfsCertificateExpired
        expr: min by (job, namespace, ensemble, member) (quorumfs_member_certificate_expiry_seconds) < time()
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A certificate of member {{ $labels.member }} has expired
          description: ZooKeeper clients that depend on it cannot connect. Replace it in tls_cert or tls_ca, and reload.
      - alert: QuorumfsVersionsDiffer
        expr: count by (job, namespace, ensemble) (count by (job, namespace, ensemble, version) (quorumfs_member_info)) > 1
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
      - alert: QuorumfsMountDead
        expr: quorumfs:mount_missing
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The mount {{ $labels.mountpoint }} of {{ $labels.instance }} has stopped giving metrics
          description: It has died, hangs or is unmounted, or its host is down. If it is gone on purpose, remove the link to its metrics.
      - alert: QuorumfsMountCutOff
        expr: quorumfs_mount_connected == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The mount {{ $labels.mountpoint }} of {{ $labels.instance }} cannot reach a replica that has a leader
          description: Programs can read cached data; writes wait.
      - alert: QuorumfsMirrorFailing
        expr: quorumfs_mount_mirror_failing == 1 or (quorumfs_mount_mirror_age_seconds > 600 and quorumfs_mount_connected == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The mirror of {{ $labels.mountpoint }} on {{ $labels.instance }} does not follow the tree
          description: Without replicas the host would boot with an old state, or not at all. See mirror_error in .quorumfs/status.
      - alert: QuorumfsMirrorPartial
        expr: quorumfs_mount_mirror_left_out_files > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The mirror of {{ $labels.mountpoint }} on {{ $labels.instance }} has left out {{ $value }} files
          description: After a boot without replicas these files give ETIMEDOUT. The log of the mount names them and the reason.
      - alert: QuorumfsMountLost
        expr: increase(quorumfs_mount_lost_locks_total[10m]) > 0 or increase(quorumfs_mount_lost_nodes_total[10m]) > 0 or increase(quorumfs_mount_lost_closes_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Programs below {{ $labels.mountpoint }} of {{ $labels.instance }} lost locks, nodes or the content of a file
          description: The host was paused or cut off, or the disks or a quota were full. A script may have exited with 0 although its data is lost. The log of the mount names each such file (lost_write).
      - alert: QuorumfsJobStopped
        expr: increase(quorumfs_mount_stopped_jobs_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The mount {{ $labels.mountpoint }} of {{ $labels.instance }} has stopped a job that was about to lose its lock
          description: The job has not finished its work. The log of the mount names its lock and the reason (job_stopped, job_killed).
      - alert: QuorumfsHostRefuses
        expr: max by (job, namespace, ensemble, path) (quorumfs_hosts{state="refused"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} of the hosts refused the newest change of {{ $labels.path }}"
          description: They keep the last state that worked. `quorumctl rollout status /` shows the hosts and their reasons.
      - alert: QuorumfsHostUnhealthy
        expr: max by (job, namespace, ensemble, path) (quorumfs_hosts_in_trouble{state="unhealthy"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} of the hosts that run {{ $labels.path }} are unhealthy"
          description: "`quorumctl rollout status /` shows the hosts and the output of their health checks."
      - alert: QuorumfsHostStopped
        expr: max by (job, namespace, ensemble, path) (quorumfs_hosts_in_trouble{state="stopped"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The service of {{ $labels.path }} is stopped on {{ $value }} of its hosts"
          description: It was stopped or has quit, and no deploy starts it. `quorumctl rollout status /` shows the hosts.
      - alert: QuorumfsHostWaiting
        expr: max by (job, namespace, ensemble, path) (quorumfs_hosts{state="waiting"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: For 15 minutes, hosts have lacked the newest change of {{ $labels.path }}
          description: "`quorumctl rollout status --long /` shows the hosts and why they wait."
      - alert: QuorumfsHostAway
        expr: max by (job, namespace, ensemble, path) (quorumfs_hosts{state="away"}) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: For two hours, hosts that watched {{ $labels.path }} have been offline
          description: They get no changes. Start their agents, or remove hosts that are gone with `quorumctl rollout forget`.
      - alert: QuorumfsDeployAbandoned
        expr: max by (job, namespace, ensemble, path) (quorumfs_deploy_abandoned) > 0
        labels: {severity: warning}
        annotations:
          summary: A deploy has died or stopped, and its pin keeps the changes of {{ $labels.path }} from the hosts
          description: Deploy again, or run `quorumctl deploy --abort PATH`. `quorumctl rollout status /` shows the path of the deploy.
      - alert: QuorumfsHostsPinned
        expr: time() - min by (job, namespace, ensemble, path) (quorumfs_pinned_since_seconds) > 86400
        labels: {severity: warning}
        annotations:
          summary: For more than a day, only some hosts have taken the changes of {{ $labels.path }}
          description: End the trial with `quorumctl rollout all`. `quorumctl rollout status /` shows the pinned path.
