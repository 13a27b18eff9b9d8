package dev.holdfast.internal.api;

import dev.holdfast.RenewOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Session;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** A lease renewal in progress, for a handle and the parents whose token it inherited. */
final class RenewCall implements PendingCall<Void> {
  private final CompletableFuture<Void> outcome = new CompletableFuture<>();

  static RenewCall start(HandleImpl handle, RenewOptions options) {
    handle.check();
    RenewCall renewal = new RenewCall();
    Op op = Op.renew(handle.hold, options);
    op.trace = handle.span.trace();
    List<Op> ops = new ArrayList<>(List.of(op));
    Session session = handle.hold.session;
    session.lock();
    try {
      handle.hold.tokenSources.stream().filter(parent -> parent.leaseMs > 0).map(Op::renew).forEach(ops::add);
      ops.forEach(session.batcher::submit);
    } finally {
      session.unlock();
    }
    CompletableFuture.allOf(ops.stream().map(o -> o.done).toArray(CompletableFuture<?>[]::new)).thenRun(() -> {
      HoldfastException lost = handle.loss();
      // NOT_HOLDER for a parent means that it was released, which is harmless, or lost, which loses this handle too.
      HoldfastException error = lost != null ? lost : ops.stream()
          .filter(o -> o.error != null && (o == op || o.error.reason() != Reason.NOT_HOLDER))
          .map(o -> o.error).findFirst().orElse(null);
      if (error != null) {
        renewal.outcome.completeExceptionally(error);
      } else {
        renewal.outcome.complete(null);
      }
    });
    return renewal;
  }

  @Override
  public CompletableFuture<Void> outcome() {
    return outcome;
  }

  @Override
  public void abort(HoldfastException error) {
    outcome.completeExceptionally(error); // no need to cancel: a renewal that still succeeds is harmless
  }
}
