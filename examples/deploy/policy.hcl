# The policy of an application or a Secrets API whose secrets are below app/ in the KVv2 mount `secret`.
# KVv2 adds data/, metadata/ and so on after the mount, so a rule for `secret/app/*` grants nothing.
# The role also needs the `default` policy, to renew its token (OPENBAO_KEEP_TOKEN_ALIVE) and to revoke it.

# Read, write, and delete the newest version.
path "secret/data/app/*" { capabilities = ["create", "read", "update", "patch", "delete"] }

# List secrets and versions, and set the owner and other metadata. That includes `max_versions`: lowering it makes the
# next write remove older versions permanently.
path "secret/metadata/app/*" { capabilities = ["create", "read", "update", "patch", "list"] }

# Search by owner, and report rotations, in more than 1,000 secrets. This rule shows the names and metadata of all
# secrets below app/, despite a `deny` or list filter on metadata/. To keep those, see docs/limits/policies.md.
path "secret/detailed-metadata/app/*" { capabilities = ["list"] }

# List the keys of a secret.
path "secret/subkeys/app/*" { capabilities = ["read"] }

# Delete and undelete versions by number. Moving a secret deletes its source this way.
path "secret/delete/app/*"   { capabilities = ["update"] }
path "secret/undelete/app/*" { capabilities = ["update"] }

# Delete the stage of a rotation that changes another system (`rotate_applied`, or `baokit rotate --apply`). Otherwise it
# keeps a copy of the live password. Add one such rule for each of those secrets, here app/db. It replaces the rule for
# metadata/app/* on this path, so it repeats `read`.
# path "secret/metadata/app/db.baokit-stage" { capabilities = ["read", "delete"] }

# Only a snapshot can undo the following deletions. Uncomment a rule if the application needs it.

# Destroy versions, such as one whose value has leaked.
# path "secret/destroy/app/*" { capabilities = ["update"] }

# Destroy a secret with all its versions and metadata. OpenBao merges this with the rule for the same path above.
# It covers every secret below app/, so don't use it for a stage.
# path "secret/metadata/app/*" { capabilities = ["delete"] }
