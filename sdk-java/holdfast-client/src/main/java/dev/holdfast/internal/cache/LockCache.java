package dev.holdfast.internal.cache;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Clock;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.SessionLock;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.SequencedSet;

/**
 * A client's cached grants (HF-32.9). Thread-safe: the session lock guards all state in this package, so a hit is
 * atomic with the recall or loss of its grant. Times are in nanoseconds on the session's clock.
 *
 * <p>For example, thread A acquires a key at 0 ms and gets a marked grant. B asks meanwhile, and waits locally. A's
 * release sends nothing, and the grant passes to B, and then to every later caller. At 1,000 ms it is retired and
 * released, and the next caller obtains a new one. At 1,400 ms another process asks for the lock. The server recalls
 * the grant, its current use releases it, and the key's acquires are ordinary until 1,500 ms.
 */
public final class LockCache {
  private static final int MAX_IDLE = 256;

  final SessionLock lock;
  final Clock clock;
  final Runnable onRecall;
  /** The keys that have a grant, or a pending acquire that was sent with the option. */
  final Map<CacheKey, CacheEntry> entries = new HashMap<>();
  /** The idle grants of all keys, starting with the one that has been idle for longest. */
  final SequencedSet<CachedGrant> idle = new LinkedHashSet<>();
  final CoolingOff coolingOff = new CoolingOff();
  boolean closed;
  private final Timers timers;

  /** Creates a cache that calls {@code onRecall}, outside the lock, for each grant that is recalled (HF-32.17). */
  public LockCache(SessionLock lock, Timers timers, Clock clock, Runnable onRecall) {
    this.lock = lock;
    this.timers = timers;
    this.clock = clock;
    this.onRecall = onRecall;
  }

  /** Starts a use of an idle grant and returns its hold, or returns null. */
  public Hold take(CacheKey key) {
    lock.lock();
    try {
      CacheEntry entry = entries.get(key);
      if (entry == null || entry.idle.isEmpty()) {
        return null;
      }
      long now = clock.now();
      return bypasses(key, now) ? null : entry.take(now);
    } finally {
      lock.unlock();
    }
  }

  /** Decides whether an acquire is a hit, waits locally or is sent, and tells it so. */
  public void acquire(CacheRequest request) {
    locked(() -> {
      Hold hold = take(request.key);
      long now = clock.now();
      if (hold != null) {
        lock.afterUnlock(() -> request.onHit(hold));
      } else if (bypasses(request.key, now)) {
        lock.afterUnlock(() -> request.onSend(false));
      } else {
        entries.computeIfAbsent(request.key, key -> new CacheEntry(this, key)).add(request, now);
      }
    });
  }

  /** Gives a woken waiter the grant, now or when its current use ends. Does nothing if it no longer waits. */
  public void claim(CacheRequest request) {
    locked(() -> {
      if (request.woken) {
        request.awake = true;
        request.entry.offer();
      }
    });
  }

  /** Removes a request from the local queue, and reports whether it was waiting there. */
  public boolean leave(CacheRequest request) {
    lock.lock();
    try {
      if (request.entry == null || !request.entry.remove(request)) {
        return false;
      }
      request.entry.offer();
      return true;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Records the outcome of an acquire that was sent with the option. The hold is null after a failure. The error is
   * null if it does not concern the local waiters.
   */
  public void onOutcome(CacheRequest request, Hold hold, HoldfastException error) {
    locked(() -> {
      if (hold == null) {
        request.entry.onEnded(error);
      } else {
        new CachedGrant(this, request.entry, hold).start();
      }
    });
  }

  /** Releases the idle grants, and makes all further acquires ordinary (HF-32.16). */
  public void close() {
    locked(() -> {
      closed = true;
      List.copyOf(idle).forEach(CachedGrant::retire);
    });
  }

  boolean bypasses(CacheKey key, long now) {
    return closed || coolingOff.contains(key, now);
  }

  void evict() {
    if (idle.size() > MAX_IDLE) {
      idle.getFirst().retire();
    }
  }

  /** Schedules a task that runs under the lock. */
  Cancellable schedule(long delay, Runnable task) {
    return timers.schedule(delay, () -> locked(task));
  }

  void locked(Runnable task) {
    lock.lock();
    try {
      task.run();
    } finally {
      lock.unlock();
    }
  }
}
