"""A Celery task that runs once, however often it is sent. See docs/guides/integrations.md."""

import os

from celery import Celery

import holdfast
from holdfast.integrations.celery import current_handle, singleton

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")
REDIS_URL = os.environ.get("REDIS_URL", "redis://127.0.0.1:6379")

app = Celery("tasks", broker=REDIS_URL, backend=REDIS_URL)
client = holdfast.Client(ENDPOINTS)


@app.task
@singleton(client, "reports/{day}", min_hold=300)
def report(day: str) -> str:
    current_handle().check()  # raises LostError if the lock is lost
    return f"report of {day}"


if __name__ == "__main__":
    for day in ("monday", "monday", "tuesday"):
        print(report.delay(day).get(timeout=120) or "skipped")
