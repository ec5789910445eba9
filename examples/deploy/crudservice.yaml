# An application that uses baokit, in another namespace than OpenBao. Edit the lines that end in "# change".
# docs/kubernetes.md has the commands, and creates the ConfigMap openbao-ca, the secret crudservice and the role.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: crudservice
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: crudservice
  labels: { app.kubernetes.io/name: crudservice }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: crudservice }
  template:
    metadata:
      labels: { app.kubernetes.io/name: crudservice }
    spec:
      serviceAccountName: crudservice
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: crudservice
          image: registry.internal/crudservice:0.12.0 # change
          ports:
            - { name: http, containerPort: 8000 }
          env:
            # What every application needs.
            - name: OPENBAO_URL
              value: "https://openbao-0.openbao-internal.openbao.svc:8200,\
                https://openbao-1.openbao-internal.openbao.svc:8200,https://openbao-2.openbao-internal.openbao.svc:8200"
            - { name: OPENBAO_CACERT, value: /etc/openbao/ca.crt }
            - { name: OPENBAO_AUTH_METHOD, value: kubernetes }
            - { name: OPENBAO_AUTH_ROLE, value: crudservice }
            - { name: OPENBAO_TOKEN_FILE, value: /etc/openbao/token }
            - { name: OPENBAO_KEEP_TOKEN_ALIVE, value: "true" }
            - { name: TENANT_ALLOWED_MOUNTS, value: secret } # change
            # The embedded Secrets API.
            - name: TENANT_SALT
              valueFrom: { secretKeyRef: { name: crudservice, key: TENANT_SALT } }
            - { name: TENANT_ID, value: acme } # change
            - { name: SECRETS_API_REQUIRE_AUTH, value: "true" }
            - { name: SECRETS_ENFORCE_SCOPES, value: "true" }
            # If tenants share the issuer, give each its own audience, or set SECRETS_TENANT_CLAIM.
            - { name: SECRETS_AUDIENCE, value: crud.secrets }
            - { name: OIDC_ISSUER, value: "https://issuer.internal" } # change
            - { name: SECRETS_STORE, value: "openbao+kv2://pep/state" }
          volumeMounts:
            - { name: openbao, mountPath: /etc/openbao, readOnly: true }
          livenessProbe:
            httpGet: { path: /healthz, port: http }
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
          lifecycle:
            # Keep serving until the service has stopped sending requests to this pod.
            preStop:
              sleep: { seconds: 5 }
          resources: # change
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      volumes:
        - name: openbao
          projected:
            sources:
              - serviceAccountToken: { audience: openbao, path: token }
              - configMap: { name: openbao-ca }
---
apiVersion: v1
kind: Service
metadata:
  name: crudservice
  labels: { app.kubernetes.io/name: crudservice }
spec:
  selector: { app.kubernetes.io/name: crudservice }
  ports:
    - { name: http, port: 8000, targetPort: http }
