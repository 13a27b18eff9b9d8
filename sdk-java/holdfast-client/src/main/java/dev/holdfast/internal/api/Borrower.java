package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.RenewOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.RenewResponse;
import dev.holdfast.internal.session.BorrowedSession;
import dev.holdfast.internal.transport.RpcClient.Response;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/** Implements {@code under}: wraps another process's grant in a handle, through a {@link BorrowedSession}. */
final class Borrower {
  private final ClientCore core;
  private final Detached detached;

  Borrower(ClientCore core, Detached detached) {
    this.core = core;
    this.detached = detached;
  }

  Handle under(String text) {
    Detached.Ref ref = Detached.Ref.parse(text);
    Response<RenewResponse> renewed;
    try {
      renewed = core.await(detached.startRenew(ref), "renew grant " + text, null);
    } catch (HoldfastException e) {
      throw asLoss(text, e);
    }
    TrackedHandle tracked = open(ref, renewed, Thread.currentThread());
    tracked.handle.enclose(core.threadState().handles);
    core.handleWatcher.watch(tracked, tracked.delivery, AcquireOptions.defaults(),
        new Throwable("the grant was entered here"));
    if (!tracked.isHeld()) {
      tracked.close(); // throws the loss
    }
    return tracked;
  }

  <T> CompletableFuture<T> underAsync(String text, Function<? super Handle, ? extends CompletionStage<T>> work) {
    CompletableFuture<Handle> opened = new CompletableFuture<>();
    try {
      Detached.Ref ref = Detached.Ref.parse(text);
      PendingCall<Response<RenewResponse>> call = detached.startRenew(ref);
      core.toFuture(call, "renew grant " + text, late -> { }).whenComplete((renewed, failure) -> {
        try {
          if (failure != null) {
            throw asLoss(text, (HoldfastException) failure);
          }
          opened.complete(open(ref, renewed, null));
        } catch (RuntimeException e) {
          opened.completeExceptionally(e);
        }
      });
    } catch (HoldfastException e) {
      opened.completeExceptionally(e);
    }
    return AsyncBlock.run(opened, work);
  }

  /** Converts the error of a first renewal that did not find its grant. */
  private static HoldfastException asLoss(String ref, HoldfastException e) {
    if (!Detached.isGone(e) && e.reason() != Reason.SESSION_NOT_FOUND) {
      return e;
    }
    LostException lost = new LostException("grant " + ref, 0, ProtoConv.toLostReason(e.ended()), e.getMessage());
    lost.initCause(e);
    return lost;
  }

  private TrackedHandle open(Detached.Ref ref, Response<RenewResponse> renewed, Thread thread) {
    Detached.rejectCached(renewed.message());
    BorrowedSession session = new BorrowedSession(core.sessionSetup(renewed.source()), ref.sessionId(), renewed);
    // The real owner is in another session, so acquires for the handle's owner enter the grant as their parent.
    List<HandleImpl> entered = new ArrayList<>(1);
    HandleImpl handle =
        new HandleImpl(core, session.hold, new OwnerImpl(core, null, entered, null), Nesting.NONE, thread);
    entered.add(handle);
    if (!core.register(session) || !core.openHandles.add(handle)) {
      session.letExpire();
      throw ClientCore.closedError();
    }
    session.start();
    Delivery delivery = new Delivery();
    delivery.expose();
    return new TrackedHandle(handle, delivery);
  }

  /**
   * Renews a borrowed grant at the end of its block, because no event reports its revocation. If the cluster does not
   * respond, the local deadline decides. The future never fails, and is complete at once for any other handle.
   */
  static CompletableFuture<?> verify(HandleImpl handle) {
    return handle.hold.session instanceof BorrowedSession session && handle.isHeld()
        ? session.renew(RenewOptions.defaults(), Config.RELEASE_GRACE) : CompletableFuture.completedFuture(null);
  }
}
