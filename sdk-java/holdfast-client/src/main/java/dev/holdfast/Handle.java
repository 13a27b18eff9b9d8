package dev.holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Consumer;

/**
 * A lock that is held. It says when the lock is at risk and when it is lost, and it is how the lock is
 * given back. It may be used by many threads.
 */
public interface Handle extends AutoCloseable {
  /**
   * The first name that the handle holds.
   *
   * @return the name
   */
  default String name() {
    return claims().get(0).name();
  }

  /**
   * The names and modes that are held.
   *
   * @return the claims
   */
  List<Claim> claims();

  /**
   * The fencing token: hand it to the resource with every access, which refuses those that are too old
   * (package {@link dev.holdfast.fence}). It is greater than that of every earlier grant in the namespace. A
   * raised conversion brings a new one.
   *
   * @return a positive number
   */
  long token();

  /**
   * The id of the grant, which never changes.
   *
   * @return the id
   */
  long grantId();

  /**
   * The id of the session that holds the lock.
   *
   * @return the id
   */
  long sessionId();

  /**
   * Returns the grant reference that {@link Admin#revokeGrant} takes (HF-5.3).
   *
   * @return {@code GRANT-SESSION}
   */
  default String ref() {
    return grantId() + "-" + sessionId();
  }

  /**
   * For whom the lock is held. What is acquired for the same owner never waits for this,
   * and has the same {@linkplain AcquireOptions#parent(Handle) parents}.
   *
   * @return the owner
   */
  Owner owner();

  /**
   * Returns if the lock may be relied on, and throws otherwise. It looks at the clock at the time of the
   * call, so that a program that was stopped for a while finds out before its next write.
   *
   * @throws dev.holdfast.errors.LostException if it is lost
   * @throws dev.holdfast.errors.ReleasedException if it was released
   */
  void check();

  /**
   * Whether {@link #check} would return.
   *
   * @return whether the lock may be relied on
   */
  boolean isHeld();

  /**
   * How long the lock may be relied on without another renewal.
   *
   * @return zero if it is lost or released
   */
  Duration remaining();

  /**
   * Completes when the lock is lost. A release is no loss; then it stays as it is.
   *
   * @return the loss to come
   */
  CompletionStage<LostReason> lost();

  /**
   * Calls back when the lock is lost, at once if it is already.
   *
   * @param listener what to call, in a thread of the client's executor
   */
  default void onLost(Consumer<? super LostReason> listener) {
    lost().thenAccept(listener);
  }

  /**
   * Why the lock was lost.
   *
   * @return empty if it was not, as far as is known already
   */
  Optional<LostReason> lostReason();

  /**
   * Whether a renewal is overdue: half of the session's ttl has passed since the last one.
   *
   * @return whether the lock is at risk now
   */
  boolean isAtRisk();

  /**
   * Calls back each time a renewal becomes overdue while the lock is held, at once if one is already.
   *
   * @param listener what to call, in a thread of the client's executor
   */
  void onAtRisk(Runnable listener);

  /**
   * Gives the lock back. It may be called again, and on a lock that is lost: both do nothing. It is tried
   * for up to 5 s by a thread that is interrupted. If it throws, the release goes on in the background
   * until it succeeds or the session ends.
   */
  void release();

  /**
   * {@link #release} without blocking.
   *
   * @return the end of the release
   */
  CompletableFuture<Void> releaseAsync();

  /**
   * Releases the lock, and says if it was lost meanwhile. At the end of a try statement that throws by
   * itself, that is a suppressed exception.
   *
   * @throws dev.holdfast.errors.LostException if the lock was lost before
   */
  @Override
  void close();

  /**
   * Raises the deadline of the lease, and that of a parent whose token this handle inherited (HF-11.5). Locks without a
   * lease are renewed by themselves.
   */
  void renew();

  /**
   * {@link #renew} without blocking.
   *
   * @return the end of the renewal
   */
  CompletableFuture<Void> renewAsync();

  /**
   * Makes every name exclusive, waiting for the others to leave. Two holders of a shared lock who both
   * upgrade are a deadlock; one gets a {@link dev.holdfast.errors.DeadlockVictimException} and stays shared.
   */
  default void upgrade() {
    upgrade(AcquireOptions.defaults());
  }

  /**
   * {@link #upgrade()} with options.
   *
   * @param options wait limit, priority and deadlock action
   */
  void upgrade(AcquireOptions options);

  /**
   * {@link #upgrade(AcquireOptions)} without blocking. Cancelling the future cancels the conversion under way.
   *
   * @param options wait limit, priority and deadlock action
   * @return the end of it
   */
  CompletableFuture<Void> upgradeAsync(AcquireOptions options);

  /**
   * Makes every name shared, at once, and lets other readers in. While other handles of the owner share the lock,
   * nothing is lowered: they rely on it. From the call on rely on the shared mode alone, as after every lowering: one
   * that throws may have happened all the same.
   */
  void downgrade();

  /**
   * {@link #downgrade} without blocking.
   *
   * @return the end of it
   */
  CompletableFuture<Void> downgradeAsync();

  /**
   * Changes the mode of one name. It waits if others are in the way, keeping the old mode meanwhile. While other
   * handles of the owner share the lock, nothing is lowered: they rely on it.
   *
   * <p>A conversion between S and IX goes through SIX, so a cancelled one never gives up the old mode. Once SIX is
   * granted, it can no longer be cancelled and reports success (HF-11.5).
   *
   * @param name one of the names of the handle
   * @param mode its new mode
   */
  default void convert(String name, Mode mode) {
    convert(name, mode, AcquireOptions.defaults());
  }

  /**
   * {@link #convert(String, Mode)} with options.
   *
   * @param name one of the names of the handle
   * @param mode its new mode
   * @param options wait limit, priority and deadlock action
   */
  void convert(String name, Mode mode, AcquireOptions options);

  /**
   * {@link #convert(String, Mode, AcquireOptions)} without blocking. Cancelling the future cancels the
   * conversion.
   *
   * @param name one of the names of the handle
   * @param mode its new mode
   * @param options wait limit, priority and deadlock action
   * @return the end of the conversion
   */
  CompletableFuture<Void> convertAsync(String name, Mode mode, AcquireOptions options);

  /**
   * Gives up one of several names and keeps the others. While other handles of the owner share the lock, nothing is
   * lowered: they rely on it.
   *
   * @param name the name to give up
   */
  void drop(String name);

  /**
   * {@link #drop} without blocking.
   *
   * @param name the name to give up
   * @return the end of it
   */
  CompletableFuture<Void> dropAsync(String name);
}
