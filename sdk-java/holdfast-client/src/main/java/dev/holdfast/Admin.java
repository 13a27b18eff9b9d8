package dev.holdfast;

import dev.holdfast.info.Deadlock;
import dev.holdfast.info.Freeze;
import dev.holdfast.info.Status;
import java.time.Duration;
import java.util.List;

/** Administrative operations: revocation, freezes and cluster status. Thread-safe. */
public interface Admin {
  /**
   * Revokes a grant in the client's namespace and reports the reason to its holder. A retry that finds the grant
   * already ended counts as success.
   *
   * @param ref the grant reference, {@code GRANT-SESSION}, such as {@link Handle#ref} (HF-5.3)
   * @param reason an explanation for the holder, at most 4 KiB
   * @throws dev.holdfast.errors.InvalidArgumentException if {@code ref} has any other form
   * @throws dev.holdfast.errors.HoldfastException with {@code NOT_HOLDER} if the session does not hold the grant
   */
  void revokeGrant(String ref, String reason);

  /**
   * Revokes a session, including its grants and waiting requests. A retry that finds the session already ended
   * counts as success.
   *
   * @param sessionId the session
   * @param reason an explanation for the holder, at most 4 KiB
   */
  void revokeSession(long sessionId, String reason);

  /**
   * Asks the holder of a grant to release it; see {@link Handle#releaseRequested}. Throws as {@link #revokeGrant}.
   *
   * @param ref the grant reference, {@code GRANT-SESSION}
   * @param reason an explanation for the holder, at most 1 KiB
   * @param revokeAfter the time after which the grant is revoked, from 100 ms to 30 d, or zero for never
   */
  void requestRelease(String ref, String reason, Duration revokeAfter);

  /**
   * Ends a lock delay or minimum hold early.
   *
   * @param name a name that the tombstone blocks
   * @param grantId the {@linkplain dev.holdfast.info.TombstoneInfo#grantId grant} that left it
   * @throws dev.holdfast.errors.InvalidArgumentException if there is none, as a retry after a lost response may find
   */
  void clearTombstone(String name, long grantId);

  /**
   * Stops new grants at and below a prefix. Holders keep their locks (HF-11.29).
   *
   * @param prefix a lock name, or an empty string for the whole namespace
   * @param reason the explanation that waiters see, from 1 byte to 1 KiB
   */
  void freeze(String prefix, String reason);

  /**
   * Ends a freeze.
   *
   * @param prefix the prefix exactly as it was frozen
   * @throws dev.holdfast.errors.InvalidArgumentException if there is none, as a retry after a lost response may find
   */
  void thaw(String prefix);

  /** {@return the freezes of the namespace, ordered by prefix} */
  List<Freeze> freezes();

  /**
   * Lists resolved deadlocks, newest first. The server retains the last 1,000.
   *
   * @param limit the maximum number to return
   * @return the deadlocks
   */
  List<Deadlock> deadlocks(int limit);

  /** {@return the cluster status as seen by any reachable node} */
  Status status();

  /**
   * Returns the cluster status as seen by one node. The call is neither retried nor redirected.
   *
   * @param endpoint base URL of the node
   * @return the status
   */
  Status status(String endpoint);
}
