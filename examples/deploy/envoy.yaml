# Envoy 1.34 or later in front of an OpenBao cluster: /etc/envoy/envoy.yaml. Edit the lines that end in "# change".
static_resources:
  listeners:
    - name: openbao
      address: { socket_address: { address: 0.0.0.0, port_value: 8200 } } # change
      filter_chains:
        - transport_socket:
            name: tls
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
              common_tls_context:
                tls_certificates:
                  - certificate_chain: { filename: /etc/envoy/tls.crt } # change
                    private_key: { filename: /etc/envoy/tls.key } # change
          filters:
            - name: http
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: openbao
                use_remote_address: true
                # OpenBao uses the non-standard methods LIST and SCAN.
                http_protocol_options: { allow_custom_methods: true }
                http_filters:
                  - name: router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
                route_config:
                  virtual_hosts:
                    - name: openbao
                      domains: ["*"]
                      routes:
                        - match: { prefix: / }
                          route:
                            cluster: openbao
                            # Longer than the slowest request.
                            timeout: 95s
                            # Retry only requests that never reached a node.
                            retry_policy: { retry_on: connect-failure, num_retries: 2 }
  clusters:
    # Routes to the leader, whose reads are fresh. Without a leader, routes to the unsealed nodes, which still serve reads.
    - name: openbao
      lb_policy: CLUSTER_PROVIDED
      cluster_type:
        name: envoy.clusters.aggregate
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.clusters.aggregate.v3.ClusterConfig
          clusters: [openbao-leader, openbao-unsealed]
    - name: openbao-leader
      type: STRICT_DNS
      dns_lookup_family: V4_PREFERRED
      connect_timeout: 2s
      common_lb_config: &no-panic
        # Disable panic mode, which would route to sealed nodes when more than half of the nodes are down.
        healthy_panic_threshold: { value: 0 }
      # Only the leader returns 200. With `?standbyok=true`, Envoy routes to every unsealed node in turn.
      health_checks:
        - http_health_check: { path: "/v1/sys/health" }
          interval: 0.5s
          no_traffic_interval: 0.5s
          timeout: 1s
          unhealthy_threshold: 2
          healthy_threshold: 1
      transport_socket: &tls
        name: tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
          # Each node's certificate must include that node's host name.
          auto_host_sni: true
          auto_sni_san_validation: true
          common_tls_context:
            # Envoy's default is TLS 1.2, with which it rejects a node's P-384 certificate.
            tls_params: { tls_maximum_protocol_version: TLSv1_3 }
            validation_context: { trusted_ca: { filename: /etc/envoy/openbao-ca.crt } } # change
      load_assignment: &nodes
        cluster_name: openbao
        # In percent. One healthy node of up to ten is enough to take all requests.
        policy: { overprovisioning_factor: 1000 }
        endpoints:
          - lb_endpoints:
              - endpoint: { address: { socket_address: { address: openbao-1.internal, port_value: 8200 } } } # change
              - endpoint: { address: { socket_address: { address: openbao-2.internal, port_value: 8200 } } } # change
              - endpoint: { address: { socket_address: { address: openbao-3.internal, port_value: 8200 } } } # change
    - name: openbao-unsealed
      type: STRICT_DNS
      dns_lookup_family: V4_PREFERRED
      connect_timeout: 2s
      common_lb_config: *no-panic
      health_checks:
        - http_health_check: { path: "/v1/sys/health?standbyok=true" }
          interval: 0.5s
          no_traffic_interval: 0.5s
          # More patient than the leader's check, so that slow nodes still get requests.
          timeout: 5s
          unhealthy_threshold: 2
          healthy_threshold: 1
      transport_socket: *tls
      load_assignment: *nodes
