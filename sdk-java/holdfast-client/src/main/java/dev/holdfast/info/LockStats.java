package dev.holdfast.info;

import java.time.Duration;

/**
 * Describes a name together with its descendants.
 *
 * @param name the lock name or prefix; empty for the whole namespace
 * @param holders the number of grants held now
 * @param waiters the number of requests waiting now
 * @param activity what happened during the period
 * @param waited for one of the most contended locks, its total waiting time including current waits
 */
public record LockStats(
    String name,
    long holders,
    long waiters,
    LockActivity activity,
    Duration waited) {}
