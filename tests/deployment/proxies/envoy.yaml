# Envoy in front of the Secrets API: requests a client certificate and forwards its hash. The test fills in ports and files.
static_resources:
  listeners:
    - address: { socket_address: { address: 127.0.0.1, port_value: $LISTEN } }
      filter_chains:
        - transport_socket:
            name: tls
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
              common_tls_context:
                tls_certificates:
                  - certificate_chain: { filename: $CERTIFICATE }
                    private_key: { filename: $KEY }
                validation_context: { trusted_ca: { filename: $CA } }
          filters:
            - name: http
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: secrets
                forward_client_cert_details: $FORWARD
                set_current_client_cert_details: { subject: true, cert: true }
                http_filters:
                  - name: router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
                route_config:
                  virtual_hosts:
                    - name: secrets
                      domains: ["*"]
                      routes:
                        - match: { prefix: /api/ }
                          route: { cluster: secrets, timeout: 65s }
  clusters:
    - name: secrets
      load_assignment:
        cluster_name: secrets
        endpoints:
          - lb_endpoints:
              - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: $SERVICE } } }
