package dev.holdfast;

import dev.holdfast.info.Deadlock;
import dev.holdfast.info.Status;
import java.util.List;
import java.util.Optional;

/** The calls of operators. */
public interface Admin {
  /**
   * Ends a grant in the client's namespace, whoever holds it. Its holder is told the reason.
   * If it is gone after an attempt that failed, that counts as success.
   *
   * @param ref the grant reference, {@code GRANT-SESSION}, such as {@link Handle#ref} (HF-5.3)
   * @param reason why, at most 4 KiB
   * @throws dev.holdfast.errors.InvalidArgumentException if {@code ref} has any other form
   * @throws dev.holdfast.errors.NotHolderException if the session does not hold the grant
   */
  void revokeGrant(String ref, String reason);

  /**
   * Ends a session with all it holds and waits for.
   * If it is gone after an attempt that failed, that counts as success.
   *
   * @param sessionId the session
   * @param reason why, at most 4 KiB
   */
  void revokeSession(long sessionId, String reason);

  /**
   * Resolved deadlocks, the newest first; the server keeps the last 1000.
   *
   * @param most how many
   * @return the deadlocks
   */
  List<Deadlock> deadlocks(int most);

  /**
   * The cluster as the node that answers sees it.
   *
   * @return the status
   */
  Status status();

  /**
   * The cluster as the node at one endpoint sees it; nobody else is asked.
   *
   * @param endpoint base URL of the node
   * @return the status
   */
  Status status(String endpoint);

  /**
   * Takes a started node in: as a learner first, as a voter once it has caught up.
   *
   * @param nodeId its id
   * @param peerAddress its address for other nodes
   */
  void addMember(String nodeId, String peerAddress);

  /**
   * Makes a learner a voter.
   *
   * @param nodeId its id
   */
  void promoteMember(String nodeId);

  /**
   * Takes a node out. If an answer is lost the call is repeated, and may then find that it is no member.
   *
   * @param nodeId its id
   */
  void removeMember(String nodeId);

  /**
   * Hands leadership to a voter. If an answer is lost the call is repeated, so without an id leadership may
   * move twice.
   *
   * @param nodeId its id; empty leaves the choice to the leader
   * @return the new leader, if it is known already
   */
  Optional<String> transferLeadership(String nodeId);
}
