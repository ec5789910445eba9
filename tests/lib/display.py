"""Shows the output of suites, which may run in several threads: in full for a log, or as progress in a terminal."""

import io
import shutil
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stdout
from typing import TextIO

from children import TERMINAL
from report import COLOUR, Part, paint

CLEAR_LINE = "\r\x1b[K"
# How often the status line is redrawn, in seconds.
REFRESH = 0.5


class Log(io.TextIOBase):
    """Prints everything. A suite beside others is printed when it finishes, so that outputs don't interleave."""

    def __init__(self, real: TextIO) -> None:
        self.real = real
        self.own = threading.local()

    @contextmanager
    def installed(self) -> Iterator[None]:
        with redirect_stdout(self):
            yield

    @contextmanager
    def suite(self, part: Part) -> Iterator[None]:
        if threading.current_thread() is threading.main_thread():
            yield
            return
        self.own.buffer = text = io.StringIO()
        try:
            yield
        finally:
            del self.own.buffer
            self.real.write(text.getvalue())
            self.real.flush()

    def write(self, text: str) -> int:
        output: TextIO = getattr(self.own, "buffer", self.real)
        return output.write(text)

    def flush(self) -> None:
        self.real.flush()

    def isatty(self) -> bool:
        return self.real.isatty()


class Progress(Log):
    """Prints a status line, one line for each finished suite, and the whole output of a suite that fails."""

    def __init__(self, real: TextIO, total: int) -> None:
        super().__init__(real)
        self.total = total
        self.finished = 0
        self.running: list[str] = []
        self.last_line = ""
        self.started = time.monotonic()

    @contextmanager
    def installed(self) -> Iterator[None]:
        stopped = threading.Event()
        ticker = threading.Thread(target=self._draw_until, args=[stopped], daemon=True)
        ticker.start()
        try:
            with super().installed():
                yield
        finally:
            stopped.set()
            ticker.join()
            self._print("")

    @contextmanager
    def suite(self, part: Part) -> Iterator[None]:
        self.own.buffer = text = io.StringIO()
        self.running.append(part.name)
        has_passed = False
        try:
            yield
            has_passed = not part.failed
        finally:
            del self.own.buffer
            self.running.remove(part.name)
            self.finished += 1
            self._print(f"{paint('ok', 32)} {part.name}: {part.line()}\n" if has_passed else text.getvalue())

    def write(self, text: str) -> int:
        if not hasattr(self.own, "buffer"):
            self._print(text)
            return len(text)
        lines = COLOUR.sub("", text).strip().splitlines()
        if lines:
            self.last_line = "".join(filter(str.isprintable, lines[-1]))
        return super().write(text)

    def _draw_until(self, stopped: threading.Event) -> None:
        while not stopped.wait(REFRESH):
            minutes, seconds = divmod(int(time.monotonic() - self.started), 60)
            status = f"[{self.finished}/{self.total} {minutes}:{seconds:02}] {', '.join(self.running)}: {self.last_line}"
            # A line that wraps couldn't be erased.
            self._print(status[: shutil.get_terminal_size().columns - 1])

    def _print(self, text: str) -> None:
        """Replaces the status line with `text`."""
        with TERMINAL:
            self.real.write(CLEAR_LINE + text)
            self.real.flush()
