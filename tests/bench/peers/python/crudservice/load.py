"""Issues RS256 access tokens, and sends requests with them. The argument is the port on which it serves its key.

Each input line has an application's URL, an operation, a folder of secrets, their number, and the requests in flight.
The reply is the number of responses that were correct.
"""

import asyncio
import sys
import time
from collections.abc import Iterator
from itertools import count

import jwt
from aiohttp import ClientSession, TCPConnector, web
from cryptography.hazmat.primitives.asymmetric import rsa

PORT = int(sys.argv[1])
KEY = rsa.generate_private_key(public_exponent=65537, key_size=2048)
NUMBERS = count()


def authorization(scope: str, key: rsa.RSAPrivateKey = KEY) -> dict[str, str]:
    now = int(time.time())
    claims = {"iss": f"http://127.0.0.1:{PORT}", "sub": "billing", "aud": "crud.secrets", "iat": now, "exp": now + 3600}
    token = jwt.encode(claims | {"scope": scope}, jwt.Key.load(key, "RS256"), algorithm="RS256", headers={"kid": "1"})
    return {"Authorization": f"Bearer {token}"}


VALID = authorization("secrets.read secrets.rotate")
# By the status that each must get.
INVALID = {401: authorization("secrets.read", rsa.generate_private_key(65537, 2048)), 403: authorization("other")}


def uri(path: str) -> str:
    return f"openbao+kv2://secret/{path}#token"


async def read(session: ClientSession, url: str, path: str) -> bool:
    async with session.get(f"{url}/value", params={"uri": uri(path)}, headers=VALID) as response:
        return bool(response.ok and (await response.json())["value"] == path)


async def rotate(session: ClientSession, url: str, path: str) -> bool:
    body = {"uri": uri(path), "value": f"value-{next(NUMBERS)}"}
    async with session.post(f"{url}/rotate", json=body, headers=VALID) as response:
        return bool(response.ok and (await response.json())["new_version"] > 1)


async def deny(session: ClientSession, url: str, path: str) -> bool:
    """Returns `True` if the application checks the token's signature and its scope."""
    for status, headers in INVALID.items():
        async with session.get(f"{url}/value", params={"uri": uri(path)}, headers=headers) as response:
            if response.status != status:
                return False
    return True


OPERATIONS = {"read": read, "rotate": rotate, "deny": deny}


async def lane(session: ClientSession, url: str, operation: str, paths: Iterator[str]) -> int:
    return sum([await OPERATIONS[operation](session, f"{url}/api/secrets", path) for path in paths])


async def key_set(_: web.Request) -> web.Response:
    key = jwt.algorithms.RSAAlgorithm.to_jwk(KEY.public_key(), as_dict=True)
    return web.json_response({"keys": [key | {"kid": "1"}]})


async def main() -> None:
    issuer = web.Application()
    issuer.router.add_get("/jwks", key_set)
    runner = web.AppRunner(issuer)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", PORT).start()
    async with ClientSession(connector=TCPConnector(limit=0, keepalive_timeout=600)) as session:
        while line := await asyncio.to_thread(sys.stdin.readline):
            url, operation, folder, secrets, lanes = line.split("\t")
            paths = (f"{folder}/{number}" for number in range(int(secrets)))
            print(sum(await asyncio.gather(*(lane(session, url, operation, paths) for _ in range(int(lanes))))))


asyncio.run(main())
