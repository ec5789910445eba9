"""Custom routes built on the three functions in by_baokit.py or by_hvac.py."""

import os
from types import ModuleType
from typing import Any

from fastapi import FastAPI, Request
from fastapi.responses import JSONResponse
from pydantic import BaseModel


class Rotation(BaseModel):
    uri: str
    value: Any


def add_to(app: FastAPI, secrets: ModuleType, *, is_open: bool) -> None:
    if not is_open:
        raise SystemExit("these routes have no authentication: unset SECRETS_BY, or set SECRETS_API_REQUIRE_AUTH=false")
    for check in ("SECRETS_ENFORCE_SCOPES", "SECRETS_POLICY", "ENABLE_AUTHORIZATION", "PDP_URL"):
        if os.environ.get(check, "").lower() not in ("", "false", "0", "no", "off"):
            raise SystemExit(f"{check} is set, but these routes don't check callers: unset it, or unset SECRETS_BY")

    @app.post("/api/secrets/rotate")
    async def rotate(rotation: Rotation) -> dict[str, Any]:
        return {"uri": rotation.uri, **await secrets.rotate(rotation.uri, rotation.value)}

    @app.get("/api/secrets/value")
    async def value(uri: str) -> dict[str, Any]:
        return {"uri": uri, "value": await secrets.read(uri)}

    @app.get("/api/secrets/versions")
    async def versions(uri: str) -> dict[str, Any]:
        return {"uri": uri, **await secrets.versions(uri)}

    @app.exception_handler(secrets.Error)
    async def failure(_: Request, error: Exception) -> JSONResponse:
        return JSONResponse({"error": type(error).__name__}, secrets.status(error))
