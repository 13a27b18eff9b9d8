package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastLock;
import dev.holdfast.LockView;
import dev.holdfast.Mode;
import dev.holdfast.errors.WaitLimitException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/** Implements {@link HoldfastLock}. Each acquire is an {@link Acquisition}. */
record LockImpl(ClientCore core, List<Claim> claims, boolean reentrant, AcquireOptions options)
    implements HoldfastLock {
  @Override
  public HoldfastLock mode(Mode mode) {
    List<Claim> changed =
        claims.stream().map(c -> new Claim(c.name(), mode, c.permits(), c.take(), c.numbered(), c.slots())).toList();
    return new LockImpl(core, changed, reentrant, options);
  }

  @Override
  public HoldfastLock with(AcquireOptions changed) {
    return new LockImpl(core, claims, reentrant, Objects.requireNonNull(changed, "options"));
  }

  @Override
  public Handle acquire(AcquireOptions o) {
    return Acquisition.blocking(this, o).await(true);
  }

  @Override
  public Optional<Handle> tryAcquire() {
    try {
      return Optional.of(acquire(options.waitLimit(Duration.ZERO)));
    } catch (WaitLimitException e) {
      return Optional.empty();
    }
  }

  @Override
  public CompletableFuture<Handle> acquireAsync(AcquireOptions o) {
    return acquireAsync(o, handle -> handle, null);
  }

  /** Starts an asynchronous acquire; see {@link Acquisition#toFuture(Function, Object)}. */
  <T> CompletableFuture<T> acquireAsync(AcquireOptions o, Function<Handle, T> wrap, T ifBusy) {
    try {
      return Acquisition.async(this, o).toFuture(wrap, ifBusy);
    } catch (RuntimeException e) {
      return CompletableFuture.failedFuture(e);
    }
  }

  @Override
  public CompletableFuture<Optional<Handle>> tryAcquireAsync() {
    return acquireAsync(options.waitLimit(Duration.ZERO), Optional::of, Optional.empty());
  }

  @Override
  public <T> CompletableFuture<T> withLockAsync(Function<? super Handle, ? extends CompletionStage<T>> work) {
    Objects.requireNonNull(work, "work");
    return AsyncBlock.run(acquireAsync(), work);
  }

  @Override
  public LockView asLock() {
    return new LockViewImpl(core, this);
  }
}
