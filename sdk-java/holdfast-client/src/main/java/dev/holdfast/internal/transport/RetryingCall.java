package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.Timers;
import java.util.concurrent.CompletableFuture;
import java.util.function.UnaryOperator;

/**
 * A unary RPC that is retried with backoff until it succeeds, fails permanently or times out (HF-11.7).
 * Thread-safe.
 */
public final class RetryingCall<Q, A> implements PendingCall<RpcClient.Response<A>> {
  private final RpcClient rpc;
  private final Timers timers;
  private final CallKind kind;
  private final Method<Q, A> method;
  private final UnaryOperator<Q> revise;
  private final Limiter limiter; // null if concurrency is unlimited
  private final Runnable attempt = this::attempt; // a stable identity for the limiter
  private final CompletableFuture<RpcClient.Response<A>> outcome = new CompletableFuture<>();
  private volatile Q request;
  private volatile Cancellable currentStep = Cancellable.NOOP;
  private volatile int failures;
  private volatile int redirects;
  private volatile boolean mayHaveTakenEffect; // set by a failed attempt
  private volatile boolean attempting; // an attempt has started and not failed
  private volatile boolean stopped;
  private volatile Throwable rateLimitError; // kept here because any successful call clears lastError

  private RetryingCall(RpcClient rpc, Timers timers, CallKind kind, Method<Q, A> method, Q request,
      UnaryOperator<Q> revise) {
    this.rpc = rpc;
    this.timers = timers;
    this.kind = kind;
    this.method = method;
    this.request = request;
    this.revise = revise;
    limiter = rpc.limiter(kind);
  }

  /** Starts a call. The timeout is in nanoseconds, or 0 for none. */
  public static <Q, A> RetryingCall<Q, A> start(RpcClient rpc, Timers timers, CallKind kind, Method<Q, A> method,
      Q request, String label, long timeout) {
    return start(rpc, timers, kind, method, request, label, timeout, UnaryOperator.identity());
  }

  /** Starts a call whose request is revised before each retry, as long as no attempt may have taken effect. */
  public static <Q, A> RetryingCall<Q, A> start(RpcClient rpc, Timers timers, CallKind kind, Method<Q, A> method,
      Q request, String label, long timeout, UnaryOperator<Q> revise) {
    RetryingCall<Q, A> call = new RetryingCall<>(rpc, timers, kind, method, request, revise);
    if (timeout > 0) {
      Cancellable timeoutTimer = timers.schedule(timeout, () -> call.abort(
          CallErrors.timeout(label + ": timed out", call.cause())));
      call.outcome.whenComplete((response, e) -> timeoutTimer.cancel());
    }
    long pause = method == Method.OPEN_SESSION ? rpc.throttle().remaining() : 0;
    if (pause > 0) {
      call.setCurrentStep(timers.schedule(pause, call::scheduleAttempt));
    } else {
      call.scheduleAttempt();
    }
    return call;
  }

  /** Reports whether an attempt that failed may have taken effect (HF-11.7). */
  public boolean mayHaveTakenEffect() {
    return mayHaveTakenEffect;
  }

  private Throwable cause() {
    Throwable own = rateLimitError;
    return own != null ? own : rpc.lastError();
  }

  private void scheduleAttempt() {
    if (limiter == null) {
      attempt();
    } else {
      limiter.acquire(attempt);
    }
  }

  private void releasePermit() {
    if (limiter != null) {
      limiter.release(attempt);
    }
  }

  private void attempt() {
    attempting = true; // written before stopped is read, so that stop() either sees the attempt or prevents it
    if (stopped || outcome.isDone()) {
      releasePermit();
      return;
    }
    if (failures > 0 && !mayHaveTakenEffect) {
      request = revise.apply(request);
    }
    setCurrentStep(rpc.attempt(kind, method, request, this::onAttemptDone));
  }

  private void onAttemptDone(RpcClient.Response<A> response, Failure failure) {
    releasePermit();
    if (failure == null) {
      outcome.complete(response);
      return;
    }
    if (failure.mayHaveTakenEffect()) {
      mayHaveTakenEffect = true;
    }
    attempting = false;
    if (failure.reason() == Reason.WRONG_CLUSTER && redirects < UnaryAttempt.MAX_REDIRECTS) {
      redirects = redirects + 1;
      timers.execute(this::scheduleAttempt);
    } else if (failure.retryable()) {
      failures = failures + 1;
      rateLimitError = failure.reason() == Reason.RATE_LIMITED ? failure.error() : null;
      if (failure.reason() == Reason.RATE_LIMITED && method == Method.OPEN_SESSION) {
        rpc.throttle().extend(failure.error().retryAfter());
      }
      setCurrentStep(timers.schedule(Backoff.after(timers.random(), failures, failure), this::scheduleAttempt));
    } else {
      outcome.completeExceptionally(failure.error());
    }
  }

  private void setCurrentStep(Cancellable step) {
    currentStep = step;
    if (outcome.isDone()) {
      step.cancel();
    }
  }

  @Override
  public CompletableFuture<RpcClient.Response<A>> outcome() {
    return outcome;
  }

  /**
   * Prevents further attempts, and returns the error to report instead of the given one. A timeout becomes
   * OUTCOME_UNKNOWN if the call may have changed state (HF-11.7).
   */
  public HoldfastException stop(HoldfastException error) {
    stopped = true;
    if (error.reason() != Reason.UNAVAILABLE || !method.changesState() || !(attempting || mayHaveTakenEffect)) {
      return error;
    }
    return Reason.OUTCOME_UNKNOWN.exception(new Details()
        .message(error.getMessage() + "; the request may have taken effect").cause(error.getCause()));
  }

  @Override
  public void abort(HoldfastException error) {
    if (outcome.completeExceptionally(stop(error))) {
      currentStep.cancel();
      releasePermit();
    }
  }
}
