"""Serves one of the applications. The arguments are its module and its port."""

import logging
import os
import sys

import uvicorn

module, port = sys.argv[1:]
audit = logging.getLogger("baokit.audit")
audit.setLevel(logging.INFO)
audit.addHandler(logging.FileHandler(os.environ["AUDIT_LOG"]))
# The load pauses for the other applications' turns, and must keep its connections meanwhile.
keep_alive = 600
# uvicorn[standard] would choose this loop and parser anyway. With their names, it fails if they are missing.
uvicorn.run(
    f"{module}:app",
    host="127.0.0.1",
    port=int(port),
    loop="uvloop",
    http="httptools",
    log_level="error",
    timeout_keep_alive=keep_alive,
)
