package dev.holdfast.info;

/**
 * One node of the cluster.
 *
 * @param nodeId the node ID
 * @param peerAddress the node's address for peer traffic
 * @param clientUrl base URL for clients, or an empty string if the node did not respond
 * @param role the Raft role
 * @param reachable whether the leader can reach the node
 * @param appliedIndex index of the last log entry that the node applied
 */
public record Member(
    String nodeId,
    String peerAddress,
    String clientUrl,
    Role role,
    boolean reachable,
    long appliedIndex) {
  /** The Raft role of a member. */
  public enum Role {
    /** The current leader. */
    LEADER,
    /** A voter that is not the leader. */
    FOLLOWER,
    /** A non-voting member that replicates the log. */
    LEARNER
  }
}
