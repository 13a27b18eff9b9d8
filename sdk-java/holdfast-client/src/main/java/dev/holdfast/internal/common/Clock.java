package dev.holdfast.internal.common;

/** A monotonic clock that keeps running during system suspend. Lock deadlines are measured against it. */
@FunctionalInterface
public interface Clock {
  /** Returns the nanoseconds since an arbitrary origin. */
  long now();
}
