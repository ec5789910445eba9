# Alice may read and change every secret.
- subject: alice
  prefix: openbao+kv2://secret/apps/
  purposes: [execute, write, rotate]
# Everyone may list them, and read those for staging.
- client: baokit-example
  prefix: openbao+kv2://secret/apps/
  purposes: [read_metadata]
- client: baokit-example
  prefix: openbao+kv2://secret/apps/staging/
  purposes: [execute]
