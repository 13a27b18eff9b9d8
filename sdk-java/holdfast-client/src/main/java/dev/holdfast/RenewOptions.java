package dev.holdfast;

import java.time.Duration;
import java.util.Objects;
import java.util.Optional;

/** Options for a renewal (HF-11.26). Immutable and thread-safe; each setter returns a copy. */
public final class RenewOptions {
  private static final RenewOptions DEFAULTS = new RenewOptions(null, null, null);

  private final Duration lease;
  private final Duration minHold;
  private final String metadata;

  private RenewOptions(Duration lease, Duration minHold, String metadata) {
    this.lease = lease;
    this.minHold = minHold;
    this.metadata = metadata;
  }

  /** {@return the default options} */
  public static RenewOptions defaults() {
    return DEFAULTS;
  }

  /**
   * Changes the duration of an existing lease. Its deadline never moves earlier.
   *
   * @param lease 100 ms to 30 d (default: unchanged)
   * @return a copy with the option set
   */
  public RenewOptions lease(Duration lease) {
    return new RenewOptions(Objects.requireNonNull(lease, "lease"), minHold, metadata);
  }

  /**
   * Replaces the minimum hold with one that counts from now.
   *
   * @param minHold positive and up to 30 d (default: unchanged)
   * @return a copy with the option set
   */
  public RenewOptions minHold(Duration minHold) {
    return new RenewOptions(lease, Objects.requireNonNull(minHold, "minHold"), metadata);
  }

  /**
   * Replaces the grant's metadata (HF-5.7).
   *
   * @param metadata at most 4 KiB (default: unchanged)
   * @return a copy with the option set
   */
  public RenewOptions metadata(String metadata) {
    return new RenewOptions(lease, minHold, Objects.requireNonNull(metadata, "metadata"));
  }

  /** {@return the new lease duration, if set} */
  public Optional<Duration> lease() {
    return Optional.ofNullable(lease);
  }

  /** {@return the new minimum hold, if set} */
  public Optional<Duration> minHold() {
    return Optional.ofNullable(minHold);
  }

  /** {@return the new metadata, if set} */
  public Optional<String> metadata() {
    return Optional.ofNullable(metadata);
  }
}
