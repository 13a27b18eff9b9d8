package dev.holdfast.info;

/**
 * Counts the events of a period (HF-19.1). Check the accuracy before relying on a zero.
 *
 * @param accuracy the accuracy of the other fields
 * @param requests acquires and conversions, except for retries and errors
 * @param acquisitions acquires that were granted, including re-entries
 * @param contended requests that were queued or refused
 * @param refused requests that found the lock held and did not wait
 * @param timeouts waits that reached their wait limit
 * @param cancellations waits that were cancelled or revoked, or whose session ended
 * @param expirations grants whose session, lease or maximum hold time expired
 * @param revocations grants that an operator revoked
 * @param deadlocks deadlocks that were resolved
 * @param maxQueueLength the length of the longest queue that a request joined
 * @param waitTime the waits that ended, with any outcome
 * @param holdTime the grants that ended, for any reason
 */
public record LockActivity(
    StatsAccuracy accuracy,
    long requests,
    long acquisitions,
    long contended,
    long refused,
    long timeouts,
    long cancellations,
    long expirations,
    long revocations,
    long deadlocks,
    long maxQueueLength,
    DurationStats waitTime,
    DurationStats holdTime) {}
