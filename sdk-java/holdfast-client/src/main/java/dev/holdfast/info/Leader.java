package dev.holdfast.info;

/**
 * The leader of an election.
 *
 * @param value the value that the leader announced
 * @param token the fencing token, which increases with each new leader
 * @param sessionId the session ID
 */
public record Leader(String value, long token, long sessionId) {}
