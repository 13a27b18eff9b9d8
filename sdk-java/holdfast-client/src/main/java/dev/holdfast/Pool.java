package dev.holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.BiFunction;

/**
 * Hands out any free one of a list of items, such as test devices or worker IDs. It is a
 * {@linkplain HoldfastClient#numberedSemaphore(String, int) numbered semaphore} with one permit for each item, so it
 * waits and fails as a {@link Lockable} does. It prefers the items that it has held most recently (HF-11.41).
 * Thread-safe.
 *
 * @param <T> the item type
 */
public interface Pool<T> {
  /**
   * An item and the permit for it. The fencing tokens of one item increase with each holder.
   *
   * @param value the item
   * @param handle the handle of the permit
   * @param <T> the item type
   */
  record Item<T>(T value, Handle handle) implements AutoCloseable {
    /** Returns the item to the pool by calling {@link Handle#close}. */
    @Override
    public void close() {
      handle.close();
    }
  }

  /** {@return the items, in the order of their slots} */
  List<T> items();

  /** {@return the options of every acquire} */
  AcquireOptions options();

  /**
   * Returns a copy of this pool with different options. Both prefer the same items.
   *
   * @param options the options
   * @return the new pool
   */
  Pool<T> with(AcquireOptions options);

  /**
   * Blocks until an item is free. See {@link Lockable#acquire()}.
   *
   * @return the item: close it to return it to the pool
   */
  Item<T> acquire();

  /**
   * Like {@link #acquire()}, with a wait limit.
   *
   * @param waitLimit the maximum time to wait
   * @return the item
   */
  default Item<T> acquire(Duration waitLimit) {
    return with(options().waitLimit(waitLimit)).acquire();
  }

  /**
   * Acquires an item only if one is available immediately. See {@link Lockable#tryAcquire}.
   *
   * @return the item, or empty if all are taken
   */
  Optional<Item<T>> tryAcquire();

  /**
   * Asynchronous version of {@link #acquire()}. See {@link Lockable#acquireAsync()}.
   *
   * @return a future for the item
   */
  CompletableFuture<Item<T>> acquireAsync();

  /**
   * Asynchronous version of {@link #tryAcquire}.
   *
   * @return a future for the item, which is empty if all are taken
   */
  CompletableFuture<Optional<Item<T>>> tryAcquireAsync();

  /**
   * Holds an item until the stage that {@code work} returns has completed. See {@link Lockable#withLockAsync}.
   *
   * @param work the task, which receives the item and its handle
   * @param <R> the result type
   * @return a future for the task's result
   */
  <R> CompletableFuture<R> withItemAsync(BiFunction<? super T, ? super Handle, ? extends CompletionStage<R>> work);
}
