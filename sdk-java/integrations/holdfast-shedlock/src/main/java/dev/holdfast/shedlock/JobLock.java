package dev.holdfast.shedlock;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.RenewOptions;
import dev.holdfast.errors.HoldfastException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;

/**
 * The lock of one run of a job.
 *
 * <p>ShedLock cannot tell a job that it has lost its lock, so the name must stay taken even if the session expires.
 * Both the lease and the minimum hold are therefore {@code lockAtMostFor}. Unlocking shortens the minimum hold to the
 * remainder of {@code lockAtLeastFor} (HF-28.3), and then releases the grant.
 */
final class JobLock extends AbstractSimpleLock {
  private static final System.Logger LOG = System.getLogger(HoldfastLockProvider.class.getName());
  private static final Duration MIN_LEASE = Duration.ofMillis(100);
  /** The resolution of cluster time, and the shortest minimum hold that a renewal can set. */
  private static final Duration TICK = Duration.ofMillis(1);

  private final Handle handle;
  /** The {@link System#nanoTime} from which the configured durations count. */
  private final long requestedAt;

  JobLock(Handle handle, LockConfiguration configuration, long requestedAt) {
    super(configuration);
    this.handle = handle;
    this.requestedAt = requestedAt;
  }

  static AcquireOptions options(LockConfiguration configuration) {
    Duration atMost = max(configuration.getLockAtMostFor(), MIN_LEASE);
    return AcquireOptions.defaults().transferable().lease(atMost).minHold(atMost);
  }

  @Override
  protected void doUnlock() {
    try {
      if (!renew(RenewOptions.defaults().minHold(max(remaining(lockConfiguration.getLockAtLeastFor()), TICK)))) {
        LOG.log(System.Logger.Level.WARNING, "lock was lost before the job ended: {0}", handle.name());
      }
      // Outlast the shortest minimum hold, so that the name is free on return. Unlike sleep, this ignores interrupts.
      new CompletableFuture<Void>().completeOnTimeout(null, 2 * TICK.toMillis(), TimeUnit.MILLISECONDS).join();
    } finally {
      release();
    }
  }

  @Override
  protected Optional<SimpleLock> doExtend(LockConfiguration extended) {
    long now = System.nanoTime();
    Duration atMost = max(extended.getLockAtMostFor(), MIN_LEASE);
    if (remaining(lockConfiguration.getLockAtMostFor()).isNegative()
        || !renew(RenewOptions.defaults().lease(atMost).minHold(atMost))) {
      release();
      return Optional.empty();
    }
    return Optional.of(new JobLock(handle, extended, now));
  }

  /** Returns false if the lock was lost. It ignores interrupts, because an interrupted job must still unlock. */
  private boolean renew(RenewOptions options) {
    try {
      handle.renewAsync(options).join();
      return true;
    } catch (CompletionException e) {
      if (!handle.isHeld()) {
        return false;
      }
      throw new LockException("cannot update " + handle.name() + ": " + e.getCause().getMessage(), e.getCause());
    }
  }

  private void release() {
    try {
      handle.release();
    } catch (HoldfastException e) {
      throw new LockException("cannot unlock " + handle.name() + ": " + e.getMessage(), e);
    }
  }

  private Duration remaining(Duration configured) {
    return configured.minusNanos(System.nanoTime() - requestedAt);
  }

  private static Duration max(Duration a, Duration b) {
    return a.compareTo(b) > 0 ? a : b;
  }
}
