"""An APScheduler job that every replica schedules and one runs. See docs/guides/coordination.md."""

import os
import signal
import sys

from apscheduler.schedulers.blocking import BlockingScheduler

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")

client = holdfast.Client(ENDPOINTS)
scheduler = BlockingScheduler(timezone="UTC")


@scheduler.scheduled_job("cron", minute=0, id="report", misfire_grace_time=60)
@client.locked("cron/report", on_busy="skip", min_hold=300)
def report() -> None:
    print("report sent", flush=True)  # The work goes here.


def stop(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # A second exit would abandon the running jobs.
    sys.exit()  # Python waits for them.


def main() -> None:
    signal.signal(signal.SIGTERM, stop)
    scheduler.start()


if __name__ == "__main__":
    main()
