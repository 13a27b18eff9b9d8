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
 * One operation on its way. What it asks for is not changed after it has an id. All that is not final is guarded
 * by the session's lock, and may be read by those who have seen {@code done}.
 */
final class Op {
  enum Kind { ACQUIRE, RELEASE, CONVERT, RENEW, CANCEL }

  /** A size that no operation of bounded length exceeds on the wire, names and metadata aside. */
  private static final int REST = 256;
  private static final int CLAIM_REST = 16;
  private static final int PARENT_BYTES = 16;

  /** A parent of an acquire, with the token that it had when the request was made. */
  record Parent(Hold hold, long token) {}

  final Kind kind;
  final Line line;
  final String label; // names it in messages
  final CompletableFuture<Void> done = new CompletableFuture<>();

  List<Claim> claims = List.of(); // of an acquire
  List<Parent> parents = List.of(); // of an acquire
  Hold hold; // where a grant goes; of the handle that is converted or renewed
  Mode before; // of a conversion: the mode to go back to
  ConvertRequest converts; // of a conversion
  Mode finalMode; // of a conversion through SIX: the mode that the caller asked for
  Op finalStep; // lowers to finalMode; once it is set, the conversion can no longer be cancelled
  Op target; // of a cancel
  private AcquireRequest acquires;
  long grantId; // of a release or renewal

  long id;
  private Operation message; // made when it has its id, and repeated as it is
  boolean solo; // goes in a batch of its own, to find out whose fault a refusal is
  boolean pending; // is in the queue
  boolean waiting; // was answered QUEUED
  long queuedAt; // index of that answer
  boolean abandoned; // its caller has gone
  boolean own; // nobody but the session itself has asked for it, and it has to be done
  boolean told; // its caller has had an error, before the outcome is known
  boolean handsOver; // a conversion followed by a lowering, which takes its turn to convert
  CompletableFuture<Void> anewAfter; // of an acquire that is to be asked anew: when
  boolean settled;
  HoldfastException error;
  HoldfastException failure; // of the last attempt to send it
  int refusals; // of what must be done
  int stale; // how often the service has said that it is forgotten, or would have
  int position; // as last heard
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

  /** What is asked for, by whomever. */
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

  /** Stands for an acquire that is no operation of a session. */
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

  /** Converts a name of a hold; a mode of null gives it up. */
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

  /** Whether an acquire wants a lease of its own. */
  boolean asksForLease() {
    return acquires.hasLease();
  }

  /** Whether a batch with this goes past the circuit breakers (HF-11.8). */
  boolean urgent() {
    return kind == Kind.RELEASE || kind == Kind.RENEW || kind == Kind.CANCEL;
  }

  /** Whether it must not be left undone: it gives something back, or the session itself has asked for it. */
  boolean mustBeDone() {
    return kind == Kind.RELEASE || kind == Kind.CANCEL || own;
  }

  /** Whether a conversion takes something from a claim, or drops it. */
  boolean lowers() {
    return converts.getDrop() || before == null || !Convert.modeIn(converts.getMode()).covers(before);
  }

  /** Whether a conversion gives more than was held. */
  boolean raises() {
    return !converts.getDrop() && before != null && !before.covers(Convert.modeIn(converts.getMode()));
  }

  /** At least as many bytes as it has on the wire. */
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
