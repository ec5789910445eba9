"""The Python runner. See README.md. Its first argument selects the client: `blocking` or `asyncio`."""

import asyncio
import json
import sys
from inspect import isawaitable
from os import environ
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_der_private_key

from baokit import AsyncClient, BaokitError, Change, Client, Names, Search, Secret

IS_ASYNC, ROUTE, STEPS = sys.argv[1] == "asyncio", sys.argv[2], Path(sys.argv[3])


class Signer:
    def __init__(self) -> None:
        self.public_key = Path(environ["PUBLIC_KEY"]).read_bytes()
        self.key: Any = load_der_private_key(Path(environ["PRIVATE_KEY"]).read_bytes(), None)

    def sign(self, data: bytes) -> Any:  # noqa: ANN401
        return returned(self.key.sign(data, ec.ECDSA(SHA256())))


def returned(value: object) -> Any:  # noqa: ANN401
    """Returns a callback's result, as a coroutine if the client is async."""
    return asyncio.sleep(0, value) if IS_ASYNC else value


def connect() -> Client | AsyncClient:
    client = AsyncClient if IS_ASYNC else Client
    if ROUTE == "direct":
        return client.from_env()
    signer = Signer() if ROUTE == "api" else None
    return client.via_secrets_api(environ["SECRETS_API_URL"], lambda: returned(environ["ACCESS_TOKEN"]), dpop_signer=signer)


def fields(result: Any) -> dict[str, Any]:  # noqa: ANN401
    match result:
        case None:
            return {}
        case Secret(version=version, created_time=time, custom_metadata=metadata):
            return {"value": result.expose(), "version": version, "created_time": time, "custom_metadata": metadata}
        case Change() | Names() | Search():
            return vars(result)
    return {name: list(map(fields, value)) if name == "versions" else value for name, value in result._asdict().items()}


async def main() -> None:
    client = connect()
    for step in json.loads(STEPS.read_bytes()):
        try:
            result = getattr(client, step["op"])(*step["args"], **step.get("options", {}))
            print(json.dumps(fields(await result if isawaitable(result) else result), default=str))
        except BaokitError as error:
            print(json.dumps({"code": error.code}))


asyncio.run(main())
