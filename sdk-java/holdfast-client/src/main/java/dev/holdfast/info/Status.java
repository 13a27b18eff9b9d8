package dev.holdfast.info;

import java.time.Duration;

/**
 * The cluster as one node sees it.
 *
 * @param clusterId ID of the cluster
 * @param epoch the epoch, which increases with each restore from backup
 * @param nodeId the responding node
 * @param leaderId the leader; empty if none is known
 * @param term the Raft term
 * @param stamp the last log position that the node applied
 * @param stateHash hash of the state at that position
 * @param semanticsVersion semantics version in force
 * @param sessions the number of open sessions
 * @param grants the number of held grants
 * @param waiting the number of waiting requests
 * @param serverVersion version of the server
 * @param uptime time since the node started
 * @param healthy whether there is a leader that reaches a majority
 * @param redacted whether the caller lacks the monitor action, so that most fields are empty (HF-15.8)
 * @param graceRemaining the time until the grace period ends and grants resume; otherwise zero
 */
public record Status(
    String clusterId,
    long epoch,
    String nodeId,
    String leaderId,
    long term,
    Stamp stamp,
    String stateHash,
    int semanticsVersion,
    long sessions,
    long grants,
    long waiting,
    String serverVersion,
    Duration uptime,
    boolean healthy,
    boolean redacted,
    Duration graceRemaining) {}
