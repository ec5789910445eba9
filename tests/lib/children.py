"""Child processes that always end: each has a time limit, and a process group of its own that is
killed with everything in it when the time is up, when we are interrupted, and when it is done."""

import os
import re
import resource
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class CannotRun(Exception):
    """Something is missing. The text says what, and what to do."""


# Held while writing to the terminal, and while a question waits for its answer.
TERMINAL = threading.RLock()

# A command that takes longer says how long it took.
SLOW = 5
# What cargo prints when it starts or finishes a unit. Each such line restarts the time limit.
BUILD_PROGRESS = re.compile(r'(\x1b\[[0-9;]*m)* +(Compiling|Checking|Finished)\b|{"reason":"compiler-artifact"')
# Settings of the caller's own OpenBao are not for the tests.
PRIVATE = ("OPENBAO_", "BAO_", "VAULT_", "HASHICORP_", "TENANT_", "SECRET_URI_")

# macOS allows a process 256 open files by default, and some tests have more connections.
OPEN_FILES = 4096
with suppress(ValueError, OSError):
    _soft, _hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if sys.platform == "darwin" and 0 <= _soft < OPEN_FILES:
        resource.setrlimit(resource.RLIMIT_NOFILE, (OPEN_FILES, _hard))


def environment(extra=None):
    merged = {key: value for key, value in os.environ.items() if not key.startswith(PRIVATE)}
    # The children write into a pipe, so they can't see the terminal themselves.
    merged.setdefault("CARGO_TERM_COLOR", "always" if sys.stdout.isatty() else "never")
    # Most runs build everything once, and nobody looks with a debugger: a fifth of the time of each build.
    merged.setdefault("CARGO_INCREMENTAL", "0")
    merged.setdefault("CARGO_PROFILE_DEV_DEBUG", "0")
    # With a random seed, a property test could fail for a commit that has nothing to do with it.
    merged.setdefault("PROPTEST_RNG_SEED", "1")
    if sys.platform == "darwin":
        # The interpreter supplies the Python module's missing symbols. maturin tells the linker so, but cargo doesn't.
        for target in ("AARCH64", "X86_64"):
            merged.setdefault(f"CARGO_TARGET_{target}_APPLE_DARWIN_RUSTFLAGS", "-Clink-arg=-undefined -Clink-arg=dynamic_lookup")
    merged.update(extra or {})
    return merged


# The time of a processor that the commands of a thread have used.
used = threading.local()


def run(command, *, timeout, env=None, cwd=ROOT, quiet=False):
    """Runs the command without standard input. Returns (exit status, what it printed); the status
    is None where the time was up. Prints along, unless quiet."""
    command = [str(word) for word in command]
    if not quiet:
        shown = [f"{key}={shlex.quote(value)}" for key, value in (env or {}).items() if key != "PATH"]
        print("$ " + " ".join(shown + [shlex.quote(word) for word in command]), flush=True)
    began = time.monotonic()
    child = _start(command, env, cwd, subprocess.PIPE)
    late = threading.Event()

    def time_is_up():
        late.set()
        _kill(child)

    timer = threading.Timer(timeout, time_is_up)
    timer.start()
    lines = []
    try:
        for line in child.stdout:
            lines.append(line)
            if BUILD_PROGRESS.match(line):
                timer.cancel()
                timer = threading.Timer(timeout, time_is_up)
                timer.start()
            # What cargo tells programs in JSON is for them.
            if not quiet and not line.startswith('{"reason":'):
                print(line, end="", flush=True)
        status, busy = _wait(child)
    finally:
        timer.cancel()
        _kill(child)
    used.seconds = getattr(used, "seconds", 0) + busy
    took = time.monotonic() - began
    if took > SLOW and not quiet:
        print(f"took {took:.0f} s, and {busy:.0f} s of a processor", flush=True)
    if late.is_set():
        print(f"stopped after {timeout} s: it took too long", flush=True)
        status = None
    return status, "".join(lines)


def output(command, **options):
    """What a command prints. It must succeed."""
    status, text = run(command, timeout=300, quiet=True, **options)
    if status != 0:
        raise CannotRun(f"{shlex.join(map(str, command))} failed: {text.strip()}")
    return text


def _wait(child):
    """Its exit status, and how many seconds of a processor it and its own children used."""
    try:
        _, status, used = os.wait4(child.pid, 0)
    except ChildProcessError:
        # Whoever killed it has waited for it too.
        return child.wait(), 0
    child.returncode = os.waitstatus_to_exitcode(status)
    return child.returncode, used.ru_utime + used.ru_stime


@contextmanager
def server(command, *, env=None):
    """Keeps the command running, and yields (process, its log file)."""
    with tempfile.NamedTemporaryFile(mode="w+", suffix=".log") as log:
        child = _start([str(word) for word in command], env, ROOT, log)
        try:
            yield child, Path(log.name)
        finally:
            _kill(child)


# Those that were not ended yet.
_children = set()
_interrupted = threading.Event()


def end_all():
    """For whoever runs children in threads of its own, and is interrupted: only the main thread hears of it."""
    _interrupted.set()
    for child in list(_children):
        _kill(child)


def _start(command, env, cwd, output):
    if _interrupted.is_set():
        raise CannotRun("interrupted")
    try:
        child = subprocess.Popen(
            command,
            cwd=cwd,
            env=environment(env),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            start_new_session=True,
        )
    except OSError as error:
        raise CannotRun(f"{command[0]} can't be started: {error.strerror}") from error
    _children.add(child)
    # Linux may weigh whole sessions, and this is one of its own: it gets the priority of who started it.
    with suppress(OSError):
        Path(f"/proc/{child.pid}/autogroup").write_text(str(os.nice(0)))
    return child


def _kill(child):
    try:
        os.killpg(child.pid, signal.SIGKILL)
    except (ProcessLookupError, PermissionError):
        pass  # Nobody of the group is left; some systems answer with a permission error for that.
    if child.poll() is None:
        child.wait()
    _children.discard(child)
