package dev.holdfast.testing;

import java.util.Map;
import java.util.UUID;

/** A route to the server that a test can cut. {@link Server#link} creates one. Thread-safe. */
public final class Link {
  private final Controls controls;
  private final String name = UUID.randomUUID().toString();

  Link(Controls controls) {
    this.controls = controls;
  }

  /** {@return the base URL for the clients that use this link} */
  public String url() {
    return controls.url() + "/links/" + name;
  }

  /**
   * Delays all traffic of the link's clients until {@link #restore} is called. Their handles are at risk after half the
   * TTL in real time, and lost after the whole TTL in real or advanced time.
   */
  public void cut() {
    controls.call("cut", Map.of("link", name));
  }

  /** Reconnects the link's clients. */
  public void restore() {
    controls.call("restore", Map.of("link", name));
  }
}
