package dev.holdfast.internal.session;

import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Mode;
import dev.holdfast.RenewOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.Blocker;
import dev.holdfast.info.CycleStep;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.CancelResponse;
import dev.holdfast.internal.gen.LockProto.ConvertResponse;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.LockProto.RenewResponse;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.SessionEventKind;
import dev.holdfast.internal.gen.TypesProto;
import dev.holdfast.internal.gen.TypesProto.Cycle;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.EndReason;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.transport.CallErrors;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/** Applies batch results and session events to operations and holds. Guarded by the session lock. */
public final class Outcomes {
  private static final EndReason NOT_ENDED = EndReason.END_REASON_UNSPECIFIED;
  private static final long WARN_AFTER = 3_000_000_000L;

  private final Session session;
  /** The last loss or release request by grant ID, kept while a response in flight might still report the grant. */
  private final Map<Long, EventsResponse> earlyEvents = new HashMap<>();
  /** Grants that expired by the local clock, kept until the server confirms their end. */
  private final Map<Long, Hold> locallyExpired = new HashMap<>();

  Outcomes(Session session) {
    this.session = session;
  }

  /** The outcome of an acquire or conversion, from either a response or an event. */
  private record Outcome(TypesProto.Outcome kind, Grant grant, EndReason ended, Cycle cycle,
      String detail, Stamp stamp, int position, List<TypesProto.Blocker> blockers, int blockersTotal,
      Duration retryAfter, boolean recalling) {
    static Outcome of(AcquireResponse a) {
      return new Outcome(a.getOutcome(), a.getGrant(), a.getEnded(), a.getCycle(), a.getDetail(),
          a.getStamp(), a.getPosition(), a.getBlockersList(), a.getBlockersTotal(),
          ProtoConv.toDuration(a.getRetryAfter()), a.getRecalling());
    }

    static Outcome of(ConvertResponse c) {
      return new Outcome(c.getOutcome(), c.getGrant(), c.getEnded(), c.getCycle(), c.getDetail(),
          c.getStamp(), c.getPosition(), c.getBlockersList(), c.getBlockersTotal(),
          ProtoConv.toDuration(c.getRetryAfter()), c.getRecalling());
    }

    static Outcome of(CancelResponse c) {
      return new Outcome(c.getOutcome(), c.getGrant(), c.getEnded(), c.getCycle(), "",
          c.getStamp(), 0, List.of(), 0, Duration.ZERO, false);
    }

    static Outcome of(EventsResponse e) {
      return new Outcome(e.getOutcome(), e.getGrant(), e.getEnded(), e.getCycle(), e.getDetail(),
          e.getStamp(), 0, List.of(), 0, ProtoConv.toDuration(e.getRetryAfter()), e.getRecalling());
    }
  }

  /** Applies the result of one operation in a batch. */
  void onResult(Op op, OperationResult r) {
    switch (op.kind) {
      case ACQUIRE -> apply(op, Outcome.of(r.getAcquire()));
      case CONVERT -> apply(op, Outcome.of(r.getConvert()));
      case CANCEL -> {
        session.batcher.finish(op, null);
        if (!op.target.settled) {
          apply(op.target, Outcome.of(r.getCancel()));
        }
      }
      case RENEW -> {
        op.hold.update(r.getRenew().getGrant(), r.getRenew().getStamp());
        releaseIfLocallyExpired(op.ownerState, op.hold.id, op.label);
        session.batcher.finish(op, ignoredMetadata(op.label, op.renewal, r.getRenew()));
      }
      case RELEASE -> {
        if (r.getRelease().getDepth() == 0) {
          locallyExpired.remove(op.grantId);
        }
        session.batcher.finish(op, null);
      }
    }
  }

  /** Returns an error if an older server has ignored the metadata of a renewal, and otherwise null (HF-5.7). */
  static HoldfastException ignoredMetadata(String label, RenewOptions options, RenewResponse response) {
    return options.metadata().isEmpty() || response.getMetadataSet() ? null : Reason.INTERNAL.exception(new Details()
        .message(label + ": the server cannot change the metadata of a grant").hint("upgrade the cluster"));
  }

  /** Applies an event that ends a wait. */
  void onOutcomeEvent(EventsResponse e) {
    Op op = session.batcher.unfinished.get(e.getRequestId());
    if (op == null) {
      op = session.batcher.staleOps.remove(e.getRequestId());
    }
    if (op == null) {
      return;
    }
    session.batcher.markResponded(op);
    op.waited = true;
    if (e.hasError()) {
      session.batcher.finish(op, CallErrors.fromProto(e.getError()).error());
    } else {
      apply(op, Outcome.of(e));
    }
  }

  /** Applies an event that ends a grant. */
  void onLossEvent(EventsResponse e) {
    Hold hold = session.holds.get(e.getGrant().getId());
    if (hold != null) {
      hold.lose(ProtoConv.toLostReason(e.getEnded()), e.getDetail());
    }
    earlyEvents.put(e.getGrant().getId(), e);
    locallyExpired.remove(e.getGrant().getId());
  }

  /** Applies a release request, or keeps it for a grant whose response is still in flight. */
  void onReleaseRequestedEvent(EventsResponse e) {
    Hold hold = session.holds.get(e.getGrant().getId());
    if (hold != null) {
      hold.requestRelease(e.getGrant().getReleaseRequested());
    } else {
      earlyEvents.merge(e.getGrant().getId(), e, (earlier, later) -> isLoss(earlier) ? earlier : later);
    }
  }

  private static boolean isLoss(EventsResponse e) {
    return e.getKind() == SessionEventKind.SESSION_EVENT_KIND_LOST;
  }

  /** Records a grant that has expired locally but that the server may still consider held. */
  void markLocallyExpired(Hold hold) {
    locallyExpired.put(hold.id, hold);
  }

  boolean isLocallyExpired(long grant) {
    return locallyExpired.containsKey(grant);
  }

  /** Releases a locally expired grant that a late renewal or a re-entry has kept alive on the server. */
  private void releaseIfLocallyExpired(OwnerState ownerState, long grant, String name) {
    Hold lost = locallyExpired.get(grant);
    for (; lost != null && lost.depth > 0; lost.depth--) {
      release(ownerState, grant, name);
    }
  }

  /** Releases one re-entry level of a grant that has no handle. */
  void release(OwnerState ownerState, long grant, String name) {
    session.batcher.enqueue(Op.release(ownerState, grant, name));
    session.batcher.maybeSend();
  }

  /** Releases a grant that its caller will not receive, and waives its minimum hold unless it was re-entered. */
  private void releaseUnused(Op acquire, Grant grant) {
    Op release = Op.release(acquire.ownerState, grant.getId(), acquire.label);
    release.unused = grant.getDepth() == 1;
    session.batcher.enqueue(release);
    session.batcher.maybeSend();
  }

  /** Must be called only while no batch is in flight. */
  void clearEarlyEvents() {
    earlyEvents.clear();
  }

  private void apply(Op op, Outcome outcome) {
    switch (outcome.kind) {
      case OUTCOME_QUEUED -> {
        if (!op.waiting && op.kind == Op.Kind.ACQUIRE && (!op.options.isTransferable() || op.blocked != null)) {
          Cancellable warning = session.timers.schedule(WARN_AFTER, () -> warnIfBlockedByOwnClient(op));
          op.done.thenRun(warning::cancel);
        }
        op.waiting = true;
        op.waited = true;
        op.queuedAt = outcome.stamp.getIndex();
        recordBlockers(op, outcome);
        if (session.events.mayHaveMissed(op.queuedAt)) {
          session.batcher.enqueue(op); // the outcome may precede the start of the event stream
        }
      }
      case OUTCOME_GRANTED -> onGranted(op, outcome);
      case OUTCOME_SESSION_ENDED -> session.endedByServer(ProtoConv.toEndReason(outcome.ended),
          "the session ended while " + op.label + " was waiting");
      default -> {
        if (op.kind == Op.Kind.CONVERT && outcome.ended != NOT_ENDED) {
          op.hold.lose(ProtoConv.toLostReason(outcome.ended), outcome.detail); // the loss event arrives later
        }
        op.recalling = outcome.recalling;
        session.batcher.finish(op, toError(op, outcome));
      }
    }
  }

  /** Warns about a wait that may be a deadlock that the server cannot see, once for each blocker (HF-11.5). */
  private void warnIfBlockedByOwnClient(Op op) {
    session.lock();
    try {
      if (op.settled || op.abandoned) {
        return;
      }
      for (Hold hold : session.holdsByName.overlapping(op.claims)) {
        // A background acquire is expected to wait, unless it blocks the thread that took the lock.
        boolean suspect = !op.options.isTransferable() || hold.acquiredBy == op.blocked;
        if (suspect && !hold.reportedAsBlocker && hold.ownerState != op.ownerState && hold.blocks(op.claims)
            && op.parents.stream().noneMatch(parent -> parent.hold() == hold)) {
          hold.reportedAsBlocker = true;
          Log.async(System.Logger.Level.WARNING, op.label + " has waited for 3 s while this client holds " + hold.name
              + " (grant " + hold.id + "-" + session.id + "); if the holder is waiting for this acquire, pass its "
              + "handle to AcquireOptions.parent", null);
          return;
        }
      }
    } finally {
      session.unlock();
    }
  }

  private static void recordBlockers(Op op, Outcome outcome) {
    op.position = outcome.position;
    op.blockers = outcome.blockers;
    op.blockersTotal = outcome.blockersTotal;
  }

  /** Handles a grant. It is released if the acquire was abandoned or must be resubmitted. */
  private void onGranted(Op op, Outcome outcome) {
    if (op.kind == Op.Kind.CONVERT) {
      onConverted(op, outcome);
      return;
    }
    long id = outcome.grant.getId();
    if (outcome.ended == NOT_ENDED) {
      releaseIfLocallyExpired(op.ownerState, id, op.label);
    }
    boolean unwanted = op.abandoned || op.settled;
    op.resubmitAfter = unwanted ? null : resubmitAfter(op, outcome.grant);
    if (unwanted || op.resubmitAfter != null) {
      session.batcher.finish(op, Reason.CANCELLED.exception(op.label));
      if (outcome.ended == NOT_ENDED) {
        releaseUnused(op, outcome.grant);
      }
      return;
    }
    op.hold = attachHold(op, outcome);
    if (outcome.ended != NOT_ENDED) {
      op.hold.lose(ProtoConv.toLostReason(outcome.ended), outcome.detail);
    }
    session.batcher.finish(op, null);
  }

  /**
   * Returns a future after which the acquire must be resubmitted, or null if its grant is safe to use.
   *
   * <p>An acquire that inherited a deadline can normally be resubmitted immediately, since it queues behind the
   * releases. During an orphan scan it must wait, because an orphaned grant is released only while its owner is
   * idle.
   */
  private CompletableFuture<Void> resubmitAfter(Op acquire, Grant grant) {
    if (inheritsDeadline(acquire, grant)) {
      return session.orphans.afterScan();
    }
    return session.downgrades.resubmitAfter(acquire, grant.getId());
  }

  /**
   * Reports whether an acquire re-entered a lost or abandoned grant, and would inherit its lease or maximum hold
   * time.
   */
  private boolean inheritsDeadline(Op acquire, Grant grant) {
    if (grant.getDepth() < 2 || session.holds.containsKey(grant.getId())) {
      return false;
    }
    Deadlines d = grant.getDeadlines();
    return d.getMaxHoldMs() > 0 || d.getLeaseMs() > 0 && !acquire.requestsLease()
        || grant.getReleaseRequested().getDeadlineMs() > 0;
  }

  /** Creates the hold for a grant, or adds a reference to the existing one. */
  private Hold attachHold(Op op, Outcome outcome) {
    long id = outcome.grant.getId();
    Hold known = session.holds.get(id);
    if (known != null) {
      known.handleCount++;
      known.depth++;
      known.update(outcome.grant, outcome.stamp);
      known.undoable.clear(); // the new handle may rely on any claim, including implied ones
      return known;
    }
    Hold hold = new Hold(op, outcome.grant, outcome.stamp.getIndex());
    hold.update(outcome.grant, outcome.stamp);
    session.holds.put(id, hold);
    session.holdsByName.add(hold, hold.claims);
    op.ownerState.holds.add(hold, hold.claims);
    EventsResponse early = earlyEvents.getOrDefault(id, EventsResponse.getDefaultInstance());
    if (isLoss(early)) {
      hold.lose(ProtoConv.toLostReason(early.getEnded()), early.getDetail());
    } else {
      hold.requestRelease(early.getGrant().getReleaseRequested());
      session.events.verifyIfMissed(hold);
    }
    op.parents.forEach(hold::inheritFrom);
    return hold;
  }

  /** Handles a granted conversion. An abandoned upgrade is undone if it still holds the conversion slot. */
  private void onConverted(Op op, Outcome outcome) {
    op.hold.update(outcome.grant, outcome.stamp);
    if (outcome.ended != NOT_ENDED) {
      op.hold.lose(ProtoConv.toLostReason(outcome.ended), outcome.detail);
    }
    op.keepsConversionSlot = !op.settled && (op.abandoned ? undo(op) : downgradeToFinalMode(op));
    session.batcher.finish(op, op.abandoned ? Reason.CANCELLED.exception(op.label) : null);
  }

  /** Starts the second step of a conversion through SIX, unless other handles rely on the old mode. */
  private boolean downgradeToFinalMode(Op op) {
    if (op.finalMode == null || op.hold.handleCount != 1 || op.hold.lost != null) {
      return false;
    }
    op.hold.undoable.remove(op.convertRequest.getName());
    op.finalStep = downgrade(op.hold, op.convertRequest.getName(), op.finalMode);
    return true;
  }

  /**
   * Reverts an upgrade unless another caller now relies on it, and reports whether a downgrade was queued. The
   * caller must hold the conversion slot, so that the downgrade cannot revert a later conversion.
   */
  public boolean undo(Op op) {
    String name = op.convertRequest.getName();
    if (!op.hold.undoable.remove(name, op) || op.hold.lost != null || op.hold.released) {
      return false;
    }
    downgrade(op.hold, name, op.previousMode);
    return true;
  }

  private Op downgrade(Hold hold, String name, Mode mode) {
    Op downgrade = Op.convert(hold, name, mode, ConvertOptions.defaults(), Duration.ZERO, List.of());
    downgrade.internal = true;
    session.downgrades.start(downgrade);
    session.batcher.enqueue(downgrade);
    session.batcher.maybeSend();
    return downgrade;
  }

  /** Returns the error for a detached acquire that was not granted. */
  public static HoldfastException toError(String label, AcquireResponse response) {
    return toError(Op.detached(label), Outcome.of(response));
  }

  /** Returns the error for an outcome other than a grant. */
  private static HoldfastException toError(Op op, Outcome outcome) {
    if (!outcome.blockers.isEmpty()) {
      recordBlockers(op, outcome);
    }
    Details d = new Details().ended(ProtoConv.toEndReason(outcome.ended));
    switch (outcome.kind) {
      case OUTCOME_HELD -> describeBlockers(op, d, "");
      case OUTCOME_WAIT_LIMIT_REACHED -> describeBlockers(op, d, ", and the wait limit has passed");
      case OUTCOME_SUSPENDED -> {
        describeBlockers(op, d, "");
        d.message(op.label + ": " + outcome.detail).retryAfter(outcome.retryAfter);
      }
      case OUTCOME_DEADLOCK_VICTIM -> {
        List<CycleStep> cycle = ProtoConv.toCycle(outcome.cycle);
        d.cycle(cycle).hint("release your locks and retry")
            .message(op.label + " was aborted to break a deadlock: "
                + (cycle.isEmpty() ? outcome.detail : cycleText(cycle)));
      }
      case OUTCOME_REVOKED -> d.message(op.label + ": the wait was revoked by an operator"
          + (outcome.detail.isEmpty() ? "" : ": " + outcome.detail));
      case OUTCOME_CANCELLED -> d.message(op.label + ": the wait was cancelled");
      default -> d.message(op.label + ": unrecognized outcome");
    }
    return ProtoConv.toReason(outcome.kind).exception(d);
  }

  /** Sets the message and the blockers from the operation's latest response. */
  public static void describeBlockers(Op op, Details d, String suffix) {
    List<Blocker> blockers = ProtoConv.mapList(op.blockers, ProtoConv::toBlocker);
    d.blockers(op.position, blockers, op.blockersTotal);
    if (blockers.isEmpty() || blockers.get(0).name().equals(Claim.REDACTED_NAME)) {
      d.message(op.label + " is held" + suffix);
      return;
    }
    Blocker b = blockers.get(0);
    String text = switch (b.kind()) {
      case HOLDER -> b.name() + " is held by session " + b.sessionId() + " (" + b.mode() + ")";
      case TOMBSTONE -> b.name() + " is blocked by a lock delay or minimum hold";
      case FREEZE -> b.name() + " is frozen: " + b.reason();
      case GRACE_PERIOD -> b.name() + " is blocked by the cluster's grace period";
      case DECLARATION -> op.label + " is deferred to avoid a deadlock with session " + b.sessionId();
      case WAITER -> b.name() + ": session " + b.sessionId() + " is ahead in the queue (" + b.mode() + ")";
    };
    if (!b.expiresIn().isZero()) {
      text += " (" + b.expiresIn().toMillis() / 100 / 10.0 + "s left)";
    }
    int others = op.blockersTotal - 1;
    d.message(text + (others > 0 ? " and " + others + " more" : "") + suffix);
  }

  private static String waiterText(CycleStep step) {
    return step.claim().name().equals(Claim.REDACTED_NAME)
        ? "another owner" : "session " + step.sessionId() + " owner \"" + step.owner() + "\"";
  }

  private static String cycleText(List<CycleStep> cycle) {
    return cycle.stream().map(c -> waiterText(c) + " waits for " + c.claim().name() + " (" + c.claim().mode() + ")")
        .collect(Collectors.joining(", "));
  }
}
