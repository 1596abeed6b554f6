"""The job of every worker in Python; see README.md."""
import os
import signal
import time
from pathlib import Path

URLS = os.environ["BROKER_URLS"].split(";")
PREFETCH = int(os.environ["PREFETCH"])
QUEUE_ARGUMENTS = {"x-queue-type": "quorum"}


def log(line):
    with open("events", "a") as events:
        events.write(line + "\n")


def run(name):
    first = f"started {name}\n" not in Path("events").read_text()
    log(f"started {name}")
    if name == "poison":
        os.kill(os.getpid(), signal.SIGKILL)
    waits = name.startswith("held") or (name == "stuck" and first)
    while waits and os.path.exists("hold"):
        time.sleep(0.02)
    log(f"finished {name}")
