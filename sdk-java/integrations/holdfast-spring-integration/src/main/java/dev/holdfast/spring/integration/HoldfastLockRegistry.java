package dev.holdfast.spring.integration;

import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.RenewOptions;
import dev.holdfast.errors.LostException;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeoutException;
import org.springframework.integration.support.locks.RenewableLockRegistry;
import org.springframework.integration.util.CheckedCallable;
import org.springframework.integration.util.CheckedRunnable;

/**
 * A lock registry for Spring Integration 6.5 and later that keeps its locks in Holdfast. Thread-safe.
 *
 * <p>The client renews a lock automatically unless it was acquired with a TTL. The registry caches nothing, so unused
 * keys need no cleanup. The result of {@code executeLocked} must pass {@link Holdfast#requireComplete}.
 */
public final class HoldfastLockRegistry implements RenewableLockRegistry {
  /** The default prefix of the lock names. */
  public static final String DEFAULT_PREFIX = "lock-registry";

  private final HoldfastClient client;
  private final String prefix;

  /**
   * Creates a registry whose locks are below {@value #DEFAULT_PREFIX}.
   *
   * @param client the client, which the caller must close
   */
  public HoldfastLockRegistry(HoldfastClient client) {
    this(client, DEFAULT_PREFIX);
  }

  /**
   * Creates a registry that escapes each key into one segment below a prefix (HF-1.5).
   *
   * @param client the client, which the caller must close
   * @param prefix a lock name, such as {@code billing/locks}
   */
  public HoldfastLockRegistry(HoldfastClient client, String prefix) {
    this.client = Objects.requireNonNull(client, "client");
    this.prefix = Objects.requireNonNull(prefix, "prefix");
  }

  /**
   * Returns the lock for a key, without acquiring it. All locks for the same key are interchangeable.
   *
   * @param lockKey any string
   * @return the lock
   * @throws IllegalArgumentException if the key is not a string, since its text could differ between processes
   */
  @Override
  public RegistryLock obtain(Object lockKey) {
    if (!(Objects.requireNonNull(lockKey, "lockKey") instanceof String key)) {
      throw new IllegalArgumentException("lockKey: expected a String, got " + lockKey.getClass().getName());
    }
    return DistributedLocks.adapt(new ThreadLock(client.lock(prefix + "/" + Holdfast.escapeSegment(key))));
  }

  /**
   * Restarts the TTL of a lock, if it has one.
   *
   * @param lockKey the key
   * @throws IllegalMonitorStateException if the calling thread has not locked the key
   * @throws IllegalStateException if the lock was lost
   */
  @Override
  public void renewLock(Object lockKey) {
    renew(lockKey, RenewOptions.defaults());
  }

  /**
   * Like {@link #renewLock(Object)}, with a new TTL. The deadline never moves earlier (HF-28.3).
   *
   * @param lockKey the key
   * @param ttl 100 ms to 30 d
   */
  public void renewLock(Object lockKey, Duration ttl) {
    renew(lockKey, RenewOptions.defaults().lease(ttl));
  }

  // In Spring Integration 7, the interface has a type parameter, so this class implements its raw type. Without these
  // declarations, callers would see executeLocked return Object and throw Throwable.

  @Override
  public <E extends Throwable> void executeLocked(Object lockKey, CheckedRunnable<E> runnable)
      throws E, InterruptedException {
    RenewableLockRegistry.super.executeLocked(lockKey, runnable);
  }

  @Override
  public <T, E extends Throwable> T executeLocked(Object lockKey, CheckedCallable<T, E> callable)
      throws E, InterruptedException {
    return Holdfast.requireComplete(RenewableLockRegistry.super.executeLocked(lockKey, callable));
  }

  @Override
  public <E extends Throwable> void executeLocked(Object lockKey, Duration wait, CheckedRunnable<E> runnable)
      throws E, InterruptedException, TimeoutException {
    RenewableLockRegistry.super.executeLocked(lockKey, wait, runnable);
  }

  @Override
  public <T, E extends Throwable> T executeLocked(Object lockKey, Duration wait, CheckedCallable<T, E> callable)
      throws E, InterruptedException, TimeoutException {
    return Holdfast.requireComplete(RenewableLockRegistry.super.executeLocked(lockKey, wait, callable));
  }

  private void renew(Object lockKey, RenewOptions options) {
    Handle handle = obtain(lockKey).handle()
        .orElseThrow(() -> new IllegalMonitorStateException(lockKey + " is not held by this thread"));
    try {
      handle.renew(options);
    } catch (LostException e) {
      throw new IllegalStateException(e.getMessage(), e);
    }
  }
}
