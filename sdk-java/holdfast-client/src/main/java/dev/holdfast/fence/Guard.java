package dev.holdfast.fence;

import java.util.concurrent.ConcurrentHashMap;

/** Keeps marks in memory, for resources that live in this process and no longer than it. */
public final class Guard {
  private final ConcurrentHashMap<String, Mark> marks = new ConcurrentHashMap<>();

  /** Knows no resource yet. */
  public Guard() {}

  /**
   * Admits an access. Hold a lock of your own from the check to the end of the access, or a later holder may come
   * between them.
   *
   * @param resource what is accessed
   * @param token the token of the lock under which it is
   * @param access what is done
   * @throws StaleTokenException if the token is too old
   */
  public void check(String resource, long token, Access access) {
    marks.compute(resource, (r, old) -> (old == null ? Mark.NONE : old).admit(token, access)
        .orElseThrow(() -> new StaleTokenException(resource, token)));
  }
}
