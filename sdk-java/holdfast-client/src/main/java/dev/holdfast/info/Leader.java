package dev.holdfast.info;

/**
 * The leader of an election or, in a watch, the absence of one.
 *
 * @param value the value that the leader announced
 * @param token the fencing token, which increases with each new leader
 * @param sessionId the session ID
 */
public record Leader(String value, long token, long sessionId) {
  /** {@return whether there is no leader, in which case the value is empty and the numbers are 0} */
  public boolean vacant() {
    return token == 0;
  }
}
