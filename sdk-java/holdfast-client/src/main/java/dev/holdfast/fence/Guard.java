package dev.holdfast.fence;

import java.util.concurrent.ConcurrentHashMap;

/** Checks fencing tokens in memory, for resources that do not outlive this process. Thread-safe. */
public final class Guard {
  private final ConcurrentHashMap<String, Mark> marks = new ConcurrentHashMap<>();

  /** Creates a guard with no recorded tokens. */
  public Guard() {}

  /**
   * Checks and records a token. Hold a local mutex from this call until the access ends; otherwise a newer holder
   * can run in between.
   *
   * @param resource the resource name
   * @param token the caller's fencing token
   * @param access the kind of access
   * @throws StaleTokenException if the token is too old
   */
  public void check(String resource, long token, Access access) {
    marks.compute(resource, (r, old) -> (old == null ? Mark.NONE : old).admit(token, access)
        .orElseThrow(() -> new StaleTokenException(resource, token)));
  }
}
