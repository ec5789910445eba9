# Traefik in front of an OpenBao cluster: /etc/traefik/dynamic/openbao.yaml. Edit the lines that end in "# change".
http:
  routers:
    openbao:
      rule: Host(`openbao.internal`) # change
      service: openbao
  services:
    openbao:
      loadBalancer:
        serversTransport: openbao
        # Keeps requests away from sealed nodes, which return 503. Standbys forward requests that need the leader.
        healthCheck:
          path: /v1/sys/health?standbyok=true
          interval: 1s
          timeout: 1s
        servers:
          - url: https://openbao-1.internal:8200 # change
          - url: https://openbao-2.internal:8200 # change
          - url: https://openbao-3.internal:8200 # change
  serversTransports:
    openbao:
      # The CA that issued the node certificates. Without it, every request fails with 500.
      rootCAs:
        - /etc/traefik/openbao-ca.crt # change
      forwardingTimeouts:
        dialTimeout: 2s
tls:
  certificates:
    - certFile: /etc/traefik/tls.crt # change
      keyFile: /etc/traefik/tls.key # change
