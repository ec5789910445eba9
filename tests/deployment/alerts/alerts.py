"""Tests the alert rules of docs/guide/telemetry.md and examples/deploy with `promtool test rules`."""

import json
import re
import shutil
import tempfile
import textwrap
from pathlib import Path

import alert_scrapes
import downloads
from alert_cases import DEPLOY_CASES, GUIDE_CASES, SNAPSHOT_CASES, Case
from children import ROOT, CannotRun, run
from report import Part

GUIDE = ROOT / "docs" / "guide" / "telemetry.md"
DEPLOY = ROOT / "examples" / "deploy" / "alerts.yaml"
SNAPSHOTS = DEPLOY.with_name("snapshot-alerts.yaml")


def check(part: Part) -> None:
    """Runs the cases of each rule file, and checks that each rule fires in one of them."""
    promtool = _promtool()
    files = (
        (GUIDE, guide_rules(), GUIDE_CASES),
        (DEPLOY, DEPLOY.read_text(), DEPLOY_CASES + alert_scrapes.cases()),
        (SNAPSHOTS, SNAPSHOTS.read_text(), SNAPSHOT_CASES),
    )
    for page, rules, cases in files:
        untested = set(re.findall(r"- alert: (\w+)", rules)) - {name for case in cases for name in case.fires}
        part.verdict(f"each alert of {page.name} has a case in alert_cases.py", ", ".join(sorted(untested)))
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "rules.yaml").write_text(rules)
            # JSON is YAML.
            Path(folder, "tests.yaml").write_text(json.dumps({"rule_files": ["rules.yaml"], "tests": [*map(_test, cases)]}))
            part.check(f"promtool test rules: {page.name}", [promtool, "test", "rules", "tests.yaml"], cwd=folder)


def guide_rules() -> str:
    """Returns the guide's alerts as a rule file."""
    rules = GUIDE.read_text().partition("```yaml\n")[2].partition("```")[0]
    return "groups:\n- name: guide\n  rules:\n" + textwrap.indent(rules, "  ")


def _test(case: Case) -> dict[str, object]:
    """Converts a case to promtool's format. Unlike `alert_rule_test`, the query sees every alert that has ever fired."""
    fired = f'group by (alertname) (count_over_time(ALERTS{{alertstate="firing"}}[{case.window}m]))'
    # A failure shows the query, but not the test's name.
    fired += f" # {case.name}"
    samples = [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in case.fires]
    return {
        "interval": "1m",
        "input_series": [{"series": series, "values": values} for series, values in case.series.items()],
        "promql_expr_test": [{"expr": fired, "eval_time": f"{case.minutes}m", "exp_samples": samples}],
    }


def _promtool() -> Path:
    """Returns the path of promtool. Its package is only unpacked, because installing it can start a Prometheus server."""
    if installed := shutil.which("promtool"):
        return Path(installed)
    if not shutil.which("apt-get"):
        raise CannotRun("promtool is missing: install Prometheus, then run the tests again")

    def unpack(folder: Path) -> None:
        with tempfile.TemporaryDirectory() as work:
            # With its own package lists, apt-get needs no root.
            Path(work, "lists", "partial").mkdir(parents=True)
            apt = ["apt-get", "--quiet", "-o", f"Dir::State::Lists={work}/lists", "-o", f"Dir::Cache={work}"]
            downloads.retry([*apt, "update"])
            # Debian 12 has no separate package.
            if run([*apt, "download", "promtool"], timeout=downloads.INSTALL_LIMIT, cwd=work, quiet=True)[0] != 0:
                downloads.retry([*apt, "download", "prometheus"], cwd=work)
            downloads.retry(["dpkg-deb", "--extract", *Path(work).glob("*.deb"), work])
            shutil.move(Path(work, "usr", "bin", "promtool"), folder)

    return downloads.cached("promtool", [], unpack) / "promtool"
