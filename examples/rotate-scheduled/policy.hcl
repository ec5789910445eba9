# The policy of the job that rotates secret/app/db.
path "secret/data/app/db"                  { capabilities = ["read", "update"] }
path "secret/metadata/app/db"              { capabilities = ["read", "update"] }
path "secret/data/app/db.baokit-stage"     { capabilities = ["create", "read", "update"] }
path "secret/metadata/app/db.baokit-stage" { capabilities = ["delete"] }
