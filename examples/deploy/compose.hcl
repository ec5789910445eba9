# Shared configuration for the nodes in compose.yaml, which sets their names and addresses. Paths follow OpenBao's
# image.

ui = false

storage "raft" {
  path                   = "/openbao/file"
  performance_multiplier = 1

  retry_join {
    leader_api_addr     = "https://openbao-1.internal:8200"
    leader_ca_cert_file = "/openbao/tls/ca.crt"
  }
  retry_join {
    leader_api_addr     = "https://openbao-2.internal:8200"
    leader_ca_cert_file = "/openbao/tls/ca.crt"
  }
  retry_join {
    leader_api_addr     = "https://openbao-3.internal:8200"
    leader_ca_cert_file = "/openbao/tls/ca.crt"
  }
}

listener "tcp" {
  address         = "0.0.0.0:8200"
  cluster_address = "0.0.0.0:8201"
  tls_cert_file   = "/openbao/tls/tls.crt"
  tls_key_file    = "/openbao/tls/tls.key"
}

audit "file" "file" {
  options {
    file_path = "/openbao/logs/audit.log"
  }
}
