# promtool test rules: the alerts that a trial cannot wait for. guides.sh runs it beside corosync.rules.yml.
rule_files: [corosync.rules.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: corosync_qdevice_quorate{instance="node1"}
        values: 0x5
      - series: corosync_qdevice_server_connected{instance="node1",server="qnetd2"}
        values: 0x5
      - series: corosync_qdevice_server_connected{instance="node1",server="qnetd3"}
        values: 1x5
      - series: corosync_qdevice_health{instance="node1",state="vote-not-counted"}
        values: 1x5
      - series: corosync_qdevice_health{instance="node2",state="healthy"}
        values: 1x5
      - series: corosync_qdevice_survives_failure{instance="node1"}
        values: 0x5
      - series: corosync_qdevice_survives_failure{instance="node2"}
        values: 0x5
      - series: corosync_qnetd_cluster_vote_holders{instance="qnetd",cluster="Anna's lab"}
        values: 0x5
      - series: corosync_qnetd_cluster_lost{instance="qnetd",cluster="prod"}
        values: 1x5
      - series: corosync_qnetd_cluster_lost{instance="qnetd",cluster="night"}
        values: 1x5
      - series: corosync_qnetd_cluster_shut_down{instance="qnetd",cluster="night"}
        values: 1x5
      - series: corosync_qnetd_cluster_unstable{instance="qnetd",cluster="lab"}
        values: 1x5
      - series: corosync_qdevice_unstable{instance="node1"}
        values: 0x5
      - series: corosync_qdevice_unstable{instance="node2"}
        values: 1x5
      # The clock of the test starts at 0: one week and one year from there.
      - series: corosync_qnetd_certificate_not_after_seconds{instance="qnetd",subject="CN=old"}
        values: 604800x5
      - series: corosync_qnetd_certificate_not_after_seconds{instance="qnetd",subject="CN=new"}
        values: 31536000x5
    alert_rule_test:
      - eval_time: 5m
        alertname: CorosyncQnetdClusterShutDown
        exp_alerts:
          - exp_labels: {severity: warning, instance: qnetd, cluster: night}
            exp_annotations:
              summary: The last node of cluster night has stopped its quorum device cleanly
      - eval_time: 5m
        alertname: CorosyncQnetdClusterLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: qnetd, cluster: prod}
            exp_annotations:
              summary: No node of cluster prod is connected to the arbiter; run corosync-qnetd-tool status for advice
      - eval_time: 5m
        alertname: CorosyncQnetdClusterUnstable
        exp_alerts:
          - exp_labels: {severity: warning, instance: qnetd, cluster: lab}
            exp_annotations:
              summary: There is a recurring problem in cluster lab; run corosync-qnetd-tool status for details
      - eval_time: 5m
        alertname: CorosyncQdeviceUnstable
        exp_alerts:
          - exp_labels: {severity: warning, instance: node2}
            exp_annotations:
              summary: There is a recurring problem on node2; run corosync-qdevice-tool status for details
      - eval_time: 5m
        alertname: CorosyncNotQuorate
        exp_alerts:
          - exp_labels: {severity: critical, instance: node1}
            exp_annotations:
              summary: node1 is in a partition that has no quorum
      - eval_time: 5m
        alertname: CorosyncQdeviceUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, instance: node1, state: vote-not-counted}
            exp_annotations:
              summary: node1 is in state vote-not-counted; run corosync-qdevice-tool explain for the cause and the fix
      - eval_time: 5m
        alertname: CorosyncQdeviceAtRisk
        exp_alerts:
          - exp_labels: {severity: warning, instance: node2}
            exp_annotations:
              summary: The cluster of node2 is working, but would not survive every failure; run corosync-qdevice-tool status for details
      - eval_time: 5m
        alertname: CorosyncQdeviceServerLost
        exp_alerts:
          - exp_labels: {severity: warning, instance: node1, server: qnetd2}
            exp_annotations:
              summary: node1 has no connection to qnetd2, one of its arbiters
      - eval_time: 5m
        alertname: CorosyncQnetdCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, instance: qnetd, subject: CN=old}
            exp_annotations:
              summary: The certificate CN=old of the arbiter on qnetd expires within two weeks
      - eval_time: 5m
        alertname: CorosyncQnetdClusterWithoutVote
        exp_alerts:
          - exp_labels: {severity: critical, instance: qnetd, cluster: Anna's lab}
            exp_annotations:
              summary: No node of cluster Anna's lab has the vote; run corosync-qnetd-tool explain 'Anna'\''s lab' to find out why
  - interval: 1m
    input_series:
      # node1 is well. node2 has no verdict, and its file is old. node3 has lost its metrics, and node4 never had any.
      - series: up{job="corosync",instance="node1"}
        values: 1x20
      - series: corosync_qdevice_up{job="corosync",instance="node1"}
        values: 1x20
      - series: corosync_qdevice_health{instance="node1",state="healthy"}
        values: 1x20
      - series: corosync_qdevice_survives_failure{instance="node1"}
        values: 1x20
      - series: node_textfile_mtime_seconds{instance="node1",file="/var/lib/prometheus/node-exporter/corosync-qdevice.prom"}
        values: 0+60x20
      - series: node_textfile_mtime_seconds{instance="node1",file="apt.prom"}
        values: 0x20
      - series: corosync_qdevice_health{instance="node2",state="healthy"}
        values: 1x20
      - series: node_textfile_mtime_seconds{instance="node2",file="corosync-qdevice.prom"}
        values: 0x20
      - series: corosync_qdevice_up{job="node",instance="node3"}
        values: 1 1 stale
      - series: up{job="corosync",instance="node4"}
        values: 1x20
      # An earlier timer has reported the unused daemon of this arbiter.
      - series: corosync_qdevice_up{job="corosync",instance="qnetd"}
        values: 0 0 stale
      - series: corosync_qnetd_up{job="corosync",instance="qnetd"}
        values: 1x20
    alert_rule_test:
      - eval_time: 20m
        alertname: CorosyncQdeviceVerdictUnknown
        exp_alerts:
          - exp_labels: {severity: warning, instance: node2, state: healthy}
            exp_annotations:
              summary: Cannot determine whether the cluster of node2 would survive a failure; run corosync-qdevice-tool status to find out why
      - eval_time: 20m
        alertname: CorosyncMetricsOld
        exp_alerts:
          - exp_labels: {severity: warning, instance: node2, file: corosync-qdevice.prom}
            exp_annotations:
              summary: The corosync metrics on node2 are stale; run systemctl status --all 'corosync-*' to find out why
      - eval_time: 20m
        alertname: CorosyncMetricsAbsent
        exp_alerts:
          - exp_labels: {severity: warning, instance: node3}
            exp_annotations:
              summary: node3 is not exporting any corosync metrics, so its other alerts cannot fire
          - exp_labels: {severity: warning, instance: node4}
            exp_annotations:
              summary: node4 is not exporting any corosync metrics, so its other alerts cannot fire
