# The PDP's policy. P is the caller, and R.id the secret's URI.
# It permits another tenant's client on purpose, as rules.json does, so that only the tenant guard can refuse it.
apiVersion: api.cerbos.dev/v1
resourcePolicy:
  version: default
  resource: secret
  rules:
    - actions: ["execute", "rotate", "read_metadata"]
      effect: EFFECT_ALLOW
      roles: ["*"]
      condition:
        match:
          expr: P.id in ["billing", "globex-billing"] && !R.id.startsWith("openbao+kv2://secret/app/admin")
