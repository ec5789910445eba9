# Values for OpenBao's Helm chart, 0.29.2. Edit the lines that end in "# change".
#
#   helm install openbao openbao --repo https://openbao.github.io/openbao-helm --version 0.29.2 -f openbao-values.yaml
#
# The secret openbao-tls contains tls.crt, tls.key and ca.crt, in cert-manager's layout. The certificate must cover
# openbao-0.openbao-internal to openbao-2.openbao-internal, openbao, openbao.NAMESPACE.svc, localhost and 127.0.0.1.
fullnameOverride: openbao
global:
  tlsDisable: false
injector:
  enabled: false
server:
  image:
    tag: 2.7.2
  # A sealed pod must not block the others from starting.
  podManagementPolicy: Parallel
  resources: # change
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 2Gi }
  extraEnvironmentVars:
    BAO_CACERT: /openbao/userconfig/openbao-tls/ca.crt
  extraVolumes:
    - { type: secret, name: openbao-tls }
  service:
    # Clients reach unsealed nodes only. The nodes find each other through openbao-internal.
    publishNotReadyAddresses: false
  dataStorage:
    size: 10Gi # change
  auditStorage:
    enabled: true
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

        audit "file" "file" {
          options {
            file_path = "/openbao/audit/audit.log"
          }
        }

        service_registration "kubernetes" {}
