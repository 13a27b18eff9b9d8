package dev.holdfast;

import java.util.Optional;
import java.util.concurrent.locks.Lock;

/**
 * A lock as the interface of the JDK, for code that knows nothing of Holdfast.
 *
 * <p>It is re-entrant and belongs to the thread. {@code unlock} by a thread that does not hold it throws
 * {@link IllegalMonitorStateException}, and {@link dev.holdfast.errors.LostException} if the lock was lost
 * meanwhile; so does locking this view again before that. Any view of the same names and modes unlocks it.
 * {@code tryLock} waits for 24 hours at most; if nobody answers, it throws
 * {@link dev.holdfast.errors.UnavailableException} a call timeout after its time. There are no conditions.
 *
 * <p>If a wait is aborted to break a deadlock (HF-8.4), {@code tryLock(time, unit)} returns false, possibly before its
 * time has elapsed. {@code lock} and {@code lockInterruptibly} throw
 * {@link dev.holdfast.errors.DeadlockVictimException}.
 *
 * <p>With {@link AcquireOptions#parent(Handle)}, each thread is one child scope of that parent. An explicit owner or
 * {@code reentrant(false)} in the lock's options replaces ownership by the thread.
 */
public interface LockView extends Lock {
  /**
   * What the calling thread has locked last and not unlocked yet, by this view or else by another of the same lock:
   * for its fencing token, and to learn of a loss before {@code unlock} tells.
   *
   * @return empty if the calling thread has not locked it
   */
  Optional<Handle> handle();
}
