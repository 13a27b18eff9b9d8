/**
 * Helpers that check fencing tokens at the resource that a lock protects.
 *
 * <p>A lock service cannot stop a paused process from resuming and writing after its lock has expired. The resource
 * can: tokens increase with each grant, so it rejects any access that carries an outdated one.
 * {@link dev.holdfast.fence.SqlFence} records tokens in a SQL database, {@link dev.holdfast.fence.Guard} in memory,
 * and {@link dev.holdfast.fence.CompareAndSet} in a key-value store.
 */
package dev.holdfast.fence;
