"""`SecretsApi.authenticate` verifies the token. baokit's classes check the scope and the mount, and write the audit line."""

from typing import Annotated, Any

from fastapi import Depends, FastAPI, Request
from fastapi.responses import JSONResponse

from baokit.asgi import SecretsApi
from baokit.crudservice import RotationController, VaultOperationError, VaultService

from .inputs import Rotation

app = FastAPI()
api, service, controller = SecretsApi.from_env(), VaultService(), RotationController()
Context = Annotated[object, Depends(api.authenticate)]


@app.get("/api/secrets/value")
async def read(uri: str, context: Context) -> dict[str, Any]:
    return {"uri": uri, "value": await service.get_credentials(uri, execution_context=context)}


@app.post("/api/secrets/rotate")
async def rotate(rotation: Rotation, context: Context) -> dict[str, Any]:
    change = await controller.rotate_kvv2(rotation.uri, rotation.value, execution_context=context)
    return {"uri": rotation.uri, **change}


@app.exception_handler(VaultOperationError)
async def failure(_: Request, error: VaultOperationError) -> JSONResponse:
    return JSONResponse({"code": error.code}, error.http_status or 502)
