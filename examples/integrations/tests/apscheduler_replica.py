"""Runs the APScheduler example, and makes its job due for each line of input instead of every hour."""

import os
import threading
import time
from datetime import UTC, datetime

import jobs
from apscheduler.events import EVENT_JOB_ERROR, EVENT_JOB_EXECUTED, EVENT_SCHEDULER_STARTED
from jobs import scheduler


def outlast_close_timeout(*_args, **_kwargs):
    print("started", flush=True)
    time.sleep(11)
    print("finished", flush=True)


def tick_on_input():
    print("ready", flush=True)
    while line := os.read(0, 1024):  # A daemon thread must not hold the lock of sys.stdin at exit.
        if line.strip() == b"outlast the close timeout":
            jobs.print = outlast_close_timeout
        scheduler.modify_job("report", next_run_time=datetime.now(UTC))


def report_result(event):
    if event.exception:
        print(f"failed: {event.exception}")
    print("tick ended", flush=True)


scheduler.reschedule_job("report", trigger="cron", year=9999)
scheduler.add_listener(report_result, EVENT_JOB_EXECUTED | EVENT_JOB_ERROR)
reader = threading.Thread(target=tick_on_input, daemon=True)
scheduler.add_listener(lambda _: reader.start(), EVENT_SCHEDULER_STARTED)
jobs.main()
