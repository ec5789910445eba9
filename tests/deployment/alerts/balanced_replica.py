"""A Secrets API process, with the health checks and the traffic that a load balancer would send it."""

import threading
import time
from contextlib import ExitStack
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from urllib.parse import urlencode

from servers import listening

# The health check's interval and timeout in examples/deploy/traefik-secrets-api.yaml, in seconds.
CHECK_INTERVAL = 1
CHECK_TIMEOUT = 1
READ_INTERVAL = 2
SETTINGS = {
    "BIND": "127.0.0.1:0",
    "OPENBAO_KEEP_TOKEN_ALIVE": "true",
    "SECRETS_API_REQUIRE_AUTH": "false",
    "TENANT_ALLOWED_MOUNTS": "secret",
}


class Replica:
    """A replica that runs until `stack` closes. While it is ready, a caller reads `path`, if there is one."""

    def __init__(self, stack: ExitStack, binary: Path, env: dict[str, str], path: str | None) -> None:
        self.address = stack.enter_context(listening([binary], SETTINGS | env)).removeprefix("http://")
        self.path = path
        self.is_ready = False
        self._reads: list[tuple[float, int | None]] = []
        self._stopped = threading.Event()
        stack.callback(self._stopped.set)
        threading.Thread(target=self._check_health, daemon=True).start()
        if path:
            threading.Thread(target=self._send_reads, daemon=True).start()

    def statuses(self, start: float, end: float) -> set[int | None]:
        """Returns the statuses of the reads that finished in this period. `None` means that no response arrived."""
        return {status for finished, status in self._reads if start <= finished <= end}

    def _check_health(self) -> None:
        while not self._stopped.wait(CHECK_INTERVAL - time.monotonic() % CHECK_INTERVAL):
            self.is_ready = self._get("/readyz", CHECK_TIMEOUT) == 200

    def _send_reads(self) -> None:
        query = urlencode({"uri": f"openbao+kv2://secret/{self.path}"})
        while not self._stopped.wait(READ_INTERVAL):
            if self.is_ready:
                status = self._get(f"/api/secrets/value?{query}", timeout=60)
                self._reads.append((time.time(), status))

    def _get(self, target: str, timeout: float) -> int | None:
        connection = HTTPConnection(self.address, timeout=timeout)
        try:
            connection.request("GET", target)
            response = connection.getresponse()
            response.read()
            return response.status
        except (OSError, HTTPException):
            return None
        finally:
            connection.close()
