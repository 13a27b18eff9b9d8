package dev.holdfast.internal.transport;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Platform;
import io.grpc.ChannelCredentials;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * Starts an attempt once a credential is available, and repeats it once if it is rejected and a refresh changes the
 * credential (HF-11.16). The wait for a token precedes the attempt, so it never counts against a node. Thread-safe.
 */
final class AuthenticatedCall implements Cancellable {
  private static final long MIN_BLOCKED_TIME = 1_000_000_000; // after this, a blocking call counts as accepted

  /** Starts one attempt, which reports a failure to the given consumer. */
  interface Attempt {
    Cancellable start(Consumer<Failure> onFailure);
  }

  private final Platform platform;
  private final Credentials credentials;
  private final CallKind kind;
  private final Attempt attempt;
  private final Consumer<Failure> onFailure;
  private final CompletableFuture<Void> cancelled = new CompletableFuture<>();

  AuthenticatedCall(Platform platform, Credentials credentials, CallKind kind, Attempt attempt,
      Consumer<Failure> onFailure) {
    this.platform = platform;
    this.credentials = credentials;
    this.kind = kind;
    this.attempt = attempt;
    this.onFailure = onFailure;
  }

  Cancellable start() {
    whenReady(null, () -> send(false));
    return this;
  }

  private void whenReady(String rejected, Runnable next) {
    Consumer<Failure> proceed = failure -> {
      if (cancelled.isDone()) {
        onFailure.accept(Failure.of(Reason.CANCELLED, "the call was cancelled"));
      } else if (failure != null) {
        onFailure.accept(failure);
      } else {
        next.run();
      }
    };
    CompletableFuture<Failure> ready = credentials.ready(kind.maxTimeout(), rejected);
    if (ready.isDone()) {
      proceed.accept(ready.join()); // thenAccept would hide exceptions from the caller
    } else {
      ready.thenAccept(proceed);
    }
  }

  private void send(boolean retried) {
    String token = credentials.token(false);
    ChannelCredentials tls = credentials.tls(false);
    long startedAt = platform.nanoTime();
    Cancellable started = attempt.start(failure -> {
      // A call that blocked may outlive any number of credentials.
      boolean blocked = kind.isLongRunning() && platform.nanoTime() - startedAt >= MIN_BLOCKED_TIME;
      if (failure.reason() != Reason.UNAUTHENTICATED || retried && !blocked) {
        onFailure.accept(failure);
        return;
      }
      whenReady(token, () -> {
        boolean tlsChanged = credentials.tls(true) != tls;
        if (!credentials.token(true).equals(token) || tlsChanged) {
          send(true);
        } else {
          onFailure.accept(failure);
        }
      });
    });
    cancelled.thenRun(started::cancel);
  }

  @Override
  public void cancel() {
    cancelled.complete(null);
  }
}
