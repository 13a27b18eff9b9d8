package dev.holdfast;

/**
 * The identity that holds locks, such as a thread, task or job. An owner re-enters its own locks and never waits
 * for itself (HF-11.5).
 *
 * <p>By default, the owner of a blocking acquire is the calling thread, and each asynchronous acquire has a new
 * owner. To choose one, pass the result of {@link HoldfastClient#newOwner} or {@link Handle#owner} to
 * {@link AcquireOptions#owner(Owner)}. Owners are thread-safe. Do not implement this interface.
 */
public interface Owner {}
