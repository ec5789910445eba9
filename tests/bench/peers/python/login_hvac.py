"""Logs in with hvac, prints the secrets that the arguments name, and waits for the end of the input."""

import os
import sys

import hvac

client = hvac.Client(token="")
client.auth.approle.login(os.environ["OPENBAO_ROLE_ID"], os.environ["OPENBAO_SECRET_ID"])
responses = [client.secrets.kv.v2.read_secret_version(path, raise_on_deleted_version=True) for path in sys.argv[1:]]
print(*(response["data"]["data"]["token"] for response in responses))
sys.stdin.read()
