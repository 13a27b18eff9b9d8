package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Session;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * A mode conversion in progress. Conversions of one hold are serialized: the next starts only when the previous
 * outcome is known, even if its caller has cancelled. Thread-safe.
 *
 * <p>Neither S nor IX covers the other, so a direct conversion between them could not be undone safely. The client
 * upgrades to SIX instead, and downgrades from there once the caller is certain to see success (HF-11.5).
 */
final class ConvertCall implements PendingCall<Void> {
  private final ClientCore core;
  private final HandleImpl handle;
  private final String name;
  private final Mode mode; // null drops the claim
  private final ConvertOptions options;
  private final CompletableFuture<Void> outcome = new CompletableFuture<>();
  private final ReentrantLock lock = new ReentrantLock(); // taken before the session lock
  private final RecallRetry recallRetry = new RecallRetry();
  private CompletableFuture<Void> slot;
  private List<Hold> parents = List.of(); // the request's parents (HF-5.4); set before queueing
  private Op op;
  private boolean aborted;
  private int consenting = 1; // the handles of the hold that need no more than the new mode; set before queueing

  private ConvertCall(ClientCore core, HandleImpl handle, String name, Mode mode, ConvertOptions options) {
    this.core = core;
    this.handle = handle;
    this.name = name;
    this.mode = mode;
    this.options = options;
  }

  /** Starts a conversion. The handles of a thread that blocks on it enclose it, for deadlock detection (HF-5.5). */
  static ConvertCall start(ClientCore core, HandleImpl handle, String name, Mode mode,
      ConvertOptions options, ThreadHandles blocked) {
    ConvertCall conversion = new ConvertCall(core, handle, name, mode, options);
    try {
      if (handle.hold.isBorrowed()) {
        throw Reason.INVALID_ARGUMENT.exception(name + ": only the process that acquired a grant can convert it");
      }
      Nesting under = options.parent().map(core::parent).map(Nesting::under).orElse(Nesting.NONE);
      Nesting nesting = new Nesting(under.parents(), List.of()).inside(blocked.around(handle.claims()), handle.owner());
      CachedUse.prepareRequest(handle.owner(), nesting, handle.hold.session).thenRun(() -> {
        Op.Outer outer = nesting.grants(handle.hold.session, handle.claims());
        conversion.parents = Stream.concat(outer.parents().stream(), outer.enclosing().stream()).toList();
        conversion.queue();
      }).exceptionally(e -> {
        conversion.outcome.completeExceptionally(e.getCause());
        return null;
      });
    } catch (InvalidArgumentException e) {
      conversion.outcome.completeExceptionally(e);
    }
    return conversion;
  }

  /** Starts a downgrade to shared mode on behalf of several handles. It has no effect if the hold has any other. */
  static ConvertCall downgrade(ClientCore core, HandleImpl handle, String name, int handles) {
    ConvertCall conversion = new ConvertCall(core, handle, name, Mode.SHARED, ConvertOptions.defaults());
    conversion.consenting = handles;
    handle.retireGrant();
    conversion.queue();
    return conversion;
  }

  private void queue() {
    Hold hold = handle.hold;
    CompletableFuture<Void> acquired;
    hold.session.lock();
    try {
      acquired = hold.acquireConversionSlot();
    } finally {
      hold.session.unlock();
    }
    lock.lock();
    try {
      slot = acquired;
    } finally {
      lock.unlock();
    }
    acquired.whenComplete((v, e) -> convert());
  }

  private void convert() {
    Hold hold = handle.hold;
    Op created = null;
    HoldfastException error = null;
    lock.lock();
    hold.session.lock();
    try {
      error = aborted ? Reason.CANCELLED.exception("convert " + name) : handle.notHeldError();
      if (error == null && hold.session.ended != null) {
        error = hold.session.ended;
      }
      created = error == null ? buildOp(hold) : null;
      if (created == null) {
        hold.nextConversion();
      } else {
        hold.undoable.remove(name); // this conversion supersedes any earlier one
        if (created.isUpgrade()) {
          hold.undoable.put(name, created);
        }
        if (created.isDowngrade()) {
          hold.session.downgrades.start(created);
        }
        op = created;
        hold.session.batcher.submit(created);
      }
    } finally {
      hold.session.unlock();
      lock.unlock();
    }
    if (error != null) {
      outcome.completeExceptionally(error);
    } else if (created == null) {
      outcome.complete(null);
    } else {
      Op sent = created;
      sent.done.whenComplete((done, e) -> onDone(sent));
    }
  }

  /** Returns the operation to send, or null if it would only weaken a mode that other handles rely on. */
  private Op buildOp(Hold hold) {
    Mode before = hold.mode(name);
    if (handle.use != null && handle.use.isInner() && before != null) {
      return null; // HF-32.14
    }
    if (hold.handleCount > consenting && before != null) {
      if (mode == null) {
        return null;
      }
      if (before.covers(mode)) {
        hold.pinModes(List.of(new Claim(name, mode)));
        return null;
      }
    }
    boolean throughSix = mode != null && before != null && !mode.covers(before) && !before.covers(mode);
    Mode target = throughSix ? Mode.SHARED_INTENTION_EXCLUSIVE : mode;
    Duration wait = recallRetry.waitLimit(options.waitLimit().orElse(AcquireCall.MAX_WAIT));
    Op created = Op.convert(hold, name, target, options, wait, parents);
    created.trace = handle.span.trace();
    created.previousMode = before;
    created.finalMode = throughSix ? mode : null;
    return created;
  }

  private void onDone(Op created) {
    if (created.finalStep != null && !created.finalStep.done.isDone()) {
      created.finalStep.done.whenComplete((done, e) -> onDone(created));
      return;
    }
    HoldfastException lost = handle.loss();
    if (lost != null) {
      outcome.completeExceptionally(lost);
    } else if (created.error == null) {
      outcome.complete(null);
    } else if (AcquireCall.reachedWaitLimit(created.error.reason()) && options.waitLimit().isEmpty()
        && !outcome.isDone()) {
      forgetOp();
      queue(); // only the server's maximum wait has elapsed; the caller set no limit
    } else if (!outcome.isDone() && recallRetry.shouldRepeat(created)) {
      forgetOp();
      core.track(this); // closing the client discards the timer
      recallRetry.pause(core.timers).thenRun(this::queue);
    } else {
      outcome.completeExceptionally(created.error);
    }
  }

  private void forgetOp() {
    lock.lock();
    try {
      op = null;
    } finally {
      lock.unlock();
    }
  }

  /** Reverts an upgrade that succeeded but was cancelled before the caller saw the result. */
  void undo() {
    Hold hold = handle.hold;
    lock.lock();
    hold.session.lock();
    try {
      Op created = op;
      if (created != null && created.settled && created.error == null && hold.undoable.get(name) == created) {
        hold.acquireConversionSlot().whenComplete((v, e) -> undo(created));
      }
    } finally {
      hold.session.unlock();
      lock.unlock();
    }
  }

  /** Runs while holding the conversion slot. */
  private static void undo(Op created) {
    Session session = created.hold.session;
    session.lock();
    try {
      if (!session.outcomes.undo(created)) {
        created.hold.nextConversion();
      }
    } finally {
      session.unlock();
    }
  }

  @Override
  public CompletableFuture<Void> outcome() {
    return outcome;
  }

  /**
   * Prevents the downgrade from SIX, because the caller is aborting. Returns false if the downgrade has already
   * started, in which case the caller must see success.
   */
  private boolean keepOldMode() {
    lock.lock();
    handle.hold.session.lock();
    try {
      aborted = true;
      if (op == null) {
        return true;
      }
      op.finalMode = null;
      return op.finalStep == null || op.hold.lost != null;
    } finally {
      handle.hold.session.unlock();
      lock.unlock();
    }
  }

  /** Returns a future for the caller that succeeds if it is cancelled or times out too late. */
  CompletableFuture<Void> newFuture() {
    return new CompletableFuture<>() {
      @Override
      public boolean cancel(boolean mayInterrupt) {
        succeedIfCommitted();
        return super.cancel(mayInterrupt);
      }

      @Override
      public boolean completeExceptionally(Throwable e) {
        succeedIfCommitted();
        return super.completeExceptionally(e);
      }

      private void succeedIfCommitted() {
        if (!keepOldMode()) {
          complete(null);
        }
      }
    };
  }

  @Override
  public void abort(HoldfastException error) {
    boolean committed;
    Session session = handle.hold.session;
    lock.lock();
    session.lock();
    try {
      committed = !keepOldMode();
      if (op == null && slot != null && !slot.isDone()) {
        handle.hold.leaveConversionQueue(slot);
      }
      if (op != null && op.settled && op.finalStep == null) {
        return; // the outcome arrived first and takes precedence
      }
      if (op != null && !op.settled) {
        session.batcher.abandon(op, error);
      }
    } finally {
      session.unlock();
      lock.unlock();
    }
    if (committed) {
      outcome.complete(null);
    } else {
      outcome.completeExceptionally(error);
    }
  }
}
