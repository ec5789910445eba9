"""Confirms a device sign-in as a user would in a browser. Arguments: the address, the user, and a cookie file."""

import re
import sys
import urllib.request
from http.cookiejar import LWPCookieJar
from pathlib import Path
from urllib.parse import urlencode, urljoin

# Forward the code, confirm it, log in, log the previous user out, consent, and the final page.
PAGES = 6


def confirm(address: str, user: str, cookie_file: str) -> None:
    """Submits the first form of each page, until the provider reports success."""
    cookies = LWPCookieJar(cookie_file)
    if Path(cookie_file).exists():
        cookies.load(ignore_discard=True)
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(cookies))
    form = None
    for _ in range(PAGES):
        with browser.open(address, form, timeout=60) as response:
            page = response.read().decode()
        if "Sign-in Success" in page:
            cookies.save(ignore_discard=True)
            return
        fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))
        if 'name="login"' in page:
            fields |= {"login": user, "password": "any"}
        address, form = urljoin(response.url, re.findall(r'action="([^"]+)"', page)[0]), urlencode(fields).encode()
    sys.exit(f"the sign-in did not finish; the last page was:\n{page}")


if __name__ == "__main__":
    confirm(*sys.argv[1:])
