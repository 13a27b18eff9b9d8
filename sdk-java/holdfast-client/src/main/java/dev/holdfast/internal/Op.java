package dev.holdfast.internal;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.CancelRequest;
import dev.holdfast.internal.gen.LockProto.ConvertRequest;
import dev.holdfast.internal.gen.LockProto.Operation;
import dev.holdfast.internal.gen.LockProto.ReleaseRequest;
import dev.holdfast.internal.gen.LockProto.RenewRequest;
import dev.holdfast.internal.gen.TypesProto.Blocker;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * One operation in an {@code Execute} batch. The request is immutable once it has an ID. Mutable fields are guarded
 * by the session lock, and the outcome may be read without it after {@code done} completes.
 */
final class Op {
  enum Kind { ACQUIRE, RELEASE, CONVERT, RENEW, CANCEL }

  /** An upper bound on the encoded size, excluding claims, metadata and parents. */
  private static final int REST = 256;
  private static final int CLAIM_REST = 16;
  private static final int PARENT_BYTES = 16;

  /** A parent of an acquire, with the token that it had when the request was made. */
  record Parent(Hold hold, long token) {}

  final Kind kind;
  final Line line;
  final String label; // for error messages
  final CompletableFuture<Void> done = new CompletableFuture<>();

  List<Claim> claims = List.of(); // acquire only
  List<Parent> parents = List.of(); // acquire only
  Hold hold; // the result of an acquire, or the target of a conversion or renewal
  Mode before; // conversion only: the mode that an undo restores
  ConvertRequest converts;
  Mode finalMode; // conversion through SIX only: the mode that the caller requested
  Op finalStep; // the downgrade to finalMode; once set, the conversion cannot be cancelled
  Op target; // cancel only
  private AcquireRequest acquires;
  long grantId; // release and renewal only

  long id;
  private Operation message; // built once, so that retries are identical
  boolean solo; // sent in its own batch to isolate a rejection
  boolean pending; // in one of the batcher's send queues
  boolean waiting; // the server responded with QUEUED
  long queuedAt; // log index of the QUEUED response
  boolean abandoned; // the caller stopped waiting
  boolean own; // issued by the session rather than by a caller
  boolean told; // the caller received an error before the outcome was known
  boolean handsOver; // a follow-up downgrade inherits the conversion slot
  CompletableFuture<Void> anewAfter; // if set, the acquire is resubmitted when this completes
  boolean settled;
  HoldfastException error;
  HoldfastException failure; // error from the latest attempt
  int refusals; // sets the backoff of a mandatory operation
  int stale; // STALE_REQUEST responses, plus failed streams once it is no longer resent
  int position; // last known position in the wait queue
  int blocking;
  List<Blocker> blockers = List.of();

  private Op(Kind kind, Line line, String label) {
    this.kind = kind;
    this.line = line;
    this.label = label;
  }

  static Op acquire(Line line, List<Claim> claims, AcquireOptions o, Duration wait) {
    return acquire(line, claims, o, wait, List.of());
  }

  static Op acquire(Line line, List<Claim> claims, AcquireOptions o, Duration wait, List<Hold> parents) {
    Op op = new Op(Kind.ACQUIRE, line, Labels.of(claims));
    op.claims = claims;
    op.parents = parents.stream().map(parent -> new Parent(parent, parent.token)).toList();
    AcquireRequest.Builder request = request(claims, o, wait).setOwner(line.key);
    parents.forEach(parent -> request.addParentsBuilder().setGrantId(parent.id));
    op.acquires = request.buildPartial();
    return op;
  }

  /** Builds the request fields that session and detached acquires have in common. */
  static AcquireRequest.Builder request(List<Claim> claims, AcquireOptions o, Duration wait) {
    AcquireRequest.Builder r = AcquireRequest.newBuilder()
        .setWait(Convert.durationOut(wait)).setPriority(o.priority())
        .setOnDeadlock(Convert.deadlockActionOut(o.onDeadlock())).setMetadata(o.metadata());
    claims.forEach(c -> r.addClaims(Convert.claimOut(c)));
    o.lease().ifPresent(d -> r.setLease(Convert.durationOut(d)));
    o.maxHold().ifPresent(d -> r.setMaxHold(Convert.durationOut(d)));
    if (!o.lockDelay().isZero()) {
      r.setLockDelay(Convert.durationOut(o.lockDelay()));
    }
    return r;
  }

  /** Returns a placeholder that is used only to build the error of a detached acquire. */
  static Op alone(String label) {
    return new Op(Kind.ACQUIRE, null, label);
  }

  static Op release(Line line, long grantId, String label) {
    Op op = new Op(Kind.RELEASE, line, label);
    op.grantId = grantId;
    return op;
  }

  static Op renew(Hold hold) {
    Op op = new Op(Kind.RENEW, hold.line, hold.name);
    op.hold = hold;
    op.grantId = hold.id;
    return op;
  }

  /** Creates a conversion of one claim. A null mode drops the claim. */
  static Op convert(Hold hold, String name, Mode mode, AcquireOptions o, Duration wait, List<Hold> parents) {
    Op op = new Op(Kind.CONVERT, hold.line, mode == null ? "drop " + name : name + " to " + mode);
    op.hold = hold;
    ConvertRequest.Builder r = ConvertRequest.newBuilder().setGrantId(hold.id).setName(name)
        .setWait(Convert.durationOut(wait)).setPriority(o.priority())
        .setOnDeadlock(Convert.deadlockActionOut(o.onDeadlock()));
    parents.forEach(parent -> r.addParentsBuilder().setGrantId(parent.id));
    if (mode == null) {
      r.setDrop(true);
    } else {
      r.setMode(Convert.modeOut(mode));
    }
    op.converts = r.buildPartial();
    return op;
  }

  static Op cancel(Op target) {
    Op op = new Op(Kind.CANCEL, target.line, target.label);
    op.target = target;
    return op;
  }

  boolean asksForLease() {
    return acquires.hasLease();
  }

  /** Reports whether a batch that contains this operation bypasses the circuit breakers (HF-11.8). */
  boolean urgent() {
    return kind == Kind.RELEASE || kind == Kind.RENEW || kind == Kind.CANCEL;
  }

  /** Reports whether the operation must be retried even if its whole call is rejected. */
  boolean mustBeDone() {
    return kind == Kind.RELEASE || kind == Kind.CANCEL || own;
  }

  /** Reports whether a conversion weakens or drops a claim. */
  boolean lowers() {
    return converts.getDrop() || before == null || !Convert.modeIn(converts.getMode()).covers(before);
  }

  /** Reports whether a conversion strengthens a claim. */
  boolean raises() {
    return !converts.getDrop() && before != null && !before.covers(Convert.modeIn(converts.getMode()));
  }

  /** Returns an upper bound on the encoded size in bytes. */
  int sizeMost() {
    return switch (kind) {
      case ACQUIRE -> sizeMost(claims, acquires.getMetadata()) + PARENT_BYTES * parents.size();
      case CONVERT -> REST + 3 * converts.getName().length() + PARENT_BYTES * converts.getParentsCount();
      default -> 64;
    };
  }

  static int sizeMost(List<Claim> claims, String metadata) {
    return REST + 3 * metadata.length() + claims.stream().mapToInt(c -> CLAIM_REST + 3 * c.name().length()).sum();
  }

  Operation message() {
    if (message == null) {
      message = build();
    }
    return message;
  }

  private Operation build() {
    Operation.Builder o = Operation.newBuilder();
    switch (kind) {
      case ACQUIRE -> o.setAcquire(acquires.toBuilder().setRequestId(id));
      case CONVERT -> o.setConvert(converts.toBuilder().setRequestId(id));
      case RELEASE -> o.setRelease(
          ReleaseRequest.newBuilder().setGrantId(grantId).setRequestId(id));
      case RENEW -> o.setRenew(RenewRequest.newBuilder().setGrantId(grantId).setRequestId(id));
      case CANCEL -> o.setCancel(CancelRequest.newBuilder().setRequestId(target.id));
    }
    return o.build();
  }
}
