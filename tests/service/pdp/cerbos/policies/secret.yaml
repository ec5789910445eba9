# The access policy for secrets. The Secrets API sends AuthZEN requests, whose fields have these names in a condition:
# subject.id is P.id, resource.id (the canonical URI) is R.id, resource.properties (owner, owner_issuer, …)
# is R.attr. Cerbos 0.55 doesn't expose AuthZEN's `context` to conditions, and returns no obligations.
apiVersion: api.cerbos.dev/v1
resourcePolicy:
  version: default
  resource: secret
  rules:
    # The billing service may use and rotate its own team's secrets.
    - actions: ["execute", "rotate", "read_metadata"]
      effect: EFFECT_ALLOW
      roles: ["*"]
      condition:
        match:
          all:
            of:
              - expr: P.id == "svc-billing"
              - expr: R.attr.owner == "team-billing"
              # Two issuers can use the same name. An owner that was stored without an issuer matches any.
              # P.attr.iss needs PDP_SUBJECT_CLAIMS=iss.
              - expr: "!has(R.attr.owner_issuer) || (has(P.attr.iss) && P.attr.iss == R.attr.owner_issuer)"
    # Deny destroying anything under prod. This overrides all other rules.
    - actions: ["destroy_versions"]
      effect: EFFECT_DENY
      roles: ["*"]
      condition:
        match:
          expr: R.id.startsWith("openbao+kv2://secret/prod/")
