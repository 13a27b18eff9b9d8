package dev.holdfast;

import dev.holdfast.info.DetachedGrant;
import dev.holdfast.info.Explanation;
import dev.holdfast.info.LockEvent;
import dev.holdfast.info.LockInfo;
import dev.holdfast.info.SessionInfo;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * A client for one namespace of one cluster. It is thread-safe, and most applications need only one.
 *
 * <p>The client connects on first use. It opens a session on the first acquire and renews it until {@link #close()}.
 */
public interface HoldfastClient extends AutoCloseable {
  /** Passed to {@link #semaphore(String, int)}, selects the number of permits that the lock policy sets. */
  int POLICY_PERMITS = 0;

  /**
   * Returns an exclusive lock without acquiring it. Use {@link HoldfastLock#shared} or {@link HoldfastLock#mode}
   * for other modes.
   *
   * @param name 1 to 32 slash-separated segments, such as {@code orders/42}
   * @return the lock
   */
  HoldfastLock lock(String name);

  /**
   * Like {@link #lock}, but its acquires enter the overlapping locks that the calling thread has acquired (HF-11.5).
   * Each is still a new owner, so asynchronous acquires exclude each other. Any code that runs on the holder's thread
   * can enter, including tasks that a {@code ForkJoinPool} runs during {@code join}.
   *
   * <p>If such a lock was lost and its handle is still open, the acquire throws
   * {@link dev.holdfast.errors.LostException}.
   *
   * @param name 1 to 32 slash-separated segments, such as {@code orders/42}
   * @return the lock
   */
  HoldfastLock reentrantLock(String name);

  /**
   * Returns a lock that takes one of the permits of a name, without acquiring it.
   *
   * <p>Permits are not reentrant: every acquire takes more, and has its own fencing token (HF-11.25). An acquire fails
   * with {@code PERMITS_MISMATCH} if the name's current users or the policy specify another
   * total.
   *
   * @param name the name of the semaphore
   * @param permits the total number of permits, from 1 to 1,000,000, or {@link #POLICY_PERMITS}
   * @return the lock
   */
  default Lockable semaphore(String name, int permits) {
    return semaphore(name, permits, 1);
  }

  /**
   * Like {@link #semaphore(String, int)}, but takes several permits at once.
   *
   * @param name the name of the semaphore
   * @param permits the total number of permits, from 1 to 1,000,000, or {@link #POLICY_PERMITS}
   * @param take the number of permits to take, from 1 to the total
   * @return the lock
   */
  Lockable semaphore(String name, int permits, int take);

  /**
   * Like {@link #semaphore(String, int)}, but {@link Handle#slots} says which of the permits is held (HF-27.10).
   *
   * @param name the name of the semaphore
   * @param permits the total number of permits, from 1 to 1,000,000, or {@link #POLICY_PERMITS}
   * @return the lock
   */
  default Lockable numberedSemaphore(String name, int permits) {
    return numberedSemaphore(name, permits, 1, List.of());
  }

  /**
   * Like {@link #numberedSemaphore(String, int)}, but takes several permits at once. It gets its preferred slots that
   * are free, and then the lowest free ones. A preference never causes a wait.
   *
   * @param name the name of the semaphore
   * @param permits the total number of permits, from 1 to 1,000,000, or {@link #POLICY_PERMITS}
   * @param take the number of permits to take, from 1 to 64
   * @param preferSlots up to 64 slots, best first
   * @return the lock
   */
  Lockable numberedSemaphore(String name, int permits, int take, List<Integer> preferSlots);

  /**
   * Returns a pool, without acquiring an item. All users of the name must list the same items in the same order.
   *
   * @param name the name of the pool's semaphore
   * @param items 1 to 1,000,000 distinct items, none of them null; the list is copied
   * @param <T> the item type
   * @return the pool
   */
  <T> Pool<T> pool(String name, List<? extends T> items);

  /**
   * Returns a partition group, without joining it. Its members are shown with their program, host and PID.
   *
   * @param name the name below which the group keeps its locks
   * @param partitions the number of partitions, from 1 to 4,096, on which all members must agree
   * @return the group
   */
  Group group(String name, int partitions);

  /**
   * Like {@link #group(String, int)}, with the text that is shown as the owner of a member's partitions.
   *
   * @param name the name below which the group keeps its locks
   * @param partitions the number of partitions, from 1 to 4,096, on which all members must agree
   * @param member at most 4 KiB
   * @return the group
   */
  Group group(String name, int partitions, String member);

  /**
   * Declares that one run of a job holds at most the given locks, without calling the server (HF-11.28).
   *
   * <p>The job can acquire them one at a time, in any order. The server defers a request while granting it could lead
   * to a deadlock with other declared jobs. An acquire of anything else fails with
   * {@code DECLARATION_VIOLATED}.
   *
   * @param locks each name once, in the strongest mode or with the most permits that the job may need
   * @return the declaration
   */
  Declaration declare(Lockable... locks);

  /**
   * Combines locks into one that is granted atomically, so their order cannot cause a deadlock.
   *
   * @param locks the locks to combine; the result has the options of the first, and is reentrant if all are
   * @return the lock
   */
  Lockable lockAll(Lockable... locks);

  /**
   * Returns an exclusive lock on several names, which are granted atomically.
   *
   * @param names the names
   * @return the lock
   */
  HoldfastLock lockAll(String... names);

  /**
   * Returns a {@link ReadWriteLock} view of a name. See {@link LockView}.
   *
   * <p>It downgrades as a {@code ReentrantReadWriteLock} does: if a thread takes the read lock and then unlocks the
   * write lock, other readers can enter, and writers cannot.
   *
   * @param name the name
   * @return the view
   */
  ReadWriteLock readWriteLock(String name);

  /** {@return a new owner for use with {@link AcquireOptions#owner(Owner)}} */
  Owner newOwner();

  /**
   * Calls {@code work} on this thread, then releases the remaining handles of its blocking acquires. It leaves
   * those with an owner, a parent or {@link AcquireOptions#transferable()}, which another task may be using (HF-11.7).
   * The result must pass {@link Holdfast#requireComplete}.
   *
   * <p>If the work fails as a deadlock victim, it is retried with backoff, so it must be safe to repeat. Only the
   * outermost {@code run} retries. If the thread holds a lock from outside the run, or acquired a handle in the attempt
   * that is still held, the exception is rethrown instead.
   *
   * <p>The victim may be a {@linkplain AcquireOptions#parent(Handle) child}, and its exception may be the
   * cause of the one thrown. Children must close their own handles.
   *
   * @param work the task to run
   * @param <T> the result type
   * @return the task's result
   * @throws Exception if the task throws
   */
  <T> T run(Callable<T> work) throws Exception;

  /**
   * Asynchronous version of {@link #run}. Locks acquired for the supplied owner are released when the work
   * completes. Cancelling or completing the returned future aborts the owner's waits and rejects new acquires, but
   * locks that are already held remain held until the work completes.
   *
   * @param work the task, which receives the owner for its acquires and may be retried
   * @param <T> the result type
   * @return a future for the task's result
   */
  <T> CompletableFuture<T> runAsync(Function<Owner, ? extends CompletionStage<T>> work);

  /**
   * Acquires a lock that outlives this client and this process. It is not renewed automatically: use
   * {@link #renewDetached} and {@link #releaseDetached}.
   *
   * <p>The server cancels the wait if the connection breaks, and the client then rejoins the end of the queue. With
   * a caller-supplied nonce it fails with {@code CANCELLED} instead. A grant that
   * races with cancellation is held until its TTL expires.
   *
   * @param lock the lock to acquire, which must not have options of its own
   * @param options the time to live and other options
   * @return the grant
   */
  DetachedGrant acquireDetached(Lockable lock, DetachedOptions options);

  /**
   * Asynchronous version of {@link #acquireDetached}. Cancelling the future cancels the wait.
   *
   * @param lock the lock to acquire, which must not have options of its own
   * @param options the time to live and other options
   * @return a future for the grant
   */
  CompletableFuture<DetachedGrant> acquireDetachedAsync(Lockable lock, DetachedOptions options);

  /**
   * Extends a detached grant by its TTL, counted from now.
   *
   * <p>Fails with {@code SESSION_EXPIRED} if the grant has ended, and with {@code SESSION_NOT_FOUND} or
   * {@code NOT_HOLDER} if the reference is wrong, ended long ago, or is outside the client's namespace (HF-5.3).
   *
   * @param ref the {@link DetachedGrant#ref} of the grant
   * @return the renewed grant
   */
  DetachedGrant renewDetached(String ref);

  /**
   * Releases a detached grant. Internal retries are deduplicated. Fails as {@link #renewDetached} does, except that
   * a retry that finds the grant already ended counts as success.
   *
   * @param ref the {@link DetachedGrant#ref} of the grant
   * @return the remaining re-entry depth, which is 0 once the lock is released
   */
  int releaseDetached(String ref);

  /**
   * Works under a grant that another process has acquired, such as an earlier step of a pipeline. Use the handle in a
   * try-with-resources statement. The client renews the grant while the handle is open, and never releases it
   * (HF-11.47).
   *
   * <p>The handle encloses the calling thread's acquires, and can be {@linkplain AcquireOptions#parent(Handle)
   * entered}, like any other. It cannot change the grant's claims. Only a renewal detects a revocation, so
   * {@link Handle#close} renews once more, and throws if the grant has ended or can no longer be proven to be held.
   *
   * @param ref the grant reference, as {@code holdfast acquire} prints it
   * @return the handle
   * @throws dev.holdfast.errors.LostException if the grant has ended
   */
  Handle under(String ref);

  /**
   * Asynchronous version of {@link #under}, which renews the grant until the stage that {@code work} returns has
   * completed. See {@link Lockable#withLockAsync}.
   *
   * @param ref the grant reference
   * @param work the task, which is not called if the grant has ended
   * @param <T> the result type
   * @return a future for the task's result, which fails with {@link dev.holdfast.errors.LostException} after a loss
   */
  <T> CompletableFuture<T> underAsync(String ref, Function<? super Handle, ? extends CompletionStage<T>> work);

  /**
   * Returns the election with the given name, without campaigning.
   *
   * @param name the lock name
   * @return the election
   */
  default Election election(String name) {
    return election(name, AcquireOptions.defaults());
  }

  /**
   * Returns an election whose campaigns use the given options.
   *
   * @param name the lock name
   * @param options the acquire options for each campaign, without an owner or a parent
   * @return the election
   */
  Election election(String name, AcquireOptions options);

  /** {@return the ID of the client's session, opening one if necessary} */
  long sessionId();

  /**
   * Returns a lock's holders, waiters and lock-delay tombstones, using a linearizable read.
   *
   * @param name the lock name
   * @return the lock
   */
  default LockInfo getLock(String name) {
    return getLock(name, false);
  }

  /**
   * Returns a lock's holders, waiters and lock-delay tombstones.
   *
   * @param name the lock name
   * @param stale whether to read the node's local state, which may lag but needs no quorum
   * @return the lock
   */
  LockInfo getLock(String name, boolean stale);

  /**
   * Asynchronous version of {@link #getLock(String)}.
   *
   * @param name the lock name
   * @return a future for the lock's state
   */
  CompletableFuture<LockInfo> getLockAsync(String name);

  /**
   * Lists the locks at and below a prefix, sorted by name. Pages are fetched as the stream is consumed.
   *
   * @param prefix the name prefix, or an empty string for all locks
   * @return the locks
   */
  default Stream<LockInfo> listLocks(String prefix) {
    return listLocks(prefix, 0, false);
  }

  /**
   * Like {@link #listLocks(String)}, with paging and consistency options.
   *
   * @param prefix the name prefix, or an empty string for all locks
   * @param pageSize locks per request, from 1 to 1,000, or 0 for 1,000
   * @param stale whether to read the node's local state, which may lag but needs no quorum
   * @return the locks
   */
  Stream<LockInfo> listLocks(String prefix, int pageSize, boolean stale);

  /** {@return the sessions in the namespace, sorted by ID} */
  Stream<SessionInfo> listSessions();

  /**
   * Watches the locks at and below a prefix. The first event is {@link dev.holdfast.info.LockEvent.Kind#PROGRESS},
   * and every later change is reported.
   *
   * @param prefix the name prefix, or an empty string for all locks
   * @return a watch that the caller must close
   */
  default Watch<LockEvent> watch(String prefix) {
    return watch(prefix, "");
  }

  /**
   * Resumes a watch after a previously received event.
   *
   * @param prefix the name prefix, or an empty string for all locks
   * @param cursor the cursor of that event
   * @return a watch that the caller must close
   */
  Watch<LockEvent> watch(String prefix, String cursor);

  /**
   * Explains why the last waiter in a lock's queue is blocked.
   *
   * @param name the name of the lock
   * @return the explanation
   */
  Explanation explainLock(String name);

  /**
   * Explains why a waiting request is blocked.
   *
   * @param sessionId the session ID
   * @param requestId the request ID within the session
   * @return the explanation
   */
  Explanation explainRequest(long sessionId, long requestId);

  /** {@return the administrative API} */
  Admin admin();

  /**
   * Like {@link #close(Duration)}, with the {@linkplain Holdfast.Builder#closeTimeout close timeout} (default: 10 s).
   */
  @Override
  void close();

  /**
   * Waits for the work that holds locks, then closes the session and stops the client's threads (HF-11.9).
   *
   * <p>Meanwhile, the session is renewed. New and waiting acquires fail with {@code CLOSED}, unless they are made under
   * a held lock. The call does not wait for the locks of the calling thread or of threads that have ended, and an
   * interrupt ends the wait. The tasks of groups and of {@link Election#lead} are interrupted first.
   *
   * <p>Handles that remain are lost with {@link LostReason#CLOSED}, and a warning names them. Their work may still be
   * running, so their locks are not released, but expire with the session. Further calls wait for the first to finish.
   *
   * @param timeout the maximum time to wait for handles to be released
   */
  void close(Duration timeout);

  /**
   * Closes the client and releases all of its locks at once, even if work is still running under them. Open handles
   * are lost with {@link LostReason#CLOSED}.
   */
  void closeNow();
}
