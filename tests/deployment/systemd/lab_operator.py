"""The operator's shell, in which the blocks of docs/production.md run."""

import subprocess

import pages
from children import ROOT
from lab_hosts import Host

PRODUCTION = "docs/production.md"
# Each script gets a new shell, so the functions, variables and folder of the previous one are passed on in a file.
_RESTORE = "PATH=/share/operator:$PATH; cd /share; [ ! -f ~/shell ] || . ~/shell"
_SAVE = '{ declare -f; export -p | grep " BAO_" || true; echo "cd $PWD; umask $(umask)"; } > ~/shell'


def block(page: str, fragment: str) -> str:
    """Returns the only code block of `page` that contains `fragment`."""
    found: list[str] = [code for _, _, _, code in pages.BLOCK.findall((ROOT / page).read_text()) if fragment in code]
    if len(found) != 1:
        raise LookupError(f"{page} has {len(found)} blocks with {fragment!r}")
    return found[0]


class Operator:
    def __init__(self, host: Host) -> None:
        self.host = host

    def run(self, script: str) -> str:
        """Runs commands that must all succeed, and returns their standard output."""
        return self.host.run(f"{_RESTORE}\n{script}\n{_SAVE}")

    def follow(self, *fragments: str) -> None:
        """Runs the page's block with each fragment."""
        for fragment in fragments:
            self.run(block(PRODUCTION, fragment))

    def paste(self, script: str) -> subprocess.CompletedProcess[str]:
        """Runs commands as an interactive shell does, which continues after a failure."""
        return self.host.attempt(f"{_RESTORE}\n{script}")

    def seal_status(self, node: int, field: str) -> str:
        return self.run(f"bao read -address=https://openbao-{node}.internal:8200 -field={field} sys/seal-status")
