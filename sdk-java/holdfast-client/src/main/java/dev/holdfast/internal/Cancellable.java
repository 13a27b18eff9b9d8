package dev.holdfast.internal;

/** A timer or call that can be cancelled. */
@FunctionalInterface
public interface Cancellable {
  Cancellable NOTHING = () -> {};

  /** Cancels the task. Safe to call repeatedly and after completion. */
  void cancel();
}
