package dev.holdfast.internal;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A mode conversion in progress. Conversions of one hold are serialized: the next starts only when the previous
 * outcome is known, even if its caller has cancelled. Thread-safe.
 *
 * <p>Neither S nor IX covers the other, so a direct conversion between them could not be undone safely. The client
 * upgrades to SIX instead, and downgrades from there once the caller is certain to see success (HF-11.5).
 */
final class Conversion implements Waiting<Void> {
  private final Core core;
  private final HandleImpl handle;
  private final String name;
  private final Mode mode; // null drops the claim
  private final AcquireOptions options;
  private final CompletableFuture<Void> outcome = new CompletableFuture<>();
  private final ReentrantLock lock = new ReentrantLock(); // taken before the session lock
  private CompletableFuture<Void> turn;
  private List<Hold> scopes = List.of(); // the request's parents (HF-5.4); set before queueing
  private Op op;
  private boolean left;

  private Conversion(Core core, HandleImpl handle, String name, Mode mode, AcquireOptions options) {
    this.core = core;
    this.handle = handle;
    this.name = name;
    this.mode = mode;
    this.options = options;
  }

  static Conversion begin(Core core, HandleImpl handle, String name, Mode mode,
      AcquireOptions options) {
    Conversion conversion = new Conversion(core, handle, name, mode, options);
    try {
      options.parent().map(core::parent).ifPresent(parent ->
          conversion.scopes = OwnerImpl.childOf(parent).parents(handle.hold.session, handle.claims()));
      conversion.queue();
    } catch (InvalidArgumentException e) {
      conversion.outcome.completeExceptionally(e);
    }
    return conversion;
  }

  private void queue() {
    Hold hold = handle.hold;
    CompletableFuture<Void> mine;
    hold.session.lock();
    try {
      mine = hold.turn();
    } finally {
      hold.session.unlock();
    }
    lock.lock();
    try {
      turn = mine;
    } finally {
      lock.unlock();
    }
    mine.whenComplete((v, e) -> convert());
  }

  private void convert() {
    Hold hold = handle.hold;
    Op made = null;
    HoldfastException no = null;
    lock.lock();
    hold.session.lock();
    try {
      no = left ? Reason.CANCELLED.exception("convert " + name) : handle.whyNot();
      if (no == null && hold.session.ended != null) {
        no = hold.session.ended;
      }
      made = no == null ? wanted(hold) : null;
      if (made == null) {
        hold.nextConversion();
      } else {
        hold.undoable.remove(name); // this conversion supersedes any earlier one
        if (made.raises()) {
          hold.undoable.put(name, made);
        }
        if (made.lowers()) {
          hold.session.lowerings.begin(made);
        }
        op = made;
        hold.session.batcher.submit(made);
      }
    } finally {
      hold.session.unlock();
      lock.unlock();
    }
    if (no != null) {
      outcome.completeExceptionally(no);
    } else if (made == null) {
      outcome.complete(null);
    } else {
      Op sent = made;
      sent.done.whenComplete((done, e) -> ended(sent));
    }
  }

  /** Returns the operation to send, or null if it would only weaken a mode that other handles rely on. */
  private Op wanted(Hold hold) {
    Mode before = hold.mode(name);
    if (hold.uses > 1 && before != null) {
      if (mode == null) {
        return null;
      }
      if (before.covers(mode)) {
        hold.rely(List.of(new Claim(name, mode)));
        return null;
      }
    }
    boolean throughSix = mode != null && before != null && !mode.covers(before) && !before.covers(mode);
    Mode asked = throughSix ? Mode.SHARED_INTENTION_EXCLUSIVE : mode;
    Op made = Op.convert(hold, name, asked, options, Acquire.wireWait(options), scopes);
    made.before = before;
    made.finalMode = throughSix ? mode : null;
    return made;
  }

  private void ended(Op made) {
    if (made.finalStep != null && !made.finalStep.done.isDone()) {
      made.finalStep.done.whenComplete((done, e) -> ended(made));
      return;
    }
    HoldfastException lost = handle.loss();
    if (lost != null) {
      outcome.completeExceptionally(lost);
    } else if (made.error == null) {
      outcome.complete(null);
    } else if (made.error.reason() == Reason.WAIT_LIMIT_REACHED && options.waitLimit().isEmpty()
        && !outcome.isDone()) {
      lock.lock();
      try {
        op = null;
      } finally {
        lock.unlock();
      }
      queue(); // only the server's maximum wait has elapsed; the caller set no limit
    } else {
      outcome.completeExceptionally(made.error);
    }
  }

  /** Reverts an upgrade that succeeded but was cancelled before the caller saw the result. */
  void undo() {
    Hold hold = handle.hold;
    lock.lock();
    hold.session.lock();
    try {
      Op made = op;
      if (made != null && made.settled && made.error == null && hold.undoable.get(name) == made) {
        hold.turn().whenComplete((v, e) -> undo(made));
      }
    } finally {
      hold.session.unlock();
      lock.unlock();
    }
  }

  /** Runs while holding the conversion slot. */
  private static void undo(Op made) {
    Session session = made.hold.session;
    session.lock();
    try {
      if (!session.outcomes.undo(made)) {
        made.hold.nextConversion();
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
      left = true;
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
  public void leave(HoldfastException why) {
    boolean committed;
    Session session = handle.hold.session;
    lock.lock();
    session.lock();
    try {
      committed = !keepOldMode();
      if (op == null && turn != null && !turn.isDone()) {
        handle.hold.leaveTurn(turn);
      }
      if (op != null && op.settled && op.finalStep == null) {
        return; // the outcome arrived first and takes precedence
      }
      if (op != null && !op.settled) {
        session.batcher.abandon(op, why);
      }
    } finally {
      session.unlock();
      lock.unlock();
    }
    if (committed) {
      outcome.complete(null);
    } else {
      outcome.completeExceptionally(why);
    }
  }
}
