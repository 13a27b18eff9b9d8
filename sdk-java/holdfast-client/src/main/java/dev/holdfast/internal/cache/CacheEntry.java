package dev.holdfast.internal.cache;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.EndReason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.session.Hold;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.SequencedSet;

/**
 * The idle grants and the local queue of one key (HF-32.12). Only an exclusive key has waiters, and it has at most one
 * grant. Guarded by the session lock.
 *
 * <p>Waking a thread takes as long as dozens of hits, and a grant that was passed to it would go unused meanwhile. A
 * release therefore leaves the grant idle and wakes the first waiter, and running threads may keep using it. They stop
 * passing that waiter when it is awake, or 1 ms after it became the first.
 */
final class CacheEntry {
  private static final long MAX_LOCAL_WAIT = 1_000_000_000L;
  private static final long MAX_PASSING = 1_000_000L;
  private static final long MIN_TIMER_DELAY = 1_000_000L; // bounds the rate at which the queue is scanned

  final CacheKey key;
  final boolean exclusive;
  final Deque<CachedGrant> idle = new ArrayDeque<>(1);
  private final LockCache cache;
  private final SequencedSet<CacheRequest> waiters = new LinkedHashSet<>();
  /** Pending acquires that were sent with the option, and their grants until those have ended at the server. */
  private int active;
  private long firstSince; // when the first waiter became the first
  private Cancellable timer = Cancellable.NOOP;
  private long timerDue = Long.MAX_VALUE;

  CacheEntry(LockCache cache, CacheKey key) {
    this.cache = cache;
    this.key = key;
    exclusive = key.isExclusive();
  }

  /** Returns an idle grant for a new acquire, or null if there is none or it belongs to the first waiter. */
  Hold take(long now) {
    return waiters.isEmpty() || mayPassFirst(now) ? reuse(now) : null;
  }

  private boolean mayPassFirst(long now) {
    return now - firstSince < MAX_PASSING && !waiters.getFirst().awake;
  }

  private Hold reuse(long now) {
    while (!idle.isEmpty()) {
      CachedGrant grant = idle.getLast();
      if (grant.isReusable(now)) {
        cache.coolingOff.reset(key);
        return grant.startUse();
      }
      grant.retire();
    }
    return null;
  }

  /** Sends or queues an acquire that has found no idle grant. */
  void add(CacheRequest request, long now) {
    if (!exclusive || active == 0) {
      sendCached(request);
    } else if (request.waitLimit == 0) {
      sendOrdinary(request);
    } else {
      if (waiters.isEmpty()) {
        firstSince = now;
      }
      waiters.add(request);
      request.entry = this;
      request.leaveAt = now + Math.min(MAX_LOCAL_WAIT, request.waitLimit);
      checkNoLaterThan(request.leaveAt, now);
      offer();
    }
  }

  private void sendCached(CacheRequest request) {
    active++;
    request.entry = this;
    cache.lock.afterUnlock(() -> request.onSend(true));
  }

  private void sendOrdinary(CacheRequest request) {
    cache.lock.afterUnlock(() -> request.onSend(false));
  }

  /** Removes a waiter, and reports whether it was still in the queue. The caller must then call {@link #offer}. */
  boolean remove(CacheRequest request) {
    if (!waiters.isEmpty() && waiters.getFirst() == request) {
      firstSince = cache.clock.now();
    }
    return waiters.remove(request);
  }

  /** Passes the idle grant to the first waiter, or wakes that waiter. Does nothing unless both exist. */
  void offer() {
    if (waiters.isEmpty() || idle.isEmpty()) {
      return;
    }
    CacheRequest first = waiters.getFirst();
    long now = cache.clock.now();
    if (!mayPassFirst(now)) {
      Hold hold = reuse(now);
      if (hold != null) {
        remove(first);
        cache.lock.afterUnlock(() -> first.onHit(hold));
      }
    } else if (!first.woken) {
      first.woken = true;
      cache.lock.afterUnlock(first::onWake);
    }
  }

  /** Records the end of an acquire or grant that {@link #active} counts. The error may be null. */
  void onEnded(HoldfastException error) {
    if (--active > 0) {
      return;
    }
    // After a move, a request that was queued at the server would continue in a new session, too (HF-11.31).
    boolean sessionEnded = error != null && error.reason() == Reason.SESSION_EXPIRED
        && error.ended().orElse(null) != EndReason.MOVED;
    while (active == 0 && !waiters.isEmpty()) {
      CacheRequest first = waiters.getFirst();
      remove(first);
      if (sessionEnded) {
        cache.lock.afterUnlock(() -> first.onSessionEnd(error));
      } else if (cache.bypasses(key, cache.clock.now())) {
        sendOrdinary(first);
      } else {
        sendCached(first);
      }
    }
    if (active == 0) {
      timer.cancel();
      cache.entries.remove(key);
    }
  }

  private void checkNoLaterThan(long due, long now) {
    if (due < timerDue) {
      timer.cancel();
      timerDue = due;
      timer = cache.schedule(Math.max(MIN_TIMER_DELAY, due - now), this::sendOverdueWaiters);
    }
  }

  private void sendOverdueWaiters() {
    long now = cache.clock.now();
    timerDue = Long.MAX_VALUE;
    for (CacheRequest waiter : List.copyOf(waiters)) {
      if (waiter.leaveAt <= now) {
        remove(waiter);
        sendOrdinary(waiter);
      }
    }
    waiters.stream().mapToLong(waiter -> waiter.leaveAt).min().ifPresent(due -> checkNoLaterThan(due, now));
    offer();
  }
}
