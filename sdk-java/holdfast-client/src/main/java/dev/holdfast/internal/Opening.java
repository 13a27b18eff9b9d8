package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import java.util.concurrent.CompletableFuture;

/** A session that is open or being opened. Mutable fields are guarded by the core's lock. */
final class Opening {
  final CompletableFuture<Session> done = new CompletableFuture<>();
  Waiting<?> call;
  int waiters;

  /** Returns the session, or null if opening is pending or has failed. */
  Session open() {
    return done.isDone() && !done.isCompletedExceptionally() ? done.join() : null;
  }

  boolean isOver() {
    if (!done.isDone()) {
      return false;
    }
    Session session = open();
    return session == null || session.isOver();
  }

  void give(Session session) {
    done.complete(session);
  }

  void fail(HoldfastException why) {
    done.completeExceptionally(why);
  }
}
