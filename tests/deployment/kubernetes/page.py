"""Turns docs/kubernetes.md into a script."""

import re
import shlex

import issuer
import pages
from children import ROOT

PAGE = ROOT / "docs" / "kubernetes.md"
BEFORE = {
    # Edit the lines that end in "# change".
    "Namespaces": f"""
        sed -i 's/tag: 2.7.2/tag: 2.6.2/' openbao-values.yaml
        sed -i 's,https://issuer.internal,{issuer.URL},' kubernetes.yaml crudservice.yaml
    """,
    # Promote a new node to a voter sooner.
    "Engines, policy and logins": "bao operator raft autopilot set-config -server-stabilization-time=2s",
    # The upgrade's restarts would load the certificate too, so check it now.
    "Replace a pod": """
        until openssl s_client -connect 127.0.0.1:8200 < /dev/null 2> /dev/null | openssl x509 | cmp - tls.crt; do sleep 1; done
    """,
    "Upgrade": "sed -i 's/tag: 2.6.2/tag: 2.7.2/' openbao-values.yaml",
}


def script(chart: str) -> str:
    """Returns the page's shell blocks, each preceded by an `echo` of its section's name."""
    text = PAGE.read_text()
    parts = ["set -euo pipefail"]
    for found in pages.BLOCK.finditer(text):
        if found[3] == "sh" and found[1] != "not run:":
            section = pages.HEADING.findall(pages.BLOCK.sub("", text[: found.start()]))[-1]
            parts += [f'echo; echo "== {section}, after $SECONDS s"', BEFORE.get(section, ""), found[4]]
    return re.sub(r"^chart=.*$", lambda _: f"chart={shlex.quote(chart)}", "\n".join(parts), flags=re.MULTILINE)
