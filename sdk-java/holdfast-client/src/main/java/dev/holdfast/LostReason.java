package dev.holdfast;

/** Why a lock was lost. */
public enum LostReason {
  /** The session, lease or maximum hold time expired, or may have expired according to the client's clock. */
  EXPIRED,
  /** An operator revoked the grant or its session. */
  REVOKED,
  /** The owner was a deadlock victim with {@link DeadlockAction#RELEASE_OWNER}. */
  VICTIM,
  /** The client, or its session, was closed while the lock was held. */
  CLOSED,
  /** The cluster was restored from a backup, or replaced by another one. */
  FORKED;

  /** Returns the name in lower case. */
  @Override
  public String toString() {
    return name().toLowerCase(java.util.Locale.ROOT);
  }
}
