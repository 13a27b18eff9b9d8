package dev.holdfast.fence;

/** The kind of access to a fenced resource. */
public enum Access {
  /** A read, which is rejected after a write with a higher token. */
  READ,
  /** A write, which is rejected after any access with a higher token. */
  WRITE
}
