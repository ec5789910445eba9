"""Parses the requests of the applications that have their own routes."""

import os
from typing import Any

import jwt
from fastapi import HTTPException, Request
from pydantic import BaseModel

KEY = jwt.PyJWKClient(os.environ["AUTH_JWKS_URL"]).get_signing_keys()[0]
ISSUER = os.environ["OIDC_ISSUER"]


class Rotation(BaseModel):
    uri: str
    value: str


def verified_claims(request: Request) -> dict[str, Any]:
    token = request.headers.get("authorization", "").removeprefix("Bearer ")
    try:
        claims: dict[str, Any] = jwt.decode(token, KEY, algorithms=["RS256"], audience="crud.secrets", issuer=ISSUER)
    except jwt.InvalidTokenError as error:
        raise HTTPException(401) from error
    return claims
