package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.RenewOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.BorrowedSession;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Session;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** A lease renewal in progress, for a handle and the parents whose token it inherited. */
final class RenewCall implements PendingCall<Void> {
  private final CompletableFuture<Void> outcome = new CompletableFuture<>();

  static RenewCall start(HandleImpl handle, RenewOptions options) {
    handle.retireGrant(); // before the check, so that the renewal cannot reach a later use
    handle.check();
    options.metadata().ifPresent(
        metadata -> AcquireCall.validate(handle.claims(), AcquireOptions.defaults().metadata(metadata)));
    RenewCall renewal = new RenewCall();
    if (handle.hold.session instanceof BorrowedSession borrowed) {
      borrowed.renew(options, handle.owner().core.callTimeout()).thenAccept(error -> renewal.finish(handle, error));
      return renewal;
    }
    Op op = Op.renew(handle.hold, options);
    op.trace = handle.span.trace();
    List<Op> ops = new ArrayList<>(List.of(op));
    Session session = handle.hold.session;
    session.lock();
    try {
      handle.hold.tokenSources.stream().filter(parent -> parent.leaseMs > 0 && !parent.isBorrowed())
          .map(Op::renew).forEach(ops::add);
      ops.forEach(session.batcher::submit);
    } finally {
      session.unlock();
    }
    CompletableFuture.allOf(ops.stream().map(o -> o.done).toArray(CompletableFuture<?>[]::new)).thenRun(() -> {
      // NOT_HOLDER for a parent means that it was released, which is harmless, or lost, which loses this handle too.
      renewal.finish(handle, ops.stream()
          .filter(o -> o.error != null && (o == op || o.error.reason() != Reason.NOT_HOLDER))
          .map(o -> o.error).findFirst().orElse(null));
    });
    return renewal;
  }

  /** Completes the call with the handle's loss, or else with the error, which may be null. */
  private void finish(HandleImpl handle, HoldfastException error) {
    HoldfastException lost = handle.loss();
    if (lost != null || error != null) {
      outcome.completeExceptionally(lost != null ? lost : error);
    } else {
      outcome.complete(null);
    }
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
