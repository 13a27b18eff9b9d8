package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Handle;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.RenewOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.ReleaseRequest;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Session;
import dev.holdfast.internal.transport.CallErrors;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;

/** Implements {@link Handle} as one counted reference to a {@link Hold}. See {@link TrackedHandle}. Thread-safe. */
final class HandleImpl implements Handle {
  private static final AtomicLong NEXT_SEQUENCE = new AtomicLong();

  final Hold hold;
  final CachedUse use; // null unless the cache manages the grant
  /** Orders an owner's handles: earlier ones enclose later ones. */
  final long sequence = NEXT_SEQUENCE.getAndIncrement();
  volatile Nesting nesting;
  /** The thread that is presumed to work under the handle, because it made a plain blocking acquire, or null. */
  final Thread thread;
  volatile Thread blockThread; // runs the handle's task or the function of its asynchronous block; otherwise null
  private final ClientCore core;
  private final OwnerImpl owner;
  volatile Telemetry.HoldSpan span = Telemetry.HoldSpan.NONE;
  final Hold.Listeners listeners;
  volatile RunScope run; // the enclosing run, or null
  volatile RunScope attempt; // the outermost blocking run of the acquiring thread, or null
  volatile boolean leadership; // of an election or a group, so it may be held for the life of the process
  volatile boolean entered; // an acquire has had it as a parent
  volatile boolean shared; // a thread other than thread and blockThread has used it
  volatile boolean observed; // the program listens for its loss, and may rely on the lock without keeping the handle
  volatile long promisedUntil = Long.MIN_VALUE; // the last deadline that the program has seen
  volatile boolean unreachable; // the program has dropped it
  volatile Abandonment abandonment; // only a reachable reference is enqueued; null if the handle is not watched
  private volatile ThreadHandles enclosed; // null without a thread
  private volatile boolean released; // written under the session's lock
  private LastState lastState; // null unless it is a released use of a cached grant; written before released

  /** What a released use keeps reporting, while its grant goes on to other uses (HF-32.9). */
  private record LastState(long token, List<Claim> claims, LostException lost, Optional<ReleaseRequest> request) {}

  HandleImpl(ClientCore core, Hold hold, OwnerImpl owner, Nesting nesting, Thread thread) {
    this.core = core;
    this.hold = hold;
    this.owner = owner;
    this.nesting = nesting;
    this.thread = thread;
    CachedUse ownersUse = owner.use;
    use = ownersUse != null && ownersUse.hold == hold ? ownersUse : null;
    listeners = hold.addListeners();
    owner.handles.add(this);
    listeners.loss.thenRun(this::onLost);
  }

  private void onLost() {
    unlink();
    core.openHandles.remove(this);
    if (entered) {
      AcquireCall.abortChildren(core, this);
    }
  }

  /** Makes the handle enclose the later acquires of its thread. */
  void enclose(ThreadHandles ofThread) {
    enclosed = ofThread;
    ofThread.add(this);
    if (hasSignalledLoss()) {
      unlink();
    }
  }

  boolean hasSignalledLoss() {
    return listeners.loss.isDone();
  }

  /** Returns the grants that a request lists for this handle. */
  Stream<Hold> grants() {
    return use == null ? Stream.of(hold) : use.grants();
  }

  /** Keeps a cached grant from being reused, unless this handle is released (HF-32.10). */
  void retireGrant() {
    hold.session.lock();
    try {
      if (use != null && !released) {
        use.retire();
      }
    } finally {
      hold.session.unlock();
    }
  }

  /** Also forgets what enclosed the handle. Otherwise hand-over-hand locking would build an endless chain. */
  private void unlink() {
    boolean wasLast = owner.handles.remove(this);
    if (enclosed != null) {
      enclosed.remove(this, !unreachable);
    }
    if (!nesting.enclosing().isEmpty()) {
      nesting = new Nesting(nesting.parents(), List.of());
    }
    if (wasLast && !owner.enclosing.isEmpty()) {
      owner.enclosing = List.of();
    }
  }

  /** Records that nothing can release the handle, so neither its thread nor a closing client counts on that. */
  void markUnreachable() {
    unreachable = true;
    unlink();
    core.openHandles.recheck();
  }

  void startSpan(Telemetry.AcquireSpan acquire) {
    span = acquire.startHold(hold, this::lost);
  }

  /** Reports whether waiting for a release is pointless, because the handle was dropped or its thread has ended. */
  boolean isAbandoned() {
    return unreachable || thread != null && !thread.isAlive();
  }

  /** Reports whether the handle was released. It takes no lock. */
  boolean isReleased() {
    return released;
  }

  @Override
  public String toString() {
    return "Handle[" + hold.name + ", token " + token() + ", grant " + ref() + "]";
  }

  @Override
  public List<Claim> claims() {
    List<Claim> claims = hold.claims; // read first, because a later use can change it only after the release
    return released && lastState != null ? lastState.claims : claims;
  }

  @Override
  public long token() {
    long token = hold.token; // read first, as in claims
    return released && lastState != null ? lastState.token : token;
  }

  @Override
  public long grantId() {
    return hold.id;
  }

  @Override
  public long sessionId() {
    return hold.session.id;
  }

  @Override
  public OwnerImpl owner() {
    return owner;
  }

  /** Returns the RELEASED or LOST error for this handle, or null if it is held. */
  HoldfastException notHeldError() {
    hold.session.lock();
    try {
      return released ? Reason.RELEASED.exception(hold.name + " was released") : hold.check();
    } finally {
      hold.session.unlock();
    }
  }

  /** Checks the hold's deadline and returns its loss, or null. Ignores whether this handle was released. */
  HoldfastException loss() {
    hold.session.lock();
    try {
      return hold.check();
    } finally {
      hold.session.unlock();
    }
  }

  @Override
  public void check() {
    HoldfastException error = notHeldError();
    if (error != null) {
      throw Await.withCallerStack(error);
    }
  }

  @Override
  public boolean isHeld() {
    return notHeldError() == null;
  }

  @Override
  public Duration remaining() {
    hold.session.lock();
    try {
      if (released || hold.check() != null) {
        return Duration.ZERO;
      }
      long until = hold.tokenSources.stream().mapToLong(Hold::validUntil).reduce(hold.validUntil(), Math::min);
      return Duration.ofNanos(Math.max(0, until - hold.session.clock.now()));
    } finally {
      hold.session.unlock();
    }
  }

  @Override
  public CompletionStage<LostReason> lost() {
    return core.callbacks.publish(listeners.loss);
  }

  @Override
  public Optional<LostReason> lostReason() {
    hold.session.lock();
    try {
      return Optional.ofNullable(lastState != null ? lastState.lost : hold.lost).map(e -> e.lostReason());
    } finally {
      hold.session.unlock();
    }
  }

  @Override
  public boolean isAtRisk() {
    hold.session.lock();
    try {
      return hold.session.atRisk && !released && hold.lost == null;
    } finally {
      hold.session.unlock();
    }
  }

  @Override
  public void onAtRisk(Runnable listener) {
    Objects.requireNonNull(listener, "listener");
    Runnable guarded = () -> core.execute(() -> {
      if (isHeld()) {
        listener.run();
      }
    });
    hold.session.lock();
    try {
      if (released || hold.lost != null) {
        return;
      }
      listeners.atRisk.add(guarded);
      if (hold.session.atRisk) {
        hold.session.dispatch(guarded);
      }
    } finally {
      hold.session.unlock();
    }
  }

  @Override
  public CompletionStage<ReleaseRequest> releaseRequested() {
    return core.callbacks.publish(listeners.releaseRequested);
  }

  @Override
  public Optional<ReleaseRequest> releaseRequest() {
    hold.session.lock();
    try {
      return lastState != null ? lastState.request : hold.releaseRequest();
    } finally {
      hold.session.unlock();
    }
  }

  // Release.

  @Override
  public void release() {
    CompletableFuture<Void> done = startRelease(false);
    if (done.state() != Future.State.SUCCESS) {
      Await.uninterruptibly(core.platform, done, releaseTimeout(), this::releaseTimeoutError);
    }
  }

  @Override
  public CompletableFuture<Void> releaseAsync() {
    CompletableFuture<Void> done = startRelease(false);
    if (hold.cached && done.isDone()) {
      return done;
    }
    CompletableFuture<Void> out = new CompletableFuture<>();
    Cancellable timeoutTimer = done.isDone() ? Cancellable.NOOP
        : core.timers.schedule(releaseTimeout(), () -> done.completeExceptionally(releaseTimeoutError()));
    done.whenComplete((v, e) -> {
      timeoutTimer.cancel();
      core.execute(() -> {
        if (e == null) {
          out.complete(null);
        } else {
          out.completeExceptionally(e);
        }
      });
    });
    return out;
  }

  private long releaseTimeout() {
    return Math.max(core.callTimeout(), Config.RELEASE_GRACE);
  }

  private HoldfastException releaseTimeoutError() {
    return CallErrors.timeout("release " + hold.name + ": timed out", core.router.lastError());
  }

  /** Drops this handle's reference to the hold, and sends a release if one is due. See {@link Op#unused}. */
  CompletableFuture<Void> startRelease(boolean discarded) {
    Session session = hold.session;
    Op op = null;
    session.lock();
    try {
      if (!released) {
        lastState = hold.cached ? new LastState(hold.token, hold.claims, hold.lost, hold.releaseRequest()) : null;
        released = true;
        hold.listeners.remove(listeners);
        unlink();
        if ((run != null || owner.parent != null) && hold.lost != null && hold.lost.lostReason() == LostReason.VICTIM) {
          owner.root.victim = true;
        }
        hold.used |= !discarded;
        op = use == null ? hold.releaseHandle() : use.release();
        if (op != null && session.ended == null) {
          op.trace = span.trace();
          op.unused = !hold.used;
          session.batcher.submit(op);
        } else {
          op = null; // no release is due, or the grant ended with the session
        }
        if (span != Telemetry.HoldSpan.NONE) {
          session.afterUnlock(() -> Telemetry.report(span.onRelease()));
        }
      }
    } finally {
      session.unlock();
    }
    core.openHandles.remove(this);
    abandonment = null;
    if (run != null) {
      run.remove(this);
    }
    if (op == null) {
      return CompletableFuture.completedFuture(null);
    }
    CompletableFuture<Void> done = new CompletableFuture<>();
    Op sent = op;
    sent.done.whenComplete((v, e) -> {
      if (sent.error == null || isSessionEnd(sent.error.reason())) {
        done.complete(null);
      } else {
        done.completeExceptionally(sent.error);
      }
    });
    return done;
  }

  private static boolean isSessionEnd(Reason reason) {
    return reason == Reason.SESSION_EXPIRED || reason == Reason.SESSION_NOT_FOUND
        || reason == Reason.CLOSED;
  }

  @Override
  public void close() {
    if (hold.isBorrowed()) {
      Await.forever(Borrower.verify(this));
    }
    HoldfastException lost = null;
    hold.session.lock();
    try {
      lost = released ? null : hold.check();
    } finally {
      hold.session.unlock();
    }
    release();
    if (lost != null) {
      throw Await.withCallerStack(lost);
    }
  }

  // Renewal and conversion.

  @Override
  public void renew(RenewOptions options) {
    core.await(RenewCall.start(this, options), "renew " + hold.name, core.config.callTimeout);
  }

  @Override
  public CompletableFuture<Void> renewAsync(RenewOptions options) {
    PendingCall<Void> renewal;
    try {
      renewal = core.withTimeout(RenewCall.start(this, options), "renew " + hold.name, core.config.callTimeout);
    } catch (HoldfastException lost) {
      return CompletableFuture.failedFuture(lost);
    }
    return core.toFuture(renewal, "renew " + hold.name, v -> { });
  }

  @Override
  public void upgrade(ConvertOptions options) {
    convertAll(Mode.EXCLUSIVE, options);
  }

  @Override
  public void downgrade() {
    convertAll(Mode.SHARED, ConvertOptions.defaults());
  }

  @Override
  public CompletableFuture<Void> upgradeAsync(ConvertOptions options) {
    HoldfastException error = notHeldError();
    if (error != null) {
      return CompletableFuture.failedFuture(Await.withCallerStack(error));
    }
    CompletableFuture<Void> out = new CompletableFuture<>();
    Conversions.upgradeNext(this, Conversions.claimsToConvert(hold, Mode.EXCLUSIVE).iterator(), options, out);
    return out;
  }

  private void convertAll(Mode mode, ConvertOptions options) {
    check();
    for (Claim c : Conversions.claimsToConvert(hold, mode)) {
      convert(c.name(), mode, options);
    }
  }

  @Override
  public void convert(String name, Mode mode, ConvertOptions options) {
    Objects.requireNonNull(mode, "mode");
    change(name, mode, options);
  }

  @Override
  public void drop(String name) {
    change(name, null, ConvertOptions.defaults());
  }

  /** Converts one claim, or drops it if the mode is null. */
  private void change(String name, Mode mode, ConvertOptions options) {
    check();
    core.await(ConvertCall.start(core, this, name, mode, options, core.threadState().handles), "convert " + name,
        AcquireCall.clientTimeout(core, options.waitLimit()));
  }

  @Override
  public CompletableFuture<Void> convertAsync(String name, Mode mode, ConvertOptions options) {
    Objects.requireNonNull(mode, "mode");
    return changeAsync(name, mode, options);
  }

  @Override
  public CompletableFuture<Void> dropAsync(String name) {
    return changeAsync(name, null, ConvertOptions.defaults());
  }

  private CompletableFuture<Void> changeAsync(String name, Mode mode, ConvertOptions options) {
    try {
      check();
    } catch (HoldfastException lost) {
      return CompletableFuture.failedFuture(lost);
    }
    ConvertCall conversion = core.withTimeout(ConvertCall.start(core, this, name, mode, options, new ThreadHandles()),
        "convert " + name, AcquireCall.clientTimeout(core, options.waitLimit()));
    CompletableFuture<Void> out = core.toFuture(conversion.newFuture(), conversion, "convert " + name,
        done -> conversion.undo());
    out.whenComplete((done, e) -> {
      if (e != null) {
        conversion.undo(); // not deferred to the executor, since the caller may convert again immediately
      }
    });
    return out;
  }
}
