package dev.holdfast.internal.api;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.Session;
import java.util.concurrent.CompletableFuture;

/** A session that is open or being opened. Mutable fields are guarded by the core's lock. */
public final class SessionFuture {
  final CompletableFuture<Session> done = new CompletableFuture<>();
  PendingCall<?> call;
  int waiters;

  /** Returns the session, or null if opening is pending or has failed. */
  Session sessionOrNull() {
    return done.isDone() && !done.isCompletedExceptionally() ? done.join() : null;
  }

  boolean hasEnded() {
    if (!done.isDone()) {
      return false;
    }
    Session session = sessionOrNull();
    return session == null || session.hasEnded();
  }

  public void complete(Session session) {
    done.complete(session);
  }

  void fail(HoldfastException error) {
    done.completeExceptionally(error);
  }
}
