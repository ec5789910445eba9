# An alert for openbao-snapshot.timer. Prometheus must scrape node_exporter on the timer's host, and its
# --collector.textfile.directory must be the folder in the unit's ExecStartPost. Otherwise the alert always fires, which is
# why it isn't in alerts.yaml. With several clusters in one Prometheus, add a label that selects one, in a rule for each.
groups:
  - name: openbao-snapshots
    rules:
      - alert: OpenBaoSnapshotMissing
        # OpenBao's own counter also rises if the snapshot can't be saved. `absent` covers a lost host too.
        expr: absent(node_textfile_mtime_seconds{file=~".*openbao-snapshot.prom"} > time() - 3 * 3600)
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "No snapshot is known from the last 3 hours: check `systemctl status openbao-snapshot` and node_exporter"
