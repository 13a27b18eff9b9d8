package dev.holdfast.internal;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.Blocker;
import dev.holdfast.info.CycleStep;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.CancelResponse;
import dev.holdfast.internal.gen.LockProto.ConvertResponse;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.TypesProto;
import dev.holdfast.internal.gen.TypesProto.Cycle;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.EndReason;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/** Applies batch results and session events to operations and holds. Guarded by the session lock. */
final class Outcomes {
  private static final EndReason NOT_ENDED = EndReason.END_REASON_UNSPECIFIED;

  private final Session s;
  /** Loss events by grant ID, kept while a response in flight might still report the grant as held. */
  private final Map<Long, EventsResponse> early = new HashMap<>();
  /** Grants that expired by the local clock, kept until the server confirms their end. */
  private final Map<Long, Hold> forsaken = new HashMap<>();

  Outcomes(Session session) {
    s = session;
  }

  /** The outcome of an acquire or conversion, from either a response or an event. */
  private record Outcome(TypesProto.Outcome kind, Grant grant, EndReason ended, Cycle cycle,
      String detail, Stamp stamp, int position, List<TypesProto.Blocker> blockers, int blocking) {
    static Outcome of(AcquireResponse a) {
      return new Outcome(a.getOutcome(), a.getGrant(), a.getEnded(), a.getCycle(), a.getDetail(),
          a.getStamp(), a.getPosition(), a.getBlockersList(), a.getBlockersTotal());
    }

    static Outcome of(ConvertResponse c) {
      return new Outcome(c.getOutcome(), c.getGrant(), c.getEnded(), c.getCycle(), c.getDetail(),
          c.getStamp(), c.getPosition(), c.getBlockersList(), c.getBlockersTotal());
    }

    static Outcome of(CancelResponse c) {
      return new Outcome(c.getOutcome(), c.getGrant(), c.getEnded(), c.getCycle(), "",
          c.getStamp(), 0, List.of(), 0);
    }

    static Outcome of(EventsResponse e) {
      return new Outcome(e.getOutcome(), e.getGrant(), e.getEnded(), e.getCycle(), e.getDetail(),
          e.getStamp(), 0, List.of(), 0);
    }
  }

  /** Applies the result of one operation in a batch. */
  void answer(Op op, OperationResult r) {
    switch (op.kind) {
      case ACQUIRE -> take(op, Outcome.of(r.getAcquire()));
      case CONVERT -> take(op, Outcome.of(r.getConvert()));
      case CANCEL -> {
        s.batcher.finish(op, null);
        if (!op.target.settled) {
          take(op.target, Outcome.of(r.getCancel()));
        }
      }
      case RENEW -> {
        op.hold.update(r.getRenew().getGrant(), r.getRenew().getStamp());
        giveBack(op.line, op.hold.id, op.label);
        s.batcher.finish(op, null);
      }
      case RELEASE -> {
        if (r.getRelease().getDepth() == 0) {
          forsaken.remove(op.grantId);
        }
        s.batcher.finish(op, null);
      }
    }
  }

  /** Applies an event that ends a wait. */
  void event(EventsResponse e) {
    Op op = s.batcher.unfinished.get(e.getRequestId());
    if (op == null) {
      op = s.batcher.forgotten.remove(e.getRequestId());
    }
    if (op != null) {
      s.batcher.answered(op);
      take(op, Outcome.of(e));
    }
  }

  /** Applies an event that ends a grant. */
  void loss(EventsResponse e) {
    Hold hold = s.holds.get(e.getGrant().getId());
    if (hold != null) {
      hold.lose(Convert.lostIn(e.getEnded()), e.getDetail());
    }
    early.put(e.getGrant().getId(), e);
    forsaken.remove(e.getGrant().getId());
  }

  /** Records a grant that has expired locally but that the server may still consider held. */
  void forsake(Hold hold) {
    forsaken.put(hold.id, hold);
  }

  boolean isForsaken(long grant) {
    return forsaken.containsKey(grant);
  }

  /** Releases a locally expired grant that a late renewal or a re-entry has kept alive on the server. */
  private void giveBack(Line line, long grant, String name) {
    Hold lost = forsaken.get(grant);
    for (; lost != null && lost.depth > 0; lost.depth--) {
      release(line, grant, name);
    }
  }

  /** Releases one re-entry level of a grant that has no handle. */
  void release(Line line, long grant, String name) {
    s.batcher.enqueue(Op.release(line, grant, name));
    s.batcher.pump();
  }

  /** Must be called only while no batch is in flight. */
  void forgetEarly() {
    early.clear();
  }

  private void take(Op op, Outcome out) {
    switch (out.kind) {
      case OUTCOME_QUEUED -> {
        op.waiting = true;
        op.queuedAt = out.stamp.getIndex();
        remember(op, out);
        if (s.events.mayHaveMissed(op.queuedAt)) {
          s.batcher.enqueue(op); // the outcome may precede the start of the event stream
        }
      }
      case OUTCOME_GRANTED -> granted(op, out);
      case OUTCOME_SESSION_ENDED -> s.lose(Convert.lostIn(out.ended),
          "the session ended while " + op.label + " waited", false);
      default -> {
        if (op.kind == Op.Kind.CONVERT && out.ended != NOT_ENDED) {
          op.hold.lose(Convert.lostIn(out.ended), out.detail); // the loss event arrives later
        }
        s.batcher.finish(op, refusal(op, out));
      }
    }
  }

  private static void remember(Op op, Outcome out) {
    op.position = out.position;
    op.blockers = out.blockers;
    op.blocking = out.blocking;
  }

  /** Handles a grant. It is released if the acquire was abandoned or must be resubmitted. */
  private void granted(Op op, Outcome out) {
    if (op.kind == Op.Kind.CONVERT) {
      converted(op, out);
      return;
    }
    long id = out.grant.getId();
    if (out.ended == NOT_ENDED) {
      giveBack(op.line, id, op.label);
    }
    boolean unwanted = op.abandoned || op.settled;
    op.anewAfter = unwanted ? null : anewAfter(op, out.grant);
    if (unwanted || op.anewAfter != null) {
      s.batcher.finish(op, Reason.CANCELLED.exception(op.label));
      if (out.ended == NOT_ENDED) {
        release(op.line, id, op.label);
      }
      return;
    }
    op.hold = hold(op, out);
    if (out.ended != NOT_ENDED) {
      op.hold.lose(Convert.lostIn(out.ended), out.detail);
    }
    s.batcher.finish(op, null);
  }

  /**
   * Returns a future after which the acquire must be resubmitted, or null if its grant is safe to use.
   *
   * <p>An acquire that inherited a deadline can normally be resubmitted immediately, since it queues behind the
   * releases. During an orphan scan it must wait, because an orphaned grant is released only while its owner is
   * idle.
   */
  private CompletableFuture<Void> anewAfter(Op acquire, Grant grant) {
    if (isRunningOut(acquire, grant)) {
      return s.strays.afterLook();
    }
    return s.lowerings.outdated(acquire, grant.getId());
  }

  /**
   * Reports whether an acquire re-entered a lost or abandoned grant, and would inherit its lease or maximum hold
   * time.
   */
  private boolean isRunningOut(Op acquire, Grant grant) {
    if (grant.getDepth() < 2 || s.holds.containsKey(grant.getId())) {
      return false;
    }
    Deadlines d = grant.getDeadlines();
    return d.getMaxHoldMs() > 0 || d.getLeaseMs() > 0 && !acquire.asksForLease();
  }

  /** Creates the hold for a grant, or adds a reference to the existing one. */
  private Hold hold(Op op, Outcome out) {
    long id = out.grant.getId();
    Hold known = s.holds.get(id);
    if (known != null) {
      known.uses++;
      known.depth++;
      known.update(out.grant, out.stamp);
      known.undoable.clear(); // the new handle may rely on any claim, including implied ones
      return known;
    }
    Hold hold = new Hold(op, out.grant, out.stamp.getIndex());
    hold.update(out.grant, out.stamp);
    s.holds.put(id, hold);
    op.line.holds.add(hold);
    EventsResponse lost = early.get(id);
    if (lost != null) {
      hold.lose(Convert.lostIn(lost.getEnded()), lost.getDetail());
    } else {
      s.events.doubt(hold);
    }
    op.parents.forEach(hold::inheritFrom);
    return hold;
  }

  /** Handles a granted conversion. An abandoned upgrade is undone if it still holds the conversion slot. */
  private void converted(Op op, Outcome out) {
    op.hold.update(out.grant, out.stamp);
    if (out.ended != NOT_ENDED) {
      op.hold.lose(Convert.lostIn(out.ended), out.detail);
    }
    op.handsOver = !op.settled && (op.abandoned ? undo(op) : lowerToFinalMode(op));
    s.batcher.finish(op, op.abandoned ? Reason.CANCELLED.exception(op.label) : null);
  }

  /** Starts the second step of a conversion through SIX, unless other handles rely on the old mode. */
  private boolean lowerToFinalMode(Op op) {
    if (op.finalMode == null || op.hold.uses != 1 || op.hold.lost != null) {
      return false;
    }
    op.hold.undoable.remove(op.converts.getName());
    op.finalStep = lower(op.hold, op.converts.getName(), op.finalMode);
    return true;
  }

  /**
   * Reverts an upgrade unless another caller now relies on it, and reports whether a downgrade was queued. The
   * caller must hold the conversion slot, so that the downgrade cannot revert a later conversion.
   */
  boolean undo(Op op) {
    String name = op.converts.getName();
    if (!op.hold.undoable.remove(name, op) || op.hold.lost != null || op.hold.gone) {
      return false;
    }
    lower(op.hold, name, op.before);
    return true;
  }

  private Op lower(Hold hold, String name, Mode mode) {
    Op lowering = Op.convert(hold, name, mode, AcquireOptions.defaults(), Duration.ZERO, List.of());
    lowering.own = true;
    s.lowerings.begin(lowering);
    s.batcher.enqueue(lowering);
    s.batcher.pump();
    return lowering;
  }

  /** Returns the error for a detached acquire that was not granted. */
  static HoldfastException refusal(String label, AcquireResponse answer) {
    return refusal(Op.alone(label), Outcome.of(answer));
  }

  /** Returns the error for an outcome other than a grant. */
  private static HoldfastException refusal(Op op, Outcome out) {
    if (!out.blockers.isEmpty()) {
      remember(op, out);
    }
    Details d = new Details().ended(Convert.endReasonIn(out.ended));
    switch (out.kind) {
      case OUTCOME_HELD -> describe(op, d, "");
      case OUTCOME_WAIT_LIMIT_REACHED -> describe(op, d, ", and the wait limit has passed");
      case OUTCOME_DEADLOCK_VICTIM -> {
        List<CycleStep> cycle = Convert.cycleIn(out.cycle);
        d.cycle(cycle).hint("release what you hold, and begin anew")
            .message(op.label + " was given up to resolve a deadlock: " + cycleText(cycle));
      }
      case OUTCOME_REVOKED -> d.message(op.label + ": the wait was ended by an operator"
          + (out.detail.isEmpty() ? "" : ": " + out.detail));
      case OUTCOME_CANCELLED -> d.message(op.label + ": the wait was cancelled");
      default -> d.message(op.label + ": an outcome that is not known");
    }
    return Convert.outcomeIn(out.kind).exception(d);
  }

  /** Sets the message and the blockers from the operation's latest response. */
  static void describe(Op op, Details d, String more) {
    List<Blocker> blockers = Convert.each(op.blockers, Convert::blockerIn);
    d.blockers(op.position, blockers, op.blocking);
    if (blockers.isEmpty()) {
      d.message(op.label + " is held" + more);
      return;
    }
    Blocker b = blockers.get(0);
    String text = switch (b.kind()) {
      case HOLDER -> b.name() + " is held by session " + b.sessionId() + " (" + b.mode() + ")";
      case TOMBSTONE -> b.name() + " is shut for its lock delay";
      case WAITER -> b.name() + ": session " + b.sessionId() + " waits ahead (" + b.mode() + ")";
    };
    int others = op.blocking - 1;
    d.message(text + (others > 0 ? " and " + others + " more" : "") + more);
  }

  private static String cycleText(List<CycleStep> cycle) {
    return cycle.stream().map(c -> "session " + c.sessionId() + " owner \"" + c.owner()
        + "\" waits for " + c.claim().name() + " (" + c.claim().mode() + ")")
        .collect(Collectors.joining(", "));
  }
}
