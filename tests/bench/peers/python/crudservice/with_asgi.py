"""baokit's ASGI application does everything."""

from fastapi import FastAPI

from baokit.asgi import SecretsApi

app = FastAPI()
SecretsApi.from_env().add_to(app)
