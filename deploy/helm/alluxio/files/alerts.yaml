# Prometheus alert rules for one cluster: list this file under `rule_files`, or set metrics.alerts.enabled in the chart.
# Every metric has the same selector, which the chart replaces. For several clusters, do that in a copy for each.
groups:
  - name: alluxio
    rules:
      - alert: AlluxioNoLeader
        expr: absent(alluxio_master_is_serving{job=~"alluxio.*"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No master serves, or Prometheus cannot scrape it.
          description: Start a majority of the masters. /health/ready of each has its reason.

      # A master that is cut off reports no-leader while the others serve.
      # Problems are grouped by kind and server, so that an alert continues under the next leader.
      - alert: AlluxioError
        expr: max by (kind, server) (alluxio_problem{job=~"alluxio.*",severity="error",kind!="no-leader"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The cluster loses data or fails calls: {{ $labels.kind }}{{ with $labels.server }} at {{ . }}{{ end }}."
          description: Run `alluxio info doctor` for the details and the next step.

      # Certificates have an alert of their own, which becomes critical.
      - alert: AlluxioWarning
        expr: max by (kind, server) (alluxio_problem{job=~"alluxio.*",severity="warning",kind!="certificate-expires"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster works, but needs attention: {{ $labels.kind }}{{ with $labels.server }} at {{ . }}{{ end }}."
          description: Run `alluxio info doctor` for the details and the next step.

      - alert: AlluxioServerDown
        expr: up{job=~"alluxio.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: Start that server. If it runs, check its certificate and the token of Prometheus.

      - alert: AlluxioMasterLags
        expr: max by (member) (alluxio_journal_member_lag_entries{job=~"alluxio.*"}) > 100000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The master {{ $labels.member }} is {{ $value | humanize }} journal entries behind.
          description: It could not take over soon. Check its disk, its network and its master.log.

      - alert: AlluxioJournalSlow
        expr: histogram_quantile(0.99, rate(alluxio_journal_fsync_seconds_bucket{job=~"alluxio.*"}[5m])) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Over 1 % of the journal's writes on {{ $labels.instance }} take more than 100 ms.
          description: Every change waits for them. Give the journal a faster disk, or one of its own.

      - alert: AlluxioBackupFailed
        expr: increase(alluxio_backups_total{job=~"alluxio.*",result="Failed"}[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: A backup has failed on {{ $labels.instance }} within the last day.
          description: The master.log there has the reason.

      - alert: AlluxioCertificateExpires
        expr: alluxio_certificate_expiry_timestamp_seconds{job=~"alluxio.*"} - time() < 14 * 86400
        for: 15m
        labels: {severity: warning}
        annotations: &certificate
          summary: A certificate of {{ $labels.instance }} ({{ $labels.certificate }}) expires in {{ $value | humanizeDuration }}.
          description: No client can connect after that. Renew it; servers load the new files without a restart.

      - alert: AlluxioCertificateExpires
        expr: alluxio_certificate_expiry_timestamp_seconds{job=~"alluxio.*"} - time() < 2 * 86400
        for: 15m
        labels: {severity: critical}
        annotations: *certificate
