package dev.holdfast.internal.common;

import dev.holdfast.errors.HoldfastException;
import java.util.concurrent.CompletableFuture;

/**
 * An asynchronous call that its caller can abort. Both the blocking and the future-based APIs are built on it.
 *
 * @param <T> the result type
 */
public interface PendingCall<T> {
  /** Returns the result. Only the SDK completes this future, on threads that must not block. */
  CompletableFuture<T> outcome();

  /**
   * Fails the call with the given error, unless its outcome is already known. A grant that arrives later is
   * released.
   */
  void abort(HoldfastException error);

  /** Reports whether the call may go on while a closing client waits for its handles (HF-11.9). */
  default boolean continuesWhileClosing() {
    return true;
  }
}
