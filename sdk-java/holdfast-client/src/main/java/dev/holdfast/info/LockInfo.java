package dev.holdfast.info;

import java.util.List;
import java.util.Optional;

/**
 * The state of one lock.
 *
 * @param name the lock name
 * @param holders up to 1,000 holders, sorted by grant ID
 * @param holdersTotal the total number of holders
 * @param waiters up to 1,000 waiters, in queue order
 * @param waitersTotal the total number of waiters
 * @param tombstones the active tombstones
 * @param permits the total number of permits if the name is in use as a semaphore; otherwise 0
 * @param permitsTaken the number of permits that holders and tombstones have taken
 * @param freeze the freeze that would stop an exclusive request, if any
 * @param coveredBy what can block the name although it has no holder: subtree locks on its ancestors, their
 *     tombstones and waiters, a move, or the grace period of a recovery; only {@code getLock} sets it
 */
public record LockInfo(
    String name,
    List<HolderInfo> holders,
    int holdersTotal,
    List<WaiterInfo> waiters,
    int waitersTotal,
    List<TombstoneInfo> tombstones,
    int permits,
    int permitsTaken,
    Optional<Freeze> freeze,
    List<WaitStep> coveredBy) {}
