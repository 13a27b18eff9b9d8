package dev.holdfast.info;

/**
 * A grant that is not tied to a client, so one process can acquire it and another can release it. It has an
 * implicit session, which expires after its TTL unless it is renewed explicitly.
 *
 * @param grant the grant
 * @param sessionId the session ID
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
