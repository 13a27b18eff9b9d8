package dev.holdfast.info;

/**
 * A grant without a client that keeps it alive. It has a session of its own, which lives for its ttl, and longer only
 * if it is renewed. It outlives the process: a script can acquire in one command and release in another.
 *
 * @param grant the grant
 * @param sessionId its session
 */
public record DetachedGrant(GrantInfo grant, long sessionId) {
  /**
   * Returns the reference that {@code renewDetached} and {@code releaseDetached} take. The other SDKs and the CLI
   * accept it too (HF-5.3).
   *
   * @return {@code GRANT-SESSION}
   */
  public String ref() {
    return grant.id() + "-" + sessionId;
  }
}
