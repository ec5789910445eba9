# What a client of the mount `secret` needs. These are KVv2's paths on the wire: a policy on `secret/*`, as in many
# guides, allows the engine's settings as well, and one on `secret/app/*` allows nothing at all.

# Read, write, and delete the newest version.
path "secret/data/*" {
  capabilities = ["create", "read", "update", "patch", "delete"]
}

# List, versions, owner and other custom metadata; delete with every version.
path "secret/metadata/*" {
  capabilities = ["create", "read", "update", "patch", "delete", "list"]
}

# Search by owner, and report rotations, in a large mount. A `deny` or list filter on metadata/ doesn't apply here.
path "secret/detailed-metadata/*" {
  capabilities = ["list"]
}

# The names of a secret's keys.
path "secret/subkeys/*" {
  capabilities = ["read"]
}

# Delete, bring back and destroy by version.
path "secret/delete/*" {
  capabilities = ["update"]
}

path "secret/undelete/*" {
  capabilities = ["update"]
}

path "secret/destroy/*" {
  capabilities = ["update"]
}
