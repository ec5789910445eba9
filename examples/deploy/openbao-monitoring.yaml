# More values for OpenBao's Helm chart, if the cluster has the Prometheus Operator. They give alerts.yaml its two jobs.
extraObjects:
  - apiVersion: monitoring.coreos.com/v1
    kind: PodMonitor
    metadata:
      name: openbao
      labels: { release: prometheus } # change: what your Prometheus selects
    spec:
      jobLabel: app.kubernetes.io/name
      selector:
        matchLabels: { app.kubernetes.io/name: openbao, component: server }
      podMetricsEndpoints:
        - port: metrics
          scheme: https
          path: /v1/sys/metrics
          params: { format: [prometheus] }
          tlsConfig:
            serverName: openbao
            ca: { secret: { name: openbao-tls, key: ca.crt } }
  - apiVersion: monitoring.coreos.com/v1
    kind: PodMonitor
    metadata:
      name: secrets-api
      labels: { release: prometheus } # change
    spec:
      jobLabel: app.kubernetes.io/name
      selector:
        matchLabels: { app.kubernetes.io/name: secrets-api }
      podMetricsEndpoints: [{ port: http }]
