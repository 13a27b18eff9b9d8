package dev.holdfast.internal.api;

import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Decides whether the program receives a granted handle or the client takes it back. No work can be running under a
 * handle that the program never received, so it is safe to release at once (HF-11.37). Thread-safe.
 */
final class Delivery {
  private enum State { PENDING, DELIVERED, REVOKED }

  /** The number of dependent stages that can receive the handle without calling {@link #deliver}. */
  final AtomicInteger untrackedStages = new AtomicInteger();
  private final AtomicReference<State> state = new AtomicReference<>(State.PENDING);

  /** Records that the program may have the handle. Returns false if it has been taken back. */
  boolean expose() {
    return state.get() == State.DELIVERED || state.compareAndExchange(State.PENDING, State.DELIVERED) != State.REVOKED;
  }

  /** Returns a value for the program, or throws if the handle has been taken back. */
  <T> T deliver(T value) {
    if (!expose()) {
      throw cancelled();
    }
    return value;
  }

  /** Takes the handle back unless the program may have it, and reports whether this call did so. */
  boolean revoke() {
    return untrackedStages.get() == 0 && state.compareAndSet(State.PENDING, State.REVOKED);
  }

  static CancellationException cancelled() {
    return new CancellationException("the lock was released, because its future was cancelled or had timed out");
  }
}
