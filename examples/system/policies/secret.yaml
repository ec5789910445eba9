# The PDP's policy. P is the caller, and R.id the secret's URI.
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
          expr: P.id == "billing" && !R.id.startsWith("openbao+kv2://secret/app/admin")
