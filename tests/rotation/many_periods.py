"""Eight jobs rotate alternating PostgreSQL users on a real cluster, while jobs and leaders are killed."""

import itertools
import os
import random
import select
import subprocess
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import datetime
from pathlib import Path

from openbao_server import OpenBao, start_cluster
from postgres_server import start_postgres
from rotation_setup import EXAMPLE, URI, can_log_in, create_roles, store_first_login, token_environment

from baokit import Client

JOBS = 8
PERIODS = 20
# A replaced password works for one more period, and `keep` polls every 30 seconds.
PERIOD = 45
# A killed job's lease delays its rotation by about one period, so there are fewer rotations than periods.
MIN_ROTATIONS = 7
RANDOM_KILL_INTERVAL = 15
# Each rotation gets the next of these: a step, and what is killed after it.
FAULTS = list(itertools.product(("apply", "test", "create"), ("job", "leader")))


class Jobs:
    """Processes that write their events to one pipe."""

    def __init__(self, env: dict[str, str]) -> None:
        self._env = os.environ | env
        read_end, self._write_end = os.pipe()
        self._events = os.fdopen(read_end, "rb", buffering=0)
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        for _ in range(JOBS):
            self._start()

    def next_event(self) -> tuple[int, str]:
        if any(job.poll() is not None for job in self.running.values()):
            raise SystemExit("a job exited by itself")
        if not select.select([self._events], [], [], 120)[0]:
            raise SystemExit("all jobs hang")
        pid, event = self._events.readline().decode().split()
        return int(pid), event

    def replace(self, pid: int) -> None:
        self._kill(pid)
        self._start()

    def close(self) -> None:
        for pid in list(self.running):
            self._kill(pid)

    def _start(self) -> None:
        command = [sys.executable, "-B", str(Path(__file__).with_name("scheduled_job.py")), str(PERIOD)]
        job = subprocess.Popen(command, env=self._env, stdout=self._write_end)
        self.running[job.pid] = job

    def _kill(self, pid: int) -> None:
        with self.running.pop(pid) as job:
            job.kill()


def main() -> None:
    with start_postgres() as postgres, start_cluster() as openbao, ThreadPoolExecutor() as threads:
        os.environ.update(create_roles(postgres))
        openbao.request("POST", "secret/metadata/app/db", max_versions=1000)
        store_first_login(openbao)
        stop = threading.Event()
        reader = token_environment(openbao, 'path "secret/data/app/db" { capabilities = ["read"] }')
        consumer = threads.submit(consume, reader, stop)
        try:
            with closing(Jobs(token_environment(openbao, (EXAMPLE / "policy.hcl").read_text()))) as jobs:
                events = inject_faults(openbao, jobs)
        finally:
            stop.set()
        print(dict(events))
        check(rotation_times(openbao), consumer.result(), events)


def consume(env: dict[str, str], stop: threading.Event) -> list[bool]:
    """Logs in with the kept secret, without retrying or refreshing. Returns whether each login succeeded."""
    logins = []
    with Client.from_env(env) as client, client.keep(URI) as kept:
        while not stop.wait(0.2):
            logins.append(can_log_in(kept.current().value.expose()))
            if not logins[-1]:
                print(f"{time.strftime('%X')} a login failed", flush=True)
    return logins


def inject_faults(openbao: OpenBao, jobs: Jobs) -> Counter[str]:
    """Runs for all periods, and counts the kills and the jobs' events."""
    events: Counter[str] = Counter()
    faults = itertools.cycle(FAULTS)
    fault: tuple[str, str] | None = next(faults)
    started = last_random_kill = time.monotonic()
    while time.monotonic() < started + PERIODS * PERIOD:
        pid, event = jobs.next_event()
        events[event] += 1
        if event != "not-due":
            print(f"{time.strftime('%X')} job {pid}: {event}", flush=True)
        if event == "published":
            fault = fault or next(faults)
        elif fault == (event, "job") and pid in jobs.running:
            jobs.replace(pid)
            events["jobs killed in a step"] += 1
            fault = None
        elif fault == (event, "leader"):
            openbao.kill_leader()
            openbao.repair()
            events["leaders killed"] += 1
            fault = None
        if time.monotonic() > last_random_kill + RANDOM_KILL_INTERVAL:
            jobs.replace(random.choice(list(jobs.running)))
            events["jobs killed at random"] += 1
            last_random_kill = time.monotonic()
    return events


def rotation_times(openbao: OpenBao) -> list[float]:
    """Returns the server's time of each version after the first."""
    versions = openbao.request("GET", "secret/metadata/app/db")["versions"].values()
    return sorted(datetime.fromisoformat(version["created_time"]).timestamp() for version in versions)[1:]


def check(times: list[float], logins: list[bool], events: Counter[str]) -> None:
    gaps = [later - earlier for earlier, later in itertools.pairwise(times)]
    print(f"{len(times)} rotations in {PERIODS} periods of {PERIOD} s, with gaps of {[round(gap, 1) for gap in gaps]} s")
    print(f"{logins.count(False)} of {len(logins)} logins failed")
    if len(times) < MIN_ROTATIONS or not events["leaders killed"] or not events["jobs killed in a step"]:
        raise SystemExit("there were too few rotations or kills")
    if min(gaps) < 0.99 * PERIOD:
        raise SystemExit("two rotations were closer than 99 % of the period")
    if not logins or not all(logins):
        raise SystemExit("the consumer couldn't always log in")
    print("rotation-long: ok")


if __name__ == "__main__":
    main()
