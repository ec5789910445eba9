"""Logs in with baokit, prints the secrets that the arguments name, and waits for the end of the input."""

import sys

from baokit import Client, Secret

client = Client.from_env()
results = client.read_many([f"openbao+kv2://secret/{path}#token" for path in sys.argv[1:]])
print(*(result.expose() if isinstance(result, Secret) else result for result in results))
sys.stdin.read()
