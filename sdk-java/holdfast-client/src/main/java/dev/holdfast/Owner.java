package dev.holdfast;

/**
 * The identity that holds locks, such as a thread, task or job. An owner re-enters its own locks and never waits
 * for itself (HF-11.5).
 *
 * <p>By default, each acquire has a new owner, except that a {@link LockView} has one for each thread.
 * To choose one, pass the result of {@link HoldfastClient#newOwner} or {@link Handle#owner} to
 * {@link AcquireOptions#owner(Owner)}. Owners are thread-safe. Do not implement this interface.
 */
public interface Owner {}
