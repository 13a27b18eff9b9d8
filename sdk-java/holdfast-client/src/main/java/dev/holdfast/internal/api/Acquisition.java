package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Declaration;
import dev.holdfast.Handle;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.WaitLimitException;
import dev.holdfast.internal.cache.CacheKey;
import dev.holdfast.internal.common.Labels;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.Hold;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * One call to acquire a lock: chooses the owner (HF-11.5), starts an {@link AcquireCall} and wraps the grant in a
 * handle. Whatever fails on the way, the request is cancelled or the grant is released (HF-11.9).
 */
final class Acquisition {
  /** A loop of futures that are already complete would overflow the stack, so one hit in 64 goes to the executor. */
  private static final int MAX_INLINE_HITS = 64;

  private final ClientCore core;
  private final List<Claim> claims;
  private final AcquireOptions options;
  private final CacheKey key; // null unless the owner and the options allow caching
  private final String label;
  private final OwnerImpl owner;
  private final Nesting nesting;
  private final ThreadState calling;
  private final boolean reentrant;
  private final Thread blocked; // the thread that waits for the outcome, or null
  private final Thread thread; // see HandleImpl.thread
  private final RunScope run; // null outside a run
  private final RunScope attempt; // see HandleImpl.attempt
  private final Telemetry.AcquireSpan span;
  private final Delivery delivery = new Delivery();
  private final boolean watched; // for garbage collection; false if a run releases the handle
  /** The JVM decodes the stack trace only if it is logged. Null after a hit, which is faster than filling it in. */
  private Throwable site;
  private volatile PendingCall<Hold> call; // null until started, and after a hit
  private volatile HandleImpl handle; // null until granted
  private volatile TrackedHandle tracked; // keeps the handle reachable for an election
  private volatile CompletableFuture<?> future; // null for a blocking acquire
  private volatile boolean withdrawn;
  private boolean campaign;

  /** Prepares a blocking acquire, which is a new owner unless the options name one. */
  static Acquisition blocking(LockImpl lock, AcquireOptions o) {
    return new Acquisition(lock, o, true, null);
  }

  /** Prepares the acquire of a view, whose thread is the given owner unless the options choose another. */
  static Acquisition ofView(LockImpl lock, AcquireOptions o, OwnerImpl threadOwner) {
    return new Acquisition(lock, o, true, threadOwner);
  }

  static Acquisition async(LockImpl lock, AcquireOptions o) {
    return new Acquisition(lock, o, false, null);
  }

  /** Applies the rule of HF-11.5 on the calling thread. */
  private Acquisition(LockImpl lock, AcquireOptions o, boolean blocking, OwnerImpl threadOwner) {
    core = lock.core();
    claims = lock.claims();
    label = Labels.of(claims);
    reentrant = lock.reentrant();
    blocked = blocking ? Thread.currentThread() : null;
    validate(o);
    calling = core.threadState();
    OwnerImpl named = o.isTransferable() ? null : o.owner().map(core::owner).orElse(threadOwner);
    HandleImpl parent = o.parent().map(core::parent).orElse(null);
    options = declared(o, parent != null || named == null ? parent : named.parent);
    CacheKey cacheKey = CacheKey.of(claims, options);
    boolean afresh = cacheKey != null && named != null && parent == null && named.handles.oldest() == null;
    if (afresh) { // a view counts as a new owner while its thread holds nothing (HF-32.8)
      named = new OwnerImpl(core, null, List.of(), calling.owner);
      calling.viewOwner = named;
    }
    // A view passes the owner of the child that it has already opened on this thread.
    OwnerImpl existing = named != null && (parent == null || named.parent == parent) ? named : null;
    key = existing == null || afresh ? cacheKey : null;
    Nesting outer = existing != null ? existing.nesting() : parent == null ? Nesting.NONE : Nesting.under(parent);
    if (!o.isTransferable()) {
      outer = outer.inside(calling.handles.around(claims), existing);
      outer = lock.reentrant() ? outer.inside(calling.handles.lost(), existing) : outer;
    }
    nesting = lock.reentrant() ? outer.reenter(claims) : outer;
    boolean byThread = blocking && !o.isTransferable() && o.owner().isEmpty();
    thread = byThread && parent == null ? Thread.currentThread() : null;
    OwnerImpl root = parent != null ? parent.owner().root : byThread ? calling.owner : null;
    owner = existing != null ? existing : new OwnerImpl(core, parent, nesting.parents(), root);
    if (existing == null && !nesting.enclosing().isEmpty()) {
      owner.enclosing = nesting.enclosing();
    }
    OwnerImpl runner = byThread ? calling.owner : named;
    run = runner == null ? null : innermostRun(runner);
    attempt = calling.attempt;
    if (run != null && parent != null && owner.root != runner && parent.isHeld()) {
      runner.hasOuterParent = true;
    }
    watched = run == null || parent != null;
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
  private AcquireOptions declared(AcquireOptions o, HandleImpl parent) {
    Declaration inherited = parent == null ? null : parent.hold.declaration;
    Declaration implicit = inherited == null ? calling.declaration : inherited;
    return implicit == null || o.declaration().isPresent() ? o : o.declaration(implicit);
  }

  /** Blocks until the lock is granted. */
  TrackedHandle await(boolean interruptible) {
    try {
      if (interruptible && Thread.currentThread().isInterrupted()) {
        throw Reason.CANCELLED.exception(label + ": the thread was interrupted");
      }
      delivery.expose();
      Hold hit = tryCache();
      if (hit != null) {
        return granted(hit);
      }
      start();
      if (call instanceof CachedAcquire cached) {
        cached.awaitTurn(label, interruptible);
      }
      return granted(core.await(call, label, AcquireCall.clientTimeout(core, options.waitLimit()), interruptible));
    } catch (Throwable e) {
      failed(e);
      throw e;
    }
  }

  CompletableFuture<Handle> toFuture() {
    return toFuture(granted -> granted, null);
  }

  /**
   * Returns a future for the handle. Completing it by other means cancels the acquire.
   *
   * @param ifBusy the result if the lock is held after the wait limit, or null to fail
   */
  <T> CompletableFuture<T> toFuture(Function<Handle, T> wrap, T ifBusy) {
    try {
      Hold hit = tryCache();
      if (hit != null) {
        return completed(wrap.apply(granted(hit)));
      }
      start();
      core.withTimeout(call, label, AcquireCall.clientTimeout(core, options.waitLimit()));
    } catch (Throwable e) {
      failed(e);
      throw e;
    }
    AcquireFuture<T> out = new AcquireFuture<>(core, delivery, this::cancelWait);
    future = out;
    call.outcome().thenApply(this::granted).whenComplete((granted, thrown) -> {
      if (thrown == null) {
        HandleImpl unused = granted.handle;
        core.execute(() -> out.grant(wrap.apply(granted), () -> unused.startRelease(true)));
        return;
      }
      Throwable e = thrown.getCause(); // a dependent stage wraps the failure in a CompletionException
      failed(e);
      core.execute(ifBusy != null && e instanceof WaitLimitException
          ? () -> out.complete(ifBusy) : () -> out.completeExceptionally(e));
    });
    return out;
  }

  private <T> CompletableFuture<T> completed(T result) {
    AcquireFuture<T> out = new AcquireFuture<>(core, delivery);
    HandleImpl unused = handle;
    Runnable grant = () -> out.grant(result, () -> unused.startRelease(true));
    if (++calling.asyncHits % MAX_INLINE_HITS == 0) {
      core.execute(() -> {
        out.awaitDependent();
        grant.run();
      });
    } else {
      grant.run();
    }
    return out;
  }

  private void cancelWait() {
    PendingCall<Hold> started = call;
    if (started != null && !started.outcome().isDone()) {
      started.abort(Reason.CANCELLED.exception(label));
    }
  }

  /** Cancels the wait from any thread, and returns the handle to release, if there is one (HF-11.38). */
  Optional<HandleImpl> withdraw() {
    withdrawn = true; // written before the reads below, so that start and granted either see it or are seen
    if (future != null) {
      future.cancel(false);
    }
    cancelWait();
    return Optional.ofNullable(handle);
  }

  /** Reports whether the acquire has failed, or its handle is no longer held. */
  boolean isOver() {
    return handle != null ? !handle.isHeld() : call != null && call.outcome().isCompletedExceptionally();
  }

  /** Marks the handle as that of an election or a group. Call it before the acquire starts. */
  Acquisition asCampaign() {
    campaign = true;
    return this;
  }

  /** Returns a cached grant that this acquire may use at once, or null (HF-32.9, HF-32.14). */
  private Hold tryCache() {
    if (key == null) {
      return null;
    }
    Hold hit = nesting.isEmpty() ? core.cache.take(key) : reentrant ? CachedUse.enter(nesting, key, owner) : null;
    if (hit != null) {
      Telemetry.report(core.telemetry::cacheHit);
    }
    return hit;
  }

  private void start() {
    site = watched ? new Throwable("the lock was acquired here") : null;
    nesting.parents().forEach(parent -> parent.entered = true);
    Function<AcquireOptions, AcquireCall> send =
        sent -> AcquireCall.start(core, owner, nesting, claims, sent, span.trace(), blocked);
    if (key != null && nesting.isEmpty()) {
      call = core.track(CachedAcquire.start(core, key, options, blocked != null, send));
    } else {
      AcquireCall ordinary = send.apply(options.cached(false));
      call = ordinary;
      core.track(ordinary).abortIfParentLost(); // the loss may have come before the call was registered
    }
    if (run != null) {
      run.add(call);
    }
    if (withdrawn) {
      cancelWait();
    }
  }

  private HandleImpl newHandle(Hold hold) {
    if (key != null && nesting.isEmpty() && hold.observer != null) {
      CachedUse.start(hold, owner, blocked);
    }
    return new HandleImpl(core, hold, owner, nesting, thread);
  }

  private TrackedHandle granted(Hold hold) {
    handle = newHandle(hold);
    handle.leadership = campaign;
    if (withdrawn) {
      throw Reason.CANCELLED.exception(label);
    }
    if (key == null && claims.stream().anyMatch(Claim::numbered)) {
      verifySlots(hold);
    }
    if (thread != null) {
      handle.enclose(calling.handles);
    }
    if (!core.openHandles.add(handle)) {
      throw ClientCore.closedError();
    }
    handle.startSpan(span);
    handle.attempt = attempt;
    if (run != null && !run.add(handle)) {
      throw RunScope.endedError();
    }
    span.granted(hold.token);
    tracked = new TrackedHandle(handle, delivery);
    if (watched) {
      core.handleWatcher.watch(tracked, delivery, options, site);
    }
    return tracked;
  }

  private void verifySlots(Hold hold) {
    handle.check(); // the response for a grant that has already ended has no slots
    HoldfastException error = Slots.verify(claims, hold.claims);
    if (error != null) {
      throw error;
    }
  }

  /** Returns the handle while it is held. */
  Optional<HandleImpl> held() {
    return Optional.ofNullable(handle).filter(HandleImpl::isHeld);
  }

  /** Cancels the request, and releases a grant that has already arrived. */
  private void failed(Throwable e) {
    if (call != null) {
      cancelWait();
      call.outcome().thenAccept(hold -> (handle != null ? handle : newHandle(hold)).startRelease(true));
    } else if (handle != null) {
      handle.startRelease(true);
    }
    Telemetry.report(() -> span.failed(e instanceof HoldfastException known ? known.reason() : Reason.INTERNAL));
  }
}
