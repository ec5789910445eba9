"""Limits a server's capacity without using CPU time: OpenBao can't respond until its audit log has been read."""

import fcntl
import json
import os
import threading
import time
from pathlib import Path

PIPE_BYTES = 8192
# Smaller than an entry, so that the reader's buffer adds little to the pipe.
BUFFER_BYTES = 512
# One for the request, and one for its response.
ENTRIES_PER_REQUEST = 2
# How many seconds the reader makes up for if it wakes late. Otherwise a busy machine would lower the capacity.
CATCH_UP = 0.25


class AuditPipe:
    """A pipe for a server's standard output, and the thread that drains it until the server exits. Other output goes to `log`."""

    def __init__(self, log: Path) -> None:
        self._read_end, self.write_end = os.pipe()
        fcntl.fcntl(self.write_end, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        self.capacity = float("inf")
        """Requests per second."""
        self.requests = 0
        self.last_entry_at = time.monotonic()
        self._stalled_until = 0.0
        threading.Thread(target=self._drain, args=(log,), daemon=True).start()

    def stall(self, seconds: float) -> None:
        """Stops draining for `seconds`, and returns immediately."""
        self._stalled_until = time.monotonic() + seconds

    def _drain(self, log: Path) -> None:
        due = 0.0
        with open(self._read_end, "rb", buffering=BUFFER_BYTES) as output, log.open("ab", buffering=0) as others:
            for line in output:
                if not line.startswith(b"{") or not line.endswith(b"\n"):
                    others.write(line)
                    continue
                if json.loads(line)["type"] == "request":
                    self.requests += 1
                now = self.last_entry_at = time.monotonic()
                due = max(due, now - CATCH_UP, self._stalled_until) + 1 / (self.capacity * ENTRIES_PER_REQUEST)
                time.sleep(max(0, due - now))
