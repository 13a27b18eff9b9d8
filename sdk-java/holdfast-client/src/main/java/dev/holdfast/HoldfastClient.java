package dev.holdfast;

import dev.holdfast.info.DetachedGrant;
import dev.holdfast.info.Explanation;
import dev.holdfast.info.LockEvent;
import dev.holdfast.info.LockInfo;
import dev.holdfast.info.SessionInfo;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * Talks to one cluster in one namespace. A program needs one; all threads may use it.
 *
 * <p>It connects with its first use, opens its session with the first acquire and renews it until it is
 * closed.
 */
public interface HoldfastClient extends AutoCloseable {
  /**
   * Names a lock, exclusive unless {@link HoldfastLock#shared} or {@link HoldfastLock#mode} say otherwise.
   *
   * @param name 1 to 32 segments with slashes between them, such as {@code orders/42}
   * @return the lock
   */
  HoldfastLock lock(String name);

  /**
   * Several locks, granted all at once or not at all, so that no order of names can deadlock.
   *
   * @param locks the locks; the options are those of the first one
   * @return the lock
   */
  HoldfastLock lockAll(HoldfastLock... locks);

  /**
   * Several exclusive locks, granted all at once or not at all.
   *
   * @param names the names
   * @return the lock
   */
  HoldfastLock lockAll(String... names);

  /**
   * A lock for reading and a lock for writing, as the interface of the JDK. See {@link HoldfastLock#asLock}.
   *
   * <p>It does not downgrade: a thread that takes the read lock within the write lock keeps other readers out
   * until it has unlocked both. {@link Handle#downgrade} lets them in.
   *
   * @param name the name
   * @return the view
   */
  ReadWriteLock readWriteLock(String name);

  /**
   * A new line of work, for {@link AcquireOptions#owner}.
   *
   * @return the owner
   */
  Owner newOwner();

  /**
   * Runs work as one line of work of this thread: what it acquires and still holds is released at its end.
   *
   * <p>If it fails because it was the victim of a deadlock, it is run again after a pause, so it must be able
   * to begin anew. Within another {@code run} that is left to the outermost one. If the thread holds a lock
   * from outside, which the run cannot release, the exception is thrown.
   *
   * <p>The victim may be a {@linkplain AcquireOptions#parent(Handle) child scope}, and its exception may be the cause
   * of the one thrown. Children on other threads must close their own handles.
   *
   * @param work what to do
   * @param <T> what it returns
   * @return what it returned
   * @throws Exception what it threw
   */
  <T> T run(Callable<T> work) throws Exception;

  /**
   * {@link #run} without blocking. What is acquired for the owner and still held is released at the end.
   * To cancel the future, or complete it otherwise, ends the waits of the owner and refuses new ones; what it holds
   * stays until the work has ended.
   *
   * @param work what to do, given the owner to acquire for; it may be run again
   * @param <T> what comes of it
   * @return what came of it
   */
  <T> CompletableFuture<T> runAsync(Function<Owner, ? extends CompletionStage<T>> work);

  /**
   * Acquires a lock that outlives this client and this process: it is kept by {@link #renewDetached} alone, and given
   * back by {@link #releaseDetached}.
   *
   * <p>Of the options of the lock the owner is not looked at. The service cancels a wait whose connection breaks; then
   * it is asked for again, at the end of the queue. But not with a nonce of the caller, whose request has its outcome:
   * that is a {@link dev.holdfast.errors.WaitCancelledException}. If the caller goes, a grant that came at the same
   * moment ends with its ttl.
   *
   * @param lock what to acquire, with its options
   * @return the grant
   */
  DetachedGrant acquireDetached(HoldfastLock lock);

  /**
   * {@link #acquireDetached} without blocking. Cancelling the future cancels the wait.
   *
   * @param lock what to acquire, with its options
   * @return the grant to come
   */
  CompletableFuture<DetachedGrant> acquireDetachedAsync(HoldfastLock lock);

  /**
   * Lets a detached grant live for its ttl from now on.
   *
   * <p>Fails with {@code SESSION_EXPIRED} if the grant has ended, and with {@code SESSION_NOT_FOUND} or
   * {@code NOT_HOLDER} if the reference is wrong, has long ended, or is outside the namespace that the client was given
   * (HF-5.3).
   *
   * @param ref the {@link DetachedGrant#ref} of the grant
   * @return the grant as it is then
   */
  DetachedGrant renewDetached(String ref);

  /**
   * {@link #renewDetached} without blocking.
   *
   * @param ref the {@link DetachedGrant#ref} of the grant
   * @return the grant to come
   */
  CompletableFuture<DetachedGrant> renewDetachedAsync(String ref);

  /**
   * Releases a detached grant. It counts once however often it is sent. Fails as {@link #renewDetached} does,
   * except that a grant found to have ended after a failed attempt counts as released.
   *
   * @param ref the {@link DetachedGrant#ref} of the grant
   * @return how often it is still held
   */
  int releaseDetached(String ref);

  /**
   * {@link #releaseDetached} without blocking.
   *
   * @param ref the {@link DetachedGrant#ref} of the grant
   * @return how often it is still held
   */
  CompletableFuture<Integer> releaseDetachedAsync(String ref);

  /**
   * Names an election.
   *
   * @param name the name of its lock
   * @return the election
   */
  default Election election(String name) {
    return election(name, AcquireOptions.defaults());
  }

  /**
   * Names an election.
   *
   * @param name the name of its lock
   * @param options the options of its acquires
   * @return the election
   */
  Election election(String name, AcquireOptions options);

  /**
   * The id of the client's session, which is opened if there is none.
   *
   * @return the id
   */
  long sessionId();

  /**
   * Shows one lock: who holds it, who waits, what unclean ends left behind.
   *
   * @param name its name
   * @return the lock
   */
  default LockInfo getLock(String name) {
    return getLock(name, false);
  }

  /**
   * Shows one lock.
   *
   * @param name its name
   * @param stale whether the node asked may answer at once from its own state, which may lag; also without
   *     a quorum
   * @return the lock
   */
  LockInfo getLock(String name, boolean stale);

  /**
   * {@link #getLock(String)} without blocking.
   *
   * @param name its name
   * @return the lock to come
   */
  CompletableFuture<LockInfo> getLockAsync(String name);

  /**
   * The locks at and below a prefix by name. Pages are fetched as the stream is read.
   *
   * @param prefix the prefix; all if it is empty
   * @return the locks
   */
  default Stream<LockInfo> listLocks(String prefix) {
    return listLocks(prefix, 0, false);
  }

  /**
   * The locks at and below a prefix by name.
   *
   * @param prefix the prefix; all if it is empty
   * @param pageSize how many to fetch at a time, 1 to 1000; 0 means 100
   * @param stale whether the node asked may answer at once from its own state
   * @return the locks
   */
  Stream<LockInfo> listLocks(String prefix, int pageSize, boolean stale);

  /**
   * {@link #listLocks(String)} without blocking.
   *
   * @param prefix the prefix; all if it is empty
   * @return all of them
   */
  CompletableFuture<List<LockInfo>> listLocksAsync(String prefix);

  /**
   * The sessions of the namespace by id.
   *
   * @return the sessions
   */
  Stream<SessionInfo> listSessions();

  /**
   * {@link #listSessions} without blocking.
   *
   * @return all of them
   */
  CompletableFuture<List<SessionInfo>> listSessionsAsync();

  /**
   * What happens to the locks at and below a prefix. The first event is
   * {@link dev.holdfast.info.LockEvent.Kind#PROGRESS}, after which nothing is missed.
   *
   * @param prefix the prefix; everything if it is empty
   * @return the events
   */
  default Watch<LockEvent> watch(String prefix) {
    return watch(prefix, "");
  }

  /**
   * What happens to the locks at and below a prefix, after an event that was seen before.
   *
   * @param prefix the prefix; everything if it is empty
   * @param cursor the cursor of that event
   * @return the events
   */
  Watch<LockEvent> watch(String prefix, String cursor);

  /**
   * Tells what the last waiter in the lock's queue waits for.
   *
   * @param name the name of the lock
   * @return the explanation
   */
  Explanation explainLock(String name);

  /**
   * {@link #explainLock} without blocking.
   *
   * @param name the name of the lock
   * @return the explanation to come
   */
  CompletableFuture<Explanation> explainLockAsync(String name);

  /**
   * Tells what one waiting request waits for.
   *
   * @param sessionId its session
   * @param requestId its id within the session
   * @return the explanation
   */
  Explanation explainRequest(long sessionId, long requestId);

  /**
   * {@link #explainRequest} without blocking.
   *
   * @param sessionId its session
   * @param requestId its id within the session
   * @return the explanation to come
   */
  CompletableFuture<Explanation> explainRequestAsync(long sessionId, long requestId);

  /**
   * The calls of operators.
   *
   * @return them
   */
  Admin admin();

  /**
   * Releases everything and ends the client's threads and connections. It may be called again, and then waits
   * for the first call. Handles that were still held are lost, with {@link LostReason#CLOSED}.
   */
  @Override
  void close();
}
