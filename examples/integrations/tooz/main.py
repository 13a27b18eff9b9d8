"""Uses Holdfast through tooz. See docs/guides/integrations.md."""

import os

from tooz import coordination

URL = os.environ.get("TOOZ_URL", "holdfast://127.0.0.1:7480")

coordinator = coordination.get_coordinator(URL, b"host-1")
coordinator.start()
with coordinator.get_lock(b"volume-7"):
    print("acquired volume-7")
    print("second acquire:", coordinator.get_lock(b"volume-7").acquire(blocking=False))
coordinator.stop()
