package dev.holdfast.internal.cache;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Session;

/**
 * A grant that was requested with the cached option. It alternates between being in use and being idle until it is
 * retired (HF-32.10). A grant that the server did not mark is retired from the start. Guarded by the session lock.
 */
public final class CachedGrant implements Hold.Observer {
  private static final long MAX_REUSE = 1_000_000_000L;
  private static final long CONFIRM_DELAY = 10_000_000L; // most uses end sooner, which saves the renewal

  private final LockCache cache;
  private final CacheEntry entry;
  private final Hold hold;
  private final long reuseUntil;
  private boolean retired;
  private boolean confirming; // the timer counts down to the confirmation
  private Cancellable timer = Cancellable.NOOP;

  CachedGrant(LockCache cache, CacheEntry entry, Hold hold) {
    this.cache = cache;
    this.entry = entry;
    this.hold = hold;
    reuseUntil = hold.requestedAt + MAX_REUSE;
    retired = !hold.cached;
  }

  /** Takes over a new hold, and catches up with what has happened to it since its response. */
  void start() {
    hold.observer = this;
    if (hold.lost != null) {
      onLost();
    } else if (hold.cached) {
      checkDeadline();
      if (hold.recalled) {
        onRecall();
      }
    } else if (!hold.queued) {
      cache.coolingOff.start(entry.key, cache.clock.now());
    }
  }

  boolean isReusable(long now) {
    return !retired && !cache.closed && now < reuseUntil && hold.isSafe(now);
  }

  public boolean isRetired() {
    return retired;
  }

  Hold startUse() {
    cache.idle.remove(this);
    entry.idle.removeLastOccurrence(this);
    hold.handleCount = 1;
    return hold;
  }

  /** Adds an inner use if the acquire has the grant's exclusive key and enters all its uses (HF-32.14). */
  public boolean tryEnter(CacheKey key, int enteredUses) {
    if (enteredUses != hold.handleCount || !entry.exclusive || !key.equals(entry.key)
        || !isReusable(cache.clock.now())) {
      return false;
    }
    hold.handleCount++;
    return true;
  }

  /** Ends a use. Returns the release that the caller must submit, or null if none is due. */
  public Op endUse() {
    if (hold.handleCount == 1 && !retired && !cache.closed) {
      hold.handleCount = 0;
      entry.idle.addLast(this);
      cache.idle.addLast(this);
      entry.offer();
      cache.evict();
      return null;
    }
    Op release = hold.releaseHandle();
    if (release != null && hold.handleCount == 0) {
      timer.cancel();
      // An acquire that overtook the release would recall this grant, and start a cooling-off period.
      release.done.thenRun(() -> cache.locked(() -> entry.onEnded(sessionError())));
    }
    return release;
  }

  /** Prevents further reuse, and releases the grant if it is idle. */
  public void retire() {
    retired = true;
    if (hold.isIdle()) {
      startUse();
      hold.session.batcher.submit(endUse());
    }
  }

  private void checkDeadline() {
    long rest = reuseUntil - cache.clock.now();
    if (rest <= 0) {
      retireAndConfirm();
    } else if (!confirming && hold.isOpen()) {
      timer = cache.schedule(rest, this::checkDeadline);
    }
  }

  private void retireAndConfirm() {
    retire();
    if (!confirming && hold.isOpen()) {
      confirming = true;
      timer.cancel();
      timer = cache.schedule(CONFIRM_DELAY, hold::confirm);
    }
  }

  @Override
  public void onRecall() {
    cache.coolingOff.start(entry.key, cache.clock.now());
    if (!hold.confirmed) {
      cache.lock.afterUnlock(cache.onRecall);
    }
    retireAndConfirm();
  }

  @Override
  public boolean onLost() {
    retired = true;
    timer.cancel();
    cache.idle.remove(this);
    entry.idle.remove(this);
    entry.onEnded(sessionError());
    return hold.handleCount > 0;
  }

  /** Returns the error that local waiters must fail with, or null. */
  private HoldfastException sessionError() {
    Session session = hold.session;
    return session.expiredIdle ? null : session.ended; // HF-11.40
  }
}
