"""Runs the shared vectors that send requests."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import servers
from edge_runtime import Json, Runtime, post

# Some cases wait for a deadline.
LANES = 4


def applies(case: Json, runtime: Runtime) -> bool:
    if "steps" not in case or any(step["op"] == "keep" for step in case["steps"]):
        return False
    return runtime.name != "workers" or "connect_errors" not in case["needs"]


def test_shared_flows_pass(runtime: Runtime) -> None:
    with servers.listening([os.environ["EDGE_FLOW_SERVER"], "--face", runtime.name], {"VECTORS_SIZES": "none"}) as url:

        def problem(case: Json) -> str | None:
            env = post(f"{url}/cases/{case['id']}/start", {})
            verdict = post(f"{url}/cases/{case['id']}/finish", post(runtime.url, case | env))
            return None if verdict["ok"] else f"{case['name']}: {verdict['problem']}"

        cases = json.loads(servers.request(f"{url}/cases"))["cases"]
        selected = [case for case in cases if applies(case, runtime)]
        with ThreadPoolExecutor(LANES) as threads:
            problems = list(filter(None, threads.map(problem, selected)))
    print(f"{runtime.name}: {len(selected)} of {sum('steps' in case for case in cases)} cases apply")
    assert len(selected) > 0.8 * sum("steps" in case for case in cases)
    assert not problems, "\n".join(problems)
