package dev.holdfast.shedlock;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.errors.HoldfastException;
import java.util.Objects;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;

/**
 * A provider for ShedLock 5.10 and later that keeps its locks in Holdfast. Thread-safe.
 *
 * <p>A lock stays taken until it is unlocked or {@code lockAtMostFor} has passed, even if its holder crashes or is
 * disconnected. {@code lockAtMostFor} is rounded up to 100 ms, and must not exceed 30 days.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
  /** The default prefix of the lock names. */
  public static final String DEFAULT_PREFIX = "shedlock";

  private final HoldfastClient client;
  private final String prefix;

  /**
   * Creates a provider whose locks are below {@value #DEFAULT_PREFIX}.
   *
   * @param client the client, which the caller must close
   */
  public HoldfastLockProvider(HoldfastClient client) {
    this(client, DEFAULT_PREFIX);
  }

  /**
   * Creates a provider that escapes each name into one segment below a prefix (HF-1.5).
   *
   * @param client the client, which the caller must close
   * @param prefix a lock name, such as {@code billing/jobs}
   */
  public HoldfastLockProvider(HoldfastClient client, String prefix) {
    this.client = Objects.requireNonNull(client, "client");
    this.prefix = Objects.requireNonNull(prefix, "prefix");
  }

  /**
   * Acquires a lock without waiting. Locks are not reentrant, and any thread can extend or unlock them.
   *
   * @param configuration the name and the durations
   * @return the lock, or empty if it is taken
   * @throws LockException if the cluster is unreachable, or rejects or suspends the request (HF-4.14)
   */
  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    String name = prefix + "/" + Holdfast.escapeSegment(configuration.getName());
    long requestedAt = System.nanoTime();
    try {
      return client.lock(name).with(JobLock.options(configuration)).tryAcquire()
          .map(handle -> new JobLock(handle, configuration, requestedAt));
    } catch (HoldfastException e) {
      throw new LockException("cannot lock " + name + ": " + e.getMessage(), e);
    }
  }
}
