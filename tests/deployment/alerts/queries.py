"""Checks the queries in examples/deploy/alerts.yaml and dashboard.json: their syntax, and that their metrics exist.

python queries.py FILE, where FILE has OpenBao's metrics in the Prometheus text format. The metrics of the Secrets API and of
the client are read from their documentation, which is generated from the code.
"""

import json
import re
import sys
from pathlib import Path

import promql_parser
import yaml

ROOT = Path(__file__).resolve().parents[3]
DEPLOY = ROOT / "examples" / "deploy"


def queries() -> dict[str, str]:
    """Returns the queries, keyed by the name of their alert or panel."""
    groups = yaml.safe_load((DEPLOY / "alerts.yaml").read_text())["groups"]
    found = {rule["alert"]: rule["expr"] for group in groups for rule in group["rules"]}
    for panel in json.loads((DEPLOY / "dashboard.json").read_text())["panels"]:
        for target in panel.get("targets", []):
            # Grafana substitutes this variable.
            found[f"{panel['title']} {target['refId']}"] = target["expr"].replace("$__rate_interval", "5m")
    return found


def metrics(openbao: str) -> set[str]:
    """Returns the metric names of OpenBao and the Secrets API, plus Prometheus's own `up`."""
    kinds = re.findall(r"^# TYPE (\w+) (\w+)$", openbao, re.MULTILINE)
    service = (ROOT / "docs" / "secrets-api.md").read_text()
    kinds += re.findall(r"^\| `(\w+)` \| (counter|histogram) \|", service, re.MULTILINE)
    client = (ROOT / "docs" / "guide" / "telemetry.md").read_text()
    kinds += re.findall(r"\| `(baokit_\w+)` \| (\w+) \|", client)
    parts = {"histogram": ["_bucket", "_sum", "_count"], "summary": ["", "_sum", "_count"]}
    return {"up"} | {name + part for name, kind in kinds for part in parts.get(kind, [""])}


def names(query: str) -> set[str]:
    found = set()

    def visit(expression: object) -> None:
        if isinstance(expression, promql_parser.VectorSelector):
            found.add(str(expression.name))

    promql_parser.walk(promql_parser.parse(query), visit)
    return found


def main() -> int:
    known, failed = metrics(Path(sys.argv[1]).read_text()), 0
    for title, query in queries().items():
        try:
            missing = names(query) - known
        except ValueError as error:
            missing = {str(error)}
        if missing:
            failed += 1
            print(f"{title}: unknown metric or invalid query: {', '.join(sorted(missing))}")
    print(f"{len(queries())} queries, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
