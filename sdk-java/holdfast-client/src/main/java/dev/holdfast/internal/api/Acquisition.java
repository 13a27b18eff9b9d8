package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Declaration;
import dev.holdfast.Handle;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Labels;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.Hold;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * One call to acquire a lock: chooses the owner (HF-11.5), starts an {@link AcquireCall} and wraps the grant in a
 * handle. Whatever fails on the way, the request is cancelled or the grant is released (HF-11.9).
 */
final class Acquisition {
  private final ClientCore core;
  private final List<Claim> claims;
  private final AcquireOptions options;
  private final String label;
  private final OwnerImpl owner;
  private final Nesting nesting;
  private final Thread thread; // the thread that owns the handle, or null if any thread may release it
  private final RunScope run; // null outside a run
  private final RunScope attempt; // see HandleImpl.attempt
  private final Telemetry.AcquireSpan span;
  private AcquireCall call; // null until started
  private HandleImpl handle; // null until granted

  /**
   * Applies the rule of HF-11.5 on the calling thread.
   *
   * @param implicit the owner unless the options choose another, or null for a new one
   */
  Acquisition(LockImpl lock, AcquireOptions o, OwnerImpl implicit) {
    core = lock.core();
    claims = lock.claims();
    label = Labels.of(claims);
    validate(o);
    ThreadState calling = core.threadState();
    OwnerImpl caller = o.isTransferable() ? null : o.owner().map(core::owner).orElse(implicit);
    HandleImpl parent = o.parent().map(core::parent).orElse(null);
    // A view passes the owner of the child that it has already opened on this thread.
    boolean newOwner = caller == null || parent != null && caller.parent != parent;
    Nesting outer = !newOwner ? caller.nesting : parent == null ? Nesting.NONE : Nesting.under(parent);
    if (!o.isTransferable() && (newOwner || caller != calling.owner)) {
      outer = outer.inside(calling.owner);
    }
    nesting = lock.reentrant() ? outer.reenter(claims) : outer;
    owner = newOwner ? new OwnerImpl(core, parent, nesting) : caller;
    thread = owner == calling.owner && o.owner().isEmpty() ? Thread.currentThread() : null;
    run = caller == null ? null : innermostRun(caller);
    attempt = calling.attempt;
    if (run != null && newOwner && owner.root != caller && parent.isHeld()) {
      caller.hasOuterParent = true;
    }
    options = declared(o, calling);
    span = core.telemetry.startAcquire(claims);
  }

  private static void validate(AcquireOptions o) {
    if (o.isTransferable() && (o.parent().isPresent() || o.owner().isPresent())) {
      throw Reason.INVALID_ARGUMENT.exception(new Details().field("transferable", "no parent and no owner")
          .message("transferable: cannot be combined with a parent or an owner"));
    }
    if (o.parent().isPresent() && o.owner().isPresent()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("parent: cannot be combined with an explicit owner").field("parent", "either parent or owner"));
    }
  }

  private RunScope innermostRun(OwnerImpl caller) {
    core.lock.lock();
    try {
      return caller.runs.peekLast();
    } finally {
      core.lock.unlock();
    }
  }

  /** Adds the declaration of the parent, or else of the calling thread, unless the options have one (HF-11.28). */
  private AcquireOptions declared(AcquireOptions o, ThreadState calling) {
    Declaration inherited = owner.parent == null ? null : owner.parent.hold.declaration;
    Declaration implicit = inherited == null ? calling.declaration : inherited;
    return implicit == null || o.declaration().isPresent() ? o : o.declaration(implicit);
  }

  /** Blocks until the lock is granted. */
  HandleImpl await(boolean interruptible) {
    try {
      if (interruptible && Thread.currentThread().isInterrupted()) {
        throw Reason.CANCELLED.exception(label + ": the thread was interrupted");
      }
      start();
      Duration timeout = AcquireCall.clientTimeout(core, options.waitLimit());
      return granted(interruptible ? core.await(call, label, timeout)
          : core.awaitUninterruptibly(call, label, timeout));
    } catch (Throwable e) {
      failed(e);
      throw e;
    }
  }

  /** Returns a future for the handle. Completing it by other means cancels the acquire. */
  CompletableFuture<Handle> toFuture() {
    try {
      start();
      core.withTimeout(call, label, AcquireCall.clientTimeout(core, options.waitLimit()));
    } catch (Throwable e) {
      failed(e);
      throw e;
    }
    return core.toFuture(new AcquireFuture<>(), new HandleCall(), label, HandleImpl::discard);
  }

  /** Maps the result of an asynchronous acquire to a handle. */
  private final class HandleCall implements PendingCall<Handle> {
    private final CompletableFuture<Handle> outcome = new CompletableFuture<>();

    HandleCall() {
      call.outcome().whenComplete((hold, e) -> {
        try {
          if (e == null) {
            outcome.complete(granted(hold));
          } else {
            fail(e);
          }
        } catch (Throwable thrown) {
          fail(thrown);
        }
      });
    }

    private void fail(Throwable e) {
      failed(e);
      outcome.completeExceptionally(e);
    }

    @Override
    public CompletableFuture<Handle> outcome() {
      return outcome;
    }

    @Override
    public void abort(HoldfastException error) {
      call.abort(error);
    }
  }

  private void start() {
    call = AcquireCall.start(core, owner, nesting, claims, options, span.trace());
    core.track(call);
    if (run != null) {
      run.add(call);
    }
  }

  private HandleImpl granted(Hold hold) {
    handle = new HandleImpl(core, hold, owner, nesting, thread);
    if (!core.openHandles.add(handle)) {
      throw ClientCore.closedError();
    }
    handle.startSpan(span);
    handle.attempt = attempt;
    if (run != null && !run.add(handle)) {
      throw RunScope.endedError();
    }
    span.granted(hold.token);
    return handle;
  }

  /** Cancels the request, and releases a grant that has already arrived. */
  private void failed(Throwable e) {
    if (call != null) {
      if (!call.outcome().isDone()) {
        call.abort(Reason.CANCELLED.exception(label));
      }
      call.outcome().thenAccept(hold ->
          HandleImpl.discard(handle != null ? handle : new HandleImpl(core, hold, owner, nesting, thread)));
    }
    Telemetry.report(() -> span.failed(e instanceof HoldfastException known ? known.reason() : Reason.INTERNAL));
  }
}
