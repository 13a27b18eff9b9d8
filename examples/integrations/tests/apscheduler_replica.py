"""Runs the APScheduler example, and makes its job due for each line of input instead of every hour."""

import sys
import threading
from datetime import UTC, datetime

from apscheduler.events import EVENT_JOB_ERROR, EVENT_JOB_EXECUTED, EVENT_SCHEDULER_STARTED
from jobs import scheduler


def tick_on_input():
    print("ready", flush=True)
    for _ in sys.stdin:
        scheduler.modify_job("report", next_run_time=datetime.now(UTC))


def report_result(event):
    if event.exception:
        print(f"failed: {event.exception}")
    print("tick ended", flush=True)


scheduler.reschedule_job("report", trigger="cron", year=9999)
scheduler.add_listener(report_result, EVENT_JOB_EXECUTED | EVENT_JOB_ERROR)
scheduler.add_listener(lambda _: threading.Thread(target=tick_on_input).start(), EVENT_SCHEDULER_STARTED)
scheduler.start()
