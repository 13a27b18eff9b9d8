package dev.holdfast;

/** A lock on one or more names. Unlike a semaphore, it can be acquired in any mode. Immutable and thread-safe. */
public interface HoldfastLock extends Lockable {
  /** {@return a copy of this lock in shared mode} */
  default HoldfastLock shared() {
    return mode(Mode.SHARED);
  }

  /** {@return a copy of this lock in exclusive mode, which is the default} */
  default HoldfastLock exclusive() {
    return mode(Mode.EXCLUSIVE);
  }

  /**
   * Returns a copy of this lock in another mode.
   *
   * @param mode the mode for every name
   * @return the new lock
   */
  HoldfastLock mode(Mode mode);

  @Override
  HoldfastLock with(AcquireOptions options);
}
