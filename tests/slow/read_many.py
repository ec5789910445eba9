"""For each line of input, reads the URIs that the arguments name with `read_many`, and prints their values in one line."""

import sys

from baokit import Client, Secret

client = Client.from_env()
for _ in sys.stdin:
    results = client.read_many(sys.argv[1:])
    print(*(result.expose() if isinstance(result, Secret) else repr(result) for result in results), flush=True)
