package dev.holdfast.internal.transport;

import dev.holdfast.AuthToken;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Platform;
import dev.holdfast.internal.common.Timers;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.ReentrantLock;

/** Caches the result of a token provider, which runs on its own thread (HF-11.14). Thread-safe. */
final class CallbackToken {
  private static final long TIMEOUT = TimeUnit.SECONDS.toNanos(10);
  private static final long MIN_INTERVAL = TimeUnit.MILLISECONDS.toNanos(250);
  private static final Duration DEFAULT_REFRESH_AFTER = Duration.ofMinutes(1); // for a token without an expiry
  private static final Duration FAILURE_REFRESH_AFTER = Duration.ofSeconds(1);
  private static final Duration MIN_LIFETIME = Duration.ofSeconds(1); // the local clock may be ahead of the issuer's

  volatile String token = "";
  private final Callable<AuthToken> provider;
  private final Platform platform;
  private final Timers timers;
  private final ReentrantLock lock = new ReentrantLock();
  private Instant expiry = Instant.MIN;
  private Instant refreshAt = Instant.MIN;
  private long startedAt;
  private CompletableFuture<AuthToken> pending; // completes after its result is stored; null if none is in flight
  private volatile CompletableFuture<AuthToken> call = CompletableFuture.completedFuture(null);

  CallbackToken(Callable<AuthToken> provider, Platform platform, Timers timers) {
    this.provider = provider;
    this.platform = platform;
    this.timers = timers;
    startedAt = platform.nanoTime() - MIN_INTERVAL;
  }

  /** Starts a refresh if one is due. Returns it if the cached token is expired or rejected, and otherwise null. */
  CompletableFuture<AuthToken> refresh(String rejected) {
    Instant now = platform.wallTime();
    lock.lock();
    try {
      boolean usable = !token.equals(rejected) && now.isBefore(expiry);
      if (pending == null && (!usable || !now.isBefore(refreshAt))) {
        long delay = Math.max(0, startedAt + MIN_INTERVAL - platform.nanoTime());
        startedAt = platform.nanoTime() + delay;
        CompletableFuture<AuthToken> result = new CompletableFuture<>();
        pending = result.whenComplete((fetched, e) -> store(fetched));
        call = result;
        timers.schedule(delay, () -> start(result));
      }
      return usable ? null : pending;
    } finally {
      lock.unlock();
    }
  }

  private void start(CompletableFuture<AuthToken> result) {
    Thread thread = platform.newDaemon(() -> {
      try {
        AuthToken fetched = provider.call();
        result.complete(new AuthToken(Credentials.parseToken("token", fetched.value()), fetched.expiry()));
      } catch (Exception e) {
        result.completeExceptionally(e);
      }
    }, "holdfast-token");
    Cancellable timeout = timers.schedule(TIMEOUT, () -> result.completeExceptionally(new TimeoutException()));
    result.whenComplete((fetched, e) -> {
      timeout.cancel();
      if (e != null && thread != Thread.currentThread()) {
        thread.interrupt();
      }
    });
    thread.start();
  }

  /** Records the result of a call, which is null if it failed. */
  private void store(AuthToken fetched) {
    Instant now = platform.wallTime();
    lock.lock();
    try {
      pending = null;
      if (fetched == null) {
        refreshAt = now.plus(FAILURE_REFRESH_AFTER);
        return;
      }
      token = fetched.value();
      boolean expires = fetched.expiry() != null;
      expiry = expires ? Collections.max(List.of(fetched.expiry(), now.plus(MIN_LIFETIME))) : Instant.MAX;
      refreshAt = now.plus(expires ? Duration.between(now, expiry).dividedBy(2) : DEFAULT_REFRESH_AFTER);
    } finally {
      lock.unlock();
    }
  }

  /** Interrupts a running provider and fails the calls that wait for it. */
  void close() {
    call.cancel(false);
  }
}
