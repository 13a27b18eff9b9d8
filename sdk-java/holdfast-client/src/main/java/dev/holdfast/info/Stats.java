package dev.holdfast.info;

import java.time.Instant;
import java.util.List;

/**
 * Describes how the locks under a prefix were used during a recent period (HF-19).
 *
 * @param nodeId the node that answered
 * @param startTime the start of the period, which is rounded down (HF-19.2)
 * @param endTime the end of the period
 * @param truncated whether the node lacks the start of the window, as after a restart
 * @param restricted whether names that the caller may not read were left out
 * @param total all selected locks together
 * @param children the names one level below the prefix that had the most requests
 * @param childrenExact whether the list of children is certain to be right
 * @param mostContended the locks with the most waiting time, including current waits
 * @param mostContendedExact whether the list of contended locks is certain to be right
 * @param longestHolders the longest of the current grants and of each lock's past grants
 * @param longestHoldersExact whether the list of holders is certain to be right
 * @param worstBlockers the sessions that made others wait longest; always an estimate
 * @param series the period in consecutive intervals; empty unless requested
 */
public record Stats(
    String nodeId,
    Instant startTime,
    Instant endTime,
    boolean truncated,
    boolean restricted,
    LockStats total,
    List<LockStats> children,
    boolean childrenExact,
    List<LockStats> mostContended,
    boolean mostContendedExact,
    List<HolderStats> longestHolders,
    boolean longestHoldersExact,
    List<HolderStats> worstBlockers,
    List<StatsInterval> series) {}
