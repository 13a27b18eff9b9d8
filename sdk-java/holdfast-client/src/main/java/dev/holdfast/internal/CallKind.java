package dev.holdfast.internal;

/**
 * How a call is made. Times are in nanoseconds.
 *
 * @param control on the connection of renewals, which other calls cannot block
 * @param bypass past the circuit breakers, and not counted by them
 * @param timeout of one attempt, while the service is not slow; 0 if it may take as long as it likes
 * @param longest what the time-out of an attempt may grow to
 */
public record CallKind(boolean control, boolean bypass, long timeout, long longest) {
  /** A node without a quorum says so within 2 s. */
  static final long ATTEMPT = 3_000_000_000L;
  static final long ATTEMPT_MOST = 4 * ATTEMPT;

  static final CallKind OPEN = new CallKind(true, false);
  static final CallKind CLOSE = new CallKind(true, true);
  static final CallKind BATCH = new CallKind(false, false);
  static final CallKind URGENT_BATCH = new CallKind(false, true);
  /** An attempt has half of the call timeout at most: the other half is for another node. */
  static final CallKind READ = new CallKind(false, false, ATTEMPT, 5_000_000_000L);
  /** Whether a node is there. */
  static final CallKind CHECK = new CallKind(true, true, ATTEMPT, READ.longest);
  /** A call that waits for a lock, and would keep a breaker from another probe. */
  static final CallKind WAIT = new CallKind(false, true, 0, 0);
  /** About a grant without a session of ours. */
  static final CallKind DETACHED = new CallKind(true, true);
  /** The first message of a stream. */
  static final CallKind STREAM = new CallKind(false, false, 5_000_000_000L, 20_000_000_000L);
  static final CallKind ADMIN = new CallKind(false, false, 10 * ATTEMPT, 10 * ATTEMPT);

  private CallKind(boolean control, boolean bypass) {
    this(control, bypass, ATTEMPT, ATTEMPT_MOST);
  }

  /** Whether an attempt is without the usual limit, so that only a check shows that its node is silent. */
  boolean takesLong() {
    return this == WAIT || this == ADMIN;
  }

  /** A renewal, whose attempts must leave time for others. */
  static CallKind renewal(long longest) {
    return new CallKind(true, true, Math.min(ATTEMPT, longest), longest);
  }
}
