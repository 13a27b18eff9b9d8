package dev.holdfast.internal.api;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.PendingCall;
import java.util.concurrent.CompletableFuture;

/** A delay that ends early, without an error, when it is aborted or the client starts to close. Thread-safe. */
final class Pause implements PendingCall<Void> {
  private final CompletableFuture<Void> outcome = new CompletableFuture<>();

  private Pause() {}

  static Pause start(ClientCore core, long nanos) {
    Pause pause = new Pause();
    Cancellable timer = core.timers.schedule(nanos, () -> pause.outcome.complete(null));
    pause.outcome.thenRun(timer::cancel);
    return core.track(pause);
  }

  @Override
  public CompletableFuture<Void> outcome() {
    return outcome;
  }

  @Override
  public void abort(HoldfastException error) {
    outcome.complete(null);
  }

  @Override
  public boolean continuesWhileClosing() {
    return false;
  }
}
