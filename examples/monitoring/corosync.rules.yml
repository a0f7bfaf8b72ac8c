# Alerts for corosync-qnetd and corosync-qdevice.
groups:
  - name: corosync-qdevice
    rules:
      - alert: CorosyncQdeviceDown
        expr: corosync_qdevice_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "corosync-qdevice on {{ $labels.instance }} is not responding, so that node does not have the device's vote"
      - alert: CorosyncQdeviceNotConnected
        expr: corosync_qdevice_connected == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to its arbiter; the next split may stop the cluster"
      - alert: CorosyncQdeviceServerLost
        expr: corosync_qdevice_server_connected == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to {{ $labels.server }}, one of its arbiters"
      - alert: CorosyncQdeviceVoteMissing
        expr: corosync_qdevice_connected == 1 and corosync_qdevice_vote_cast == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is connected but has no vote; run corosync-qdevice-tool explain to find out why"
      - alert: CorosyncQdeviceUnstable
        expr: corosync_qdevice_unstable == 1
        labels: {severity: warning}
        annotations:
          summary: "There is a recurring problem on {{ $labels.instance }}; run corosync-qdevice-tool status for details"
      # All states that have no alert of their own.
      - alert: CorosyncQdeviceUnhealthy
        expr: corosync_qdevice_health{state!~"healthy|no-arbiter|arbiter-missing|heuristics-fail|unstable"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is in state {{ $labels.state }}; run corosync-qdevice-tool explain for the cause and the fix"
      # A node that is not healthy has another alert.
      - alert: CorosyncQdeviceAtRisk
        expr: corosync_qdevice_survives_failure == 0 and ignoring (state) corosync_qdevice_health{state="healthy"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.instance }} is working, but would not survive every failure; run corosync-qdevice-tool status for details"
      - alert: CorosyncQdeviceVerdictUnknown
        expr: corosync_qdevice_health{state="healthy"} == 1 unless ignoring (state) corosync_qdevice_survives_failure
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Cannot determine whether the cluster of {{ $labels.instance }} would survive a failure; run corosync-qdevice-tool status to find out why"
      - alert: CorosyncNotQuorate
        expr: corosync_qdevice_quorate == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is in a partition that has no quorum"
      - alert: CorosyncQdevicePollStale
        expr: time() - corosync_qdevice_last_poll_timestamp_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "votequorum on {{ $labels.instance }} has not received a vote update for a minute"
      - alert: CorosyncQdeviceHeuristicsFail
        expr: corosync_qdevice_heuristics_pass{kind="latest"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The heuristics are failing on {{ $labels.instance }}; run corosync-qdevice-tool heuristics for details"
      - alert: CorosyncQdeviceReconnects
        expr: increase(corosync_qdevice_reconnects_total[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps losing contact with its arbiter"
      - alert: CorosyncQdeviceCertificateEnds
        expr: corosync_qdevice_certificate_not_after_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.subject }} on {{ $labels.instance }} expires within two weeks"
  - name: corosync-qnetd
    rules:
      - alert: CorosyncQnetdDown
        expr: corosync_qnetd_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "corosync-qnetd on {{ $labels.instance }} is not responding, so its clusters have no arbiter"
      - alert: CorosyncQnetdClusterWithoutVote
        expr: corosync_qnetd_cluster_vote_holders == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            No node of cluster {{ $labels.cluster }} has the vote;
            run corosync-qnetd-tool explain '{{ reReplaceAll "'" `'\''` $labels.cluster }}' to find out why
      - alert: CorosyncQnetdClusterLost
        expr: corosync_qnetd_cluster_lost == 1 unless corosync_qnetd_cluster_shut_down
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} is connected to the arbiter; run corosync-qnetd-tool status for advice"
      - alert: CorosyncQnetdClusterShutDown
        expr: corosync_qnetd_cluster_shut_down == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The last node of cluster {{ $labels.cluster }} has stopped its quorum device cleanly"
      - alert: CorosyncQnetdClusterUnstable
        expr: corosync_qnetd_cluster_unstable == 1
        labels: {severity: warning}
        annotations:
          summary: "There is a recurring problem in cluster {{ $labels.cluster }}; run corosync-qnetd-tool status for details"
      - alert: CorosyncQnetdClusterSplit
        expr: corosync_qnetd_client_vote{vote="nack"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} of cluster {{ $labels.cluster }} does not have the vote: the cluster is split"
      - alert: CorosyncQnetdNodeMissing
        expr: count by (instance, cluster, cluster_hex) (corosync_qnetd_client_info) < on (instance, cluster, cluster_hex) corosync_qnetd_cluster_configured_nodes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node of cluster {{ $labels.cluster }} is not connected to the arbiter"
      - alert: CorosyncQnetdUnprotectedClients
        expr: corosync_qnetd_clients{cert="none"} > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} nodes have not presented a certificate; run corosync-qnetd-tool security for details"
      - alert: CorosyncQnetdAuthFailures
        expr: increase(corosync_qnetd_auth_failures_total[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "Clients are being rejected on {{ $labels.instance }}: {{ $labels.reason }}"
      - alert: CorosyncQnetdSlow
        expr: corosync_qnetd_event_loop_lag_seconds > 0.5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "corosync-qnetd on {{ $labels.instance }} is responding slowly"
      - alert: CorosyncQnetdCertificateEnds
        expr: corosync_qnetd_certificate_not_after_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.subject }} of the arbiter on {{ $labels.instance }} expires within two weeks"
  - name: corosync-metrics
    rules:
      # node_exporter keeps serving a file that nobody writes any more.
      - alert: CorosyncMetricsOld
        expr: time() - node_textfile_mtime_seconds{file=~"(.*/)?corosync-q(device|netd).prom"} > 120
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The corosync metrics on {{ $labels.instance }} are stale; run systemctl status --all 'corosync-*' to find out why"
      # A host of the job in prometheus.yml has no metrics, or a daemon that ran within the last day has none.
      - alert: CorosyncMetricsAbsent
        expr: >-
          count by (instance) (
            (up{job="corosync"} unless on (instance) (corosync_qdevice_up or corosync_qnetd_up))
            or (max_over_time(corosync_qdevice_up[1d]) == 1 unless on (instance) corosync_qdevice_up)
            or (max_over_time(corosync_qnetd_up[1d]) == 1 unless on (instance) corosync_qnetd_up)
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not exporting any corosync metrics, so its other alerts cannot fire"
