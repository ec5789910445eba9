"""The `baokit` command, as a console script and as `python -m baokit`."""

import signal
import sys

from ._baokit import _command


def script() -> int:
    """Runs the command in this process, which `baokit run` may replace."""
    # Undo Python's signal settings. Its SIGINT handler can't interrupt Rust code, and children inherit ignored signals.
    # SIGPIPE stays ignored, as in any Rust binary: Rust restores it in children.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    if sys.platform != "win32":
        signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
    return _command(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(script())
