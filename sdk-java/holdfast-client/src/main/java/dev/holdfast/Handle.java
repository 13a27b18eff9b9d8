package dev.holdfast;

import dev.holdfast.info.ReleaseRequest;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/**
 * A held lock. Use the handle to read the fencing token, detect loss, change modes and release the lock.
 *
 * <p>Thread-safe: any thread may release it. Keep a reference to it, or listen for its {@linkplain #lost loss}, for as
 * long as you need the lock. If an open handle is garbage collected, the client logs where it was acquired, and
 * releases the lock within one session TTL plus its lock delay (HF-11.37).
 */
public interface Handle extends AutoCloseable {
  /** {@return the name of the first claim} */
  default String name() {
    return claims().get(0).name();
  }

  /** {@return the names and modes that are held} */
  List<Claim> claims();

  /** {@return the slots of the first numbered claim, from 0 and in ascending order, or an empty list (HF-27.10)} */
  default List<Integer> slots() {
    return claims().stream().filter(Claim::numbered).findFirst().map(Claim::slots).orElse(List.of());
  }

  /**
   * Returns the fencing token. Send it with every access so that the protected resource can reject stale holders
   * (see {@link dev.holdfast.fence}). A new token is greater than all earlier ones in the namespace, and an upgrade
   * issues a new token (HF-6.1).
   *
   * @return a positive number
   */
  long token();

  /** {@return the grant ID, which does not change on conversion} */
  long grantId();

  /** {@return the ID of the session that holds the lock} */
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
   * Returns the lock's owner. Acquires for the same owner never wait for this lock, and have the same
   * {@linkplain AcquireOptions#parent(Handle) parents}.
   *
   * @return the owner
   */
  Owner owner();

  /**
   * Throws unless the lock is still held. This method makes no network call. It compares the deadline with the
   * current time, so it detects a loss immediately after a process pause (HF-11.2).
   *
   * @throws dev.holdfast.errors.LostException if the lock was lost
   * @throws dev.holdfast.errors.HoldfastException with {@code RELEASED} if the handle was released
   */
  void check();

  /** {@return whether {@link #check} would succeed} */
  boolean isHeld();

  /** {@return how long the lock stays valid without another renewal, or zero if it is lost or released} */
  Duration remaining();

  /** {@return a stage that completes on the client's executor if the lock is lost before this handle is released} */
  CompletionStage<LostReason> lost();

  /** {@return why the lock was lost, or empty if no loss has been detected} */
  Optional<LostReason> lostReason();

  /** {@return whether half of the session's TTL has passed since the last renewal (HF-11.3)} */
  boolean isAtRisk();

  /**
   * Registers a listener that is called each time the lock becomes {@linkplain #isAtRisk at risk}, and immediately
   * if it already is.
   *
   * @param listener the callback, which runs on the client's executor
   */
  void onAtRisk(Runnable listener);

  /**
   * Returns a stage that completes when the holder is first asked to release the lock: by an operator or, with
   * {@link AcquireOptions#notifyContention(boolean)}, by a waiter. The lock is still held at that point, and the
   * request is never withdrawn (HF-11.27).
   *
   * @return a stage that completes on the client's executor, unless this handle is released or lost first
   */
  CompletionStage<ReleaseRequest> releaseRequested();

  /** {@return the most urgent release request so far, or empty if there has been none} */
  Optional<ReleaseRequest> releaseRequest();

  /**
   * Releases the lock. Does nothing if the handle is already released or lost.
   *
   * <p>An interrupted thread still waits up to 5 s for the response (HF-11.9). If this method throws, the client
   * keeps retrying in the background until the release succeeds or the session ends.
   */
  void release();

  /**
   * Asynchronous version of {@link #release}.
   *
   * @return a future that completes when the lock is released
   */
  CompletableFuture<Void> releaseAsync();

  /**
   * Releases the lock and throws if it had been lost. If the body of a try-with-resources statement also throws,
   * the loss is added as a suppressed exception.
   *
   * @throws dev.holdfast.errors.LostException if the lock was lost while it was held
   */
  @Override
  void close();

  /**
   * Extends the lease, and the lease of any parent whose token this handle inherited (HF-11.5). Locks without a
   * lease are renewed automatically.
   */
  default void renew() {
    renew(RenewOptions.defaults());
  }

  /**
   * Like {@link #renew()}, with new durations (HF-11.26).
   *
   * @param options lease and minimum hold
   */
  void renew(RenewOptions options);

  /**
   * Asynchronous version of {@link #renew(RenewOptions)}.
   *
   * @param options lease and minimum hold
   * @return a future that completes when the lease is renewed
   */
  CompletableFuture<Void> renewAsync(RenewOptions options);

  /**
   * Converts every claim to exclusive mode, waiting for other holders to release. If two shared holders both
   * upgrade, they deadlock: one gets a {@link dev.holdfast.errors.DeadlockVictimException} and keeps its shared
   * lock.
   */
  default void upgrade() {
    upgrade(ConvertOptions.defaults());
  }

  /**
   * Like {@link #upgrade()}, with options.
   *
   * @param options wait limit, priority and deadlock action
   */
  void upgrade(ConvertOptions options);

  /**
   * Asynchronous version of {@link #upgrade(ConvertOptions)}. Cancelling the future cancels the conversion.
   *
   * @param options wait limit, priority and deadlock action
   * @return a future that completes when the change has been applied
   */
  CompletableFuture<Void> upgradeAsync(ConvertOptions options);

  /**
   * Converts every claim to shared mode, which admits other readers. The mode is not weakened while other handles
   * of the same owner share the grant.
   *
   * <p>Stop relying on the stronger mode before calling this method: a downgrade that throws may still have taken
   * effect.
   */
  void downgrade();

  /**
   * Changes the mode of one claim. If the new mode conflicts with other holders, the call waits and keeps the old
   * mode in the meantime. The mode is not weakened while other handles of the same owner share the grant.
   *
   * <p>A conversion between S and IX goes through SIX, so a cancelled one never gives up the old mode. Once SIX is
   * granted, it can no longer be cancelled and reports success (HF-11.5).
   *
   * @param name a name that the handle holds
   * @param mode the new mode
   * @param options wait limit, priority and deadlock action
   */
  void convert(String name, Mode mode, ConvertOptions options);

  /**
   * Asynchronous version of {@link #convert(String, Mode, ConvertOptions)}. Cancelling the future cancels the
   * conversion.
   *
   * @param name a name that the handle holds
   * @param mode the new mode
   * @param options wait limit, priority and deadlock action
   * @return a future that completes when the change has been applied
   */
  CompletableFuture<Void> convertAsync(String name, Mode mode, ConvertOptions options);

  /**
   * Releases one claim and keeps the rest. Does nothing while other handles of the same owner share the grant.
   *
   * @param name the name to release
   */
  void drop(String name);

  /**
   * Asynchronous version of {@link #drop}.
   *
   * @param name the name to release
   * @return a future that completes when the change has been applied
   */
  CompletableFuture<Void> dropAsync(String name);
}
