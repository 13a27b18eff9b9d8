package dev.holdfast.info;

import java.util.List;

/**
 * One lock.
 *
 * @param name its name
 * @param holders those who hold it, by grant id; at most the first 1000
 * @param holdersTotal how many hold it
 * @param waiters those who wait, in order; at most the first 1000
 * @param waitersTotal how many wait
 * @param tombstones what unclean ends left behind
 */
public record LockInfo(
    String name,
    List<HolderInfo> holders,
    int holdersTotal,
    List<WaiterInfo> waiters,
    int waitersTotal,
    List<TombstoneInfo> tombstones) {}
