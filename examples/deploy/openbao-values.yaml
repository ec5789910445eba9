# Values for OpenBao's Helm chart, 0.29.2, in the namespace openbao. Edit the lines that end in "# change".
# docs/kubernetes.md has the commands, and creates the secrets openbao-tls and openbao-snapshots.
fullnameOverride: openbao
global:
  tlsDisable: false
injector:
  enabled: false
server:
  image:
    tag: 2.7.2 # change: the newest patch release
  # A sealed pod must not block the others from starting.
  podManagementPolicy: Parallel
  resources: # change
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 2Gi }
  statefulSet:
    securityContext:
      # Pod Security "restricted" rejects the chart's default.
      container:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
  extraEnvironmentVars:
    BAO_CACERT: /openbao/userconfig/openbao-tls/ca.crt
  extraVolumes:
    - { type: secret, name: openbao-tls }
  extraPorts:
    - { name: metrics, containerPort: 9101 }
  ingress:
    enabled: true
    ingressClassName: traefik # change
    annotations:
      # Without these, Traefik also serves the Ingress over plain HTTP.
      traefik.ingress.kubernetes.io/router.entrypoints: websecure # change
      # Warning: this replaces the entry point's `tls`. If that has `options`, such as for client certificates, repeat
      # them in the annotation router.tls.options.
      traefik.ingress.kubernetes.io/router.tls: "true"
    hosts: [{ host: openbao.internal }] # change
    tls: [{ secretName: openbao-tls, hosts: [openbao.internal] }] # change
  service:
    # Clients reach unsealed nodes only. The nodes find each other through openbao-internal.
    publishNotReadyAddresses: false
    active:
      annotations:
        traefik.ingress.kubernetes.io/service.serverstransport: openbao-openbao@kubernetescrd
  dataStorage:
    size: 10Gi # change
  ha:
    enabled: true
    replicas: 3
    apiAddr: https://$(BAO_K8S_POD_NAME).openbao-internal:8200
    raft:
      enabled: true
      setNodeId: true
      config: |
        ui = false

        storage "raft" {
          path                   = "/openbao/data"
          performance_multiplier = 1

          retry_join {
            leader_api_addr     = "https://openbao-0.openbao-internal:8200"
            leader_ca_cert_file = "/openbao/userconfig/openbao-tls/ca.crt"
          }
          retry_join {
            leader_api_addr     = "https://openbao-1.openbao-internal:8200"
            leader_ca_cert_file = "/openbao/userconfig/openbao-tls/ca.crt"
          }
          retry_join {
            leader_api_addr     = "https://openbao-2.openbao-internal:8200"
            leader_ca_cert_file = "/openbao/userconfig/openbao-tls/ca.crt"
          }
        }

        listener "tcp" {
          address         = "[::]:8200"
          cluster_address = "[::]:8201"
          tls_cert_file   = "/openbao/userconfig/openbao-tls/tls.crt"
          tls_key_file    = "/openbao/userconfig/openbao-tls/tls.key"
        }

        # Only metrics, without a token.
        listener "tcp" {
          address       = "[::]:9101"
          tls_cert_file = "/openbao/userconfig/openbao-tls/tls.crt"
          tls_key_file  = "/openbao/userconfig/openbao-tls/tls.key"
          telemetry {
            metrics_only                   = true
            unauthenticated_metrics_access = true
          }
        }

        telemetry {
          disable_hostname = true
        }

        # OpenBao rejects all requests while it can't write its audit log. The kubelet rotates this one.
        audit "file" "stdout" {
          options {
            file_path = "stdout"
          }
        }

        service_registration "kubernetes" {}
snapshotAgent:
  enabled: true
  schedule: "0 * * * *"
  s3CredentialsSecret: openbao-snapshots
  config:
    s3Host: s3.internal # change
    s3Bucket: openbao-snapshots # change
    # A folder, with a final slash. Give the bucket a lifecycle rule that expires old snapshots there.
    s3Uri: s3://openbao-snapshots/hourly/ # change
    # With the chart's default, the agent deletes every object in that folder after 14 days, even if it isn't a snapshot.
    s3ExpireDays: ""
  extraEnvironmentVars:
    BAO_CACERT: /etc/openbao/ca.crt
  extraVolumes:
    - name: openbao-ca
      secret:
        secretName: openbao-tls
        items: [{ key: ca.crt, path: ca.crt }]
  extraVolumeMounts:
    - { name: openbao-ca, mountPath: /etc/openbao, readOnly: true }
