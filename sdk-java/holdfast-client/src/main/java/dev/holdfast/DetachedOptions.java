package dev.holdfast;

import java.time.Duration;
import java.util.Objects;
import java.util.Optional;

/** Options for a detached acquire. Immutable and thread-safe; each setter returns a copy. */
public final class DetachedOptions {
  private static final DetachedOptions DEFAULTS = new DetachedOptions(AcquireOptions.defaults(), null, "");

  private final AcquireOptions acquire;
  private final Duration ttl;
  private final String nonce;

  private DetachedOptions(AcquireOptions acquire, Duration ttl, String nonce) {
    this.acquire = acquire;
    this.ttl = ttl;
    this.nonce = nonce;
  }

  /** {@return the default options} */
  public static DetachedOptions defaults() {
    return DEFAULTS;
  }

  /**
   * Sets the time after which the grant expires unless it is renewed.
   *
   * @param ttl 1 s to 24 h (default: 30 s)
   * @return a copy with the option set
   */
  public DetachedOptions ttl(Duration ttl) {
    return new DetachedOptions(acquire, Objects.requireNonNull(ttl, "ttl"), nonce);
  }

  /**
   * Sets the idempotency key. Acquires with the same nonce are one request, even if they come from different processes.
   *
   * @param nonce at most 128 bytes (default: random for each acquire)
   * @return a copy with the option set
   */
  public DetachedOptions nonce(String nonce) {
    return new DetachedOptions(acquire, ttl, Objects.requireNonNull(nonce, "nonce"));
  }

  /**
   * See {@link AcquireOptions#waitLimit(Duration)}.
   *
   * @param waitLimit up to 24 h (default: none)
   * @return a copy with the option set
   */
  public DetachedOptions waitLimit(Duration waitLimit) {
    return new DetachedOptions(acquire.waitLimit(waitLimit), ttl, nonce);
  }

  /**
   * See {@link AcquireOptions#priority(int)}.
   *
   * @param priority -100 to 100 (default: 0)
   * @return a copy with the option set
   */
  public DetachedOptions priority(int priority) {
    return new DetachedOptions(acquire.priority(priority), ttl, nonce);
  }

  /**
   * See {@link AcquireOptions#maxHold(Duration)}.
   *
   * @param maxHold 100 ms to 30 d (default: none)
   * @return a copy with the option set
   */
  public DetachedOptions maxHold(Duration maxHold) {
    return new DetachedOptions(acquire.maxHold(maxHold), ttl, nonce);
  }

  /**
   * See {@link AcquireOptions#minHold(Duration)}.
   *
   * @param minHold up to 30 d (default: zero)
   * @return a copy with the option set
   */
  public DetachedOptions minHold(Duration minHold) {
    return new DetachedOptions(acquire.minHold(minHold), ttl, nonce);
  }

  /**
   * See {@link AcquireOptions#lockDelay(Duration)}.
   *
   * @param lockDelay up to 60 s (default: zero)
   * @return a copy with the option set
   */
  public DetachedOptions lockDelay(Duration lockDelay) {
    return new DetachedOptions(acquire.lockDelay(lockDelay), ttl, nonce);
  }

  /**
   * See {@link AcquireOptions#metadata(String)}.
   *
   * @param metadata at most 4 KiB (default: the client's, unless there is a nonce)
   * @return a copy with the option set
   */
  public DetachedOptions metadata(String metadata) {
    return new DetachedOptions(acquire.metadata(metadata), ttl, nonce);
  }

  /**
   * See {@link AcquireOptions#declaration(Declaration)}.
   *
   * @param declaration the job's declaration (default: none)
   * @return a copy with the option set
   */
  public DetachedOptions declaration(Declaration declaration) {
    return new DetachedOptions(acquire.declaration(declaration), ttl, nonce);
  }

  /** {@return the time to live, if set} */
  public Optional<Duration> ttl() {
    return Optional.ofNullable(ttl);
  }

  /** {@return the idempotency key, or an empty string} */
  public String nonce() {
    return nonce;
  }

  /** {@return the options that a detached acquire has in common with other acquires} */
  public AcquireOptions acquireOptions() {
    return acquire;
  }
}
