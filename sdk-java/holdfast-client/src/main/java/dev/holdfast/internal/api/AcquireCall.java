package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.info.EndReason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.DefaultText;
import dev.holdfast.internal.common.Labels;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.common.TraceContext;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Outcomes;
import dev.holdfast.internal.session.Session;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.Throttle;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * An acquire in progress: tries local re-entry, waits for a session and for any pause, then submits an {@link Op} to
 * the batcher. Aborting cancels the wait, and a grant that races with the cancellation is released (HF-7.5).
 * Thread-safe.
 */
public final class AcquireCall implements PendingCall<Hold> {
  /** The server's maximum wait. An acquire without a wait limit is resubmitted after this time. */
  static final Duration MAX_WAIT = Duration.ofHours(24);
  static final Duration MIN_WAIT = Duration.ofMillis(1);
  /** The server's request size limit. */
  private static final int MAX_REQUEST_BYTES = 256 << 10;

  private final ClientCore core;
  private final OwnerImpl owner;
  private final Nesting nesting;
  private final HandleImpl ownersOldest; // null if the owner held nothing
  private final List<Claim> claims;
  private final AcquireOptions options;
  private final TraceContext trace;
  private final Thread blocked; // the thread that waits for the outcome, or null
  private final CompletableFuture<Hold> outcome = new CompletableFuture<>();
  private final ReentrantLock lock = new ReentrantLock(); // taken before the session lock
  private final long startedAt;
  private final RecallRetry recallRetry = new RecallRetry();
  private volatile boolean moved; // the namespace has left the cluster of an earlier request
  private volatile boolean throttled; // the cluster was overloaded, so delays count against the wait limit
  private volatile boolean reopened; // the first session had expired unnoticed (HF-11.40)
  private volatile Session submittedIn; // null until there is a session
  private PendingCall<Session> sessionWait;
  private volatile Throttle pausedBy; // null unless the call is waiting for a pause to end
  private Op op;
  private HoldfastException abortError; // null while the caller is waiting

  private AcquireCall(ClientCore core, OwnerImpl owner, Nesting nesting, List<Claim> claims,
      AcquireOptions options, TraceContext trace, Thread blocked) {
    this.blocked = blocked;
    this.core = core;
    this.owner = owner;
    this.claims = claims;
    this.options = options;
    this.trace = trace;
    this.nesting = nesting;
    ownersOldest = owner.handles.oldest();
    startedAt = options.waitLimit().isPresent() ? core.config.clock.now() : 0;
  }

  /** Starts an acquire. It completes immediately if the owner already holds a covering grant. */
  static AcquireCall start(ClientCore core, OwnerImpl owner, Nesting nesting, List<Claim> claims,
      AcquireOptions options, TraceContext trace, Thread blocked) {
    AcquireCall acquire = new AcquireCall(core, owner, nesting, claims, options, trace, blocked);
    validate(claims, options);
    if (core.refuses(acquire)) {
      throw ClientCore.closedError();
    }
    LostException lost = nesting.parentLoss();
    if (lost != null) {
      throw Await.withCallerStack(lost);
    }
    if (!acquire.tryReenter()) {
      acquire.submit();
    }
    return acquire;
  }

  /** Fails the pending acquires that enter a handle, which has been lost (HF-11.48). */
  static void abortChildren(ClientCore core, HandleImpl parent) {
    for (PendingCall<?> call : core.pendingCalls) {
      if (call instanceof AcquireCall acquire && acquire.nesting.parents().contains(parent)) {
        acquire.abortIfParentLost();
      }
    }
  }

  void abortIfParentLost() {
    LostException lost = nesting.parentLoss();
    if (lost != null && !outcome.isDone()) {
      abort(lost);
    }
  }

  /** Rejects requests that cannot be sent intact, or that would exclude nobody. The server validates the rest. */
  public static void validate(List<Claim> claims, AcquireOptions options) {
    if (claims.isEmpty()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("claims: a lock needs at least one name").field("claims", "at least 1"));
    }
    for (Claim c : claims) {
      if (c.name().codePoints().anyMatch(p -> Character.getType(p) == Character.SURROGATE)) {
        throw Reason.INVALID_NAME.exception(new Details() // protobuf would substitute "?" and lock a different name
            .message("name: contains an unpaired surrogate").field("name", "valid Unicode")
            .hint("use Holdfast.escapeSegment to turn any string into one segment of a name"));
      }
      if (DefaultText.occursIn(c.name())) {
        throw Reason.INVALID_ARGUMENT.exception(new Details().field("name", "no default text of an object")
            .message("name: \"" + c.name() + "\" contains the default text of an object, which differs between "
                + "processes")
            .hint("build the name from a stable identifier, such as order.id()"));
      }
    }
    if (Op.maxSize(claims, options) > MAX_REQUEST_BYTES) {
      throw Reason.INVALID_ARGUMENT.exception(new Details() // a proxy's rejection could look retryable
          .message("claims and metadata: request exceeds 256 KiB").field("claims and metadata", "256 KiB"));
    }
  }

  static Duration serverWait(AcquireOptions options) {
    return options.waitLimit().orElse(MAX_WAIT);
  }

  /** Returns the client-side timeout, which ends a limited wait even if no node responds. Null means no timeout. */
  static Duration clientTimeout(ClientCore core, Optional<Duration> waitLimit) {
    return waitLimit.map(d -> d.compareTo(MAX_WAIT) > 0
        ? d : d.plus(core.config.callTimeout)).orElse(null); // the server rejects longer limits
  }

  private boolean tryReenter() {
    Hold hold = options.lease().isPresent() ? null : owner.reenter(claims);
    return hold != null && outcome.complete(hold);
  }

  private void submit() {
    core.clusterCheck.guard(outcome, this::submitInSession);
  }

  private void submitInSession() {
    Session live = core.liveSession();
    if (live != null) {
      submit(live);
      return;
    }
    PendingCall<Session> wait = core.session();
    lock.lock();
    try {
      sessionWait = wait;
    } finally {
      lock.unlock();
    }
    if (hasWaitLimit()) {
      failIfRefused(wait, untilWaitLimit());
    }
    wait.outcome().whenComplete((session, e) -> {
      if (e == null) {
        submit(session);
      } else if (outlastsTimeout(e)) {
        submitInSession();
      } else {
        fail(e);
      }
    });
  }

  /** Returns whether a session has timed out because of a pause, and the caller can wait longer (HF-11.18). */
  private boolean outlastsTimeout(Throwable failure) {
    long elapsed = core.config.clock.now() - startedAt;
    boolean mayWait = options.waitLimit().map(d -> Await.saturatedNanos(d) > elapsed).orElse(true);
    return mayWait && !outcome.isDone() && core.router.throttle().isBusy()
        && failure instanceof HoldfastException e && e.reason() == Reason.UNAVAILABLE;
  }

  /** Ends the wait for a session as soon as the delay has passed and the client is paused (HF-11.18). */
  private void failIfRefused(PendingCall<Session> wait, long delay) {
    Cancellable timer = core.timers.schedule(delay, () -> {
      Throttle throttle = core.router.throttle();
      if (throttle.remaining() > 0) {
        wait.abort(throttle.error("open session"));
      } else if (!wait.outcome().isDone()) {
        failIfRefused(wait, Backoff.INITIAL); // the attempt in flight may still be refused
      }
    });
    wait.outcome().whenComplete((session, e) -> timer.cancel());
  }

  /** Submits the request after the pause that an overloaded cluster has asked for, if any (HF-11.18). */
  private void submit(Session session) {
    submittedIn = session;
    Throttle throttle = session.rpc.throttle();
    if (throttle.isBusy()) {
      throttled = true;
    }
    long rest = throttle.remaining();
    if (rest == 0) {
      send(session);
      return;
    }
    long limit = hasWaitLimit() ? untilWaitLimit() : Long.MAX_VALUE;
    pausedBy = throttle;
    Pause pause = Pause.start(core, Math.min(rest, limit));
    outcome.whenComplete((hold, e) -> pause.outcome().complete(null));
    pause.outcome().thenRun(() -> {
      pausedBy = null;
      if (core.refuses(this)) {
        abort(ClientCore.closedError());
      } else if (session.hasEnded()) {
        fail(session.ended); // the owner may already have state in the next session, which send would replace
      } else if (hasWaitLimit() && rest >= limit && !core.refuses(pause)) {
        abort(throttle.error(Labels.of(claims)));
      } else {
        send(session); // a closing client still accepts an acquire under a held lock
      }
    }).exceptionally(e -> {
      outcome.completeExceptionally(e.getCause());
      return null;
    });
  }

  private void send(Session session) {
    CompletableFuture<Void> prepared = CachedUse.prepareRequest(owner, nesting, session);
    if (prepared == CachedUse.READY) {
      sendPrepared(session);
      return;
    }
    prepared.thenRun(() -> sendPrepared(session)).exceptionally(e -> {
      fail(e.getCause());
      return null;
    });
  }

  private void sendPrepared(Session session) {
    Op created = Op.acquire(owner.state(session), claims, options, recallRetry.waitLimit(remainingWait()),
        nesting.grants(session, claims));
    created.trace = trace;
    created.blocked = blocked;
    lock.lock();
    try {
      if (abortError != null) {
        return;
      }
      op = created;
      session.batcher.submit(created);
    } catch (HoldfastException e) {
      fail(e);
      return;
    } finally {
      lock.unlock();
    }
    created.done.whenComplete((done, e) -> onDone(created));
  }

  private void onDone(Op created) {
    if (created.resubmitAfter != null) {
      resubmit(created, created.resubmitAfter);
    } else if (created.error == null) {
      outcome.complete(created.hold);
    } else if (reachedWaitLimit(created.error.reason()) && options.waitLimit().isEmpty()) {
      // Only the server's maximum wait has elapsed; the caller set no limit.
      resubmit(created, CompletableFuture.completedFuture(null));
    } else if (recallRetry.shouldRepeat(created)) {
      resubmit(created, recallRetry.pause(core.timers));
    } else if (created.error.reason() == Reason.PARENT_LOST) {
      fail(toLoss(created.error));
    } else if (created.error.reason() == Reason.SELF_DEADLOCK) {
      Details details = created.error.details();
      fail(Reason.SELF_DEADLOCK.exception(details.message(Labels.of(claims) + ": " + details.message())
          .hint("to enter the lock, use client.reentrantLock(name) or AcquireOptions.parent(handle); "
              + "if another task releases it, acquire with AcquireOptions.transferable(); "
              + "if join() ran this task on the holder's thread, use an executor other than a ForkJoinPool")));
    } else {
      fail(created.error);
    }
  }

  /** Converts PARENT_LOST, which concerns a borrowed grant, because the server requires no other parent. */
  private HoldfastException toLoss(HoldfastException error) {
    Optional<Hold> parent = nesting.parents().stream().map(handle -> handle.hold).filter(Hold::isBorrowed).findFirst();
    return new LostException(parent.map(hold -> hold.name).orElse("a parent of " + Labels.of(claims)),
        parent.map(hold -> hold.token).orElse(0L), ProtoConv.toLostReason(error.ended()), error.getMessage());
  }

  /** Returns the handles that the caller works under. */
  private Stream<HandleImpl> outerHandles() {
    return Stream.concat(Stream.ofNullable(ownersOldest), nesting.handles());
  }

  @Override
  public boolean continuesWhileClosing() {
    return Stream.concat(outerHandles(), owner.handles.list().stream()).anyMatch(HandleImpl::isHeld);
  }

  /** Reports whether a request gets this outcome when its wait limit passes. */
  static boolean reachedWaitLimit(Reason reason) {
    return reason == Reason.WAIT_LIMIT_REACHED || reason == Reason.SUSPENDED;
  }

  static boolean endedByMove(Throwable e) {
    return e instanceof HoldfastException known && known.reason() == Reason.SESSION_EXPIRED
        && known.ended().orElse(null) == EndReason.MOVED;
  }

  private boolean hasWaitLimit() {
    return options.waitLimit().isPresent() && !serverWait(options).isZero();
  }

  private long untilWaitLimit() {
    return Await.saturatedNanos(remainingWait(options, core.config.clock.now() - startedAt));
  }

  private Duration remainingWait() {
    return moved || throttled || reopened
        ? remainingWait(options, core.config.clock.now() - startedAt) : serverWait(options);
  }

  /** Returns the wait to request after the given nanoseconds. A positive limit never shrinks below 1 ms. */
  static Duration remainingWait(AcquireOptions options, long elapsed) {
    Duration wait = serverWait(options);
    if (options.waitLimit().isEmpty() || wait.isZero()) {
      return wait;
    }
    return Collections.max(List.of(MIN_WAIT, wait.minusNanos(elapsed)));
  }

  /** Reports whether the session of the latest request has expired while it held nothing (HF-11.40). */
  boolean sessionExpiredIdle() {
    Session session = submittedIn;
    return session != null && session.expiredIdle;
  }

  /**
   * Fails the call, unless its namespace is moving or its session had expired while idle. It then continues in a new
   * session (HF-11.31, HF-11.40).
   */
  private void fail(Throwable e) {
    boolean waiting = moved && e instanceof UnavailableException && remainingWait().compareTo(MIN_WAIT) > 0;
    boolean moving = endedByMove(e) || waiting;
    boolean idle = !reopened && sessionExpiredIdle()
        && core.config.clock.now() - startedAt < core.config.ttl.toNanos() / 2
        && e instanceof HoldfastException known && known.reason() == Reason.SESSION_EXPIRED;
    // Work under a lock must fail with that lock instead of continuing in a new session.
    if (!moving && !idle || outerHandles().anyMatch(handle -> !handle.isReleased())) {
      outcome.completeExceptionally(e);
      return;
    }
    if (moving) {
      moved = true;
    } else {
      reopened = true;
    }
    if (detachOp()) {
      core.execute(() -> { // the caller may hold this call's lock, which must not precede the core's
        try {
          submitInSession();
        } catch (HoldfastException closed) {
          outcome.completeExceptionally(closed);
        }
      });
    }
  }

  /** Resubmits with a new request ID once {@code when} completes, unless the call was aborted. */
  private void resubmit(Op created, CompletableFuture<Void> when) {
    if (detachOp()) {
      Session session = created.ownerState.session;
      when.whenComplete((v, e) -> {
        if (session.hasEnded()) {
          fail(session.ended);
        } else {
          submit(session);
        }
      });
    }
  }

  /** Forgets the finished operation, and reports whether the caller is still waiting. */
  private boolean detachOp() {
    lock.lock();
    try {
      op = null;
      if (abortError != null) {
        outcome.completeExceptionally(abortError);
      }
      return abortError == null;
    } finally {
      lock.unlock();
    }
  }

  @Override
  public CompletableFuture<Hold> outcome() {
    return outcome;
  }

  @Override
  public void abort(HoldfastException error) {
    Op submitted;
    lock.lock();
    try {
      abortError = error;
      submitted = op;
    } finally {
      lock.unlock();
    }
    HoldfastException detailed = error;
    if (submitted == null) {
      if (sessionWait != null) {
        sessionWait.abort(error);
      }
      Throttle throttle = pausedBy;
      if (throttle != null && error.reason() == Reason.UNAVAILABLE) { // the call timeout of a try-acquire
        detailed = throttle.error(Labels.of(claims));
      }
    } else {
      Session session = submitted.ownerState.session;
      session.lock();
      try {
        if (submitted.settled) {
          return; // the outcome arrived first and takes precedence
        }
        detailed = withDiagnostics(submitted, error);
        session.batcher.abandon(submitted, detailed);
      } finally {
        session.unlock();
      }
    }
    outcome.completeExceptionally(detailed);
  }

  /** Adds the last known blockers, or the last transport failure, to an error. */
  public static HoldfastException withDiagnostics(Op submitted, HoldfastException error) {
    if (error instanceof LostException) {
      return error; // a copy from its details would not say which lock was lost
    }
    Details details = error.details();
    if (submitted.waiting) {
      String message = details.message();
      Outcomes.describeBlockers(submitted, details, "");
      details.message(message);
    } else if (submitted.lastFailure != null && details.reason() == Reason.UNAVAILABLE) {
      details.cause(submitted.lastFailure);
    }
    return error.reason().exception(details);
  }
}
