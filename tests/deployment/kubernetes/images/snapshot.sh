#!/bin/sh
# What the snapshot agent does before its upload.
set -eu
: "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" "$S3_URI"
case $S3_URI in
    s3://?*/?*/) ;;
    *) echo "S3_URI must be a folder with a final slash" >&2; exit 1 ;;
esac
jwt=/var/run/secrets/kubernetes.io/serviceaccount/token
BAO_TOKEN=$(bao write -field=token "auth/$BAO_AUTH_PATH/login" role="$BAO_ROLE" jwt=@$jwt)
export BAO_TOKEN
bao operator raft snapshot save /bao-snapshots/openbao.snap
test -s /bao-snapshots/openbao.snap
