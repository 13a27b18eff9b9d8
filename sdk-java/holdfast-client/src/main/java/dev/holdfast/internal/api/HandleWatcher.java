package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import java.lang.ref.ReferenceQueue;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Finds a client's handles that have been garbage collected (HF-11.37). It polls on the client's timer while a handle
 * is open, because the thread of a {@code Cleaner} would outlive the client. Thread-safe.
 */
final class HandleWatcher {
  private static final long POLL_INTERVAL = 500_000_000L;
  private static final int MAX_PER_POLL = 100; // so that a mass of dropped handles cannot delay a renewal

  private final ClientCore core;
  private final ReferenceQueue<TrackedHandle> collected = new ReferenceQueue<>();
  private final AtomicBoolean polling = new AtomicBoolean();

  HandleWatcher(ClientCore core) {
    this.core = core;
  }

  /** Starts to watch an open handle. {@code site} has the stack trace of the acquire, or is null. */
  void watch(TrackedHandle tracked, Delivery delivery, AcquireOptions options, Throwable site) {
    tracked.handle.abandonment = new Abandonment(tracked, collected, delivery, options, site);
    core.platform.enqueueWhenCollected(tracked, tracked.handle.abandonment);
    schedule(POLL_INTERVAL);
  }

  private void schedule(long delay) {
    if (!polling.get() && polling.compareAndSet(false, true)) {
      core.timers.schedule(delay, this::poll);
    }
  }

  private void poll() {
    int found = 0;
    try {
      while (found < MAX_PER_POLL && collected.poll() instanceof Abandonment abandonment) {
        found++;
        abandonment.onCollected();
      }
    } finally {
      polling.set(false); // before the check, so that a new handle is either seen or schedules the poll itself
      if (!core.openHandles.isEmpty()) {
        schedule(found == MAX_PER_POLL ? 0 : POLL_INTERVAL);
      }
    }
  }
}
