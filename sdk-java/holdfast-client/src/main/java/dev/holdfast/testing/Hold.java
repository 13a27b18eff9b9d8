package dev.holdfast.testing;

import java.util.Map;

/** A lock that {@link Server#hold} has acquired. Thread-safe. */
public final class Hold implements AutoCloseable {
  private final Controls controls;
  private final String session;

  Hold(Controls controls, String session) {
    this.controls = controls;
    this.session = session;
  }

  /** Releases the lock. This method is idempotent. */
  public void release() {
    controls.call("release", Map.of("session", session));
  }

  /** Releases the lock at the end of a {@code try} statement. */
  @Override
  public void close() {
    release();
  }
}
