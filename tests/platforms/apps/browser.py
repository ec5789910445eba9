"""Confirms a device sign-in as a user would in a browser. The argument is the address that the app shows."""

from __future__ import annotations

import re
import sys
import urllib.request
from urllib.parse import urlencode, urljoin

# Forward the code, confirm it, log in, consent, and the final page.
PAGES = 5


def confirm(address: str) -> None:
    """Submits the first form of each page, until the provider reports success."""
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())
    form = None
    for _ in range(PAGES):
        with browser.open(address, form, timeout=60) as response:
            page = response.read().decode()
        if "Sign-in Success" in page:
            return
        fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))
        if 'name="login"' in page:
            fields |= {"login": "ada", "password": "any"}
        address, form = urljoin(response.url, re.findall(r'action="([^"]+)"', page)[0]), urlencode(fields).encode()
    sys.exit(f"the sign-in did not finish; the last page was:\n{page}")


if __name__ == "__main__":
    confirm(sys.argv[1])
