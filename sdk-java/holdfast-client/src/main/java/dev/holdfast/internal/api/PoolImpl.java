package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Handle;
import dev.holdfast.Mode;
import dev.holdfast.Pool;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BiFunction;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * Implements {@link Pool} with a numbered semaphore.
 *
 * @param recent the slots that the pool and its copies have held, newest first
 */
record PoolImpl<T>(ClientCore core, String name, List<T> items, AcquireOptions options,
    AtomicReference<List<Integer>> recent) implements Pool<T> {
  PoolImpl(ClientCore core, String name, List<T> items) {
    this(core, name, items, AcquireOptions.defaults(), new AtomicReference<>(List.of()));
  }

  @Override
  public Pool<T> with(AcquireOptions changed) {
    return new PoolImpl<>(core, name, items, Objects.requireNonNull(changed, "options"), recent);
  }

  private LockImpl semaphore() {
    Claim claim = new Claim(name, Mode.INTENTION_EXCLUSIVE, items.size(), 1, true, recent.get());
    return new LockImpl(core, List.of(claim), false, options);
  }

  private Item<T> item(Handle handle) {
    int slot = ((TrackedHandle) handle).handle.slots().get(0); // a call on the outer handle would count as its delivery
    recent.updateAndGet(
        older -> Stream.concat(Stream.of(slot), older.stream()).distinct().limit(Slots.MAX_PER_CLAIM).toList());
    return new Item<>(items.get(slot), handle);
  }

  @Override
  public Item<T> acquire() {
    return item(semaphore().acquire());
  }

  @Override
  public Optional<Item<T>> tryAcquire() {
    return semaphore().tryAcquire().map(this::item);
  }

  @Override
  public CompletableFuture<Item<T>> acquireAsync() {
    return semaphore().acquireAsync(options, this::item, null);
  }

  @Override
  public CompletableFuture<Optional<Item<T>>> tryAcquireAsync() {
    Function<Handle, Optional<Item<T>>> wrap = handle -> Optional.of(item(handle));
    return semaphore().acquireAsync(options.waitLimit(Duration.ZERO), wrap, Optional.empty());
  }

  @Override
  public <R> CompletableFuture<R> withItemAsync(
      BiFunction<? super T, ? super Handle, ? extends CompletionStage<R>> work) {
    Objects.requireNonNull(work, "work");
    return semaphore().withLockAsync(handle -> work.apply(item(handle).value(), handle));
  }
}
