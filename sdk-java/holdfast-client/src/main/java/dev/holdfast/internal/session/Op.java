package dev.holdfast.internal.session;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Mode;
import dev.holdfast.RenewOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.common.Labels;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.common.TraceContext;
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
 * One operation in an {@code Execute} batch. The request is immutable once it may have been applied. Mutable fields
 * are guarded by the session lock, and the outcome may be read without it after {@code done} completes.
 */
public final class Op {
  enum Kind { ACQUIRE, RELEASE, CONVERT, RENEW, CANCEL }

  /** An upper bound on the encoded size, excluding claims, metadata and parents. */
  private static final int BASE_BYTES = 256;
  private static final int CLAIM_BYTES = 32;
  private static final int SLOT_BYTES = 5;
  private static final int PARENT_BYTES = 26;

  /** A parent of an acquire, with the token that it had when the request was made. */
  record Parent(Hold hold, long token) {}

  /** The grants that an acquire enters (HF-5.4), and those that only enclose it (HF-5.5). */
  public record Outer(List<Hold> parents, List<Hold> enclosing) {
    public static final Outer NONE = new Outer(List.of(), List.of());
  }

  final Kind kind;
  public final OwnerState ownerState;
  final String label; // for error messages
  public final CompletableFuture<Void> done = new CompletableFuture<>();

  List<Claim> claims = List.of(); // acquire only
  List<Parent> parents = List.of(); // acquire only
  public Hold hold; // the result of an acquire, or the target of a conversion or renewal
  public Mode previousMode; // conversion only: the mode that an undo restores
  ConvertRequest convertRequest;
  public Mode finalMode; // conversion through SIX only: the mode that the caller requested
  public Op finalStep; // the downgrade to finalMode; once set, the conversion cannot be cancelled
  Op target; // cancel only
  private AcquireRequest acquireRequest;
  Duration wait = Duration.ZERO; // acquire only: the wait limit at submission
  long submittedAt; // set only if hasWaitLimit, or for an acquire with the cached option
  AcquireOptions options = AcquireOptions.defaults(); // acquire only
  RenewOptions renewal = RenewOptions.defaults(); // renewal only
  public boolean unused; // release only: the application never received the grant (HF-11.26)
  long grantId; // release and renewal only
  public Thread blocked; // acquire only: the thread that waits for the outcome, or null
  public TraceContext trace = TraceContext.NONE;

  long id;
  private Operation message; // built once, so that retries are identical
  boolean solo; // sent in its own batch to isolate a rejection
  boolean isolated; // sent without acquires, which could get its batch throttled
  boolean parked; // backing off, and none of its attempts was applied
  boolean uncertain; // an attempt had an unknown outcome
  boolean enqueued; // in one of the batcher's send queues
  public boolean waiting; // the server responded with QUEUED
  boolean waited; // the request was queued, even if its outcome has overtaken that response
  public boolean recalling; // only cached grants were in the way, and the server is recalling them (HF-32.4)
  long queuedAt; // log index of the QUEUED response
  boolean abandoned; // the caller stopped waiting
  boolean internal; // issued by the session rather than by a caller
  boolean errorReported; // the caller received an error before the outcome was known
  boolean keepsConversionSlot; // a follow-up downgrade inherits the conversion slot
  public CompletableFuture<Void> resubmitAfter; // if set, the acquire is resubmitted when this completes
  public boolean settled;
  public HoldfastException error;
  public HoldfastException lastFailure; // error from the latest attempt
  int rejections; // throttled or rejected attempts, which set its own backoff
  int staleCount; // STALE_REQUEST responses, plus failed streams once it is no longer resent
  int position; // last known position in the wait queue
  int blockersTotal;
  List<Blocker> blockers = List.of();

  private Op(Kind kind, OwnerState ownerState, String label) {
    this.kind = kind;
    this.ownerState = ownerState;
    this.label = label;
  }

  public static Op acquire(OwnerState ownerState, List<Claim> claims, AcquireOptions o, Duration wait) {
    return acquire(ownerState, claims, o, wait, Outer.NONE);
  }

  public static Op acquire(OwnerState ownerState, List<Claim> claims, AcquireOptions o, Duration wait, Outer outer) {
    Op op = new Op(Kind.ACQUIRE, ownerState, Labels.of(claims));
    op.claims = claims;
    op.options = o;
    op.wait = wait;
    op.parents = outer.parents.stream().map(parent -> new Parent(parent, parent.token)).toList();
    AcquireRequest.Builder request = request(claims, o, wait).setOwner(ownerState.key);
    outer.parents.forEach(parent -> request.addParents(parent.toRef()));
    outer.enclosing.forEach(hold -> request.addEnclosing(hold.toRef()));
    op.acquireRequest = request.buildPartial();
    return op;
  }

  /** Builds the request fields that session and detached acquires have in common. */
  public static AcquireRequest.Builder request(List<Claim> claims, AcquireOptions o, Duration wait) {
    AcquireRequest.Builder r = AcquireRequest.newBuilder()
        .setWait(ProtoConv.toProto(wait)).setPriority(o.priority())
        .setOnDeadlock(ProtoConv.toProto(o.onDeadlock())).setMetadata(o.metadata());
    claims.forEach(c -> r.addClaims(ProtoConv.toProto(c)));
    o.lease().ifPresent(d -> r.setLease(ProtoConv.toProto(d)));
    o.maxHold().ifPresent(d -> r.setMaxHold(ProtoConv.toProto(d)));
    o.minHold().ifPresent(d -> r.setMinHold(ProtoConv.toProto(d)));
    r.setNotifyContention(o.notifyContention()).setCached(o.cached());
    o.declaration().ifPresent(d ->
        r.getDeclarationBuilder().setId(d.id()).addAllClaims(ProtoConv.mapList(d.claims(), ProtoConv::toProto)));
    if (!o.lockDelay().isZero()) {
      r.setLockDelay(ProtoConv.toProto(o.lockDelay()));
    }
    return r;
  }

  /** Returns a placeholder that is used only to build the error of a detached acquire. */
  static Op detached(String label) {
    return new Op(Kind.ACQUIRE, null, label);
  }

  static Op release(OwnerState ownerState, long grantId, String label) {
    Op op = new Op(Kind.RELEASE, ownerState, label);
    op.grantId = grantId;
    return op;
  }

  public static Op renew(Hold hold) {
    Op op = new Op(Kind.RENEW, hold.ownerState, hold.name);
    op.hold = hold;
    op.grantId = hold.id;
    return op;
  }

  /** Creates a renewal that also changes the lease, the minimum hold or the metadata, if the options have them. */
  public static Op renew(Hold hold, RenewOptions options) {
    Op op = renew(hold);
    op.renewal = options;
    return op;
  }

  static RenewRequest.Builder renewRequest(long grantId, RenewOptions options) {
    RenewRequest.Builder r = RenewRequest.newBuilder().setGrantId(grantId);
    options.lease().ifPresent(d -> r.setLease(ProtoConv.toProto(d)));
    options.minHold().ifPresent(d -> r.setMinHold(ProtoConv.toProto(d)));
    options.metadata().ifPresent(r::setMetadata);
    return r;
  }

  /** Creates a conversion of one claim. A null mode drops the claim. */
  public static Op convert(Hold hold, String name, Mode mode, ConvertOptions o, Duration wait, List<Hold> parents) {
    Op op = new Op(Kind.CONVERT, hold.ownerState, mode == null ? "drop " + name : name + " to " + mode);
    op.hold = hold;
    ConvertRequest.Builder r = ConvertRequest.newBuilder().setGrantId(hold.id).setName(name)
        .setWait(ProtoConv.toProto(wait)).setPriority(o.priority())
        .setOnDeadlock(ProtoConv.toProto(o.onDeadlock()));
    parents.forEach(parent -> r.addParents(parent.toRef()));
    if (mode == null) {
      r.setDrop(true);
    } else {
      r.setMode(ProtoConv.toProto(mode));
    }
    op.convertRequest = r.buildPartial();
    return op;
  }

  static Op cancel(Op target) {
    Op op = new Op(Kind.CANCEL, target.ownerState, target.label);
    op.target = target;
    op.trace = target.trace;
    return op;
  }

  /** Reports whether this is an acquire whose caller has set a positive wait limit. */
  boolean hasWaitLimit() {
    return options.waitLimit().isPresent() && !wait.isZero();
  }

  /** Changes the wait limit that a parked acquire is resent with. */
  void resendWith(Duration rest) {
    acquireRequest = acquireRequest.toBuilder().setWait(ProtoConv.toProto(rest)).buildPartial();
    message = null;
  }

  boolean requestsLease() {
    return acquireRequest.hasLease();
  }

  /** Reports whether a batch that contains this operation bypasses the circuit breakers (HF-11.8). */
  boolean urgent() {
    return kind == Kind.RELEASE || kind == Kind.RENEW || kind == Kind.CANCEL;
  }

  /** Reports whether the operation must be retried even if its whole call is rejected. */
  boolean isMandatory() {
    return kind == Kind.RELEASE || kind == Kind.CANCEL || internal;
  }

  /** Reports whether the operation asks for more than its owner holds. */
  boolean acquires() {
    return kind == Kind.ACQUIRE || kind == Kind.CONVERT && isUpgrade();
  }

  /** Reports whether this is an acquire that a cancel will settle, or a cancel with nothing to settle. */
  boolean isObsolete() {
    return kind == Kind.CANCEL ? target.settled : abandoned && acquires();
  }

  boolean mayBeApplied() {
    return uncertain || waiting;
  }

  /** Makes the next batch assign a new request ID. */
  void clearId() {
    id = 0;
    message = null;
  }

  /** Reports whether a conversion weakens or drops a claim. */
  public boolean isDowngrade() {
    return convertRequest.getDrop() || previousMode == null
        || !ProtoConv.toMode(convertRequest.getMode()).covers(previousMode);
  }

  /** Reports whether a conversion strengthens a claim. */
  public boolean isUpgrade() {
    return !convertRequest.getDrop() && previousMode != null
        && !previousMode.covers(ProtoConv.toMode(convertRequest.getMode()));
  }

  /** Returns an upper bound on the encoded size in bytes. */
  int maxSize() {
    return trace.maxSize() + switch (kind) {
      case ACQUIRE -> maxSize(claims, options) + PARENT_BYTES * (parents.size() + acquireRequest.getEnclosingCount());
      case CONVERT -> BASE_BYTES + 3 * convertRequest.getName().length()
          + PARENT_BYTES * convertRequest.getParentsCount();
      default -> 96 + 3 * renewal.metadata().orElse("").length();
    };
  }

  public static int maxSize(List<Claim> claims, AcquireOptions o) {
    return BASE_BYTES + 3 * o.metadata().length() + maxSize(claims)
        + o.declaration().map(d -> maxSize(d.claims())).orElse(0);
  }

  private static int maxSize(List<Claim> claims) {
    return claims.stream().mapToInt(c -> CLAIM_BYTES + 3 * c.name().length() + SLOT_BYTES * c.slots().size()).sum();
  }

  Operation message() {
    if (message == null) {
      message = build();
    }
    return message;
  }

  private Operation build() {
    Operation.Builder o = Operation.newBuilder().setTraceparent(trace.parent()).setTracestate(trace.state());
    switch (kind) {
      case ACQUIRE -> o.setAcquire(acquireRequest.toBuilder().setRequestId(id));
      case CONVERT -> o.setConvert(convertRequest.toBuilder().setRequestId(id));
      case RELEASE -> o.setRelease(
          ReleaseRequest.newBuilder().setGrantId(grantId).setRequestId(id).setWaiveMinHold(unused));
      case RENEW -> o.setRenew(renewRequest(grantId, renewal).setRequestId(id));
      case CANCEL -> o.setCancel(CancelRequest.newBuilder().setRequestId(target.id));
    }
    return o.build();
  }
}
