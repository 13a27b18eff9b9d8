package dev.holdfast.internal;

/**
 * The transport policy for a class of RPCs. Durations are in nanoseconds.
 *
 * @param control whether to use the control connection, which bulk traffic cannot block
 * @param bypass whether to ignore circuit breakers and go uncounted by them
 * @param timeout the initial timeout of one attempt, or 0 for none
 * @param longest the upper bound for the adaptive timeout
 */
public record CallKind(boolean control, boolean bypass, long timeout, long longest) {
  /** Longer than the 2 s that a node needs to report NO_QUORUM. */
  static final long ATTEMPT = 3_000_000_000L;
  static final long ATTEMPT_MOST = 4 * ATTEMPT;

  static final CallKind OPEN = new CallKind(true, false);
  static final CallKind CLOSE = new CallKind(true, true);
  static final CallKind BATCH = new CallKind(false, false);
  static final CallKind URGENT_BATCH = new CallKind(false, true);
  /** Capped at half of the default call timeout, which leaves time to try another node. */
  static final CallKind READ = new CallKind(false, false, ATTEMPT, 5_000_000_000L);
  /** A liveness probe; see {@link Checks}. */
  static final CallKind CHECK = new CallKind(true, true, ATTEMPT, READ.longest);
  /**
   * A call that blocks until a lock is granted. It bypasses breakers so that it cannot occupy a half-open probe
   * slot.
   */
  static final CallKind WAIT = new CallKind(false, true, 0, 0);
  /** The renewal or release of a detached grant. */
  static final CallKind DETACHED = new CallKind(true, true);
  /** The wait for the first message of a stream. */
  static final CallKind STREAM = new CallKind(false, false, 5_000_000_000L, 20_000_000_000L);
  static final CallKind ADMIN = new CallKind(false, false, 10 * ATTEMPT, 10 * ATTEMPT);

  private CallKind(boolean control, boolean bypass) {
    this(control, bypass, ATTEMPT, ATTEMPT_MOST);
  }

  /** Reports whether the timeout is too long to detect an unresponsive node, so that probes must do it. */
  boolean takesLong() {
    return this == WAIT || this == ADMIN;
  }

  /** Returns the policy for session renewals. The cap must leave time for retries within the TTL. */
  static CallKind renewal(long longest) {
    return new CallKind(true, true, Math.min(ATTEMPT, longest), longest);
  }
}
