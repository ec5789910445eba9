# The Secrets API, in the same namespace as OpenBao from openbao-values.yaml. Edit the lines that end in "# change".
# docs/kubernetes.md has the commands, and creates the secret secrets-api, the role and the mounts.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: secrets-api
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: secrets-api
  labels: { app.kubernetes.io/name: secrets-api }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: secrets-api }
  template:
    metadata:
      labels: { app.kubernetes.io/name: secrets-api }
    spec:
      serviceAccountName: secrets-api
      automountServiceAccountToken: false
      # Otherwise each service in the namespace adds variables such as OPENBAO_PORT and SECRETS_API_PORT.
      enableServiceLinks: false
      # Must exceed SHUTDOWN_DELAY plus SHUTDOWN_TIMEOUT.
      terminationGracePeriodSeconds: 70
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: secrets-api }
      containers:
        - name: secrets-api
          image: registry.internal/secrets-api:0.12.0 # change
          ports:
            - { name: http, containerPort: 8000 }
          env:
            - name: OPENBAO_URL
              value: "https://openbao-0.openbao-internal:8200,https://openbao-1.openbao-internal:8200,\
                https://openbao-2.openbao-internal:8200"
            - { name: OPENBAO_CACERT, value: /etc/openbao/ca.crt }
            - { name: OPENBAO_AUTH_METHOD, value: kubernetes }
            - { name: OPENBAO_AUTH_ROLE, value: secrets-api }
            - { name: OPENBAO_TOKEN_FILE, value: /etc/openbao/token }
            # The pod logs in at startup, and isn't ready before that succeeds.
            - { name: OPENBAO_KEEP_TOKEN_ALIVE, value: "true" }
            - name: TENANT_SALT
              valueFrom: { secretKeyRef: { name: secrets-api, key: TENANT_SALT } }
            - { name: TENANT_ID, value: acme } # change
            - { name: TENANT_ALLOWED_MOUNTS, value: secret } # change
            - { name: SECRETS_API_REQUIRE_AUTH, value: "true" }
            - { name: SECRETS_ENFORCE_SCOPES, value: "true" }
            # If tenants share the issuer, give each its own audience, or set SECRETS_TENANT_CLAIM.
            - { name: SECRETS_AUDIENCE, value: crud.secrets }
            - { name: OIDC_ISSUER, value: "https://issuer.internal" } # change
            - { name: SECRETS_PUBLIC_URL, value: "https://secrets.internal" } # change
            # A dedicated KVv2 mount where the replicas share the use counts of permits and proofs.
            - { name: SECRETS_STORE, value: "openbao+kv2://pep/state" }
            - { name: SHUTDOWN_DELAY, value: "5" }
            - { name: SHUTDOWN_TIMEOUT, value: "60" }
          volumeMounts:
            - { name: openbao, mountPath: /etc/openbao, readOnly: true }
          livenessProbe:
            httpGet: { path: /healthz, port: http }
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
          resources: # change
            requests: { cpu: 100m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      volumes:
        - name: openbao
          projected:
            sources:
              - serviceAccountToken: { audience: openbao, path: token }
              - secret:
                  name: openbao-tls
                  items: [{ key: ca.crt, path: ca.crt }]
---
apiVersion: v1
kind: Service
metadata:
  name: secrets-api
  labels: { app.kubernetes.io/name: secrets-api }
spec:
  selector: { app.kubernetes.io/name: secrets-api }
  ports:
    - { name: http, port: 8000, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: secrets-api
spec:
  minAvailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: secrets-api }
---
# Allow ingress only from the proxy and Prometheus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: secrets-api
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: secrets-api }
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: traefik } # change
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring } # change
      ports:
        - { port: http }
