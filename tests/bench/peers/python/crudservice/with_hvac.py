"""PyJWT verifies the token, and hvac runs on a shared session. The other checks and the audit line are written by hand."""

import asyncio
import json
import logging
import os
import re
import time
from typing import Any

import hvac
import requests
from fastapi import FastAPI, HTTPException, Request

from .inputs import Rotation, verified_claims

URI = re.compile(r"openbao\+kv2://secret/([^#]+)#(.+)")

app = FastAPI()
audit = logging.getLogger("baokit.audit")
session = requests.Session()
session.verify = os.environ["VAULT_CACERT"]
# With the default of 10, a machine with more threads would keep opening connections.
session.mount("https://", requests.adapters.HTTPAdapter(pool_maxsize=32))
kv = hvac.Client(session=session).secrets.kv.v2


def authorize(request: Request, scope: str, uri: str) -> tuple[str, str]:
    """Checks and audits an access. Returns the secret's path and key."""
    claims = verified_claims(request)
    if scope not in claims["scope"].split():
        raise HTTPException(403)
    if not (parts := URI.fullmatch(uri)):
        raise HTTPException(400)
    audit.info(json.dumps({"time": time.time(), "subject": claims["sub"], "scope": scope, "uri": uri}))
    return parts[1], parts[2]


@app.get("/api/secrets/value")
async def read(uri: str, request: Request) -> dict[str, Any]:
    path, key = authorize(request, "secrets.read", uri)
    response = await asyncio.to_thread(kv.read_secret_version, path, raise_on_deleted_version=True)
    return {"uri": uri, "value": response["data"]["data"][key]}


@app.post("/api/secrets/rotate")
async def rotate(rotation: Rotation, request: Request) -> dict[str, Any]:
    path, key = authorize(request, "secrets.rotate", rotation.uri)
    response = await asyncio.to_thread(kv.patch, path, {key: rotation.value})
    return {"uri": rotation.uri, "new_version": response["data"]["version"]}
