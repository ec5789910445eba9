
# Temporary: lets the holders of the unseal keys generate a root token without a login. Any local user can reach this port,
# and can start or cancel an attempt, so remove the listener afterwards. See "Recover from a lockout" in docs/production.md.
listener "tcp" {
  address         = "127.0.0.1:8300"
  cluster_address = "127.0.0.1:8301"
  tls_disable     = true

  disable_unauthed_generate_root_endpoints = false
}
