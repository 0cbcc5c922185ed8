# SPDX-License-Identifier: Apache-2.0
#
# For `promtool test rules`: figures as Prometheus collects them each 10 s, and the alerts that they must raise.
rule_files: [RULES]
evaluation_interval: 10s
tests:
  - name: all replicas are down
    interval: 10s
    input_series:
      - {series: 'up{job="quorumfs",instance="host1:8080"}', values: '1x3 0x20'}
      - {series: 'up{job="quorumfs",instance="host2:8080"}', values: '1x3 0x20'}
      - {series: 'quorumfs_ready{job="quorumfs",instance="host1:8080"}', values: '1x3 stale'}
      - {series: 'quorumfs_ready{job="quorumfs",instance="host2:8080"}', values: '1x3 stale'}
    alert_rule_test:
      - {eval_time: 30s, alertname: QuorumfsTakesNoChanges}
      - eval_time: 1m
        alertname: QuorumfsTakesNoChanges
        exp_alerts: [{exp_labels: {severity: critical, job: quorumfs}, exp_annotations: &none
          {summary: No replica accepts changes, description: 'No majority of the members is connected, or their disks are full. `quorumctl status` says which; see docs/using/monitoring.md, "Health".'}}]
  - name: they run, and no majority reaches each other
    interval: 10s
    input_series:
      - {series: 'quorumfs_ready{job="quorumfs",instance="host1:8080"}', values: '1x3 0x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: QuorumfsTakesNoChanges
        exp_alerts: [{exp_labels: {severity: critical, job: quorumfs}, exp_annotations: *none}]
  - name: one of three is down
    interval: 10s
    input_series:
      - {series: 'up{job="quorumfs",instance="host1:8080"}', values: '0x30'}
      - {series: 'quorumfs_ready{job="quorumfs",instance="host2:8080"}', values: '1x30'}
      - {series: 'quorumfs_ready{job="quorumfs",instance="host3:8080"}', values: '1x30'}
    alert_rule_test:
      - {eval_time: 3m, alertname: QuorumfsTakesNoChanges}
      - eval_time: 3m
        alertname: QuorumfsReplicaDown
        exp_alerts:
          - exp_labels: {severity: warning, job: quorumfs, instance: 'host1:8080'}
            exp_annotations: {summary: 'The replica host1:8080 is not serving clients', description: One more lost replica may stop all changes. Look at its log.}
  - name: each trouble of a member sounds once, however many replicas report it
    interval: 1m
    input_series:
      - {series: 'quorumfs_ready{instance="a"}', values: '1x70'}
      - {series: 'quorumfs_ready{instance="b"}', values: '1x70'}
      - {series: 'quorumfs_member_risk{instance="a",member="3",reason="unreachable"}', values: '0 1x70'}
      - {series: 'quorumfs_member_risk{instance="b",member="3",reason="unreachable"}', values: '0 1x70'}
      - {series: 'quorumfs_member_risk{instance="a",member="2",reason="unreachable"}', values: '0x70'}
      # This replica is cut off and misses all others.
      - {series: 'quorumfs_ready{instance="c"}', values: '0x70'}
      - {series: 'quorumfs_member_risk{instance="c",member="1",reason="unreachable"}', values: '0 1x70'}
      - {series: 'quorumfs_member_risk{instance="a",member="2",reason="disk"}', values: '0 1x70'}
      - {series: 'quorumfs_member_risk{instance="b",member="2",reason="disk"}', values: '0 1x70'}
      - {series: 'quorumfs_member_risk{instance="a",member="1",reason="clock"}', values: '0 1x70'}
      - {series: 'quorumfs_member_risk{instance="a",member="2",reason="behind"}', values: '0 1x70'}
      - {series: 'quorumfs_member_lag_entries{instance="a",member="1"}', values: '0x70'}
      - {series: 'quorumfs_member_lag_entries{instance="a",member="4"}', values: '0 20000x70'}
      - {series: 'quorumfs_member_info{instance="a",member="1",version="0.1.0"}', values: '1x70'}
      - {series: 'quorumfs_member_info{instance="b",member="1",version="0.1.0"}', values: '1x70'}
      - {series: 'quorumfs_member_info{instance="a",member="2",version="unknown"}', values: '1x70'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30s, exp_samples: []}
      - expr: count by (alertname, member) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="QuorumfsMemberUnreachable",member="3"}', value: 1}
          - {labels: '{alertname="QuorumfsMemberOutOfSpace",member="2"}', value: 1}
          - {labels: '{alertname="QuorumfsClockWrong",member="1"}', value: 1}
          - {labels: '{alertname="QuorumfsReplicaBehind",member="2"}', value: 1}
          - {labels: '{alertname="QuorumfsReplicaBehind",member="4"}', value: 1}
          - {labels: '{alertname="QuorumfsVersionsDiffer"}', value: 1}
  - name: a host refuses a change, and two replicas say so
    interval: 10s
    input_series:
      - {series: 'quorumfs_hosts{instance="host1:8080",path="/config",state="refused"}', values: '0x3 1x20'}
      - {series: 'quorumfs_hosts{instance="host2:8080",path="/config",state="refused"}', values: '0x3 1x20'}
      - {series: 'quorumfs_hosts{instance="host1:8080",path="/config",state="applied"}', values: '9x24'}
    alert_rule_test:
      - {eval_time: 90s, alertname: QuorumfsHostRefuses}
      - eval_time: 2m
        alertname: QuorumfsHostRefuses
        exp_alerts:
          - exp_labels: {severity: warning, path: /config}
            exp_annotations: {summary: 1 of the hosts refused the newest change of /config, description: 'They keep the last state that worked. `quorumctl rollout status /` shows the hosts and their reasons.'}
  - name: a deploy dies, and a host becomes unhealthy
    interval: 10s
    input_series:
      - {series: 'quorumfs_deploy_abandoned{instance="host1:8080",path="/config"}', values: '0x3 1x20'}
      - {series: 'quorumfs_hosts_in_trouble{instance="host1:8080",path="/config",state="unhealthy"}', values: '0x3 2x20'}
      - {series: 'quorumfs_hosts_in_trouble{instance="host1:8080",path="/other",state="stopped"}', values: '1x24'}
    alert_rule_test:
      - {eval_time: 30s, alertname: QuorumfsDeployAbandoned}
      - {eval_time: 90s, alertname: QuorumfsHostUnhealthy}
      - eval_time: 1m
        alertname: QuorumfsDeployAbandoned
        exp_alerts:
          - exp_labels: {severity: warning, path: /config}
            exp_annotations: {summary: 'A deploy has died or stopped, and its pin keeps the changes of /config from the hosts', description: 'Deploy again, or run `quorumctl deploy --abort PATH`. `quorumctl rollout status /` shows the path of the deploy.'}
      - eval_time: 2m
        alertname: QuorumfsHostUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, path: /config}
            exp_annotations: {summary: 2 of the hosts that run /config are unhealthy, description: '`quorumctl rollout status /` shows the hosts and the output of their health checks.'}
  - name: a deploy turns a service that has quit from unhealthy into stopped
    interval: 1m
    input_series:
      - {series: 'quorumfs_hosts_in_trouble{instance="host1:8080",path="/config",state="unhealthy"}', values: '1x2 0x10'}
      - {series: 'quorumfs_hosts_in_trouble{instance="host1:8080",path="/config",state="stopped"}', values: '0x2 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: QuorumfsHostStopped}
      - eval_time: 9m
        alertname: QuorumfsHostStopped
        exp_alerts:
          - exp_labels: {severity: warning, path: /config}
            exp_annotations: {summary: The service of /config is stopped on 1 of its hosts, description: 'It was stopped or has quit, and no deploy starts it. `quorumctl rollout status /` shows the hosts.'}
  - name: hosts stay waiting or away
    interval: 4m
    input_series:
      - {series: 'quorumfs_hosts{instance="host1:8080",path="/config",state="waiting"}', values: '1x5 0x30'}
      - {series: 'quorumfs_hosts{instance="host1:8080",path="/config",state="away"}', values: '1x35'}
    alert_rule_test:
      - {eval_time: 14m, alertname: QuorumfsHostWaiting}
      - {eval_time: 119m, alertname: QuorumfsHostAway}
      - eval_time: 16m
        alertname: QuorumfsHostWaiting
        exp_alerts:
          - exp_labels: {severity: warning, path: /config}
            exp_annotations: {summary: 'For 15 minutes, hosts have lacked the newest change of /config', description: '`quorumctl rollout status --long /` shows the hosts and why they wait.'}
      - eval_time: 121m
        alertname: QuorumfsHostAway
        exp_alerts:
          - exp_labels: {severity: warning, path: /config}
            exp_annotations: {summary: 'For two hours, hosts that watched /config have been offline', description: 'They get no changes. Start their agents, or remove hosts that are gone with `quorumctl rollout forget`.'}
  - name: a pin is forgotten
    interval: 10s
    input_series:
      - {series: 'quorumfs_pinned_since_seconds{instance="host1:8080",path="/config"}', values: '-86340x20'}
    alert_rule_test:
      - {eval_time: 50s, alertname: QuorumfsHostsPinned}
      - eval_time: 70s
        alertname: QuorumfsHostsPinned
        exp_alerts:
          - exp_labels: {severity: warning, path: /config}
            exp_annotations: {summary: 'For more than a day, only some hosts have taken the changes of /config', description: 'End the trial with `quorumctl rollout all`. `quorumctl rollout status /` shows the pinned path.'}
  - name: Prometheus knows no replica
    alert_rule_test:
      - eval_time: 1m
        alertname: QuorumfsTakesNoChanges
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: *none}]
  - name: a healthy ensemble hides no other, whichever label tells them apart
    interval: 1m
    input_series:
      - {series: 'quorumfs_ready{job="j",instance="healthy"}', values: '1x70'}
      - {series: 'quorumfs_member_info{job="j",instance="healthy",version="1"}', values: '1x70'}
      - {series: 'quorumfs_ready{job="other",instance="a"}', values: '0x70'}
      - {series: 'quorumfs_ready{job="j",namespace="n",instance="b"}', values: '0x70'}
      - {series: 'quorumfs_member_info{job="j",namespace="n",instance="b",version="2"}', values: '1x70'}
      - {series: 'quorumfs_ready{job="j",ensemble="e",instance="c"}', values: '0x70'}
      # This replica has died. The next one has lost its target too, as a deleted pod does.
      - {series: 'quorumfs_ready{job="dead",instance="d"}', values: '1 stale'}
      - {series: 'up{job="dead",instance="d"}', values: '1 0x70'}
      - {series: 'quorumfs_ready{job="gone",instance="e"}', values: '1 stale'}
      - {series: 'up{job="gone",instance="e"}', values: '1 stale'}
      - {series: 'up{job="unrelated",instance="f"}', values: '0x70'}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 5m
        exp_samples:
          - {labels: '{job="other"}', value: 1}
          - {labels: '{job="j"}', value: 2}
          - {labels: '{job="dead"}', value: 1}
          - {labels: '{job="gone"}', value: 1}
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="QuorumfsTakesNoChanges",job="other"}', value: 1}
          - {labels: '{alertname="QuorumfsTakesNoChanges",job="j"}', value: 2}
          - {labels: '{alertname="QuorumfsTakesNoChanges",job="dead"}', value: 1}
          - {labels: '{alertname="QuorumfsReplicaDown",job="dead"}', value: 1}
  - name: a dead mount sounds until it is back or its link is removed
    interval: 1m
    input_series:
      - {series: 'quorumfs_mount_connected{instance="dead",mountpoint="/q"}', values: '1 stale'}
      - {series: 'quorumfs_mount_connected{instance="dead",mountpoint="/healthy"}', values: '1x70'}
      - {series: 'node_textfile_scrape_error{instance="dead"}', values: '0 1x70'}
      - {series: 'up{instance="dead"}', values: '1x70'}
      # node_exporter waits for this mount until the scrape times out.
      - {series: 'quorumfs_mount_connected{instance="hangs",mountpoint="/q"}', values: '1 stale'}
      - {series: 'node_textfile_scrape_error{instance="hangs"}', values: '0 stale'}
      - {series: 'up{instance="hangs"}', values: '1 0x70'}
      - {series: 'quorumfs_mount_connected{instance="back",mountpoint="/q"}', values: '1 stale _x8 1x60'}
      - {series: 'up{instance="back"}', values: '1x70'}
      - {series: 'quorumfs_mount_connected{instance="removed",mountpoint="/q"}', values: '1 stale'}
      - {series: 'node_textfile_scrape_error{instance="removed"}', values: '0 1x8 0x60'}
      - {series: 'up{instance="removed"}', values: '1x70'}
    promql_expr_test:
      - expr: count by (mountpoint) (ALERTS{alertname="QuorumfsMountDead",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{mountpoint="/q"}', value: 4}]
      - expr: count by (instance) (ALERTS{alertname="QuorumfsMountDead",alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{instance="dead"}', value: 1}, {labels: '{instance="hangs"}', value: 1}]
  - name: damage is reported also after its repair, and a difference while it lasts
    interval: 1m
    input_series:
      - {series: 'quorumfs_member_risk{instance="a",member="1",reason="damaged"}', values: '0 1 0x10'}
      - {series: 'quorumfs_member_risk{instance="a",member="2",reason="differs"}', values: '1x10'}
      - {series: 'quorumfs_member_risk{instance="a",member="3",reason="damaged"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname, member) (ALERTS{alertname=~"QuorumfsData.*",alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="QuorumfsDataDamaged",member="1"}', value: 1}
          - {labels: '{alertname="QuorumfsDataDiffers",member="2"}', value: 1}
  - name: a clone is reported although only one replica sees it
    interval: 1m
    input_series:
      - {series: 'quorumfs_member_risk{instance="a",member="2",reason="cloned"}', values: '1x10'}
      - {series: 'quorumfs_member_risk{instance="b",member="2",reason="cloned"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (member) (ALERTS{alertname="QuorumfsMemberCloned",alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{member="2"}', value: 1}]
  - name: a certificate warns before it expires, and is critical afterwards
    interval: 1m
    input_series:
      - {series: 'quorumfs_member_risk{instance="a",member="1",reason="certificate"}', values: '1x10'}
      - {series: 'quorumfs_member_certificate_expiry_seconds{instance="a",member="1"}', values: '300x10'}
      - {series: 'quorumfs_member_risk{instance="a",member="2",reason="certificate"}', values: '0x10'}
      - {series: 'quorumfs_member_certificate_expiry_seconds{instance="a",member="2"}', values: '9000000x10'}
    promql_expr_test:
      - expr: count by (member, severity) (ALERTS{alertname=~"QuorumfsCertificate.*",alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{member="1",severity="warning"}', value: 1}]
      - expr: count by (member) (ALERTS{alertname="QuorumfsCertificateExpired",alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{member="1"}', value: 1}]
  - name: a stopped job raises an alert, which ends by itself
    interval: 1m
    input_series:
      - {series: 'quorumfs_mount_stopped_jobs_total{instance="cut"}', values: '0x3 1x20'}
      - {series: 'quorumfs_mount_stopped_jobs_total{instance="calm"}', values: '2x24'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="QuorumfsJobStopped",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{instance="cut"}', value: 1}]
      - expr: ALERTS{alertname="QuorumfsJobStopped"}
        eval_time: 20m
        exp_samples: []
  - name: a mirror that fails, stands still or lacks files raises an alert, but not one that is only cut off
    interval: 1m
    input_series:
      - {series: 'quorumfs_mount_mirror_failing{instance="full"}', values: '1x20'}
      - {series: 'quorumfs_mount_mirror_failing{instance="whole"}', values: '0x20'}
      - {series: 'quorumfs_mount_mirror_left_out_files{instance="whole"}', values: '0x20'}
      - {series: 'quorumfs_mount_mirror_left_out_files{instance="private"}', values: '2x20'}
      - {series: 'quorumfs_mount_mirror_age_seconds{instance="stuck"}', values: '0+60x20'}
      - {series: 'quorumfs_mount_connected{instance="stuck"}', values: '1x20'}
      - {series: 'quorumfs_mount_mirror_age_seconds{instance="cut"}', values: '0+60x20'}
      - {series: 'quorumfs_mount_connected{instance="cut"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertname=~"QuorumfsMirror.*",alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="QuorumfsMirrorFailing",instance="full"}', value: 1}
          - {labels: '{alertname="QuorumfsMirrorFailing",instance="stuck"}', value: 1}
          - {labels: '{alertname="QuorumfsMirrorPartial",instance="private"}', value: 1}
