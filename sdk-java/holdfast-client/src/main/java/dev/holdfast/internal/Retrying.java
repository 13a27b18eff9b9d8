package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import java.util.concurrent.CompletableFuture;

/**
 * A unary RPC that is retried with backoff until it succeeds, fails permanently or times out (HF-11.7).
 * Thread-safe.
 */
final class Retrying<Q, A> implements Waiting<Calls.Answer<A>> {
  private final Calls calls;
  private final Timers timers;
  private final CallKind kind;
  private final Method<Q, A> method;
  private final Q request;
  private final Turns turns; // null if concurrency is unlimited
  private final Runnable attempt = this::attempt; // a stable identity for the limiter
  private final CompletableFuture<Calls.Answer<A>> outcome = new CompletableFuture<>();
  private volatile Cancellable step = Cancellable.NOTHING;
  private volatile int failures;
  private volatile Throwable refusal; // kept here because any successful call clears lastError

  private Retrying(Calls calls, Timers timers, CallKind kind, Method<Q, A> method, Q request) {
    this.calls = calls;
    this.timers = timers;
    this.kind = kind;
    this.method = method;
    this.request = request;
    turns = calls.turns(kind);
  }

  /** Starts a call. The timeout is in nanoseconds, or 0 for none. */
  static <Q, A> Retrying<Q, A> begin(Calls calls, Timers timers, CallKind kind, Method<Q, A> method,
      Q request, String what, long patience) {
    Retrying<Q, A> call = new Retrying<>(calls, timers, kind, method, request);
    if (patience > 0) {
      Cancellable bound = timers.after(patience, () -> call.leave(
          CallErrors.late(what + ": no answer in time", call.cause())));
      call.outcome.whenComplete((answer, e) -> bound.cancel());
    }
    call.next();
    return call;
  }

  /** Reports whether an earlier attempt failed, and so may have taken effect. */
  boolean repeated() {
    return failures > 0;
  }

  private Throwable cause() {
    Throwable own = refusal;
    return own != null ? own : calls.lastError();
  }

  private void next() {
    if (turns == null) {
      attempt();
    } else {
      turns.take(attempt);
    }
  }

  private void leaveTurn() {
    if (turns != null) {
      turns.leave(attempt);
    }
  }

  private void attempt() {
    if (outcome.isDone()) {
      leaveTurn();
      return;
    }
    follow(calls.once(kind, method, request, this::ended));
  }

  private void ended(Calls.Answer<A> answer, Failure failure) {
    leaveTurn();
    if (failure == null) {
      outcome.complete(answer);
    } else if (failure.retryable()) {
      failures = failures + 1;
      refusal = failure.reason() == Reason.RATE_LIMITED ? failure.error() : null;
      follow(timers.after(Backoff.after(failures, failure), this::next));
    } else {
      outcome.completeExceptionally(failure.error());
    }
  }

  private void follow(Cancellable begun) {
    step = begun;
    if (outcome.isDone()) {
      begun.cancel();
    }
  }

  @Override
  public CompletableFuture<Calls.Answer<A>> outcome() {
    return outcome;
  }

  @Override
  public void leave(HoldfastException why) {
    if (outcome.completeExceptionally(why)) {
      step.cancel();
      leaveTurn();
    }
  }
}
