package dev.holdfast.internal.common;

/** The W3C trace context of one operation (HF-22.1). */
public record TraceContext(String parent, String state) {
  /** The context of an operation that is not sampled. */
  public static final TraceContext NONE = new TraceContext("", "");

  /** Returns an upper bound on the encoded size in bytes. */
  public int maxSize() {
    return parent.isEmpty() ? 0 : 8 + parent.length() + state.length();
  }
}
