package dev.holdfast.internal.common;

/** A timer or call that can be cancelled. */
@FunctionalInterface
public interface Cancellable {
  Cancellable NOOP = () -> {};

  /** Cancels the task. Safe to call repeatedly and after completion. */
  void cancel();
}
