# SPDX-License-Identifier: Apache-2.0
#
# Like alerts.yml, with longer steps: evaluating days at its interval takes minutes.
rule_files: [RULES]
evaluation_interval: 5m
tests:
  - name: damage between two scrapes is reported for a day, and missing scrubs after three
    interval: 5m
    input_series:
      - {series: 'quorumfs_last_damage_seconds{instance="a",member="1"}', values: '0 200x900'}
      - {series: 'quorumfs_last_damage_seconds{instance="b",member="2"}', values: '0x900'}
      - {series: 'quorumfs_last_scrub_seconds{instance="a",member="1"}', values: '0+300x900'}
      - {series: 'quorumfs_last_scrub_seconds{instance="b",member="2"}', values: '1x900'}
    promql_expr_test:
      - expr: count by (alertname, member) (ALERTS{alertname=~"Quorumfs(Data|Scrub).*",alertstate="firing"})
        eval_time: 23h
        exp_samples: [{labels: '{alertname="QuorumfsDataDamaged",member="1"}', value: 1}]
      - expr: count by (alertname, member) (ALERTS{alertname=~"Quorumfs(Data|Scrub).*",alertstate="firing"})
        eval_time: 73h
        exp_samples: [{labels: '{alertname="QuorumfsScrubOverdue",member="2"}', value: 1}]
  - name: a difference outlasts a restart until the next scrub has had its time
    interval: 5m
    input_series:
      - {series: 'quorumfs_member_risk{instance="a",member="1",reason="differs"}', values: '1 1 0x330'}
    promql_expr_test:
      - expr: count by (member) (ALERTS{alertname="QuorumfsDataDiffers",alertstate="firing"})
        eval_time: 24h
        exp_samples: [{labels: '{member="1"}', value: 1}]
      - expr: count by (member) (ALERTS{alertname="QuorumfsDataDiffers",alertstate="firing"})
        eval_time: 26h
        exp_samples: []
  - name: an ensemble without a snapshot of the last two days is reported, also if it never had one
    interval: 5m
    input_series:
      - {series: 'quorumfs_last_snapshot_seconds{job="stopped",instance="a"}', values: '1x600'}
      - {series: 'quorumfs_last_snapshot_seconds{job="never",instance="b"}', values: '0x600'}
      - {series: 'quorumfs_last_snapshot_seconds{job="nightly",instance="c"}', values: '1x300 86400x300'}
      - {series: 'quorumfs_last_snapshot_seconds{job="nightly",instance="d"}', values: '1x600'}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="QuorumfsSnapshotOverdue",alertstate="firing"})
        eval_time: 47h
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="QuorumfsSnapshotOverdue",alertstate="firing"})
        eval_time: 49h
        exp_samples: [{labels: '{job="stopped"}', value: 1}, {labels: '{job="never"}', value: 1}]
