"""PyJWT verifies the token. baokit's classes check the scope and the mount, and write the audit line."""

from types import SimpleNamespace
from typing import Any

from fastapi import FastAPI, Request
from fastapi.responses import JSONResponse

from baokit.crudservice import RotationController, VaultOperationError, VaultService

from .inputs import Rotation, verified_claims

app = FastAPI()
service, controller = VaultService(), RotationController()


def context(request: Request) -> SimpleNamespace:
    claims, state = verified_claims(request), request.state
    state.subject, state.issuer, state.aud, state.scope = claims["sub"], claims["iss"], claims["aud"], claims["scope"]
    return SimpleNamespace(request=request)


@app.get("/api/secrets/value")
async def read(uri: str, request: Request) -> dict[str, Any]:
    return {"uri": uri, "value": await service.get_credentials(uri, execution_context=context(request))}


@app.post("/api/secrets/rotate")
async def rotate(rotation: Rotation, request: Request) -> dict[str, Any]:
    change = await controller.rotate_kvv2(rotation.uri, rotation.value, execution_context=context(request))
    return {"uri": rotation.uri, **change}


@app.exception_handler(VaultOperationError)
async def failure(_: Request, error: VaultOperationError) -> JSONResponse:
    return JSONResponse({"code": error.code}, error.http_status or 502)
