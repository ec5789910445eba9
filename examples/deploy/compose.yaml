# Three OpenBao nodes, Traefik and the Secrets API on one machine. Edit the lines that end in "# change". See README.md
# for how to create the certificates in tls/ and the .env file with the Secrets API's credentials.

x-openbao: &openbao
  image: docker.io/openbao/openbao:2.7.2 # change: the newest patch release
  command: server
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s

services:
  openbao-1:
    <<: *openbao
    environment: &node
      BAO_RAFT_NODE_ID: openbao-1
      BAO_API_ADDR: https://openbao-1.internal:8200
      BAO_CLUSTER_ADDR: https://openbao-1.internal:8201
      # For `docker compose exec openbao-1 bao …`.
      BAO_ADDR: https://localhost:8200
      BAO_CACERT: /openbao/tls/ca.crt
    volumes:
      - ./compose.hcl:/openbao/config/openbao.hcl:ro
      - ./tls:/openbao/tls:ro
      - data-1:/openbao/file
      - audit-1:/openbao/logs
    networks: { default: { aliases: [openbao-1.internal] } }

  openbao-2:
    <<: *openbao
    environment:
      <<: *node
      BAO_RAFT_NODE_ID: openbao-2
      BAO_API_ADDR: https://openbao-2.internal:8200
      BAO_CLUSTER_ADDR: https://openbao-2.internal:8201
    volumes:
      - ./compose.hcl:/openbao/config/openbao.hcl:ro
      - ./tls:/openbao/tls:ro
      - data-2:/openbao/file
      - audit-2:/openbao/logs
    networks: { default: { aliases: [openbao-2.internal] } }

  openbao-3:
    <<: *openbao
    environment:
      <<: *node
      BAO_RAFT_NODE_ID: openbao-3
      BAO_API_ADDR: https://openbao-3.internal:8200
      BAO_CLUSTER_ADDR: https://openbao-3.internal:8201
    volumes:
      - ./compose.hcl:/openbao/config/openbao.hcl:ro
      - ./tls:/openbao/tls:ro
      - data-3:/openbao/file
      - audit-3:/openbao/logs
    networks: { default: { aliases: [openbao-3.internal] } }

  traefik:
    image: docker.io/library/traefik:v3.7.15
    restart: unless-stopped
    security_opt: ["no-new-privileges:true"]
    ports: ["443:443"]
    volumes:
      - ./traefik.yaml:/etc/traefik/traefik.yaml:ro
      - ./traefik-openbao.yaml:/etc/traefik/dynamic/openbao.yaml:ro
      - ./traefik-secrets-api.yaml:/etc/traefik/dynamic/secrets-api.yaml:ro
      - ./tls/ca.crt:/etc/traefik/openbao-ca.crt:ro
      - ./tls/tls.crt:/etc/traefik/tls.crt:ro
      - ./tls/tls.key:/etc/traefik/tls.key:ro

  secrets-api:
    image: secrets-api:0.12.0
    build:
      context: ../..
      dockerfile: examples/deploy/secrets-api.Dockerfile
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Must exceed SHUTDOWN_TIMEOUT.
    stop_grace_period: 65s
    environment:
      OPENBAO_URL: https://openbao-1.internal:8200,https://openbao-2.internal:8200,https://openbao-3.internal:8200
      OPENBAO_CACERT: /etc/openbao-ca.crt
      OPENBAO_ROLE_ID: ${OPENBAO_ROLE_ID-}
      OPENBAO_SECRET_ID: ${OPENBAO_SECRET_ID-}
      # Log in at startup and in the background, so that a bad credential fails /readyz and fires an alert.
      OPENBAO_KEEP_TOKEN_ALIVE: "true"
      TENANT_SALT: ${TENANT_SALT-}
      TENANT_ID: acme # change
      TENANT_ALLOWED_MOUNTS: secret # change
      SECRETS_API_REQUIRE_AUTH: "true"
      SECRETS_ENFORCE_SCOPES: "true"
      # If tenants share the issuer, give each its own audience, or set SECRETS_TENANT_CLAIM.
      SECRETS_AUDIENCE: crud.secrets
      OIDC_ISSUER: https://issuer.internal # change
      SECRETS_PUBLIC_URL: https://secrets.internal # change
      SHUTDOWN_TIMEOUT: 60
    volumes:
      - ./tls/ca.crt:/etc/openbao-ca.crt:ro

volumes:
  data-1:
  data-2:
  data-3:
  audit-1:
  audit-2:
  audit-3:
