package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Lockable;
import dev.holdfast.internal.common.Log;
import java.lang.ref.PhantomReference;
import java.lang.ref.ReferenceQueue;
import java.util.stream.Stream;

/**
 * Ends a lock whose handle the program has dropped (HF-11.37). Work may still be running under it, so the lock lasts
 * for half a session TTL, or for longer if {@code remaining} has promised that, and then for its lock delay.
 *
 * <p>This object must not refer to the {@link TrackedHandle}, or to options that may contain another.
 */
final class Abandonment extends PhantomReference<TrackedHandle> {
  private final HandleImpl handle;
  private final Delivery delivery;
  private final Throwable site;
  private final long lockDelay;
  private final boolean leased;

  /** Creates the record of a handle. {@code site} has the stack trace of the acquire, or is null after a hit. */
  Abandonment(TrackedHandle tracked, ReferenceQueue<TrackedHandle> queue, Delivery delivery, AcquireOptions options,
      Throwable site) {
    super(tracked, queue);
    handle = tracked.handle;
    this.delivery = delivery;
    this.site = site;
    lockDelay = Await.saturatedNanos(options.lockDelay());
    leased = options.lease().isPresent();
  }

  void onCollected() {
    if (handle.isReleased() || handle.observed || !handle.isHeld()) {
      return;
    }
    String fate;
    if (delivery.revoke()) {
      handle.startRelease(true);
      fate = "now, because nothing has read its future";
    } else if (leased) {
      handle.markUnreachable();
      fate = "when its lease ends";
    } else {
      ClientCore core = handle.owner().core;
      long now = core.config.clock.now();
      long delay = Math.max(now + core.config.ttl.toNanos() / 2, handle.promisedUntil) - now + lockDelay;
      handle.markUnreachable();
      core.timers.schedule(delay, () -> handle.startRelease(false));
      fate = "in " + Math.round(delay / 1e9) + " s";
    }
    Log.async(System.Logger.Level.WARNING, "the handle of " + handle.hold.name + ", acquired at " + caller()
        + ", was garbage collected while it was open; the lock is released " + fate + " (hint: use "
        + "try-with-resources or withLockAsync, and keep the handle of a lock that must stay held)", site);
  }

  private String caller() {
    if (site == null) {
      return "an unknown place (from the cache)";
    }
    return Stream.of(site.getStackTrace())
        .filter(frame -> !frame.getClassName().startsWith("dev.holdfast.internal.")
            && !frame.getClassName().equals(Lockable.class.getName()))
        .findFirst().map(StackTraceElement::toString).orElse("an unknown place");
  }
}
