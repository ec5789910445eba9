"""Runs the guide's rotation every second until its parent exits. Prints `PID EVENT` after each step, and for each result."""

import os
import sys
import time
from datetime import timedelta

from rotate_db import AlternatingUsers
from rotation_setup import URI

from baokit import BaokitError, Client, Secret, SecretValue

# The time that the parent has to kill this job or the leader after a step.
PAUSE = 1


class AnnouncedSteps(AlternatingUsers):
    def create(self, old: Secret | None, generated: SecretValue) -> dict[str, str]:
        announce("create")
        return super().create(old, generated)

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        super().apply(old, new)
        announce("apply")

    def test(self, new: SecretValue) -> None:
        super().test(new)
        announce("test")


def announce(event: str) -> None:
    os.write(sys.stdout.fileno(), f"{os.getpid()} {event}\n".encode())
    time.sleep(PAUSE)


def main(period: timedelta) -> None:
    parent = os.getppid()
    # An election can outlast this deadline, so some calls fail halfway.
    with Client.from_env(timeout=15) as client:
        while os.getppid() == parent:
            try:
                done = client.rotate_applied(URI, client.rotation(if_older_than=period), AnnouncedSteps())
                announce("not-due" if done.old_version == done.new_version else "published")
            except BaokitError as error:
                print(error, file=sys.stderr)
                announce(error.code)


if __name__ == "__main__":
    main(timedelta(seconds=float(sys.argv[1])))
