package dev.holdfast.internal.transport;

/**
 * The transport policy for a class of RPCs. Durations are in nanoseconds.
 *
 * @param control whether to use the control connection, which bulk traffic cannot block
 * @param bypassBreaker whether to ignore circuit breakers and go uncounted by them
 * @param timeout the initial timeout of one attempt, or 0 for none
 * @param maxTimeout the upper bound for the adaptive timeout
 */
public record CallKind(boolean control, boolean bypassBreaker, long timeout, long maxTimeout) {
  /** Longer than the 2 s that a node needs to report NO_QUORUM. */
  static final long ATTEMPT_TIMEOUT = 3_000_000_000L;
  static final long MAX_ATTEMPT_TIMEOUT = 4 * ATTEMPT_TIMEOUT;

  public static final CallKind OPEN = new CallKind(true, false);
  public static final CallKind CLOSE = new CallKind(true, true);
  public static final CallKind BATCH = new CallKind(false, false);
  public static final CallKind URGENT_BATCH = new CallKind(false, true);
  /** Capped at half of the default call timeout, which leaves time to try another node. */
  public static final CallKind READ = new CallKind(false, false, ATTEMPT_TIMEOUT, 5_000_000_000L);
  /** A liveness probe; see {@link Prober}. */
  static final CallKind PROBE = new CallKind(true, true, ATTEMPT_TIMEOUT, READ.maxTimeout);
  /**
   * A call that blocks until a lock is granted. It bypasses breakers so that it cannot occupy a half-open probe
   * slot.
   */
  public static final CallKind WAIT = new CallKind(false, true, 0, 0);
  /** The renewal or release of a detached grant. */
  public static final CallKind DETACHED = new CallKind(true, true);
  /** The wait for the first message of a stream. */
  static final CallKind STREAM = new CallKind(false, false, 5_000_000_000L, 20_000_000_000L);
  public static final CallKind ADMIN = new CallKind(false, false, 10 * ATTEMPT_TIMEOUT, 10 * ATTEMPT_TIMEOUT);

  private CallKind(boolean control, boolean bypassBreaker) {
    this(control, bypassBreaker, ATTEMPT_TIMEOUT, MAX_ATTEMPT_TIMEOUT);
  }

  /** Reports whether the timeout is too long to detect an unresponsive node, so that probes must do it. */
  boolean isLongRunning() {
    return this == WAIT || this == ADMIN;
  }

  /** Returns the policy for session renewals. The cap must leave time for retries within the TTL. */
  public static CallKind renewal(long maxTimeout) {
    return new CallKind(true, true, Math.min(ATTEMPT_TIMEOUT, maxTimeout), maxTimeout);
  }
}
