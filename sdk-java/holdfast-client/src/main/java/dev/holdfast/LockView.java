package dev.holdfast;

import java.util.Optional;
import java.util.concurrent.locks.Lock;

/**
 * Adapts a Holdfast lock to the JDK's {@link Lock} interface. Thread-safe.
 *
 * <p>The view is reentrant and owned by the locking thread, which can unlock it through any view of the same names
 * and modes. {@code unlock} throws {@link IllegalMonitorStateException} on other threads. After a loss,
 * {@code unlock} throws {@link dev.holdfast.errors.LostException}. Until the thread has unlocked the lost view, so does
 * locking any view of the same name, or of one above or below it. Conditions are not supported.
 *
 * <p>As with a {@code ReentrantLock}, any code that runs on the locking thread re-enters, including tasks that a
 * {@code ForkJoinPool} runs during {@code join}. A view enters the handle of a plain acquire only if it is a view of a
 * {@linkplain HoldfastClient#reentrantLock reentrant lock}.
 *
 * <p>A thread that holds an exclusive and a shared view of a name downgrades the lock by unlocking the exclusive one.
 *
 * <p>A timed {@code tryLock} waits at most 24 hours. If the cluster does not respond, it throws
 * {@link dev.holdfast.errors.UnavailableException} one call timeout after its own timeout. Both forms of
 * {@code tryLock} also throw it, instead of returning false, if the request is suspended (HF-4.14).
 *
 * <p>If a wait is aborted to break a deadlock (HF-8.4), {@code tryLock(time, unit)} returns false, possibly before
 * its time has elapsed. {@code lock} and {@code lockInterruptibly} throw
 * {@link dev.holdfast.errors.DeadlockVictimException}.
 *
 * <p>With {@link AcquireOptions#parent(Handle)}, each thread is one child of that parent. An explicit owner
 * or {@code transferable()} in the lock's options replaces ownership by the thread.
 */
public interface LockView extends Lock {
  /**
   * Returns the calling thread's most recent open handle from this view or, failing that, from another view of the
   * same lock. Use it to read the fencing token or to detect a loss before {@code unlock}.
   *
   * @return the handle, or empty if the calling thread has not taken the lock
   */
  Optional<Handle> handle();
}
