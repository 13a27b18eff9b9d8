package dev.holdfast.internal.cache;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.session.Hold;

/**
 * An eligible acquire, as the cache sees it. Unless it {@linkplain LockCache#leave leaves} the local queue, the cache
 * calls exactly one of {@link #onHit}, {@link #onSend} and {@link #onSessionEnd}. No callback runs under the lock.
 */
public abstract class CacheRequest {
  final CacheKey key;
  final long waitLimit; // nanoseconds; 0 for a try-acquire
  // The session lock guards the remaining fields.
  CacheEntry entry; // set while the request waits locally, and once it has been sent with the option
  long leaveAt; // the end of its local wait
  boolean woken; // onWake has been called
  boolean awake; // it has tried to claim the grant, so nobody may pass it any more

  protected CacheRequest(CacheKey key, long waitLimit) {
    this.key = key;
    this.waitLimit = waitLimit;
  }

  /** Passes a cached grant, of which the request is now the only use. */
  protected abstract void onHit(Hold hold);

  /** Asks for the acquire to be sent. With {@code cached}, its outcome must go to {@link LockCache#onOutcome}. */
  protected abstract void onSend(boolean cached);

  protected abstract void onSessionEnd(HoldfastException error);

  /** Asks the first waiter to call {@link LockCache#claim}, from the thread that would work under the lock. */
  protected abstract void onWake();
}
