"""Measures one group: its clients take turns in many short rounds."""

import time
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import dataclass, field
from statistics import median
from typing import NamedTuple

from children import CannotRun

from .groups import Group, Setup, Stub, is_baokit
from .processes import Process, started
from .workloads import CACHED, LARGE, LIST, MANY, ONE, QUEUED, START, Workload

ROUNDS = 24
# A workload whose turns take too long skips rounds, but not every third.
ALWAYS = 3


class Sample(NamedTuple):
    """The cost of one operation."""

    seconds: float
    cpu_seconds: float
    requests: float
    connections: float


@dataclass
class Measurements:
    # By workload, client and round.
    samples: dict[Workload, dict[str, dict[int, Sample]]] = field(default_factory=dict)
    # baokit's memory for ten times the workload's size, divided by that for its size.
    memory: dict[Workload, float] = field(default_factory=dict)


class Runner:
    """Runs single turns, and checks that the clients did the work."""

    def __init__(self, stub: Stub, setup: Setup, driver: Process, turn_seconds: float = 0) -> None:
        self.stub, self.setup, self.driver, self.turn_seconds = stub, setup, driver, turn_seconds
        self.repeats: dict[tuple[Workload, str], int] = defaultdict(lambda: 1)

    def calibrate(self, workload: Workload, client: str) -> None:
        """Runs a turn, and sizes the next one to take `turn_seconds`."""
        repeats = round(self.turn_seconds / (self.turn(workload, client).cpu_seconds * workload.lanes))
        # With one operation per lane, they would never be in flight together for long.
        self.repeats[workload, client] = 1 if workload == START else max(repeats, min(workload.lanes, 2))

    def turn(self, workload: Workload, client: str) -> Sample:
        if workload == START:
            return self._start(client)
        # The peers have no batch call, and read the secrets as best they can.
        operation = "read" if workload == MANY and not is_baokit(client) else workload.operation
        repeats, measured = self.repeats[workload, client], self.setup.servers.get(client, self.driver)
        count = workload.lanes * repeats

        (requests, connections), cpu = self.stub.process.request(), measured.cpu_time()
        seconds, total = self.driver.request(client, operation, workload.size, workload.lanes, repeats)
        # A running thread's CPU clock advances only at a scheduler tick, so a shorter turn can read zero.
        cpu, after = (measured.cpu_time() - cpu) or seconds, self.stub.process.request()
        requests, connections = after[0] - requests, after[1] - connections

        # Pages and retries add requests, and only the cache saves any. A first read takes up to three.
        is_plausible = requests <= 3 if workload == CACHED else requests >= count
        if total != count * (1 if operation == "write" else workload.size) or not is_plausible:
            raise CannotRun(f"{client}, {workload.title}: {count} operations sent {requests:.0f} requests, with sum {total:.0f}")
        return Sample((cpu if self.setup.servers else seconds) / count, cpu / count, requests / count, connections / count)

    def _start(self, client: str) -> Sample:
        before, began = self.stub.process.request(), time.perf_counter()
        with started(self.setup.starts[client]) as process:
            token, seconds, cpu = process.reply(), time.perf_counter() - began, process.cpu_time()
        if token != f"{START.size}/0".ljust(START.size, "x"):
            raise CannotRun(f"{client}, {START.title}: wrong value")
        after = self.stub.process.request()
        return Sample(seconds, cpu, requests=after[0] - before[0], connections=after[1] - before[1])


def measure(group: Group, stub: Stub, *, is_smoke_test: bool) -> Measurements:
    turns = {workload: group.runners(workload) for workload in group.workloads}
    with ExitStack() as stack:
        setup = group.setup(stub, stack)
        runner = Runner(stub, setup, stack.enter_context(started(setup.driver, setup.driver_core)), group.turn)
        _warm_up(runner, turns, 0 if is_smoke_test else group.warm_up)
        samples = _rounds(runner, turns, 2 if is_smoke_test else ROUNDS)
    return Measurements(samples, {it: _memory(stub, setup, it) for it in (LARGE, LIST) if it in turns})


def _warm_up(runner: Runner, turns: dict[Workload, list[str]], seconds: float) -> None:
    """Opens the connections, then repeats the turns until JIT compilers have had `seconds` to settle."""
    cells = [(workload, client) for workload, clients in turns.items() for client in clients]
    for workload, client in cells:
        runner.calibrate(workload, client)
    short = [(workload, client) for workload, client in cells if workload not in (START, QUEUED)]
    # The JVM needs about 25,000 calls per client, which only the cheapest workload reaches in time.
    for stage in ([cell for cell in short if cell[0] == short[0][0]], short):
        end, passes = time.monotonic() + seconds / 2, 0
        while stage and seconds and (passes < 3 or time.monotonic() < end):
            for cell in stage:
                runner.calibrate(*cell)
            passes += 1


def _rounds(runner: Runner, turns: dict[Workload, list[str]], rounds: int) -> dict[Workload, dict[str, dict[int, Sample]]]:
    samples: dict[Workload, dict[str, dict[int, Sample]]] = {it: {client: {} for client in turns[it]} for it in turns}
    spent = dict.fromkeys(turns, 0.0)
    for number in range(rounds):
        for workload, clients in turns.items():
            if number % ALWAYS and spent[workload] > 1.5 * runner.turn_seconds * len(clients) * number:
                continue
            first = len(samples[workload][clients[0]]) % len(clients)
            for client in clients[first:] + clients[:first]:
                sample = samples[workload][client][number] = runner.turn(workload, client)
                spent[workload] += sample.cpu_seconds * workload.lanes * runner.repeats[workload, client]
    return samples


def _memory(stub: Stub, setup: Setup, workload: Workload) -> float:
    """Compares upwards, because the memory for a tenth of the size would vanish in the runtime's own."""

    def growth(size: int) -> int:
        with started(setup.driver) as driver:
            runner = Runner(stub, setup, driver)
            runner.turn(workload._replace(size=ONE.size), "baokit")
            before = driver.peak_memory()
            runner.turn(workload._replace(size=size), "baokit")
            return driver.peak_memory() - before

    return median(growth(10 * workload.size) / max(growth(workload.size), 1) for _ in range(3))
