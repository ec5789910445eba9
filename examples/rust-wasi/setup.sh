#!/bin/sh
# Creates an AppRole for instances that each log in once. Run it with an operator's token.
set -eu

bao policy write edge - <<'POLICY'
path "secret/data/app/api" { capabilities = ["read"] }
POLICY

# The lockout is a setting of the mount, so this role gets its own.
bao auth enable -path=edge approle
bao auth tune -user-lockout-disable=true edge
bao write auth/edge/role/api token_type=batch token_ttl=5m token_policies=edge
