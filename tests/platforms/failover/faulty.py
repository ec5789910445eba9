"""Wraps a driver and plants three bugs in it, which the checker must report. The arguments are the driver's command."""

import subprocess
import sys
import threading

DUPLICATED, LOST = "value-3", "value-5"
lock = threading.Lock()


def respond(line: str) -> None:
    with lock:
        print(line, end="", flush=True)


def forward_responses(driver: subprocess.Popen[str]) -> None:
    assert driver.stdout
    for line in driver.stdout:
        respond(line)


def main() -> None:
    with subprocess.Popen(sys.argv[1:], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:
        assert driver.stdin
        threading.Thread(target=forward_responses, args=[driver], daemon=True).start()
        for line in sys.stdin:
            number, operation, path, value = line.split()
            if (operation, value) == ("put", DUPLICATED):
                driver.stdin.write(f"again {operation} {path} {value}\n")
            if (operation, value) == ("write", LOST):
                respond(f"{number} ok 1000\n")
            elif operation == "read" and number.endswith("0"):
                respond(f"{number} error SECRET_NOT_FOUND like a lagging standby\n")
            else:
                print(line, end="", file=driver.stdin, flush=True)


if __name__ == "__main__":
    main()
