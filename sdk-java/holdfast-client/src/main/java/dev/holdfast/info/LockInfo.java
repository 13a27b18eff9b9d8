package dev.holdfast.info;

import java.util.List;

/**
 * The state of one lock.
 *
 * @param name the lock name
 * @param holders up to 1,000 holders, sorted by grant ID
 * @param holdersTotal the total number of holders
 * @param waiters up to 1,000 waiters, in queue order
 * @param waitersTotal the total number of waiters
 * @param tombstones the active lock-delay tombstones
 */
public record LockInfo(
    String name,
    List<HolderInfo> holders,
    int holdersTotal,
    List<WaiterInfo> waiters,
    int waitersTotal,
    List<TombstoneInfo> tombstones) {}
