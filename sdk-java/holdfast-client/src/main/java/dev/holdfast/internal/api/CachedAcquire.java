package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.cache.CacheKey;
import dev.holdfast.internal.cache.CacheRequest;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.Hold;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * An eligible acquire that found no idle grant. It waits in the local queue, or becomes an {@link AcquireCall}, as the
 * cache decides (HF-32.12). Thread-safe.
 */
final class CachedAcquire extends CacheRequest implements PendingCall<Hold> {
  private final ClientCore core;
  private final AcquireOptions options;
  private final boolean blocking;
  private final Function<AcquireOptions, AcquireCall> send;
  private final long startedAt;
  private final CompletableFuture<Hold> outcome = new CompletableFuture<>();
  /** Completes when the acquire is woken or leaves the local queue. */
  private final CompletableFuture<Void> turn = new CompletableFuture<>();
  private volatile AcquireCall call; // null until it is sent
  private volatile HoldfastException abortError;

  private CachedAcquire(ClientCore core, CacheKey key, AcquireOptions options, boolean blocking,
      Function<AcquireOptions, AcquireCall> send) {
    super(key, Await.saturatedNanos(AcquireCall.serverWait(options)));
    this.core = core;
    this.options = options;
    this.blocking = blocking;
    this.send = send;
    startedAt = core.config.clock.now();
  }

  /** Starts an acquire. If it is blocking, its thread must call {@link #awaitTurn} next. */
  static CachedAcquire start(ClientCore core, CacheKey key, AcquireOptions options, boolean blocking,
      Function<AcquireOptions, AcquireCall> send) {
    AcquireCall.validate(key.claims(), options);
    core.liveSession(); // ends a session whose deadline has passed, so that the acquire does not queue in it
    CachedAcquire acquire = new CachedAcquire(core, key, options, blocking, send);
    core.cache.acquire(acquire);
    return acquire;
  }

  /** Blocks until the acquire is woken or leaves the local queue, which takes at most 1 s. */
  void awaitTurn(String label, boolean interruptible) {
    core.await(new PendingCall<Void>() {
      @Override
      public CompletableFuture<Void> outcome() {
        return turn;
      }

      @Override
      public void abort(HoldfastException error) {
        CachedAcquire.this.abort(error);
      }
    }, label, null, interruptible);
    core.cache.claim(this);
  }

  @Override
  protected void onWake() {
    if (blocking) {
      turn.complete(null);
    } else {
      core.execute(() -> core.cache.claim(this));
    }
  }

  @Override
  protected void onHit(Hold hold) {
    Telemetry.report(core.telemetry::cacheHit);
    outcome.complete(hold);
    turn.complete(null);
  }

  @Override
  protected void onSend(boolean cached) {
    AcquireOptions rest = options.waitLimit().isEmpty() ? options
        : options.waitLimit(AcquireCall.remainingWait(options, core.config.clock.now() - startedAt));
    try {
      call = send.apply(rest.cached(cached));
    } catch (HoldfastException e) {
      onOutcome(cached, null, e);
      return;
    } finally {
      turn.complete(null);
    }
    call.outcome().whenComplete((hold, e) -> onOutcome(cached, hold, e));
    if (abortError != null) { // read after the call was published, so that abort either sees the call or is seen
      call.abort(abortError);
    }
  }

  private void onOutcome(boolean cached, Hold hold, Throwable e) {
    if (cached) {
      // This request may be too old to start again after an idle expiry, but the local waiters are not (HF-11.40).
      boolean idleExpiry = call != null && call.sessionExpiredIdle();
      core.cache.onOutcome(this, hold, !idleExpiry && e instanceof HoldfastException known ? known : null);
    }
    if (e == null) {
      outcome.complete(hold);
    } else {
      outcome.completeExceptionally(e);
    }
  }

  @Override
  protected void onSessionEnd(HoldfastException error) {
    fail(error);
  }

  private void fail(HoldfastException error) {
    outcome.completeExceptionally(error);
    turn.completeExceptionally(error);
  }

  @Override
  public CompletableFuture<Hold> outcome() {
    return outcome;
  }

  @Override
  public void abort(HoldfastException error) {
    abortError = error;
    if (core.cache.leave(this)) {
      fail(error);
    } else if (call != null) {
      call.abort(error);
    }
  }

  @Override
  public boolean continuesWhileClosing() {
    return false; // an eligible acquire is not made under a lock
  }
}
