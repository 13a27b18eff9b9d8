package dev.holdfast.internal.api;

import java.lang.ref.WeakReference;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * The future of an acquire. Cancelling it, or completing a derived stage as {@code orTimeout} does, cancels the
 * acquire: the JDK skips the function of such a stage, so nothing would release the handle.
 *
 * <p>That holds even after the grant, until the program has received the handle (HF-11.37). The overrides below tell
 * the {@link Delivery} when it does. Any other kind of dependent stage counts as having received it.
 */
final class AcquireFuture<T> extends CompletableFuture<T> {
  private static final long POLL_INTERVAL = 50_000L;
  private static final int MAX_POLLS = 10;

  private final ClientCore core;
  private final Delivery delivery;
  private final AtomicInteger stages = new AtomicInteger(); // direct dependents
  private volatile Runnable discard; // releases the grant; null until there is one
  private volatile boolean timedOut; // a call to get has timed out

  /** Creates a future with no wait to cancel. */
  AcquireFuture(ClientCore core, Delivery delivery) {
    this.core = core;
    this.delivery = delivery;
  }

  /** Creates a future that calls {@code onDone} when it completes in any way. */
  AcquireFuture(ClientCore core, Delivery delivery, Runnable onDone) {
    this(core, delivery);
    tracked(whenComplete((value, e) -> onDone.run()));
  }

  /**
   * Waits for about 1 ms at most until the caller has added a stage or is blocked. An executor's thread often preempts
   * the one that woke it, and a stage that is added after the completion runs on the caller's stack.
   */
  void awaitDependent() {
    try {
      for (int i = 0; i < MAX_POLLS && getNumberOfDependents() == 0 && !isDone(); i++) {
        core.platform.sleep(POLL_INTERVAL);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Completes the future with a grant, or discards the grant if the future is already complete. */
  void grant(T value, Runnable release) {
    if (getNumberOfDependents() > stages.get()) {
      delivery.expose(); // anyOf reads the result directly
    }
    discard = release;
    if (!complete(value)) {
      release.run();
    } else if (timedOut) { // the caller has either given up or is polling
      WeakReference<AcquireFuture<T>> self = new WeakReference<>(this);
      core.timers.schedule(core.config.ttl.toNanos(), () -> core.execute(() -> cancel(self)));
    }
  }

  private static void cancel(WeakReference<? extends CompletableFuture<?>> acquire) {
    CompletableFuture<?> future = acquire.get();
    if (future != null) {
      future.cancel(false);
    }
  }

  @Override
  public boolean cancel(boolean mayInterruptIfRunning) {
    if (!super.cancel(mayInterruptIfRunning) && discard != null && delivery.revoke()) {
      obtrudeException(Delivery.cancelled());
      discard.run();
    }
    return isCancelled();
  }

  @Override
  public T get() throws InterruptedException, ExecutionException {
    return delivery.deliver(super.get());
  }

  @Override
  public T get(long timeout, TimeUnit unit) throws InterruptedException, ExecutionException, TimeoutException {
    try {
      return delivery.deliver(super.get(timeout, unit));
    } catch (TimeoutException e) {
      timedOut = true;
      throw e;
    }
  }

  @Override
  public T join() {
    return delivery.deliver(super.join());
  }

  @Override
  public T getNow(T valueIfAbsent) {
    return isDone() ? join() : valueIfAbsent;
  }

  /** Overrides the method that Java 19 added. */
  public T resultNow() {
    if (!isDone() || isCompletedExceptionally()) {
      throw new IllegalStateException("the lock has not been granted");
    }
    return join();
  }

  /** The JDK calls this before it reads the result for a stage of another future. */
  @Override
  public CompletableFuture<T> toCompletableFuture() {
    delivery.expose();
    return this;
  }

  @Override
  public CompletionStage<T> minimalCompletionStage() {
    delivery.expose();
    return super.minimalCompletionStage();
  }

  @Override
  public <U> CompletableFuture<U> thenApply(Function<? super T, ? extends U> fn) {
    return tracked(super.thenApply(function(fn)));
  }

  @Override
  public <U> CompletableFuture<U> thenApplyAsync(Function<? super T, ? extends U> fn) {
    return tracked(super.thenApplyAsync(function(fn)));
  }

  @Override
  public <U> CompletableFuture<U> thenApplyAsync(Function<? super T, ? extends U> fn, Executor executor) {
    return tracked(super.thenApplyAsync(function(fn), executor));
  }

  @Override
  public CompletableFuture<Void> thenAccept(Consumer<? super T> fn) {
    return tracked(super.thenAccept(consumer(fn)));
  }

  @Override
  public CompletableFuture<Void> thenAcceptAsync(Consumer<? super T> fn) {
    return tracked(super.thenAcceptAsync(consumer(fn)));
  }

  @Override
  public CompletableFuture<Void> thenAcceptAsync(Consumer<? super T> fn, Executor executor) {
    return tracked(super.thenAcceptAsync(consumer(fn), executor));
  }

  @Override
  public <U> CompletableFuture<U> thenCompose(Function<? super T, ? extends CompletionStage<U>> fn) {
    return tracked(super.thenCompose(function(fn)));
  }

  @Override
  public <U> CompletableFuture<U> thenComposeAsync(Function<? super T, ? extends CompletionStage<U>> fn) {
    return tracked(super.thenComposeAsync(function(fn)));
  }

  @Override
  public <U> CompletableFuture<U> thenComposeAsync(Function<? super T, ? extends CompletionStage<U>> fn,
      Executor executor) {
    return tracked(super.thenComposeAsync(function(fn), executor));
  }

  private <U> Function<T, U> function(Function<? super T, ? extends U> fn) {
    Objects.requireNonNull(fn, "fn");
    return value -> fn.apply(delivery.deliver(value));
  }

  private Consumer<T> consumer(Consumer<? super T> fn) {
    Objects.requireNonNull(fn, "fn");
    return value -> fn.accept(delivery.deliver(value));
  }

  private <U> CompletableFuture<U> tracked(CompletableFuture<U> stage) {
    delivery.untrackedStages.decrementAndGet();
    return stage;
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    stages.incrementAndGet();
    delivery.untrackedStages.incrementAndGet();
    return new Stage<>(new WeakReference<>(this));
  }

  /** A derived stage. It refers to the acquire weakly, so that keeping the stage does not keep the handle. */
  private static final class Stage<T> extends CompletableFuture<T> {
    private final WeakReference<CompletableFuture<?>> acquire;

    Stage(WeakReference<CompletableFuture<?>> acquire) {
      this.acquire = acquire;
    }

    @Override
    public <U> CompletableFuture<U> newIncompleteFuture() {
      return new Stage<>(acquire);
    }

    @Override
    public boolean complete(T value) {
      return cancelAcquire(super.complete(value));
    }

    @Override
    public boolean completeExceptionally(Throwable e) {
      return cancelAcquire(super.completeExceptionally(e));
    }

    @Override
    public boolean cancel(boolean mayInterruptIfRunning) {
      return cancelAcquire(super.cancel(mayInterruptIfRunning));
    }

    private boolean cancelAcquire(boolean completed) {
      if (completed) {
        AcquireFuture.cancel(acquire);
      }
      return completed;
    }
  }
}
