#!/bin/sh
# Rotates the audit logs of the nodes in compose.yaml, which must be in the same folder. Run it every day.
cd "$(dirname "$0")" || exit

status=0
for node in openbao-1 openbao-2 openbao-3; do
  # Delete first, so that it also helps on a full disk. SIGHUP makes the node open a new file.
  docker compose exec -T "$node" sh -e <<'END' || status=1
cd /openbao/logs
find . -name 'audit-*.log*' -mtime +30 -exec rm {} +
earlier=$(find . -name 'audit-*.log')
[ ! -s audit.log ] || mv audit.log "audit-$(date -u +%Y%m%dT%H%M%SZ).log"
kill -HUP 1
# The newest one waits for the next run, because the node may still be writing to it.
[ -z "$earlier" ] || gzip $earlier
END
done
exit $status
