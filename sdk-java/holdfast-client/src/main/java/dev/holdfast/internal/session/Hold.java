package dev.holdfast.internal.session;

import dev.holdfast.Claim;
import dev.holdfast.Declaration;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.LostException;
import dev.holdfast.info.EndReason;
import dev.holdfast.info.ReleaseRequest;
import dev.holdfast.internal.common.Claims;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.GrantRef;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.ReleaseCause;
import dev.holdfast.internal.gen.TypesProto.ReleaseNotice;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * The client's record of one grant. Re-entry creates several handles that share a hold. Mutable fields are guarded
 * by the session lock; volatile ones may be read without it.
 */
public final class Hold {
  public final Session session;
  public final OwnerState ownerState;
  public final long id;
  public final String name; // label for messages, from the original claims
  final long grantedAt; // log index
  public final boolean cached; // the grant was marked when it arrived (HF-32.1)
  public final boolean queued; // its acquire had to wait
  public final long requestedAt; // local time; set only if its acquire had the cached option
  public Thread acquiredBy; // null after an asynchronous acquire
  public final Declaration declaration; // null if the acquire had none

  public volatile long token;
  public volatile List<Claim> claims;
  public int handleCount = 1; // number of unreleased handles; 0 while a cached grant is idle
  int depth = 1; // number of releases that the server expects; at most handleCount, unless it is idle
  public boolean converting; // the conversion slot is taken
  public long leaseMs; // deadlines in cluster time; 0 means none
  long maxHoldMs;
  private ReleaseNotice notice = ReleaseNotice.getDefaultInstance(); // the most urgent release request
  public boolean used; // the application may have worked under the grant, so its minimum hold must not be waived
  long unverifiedThrough; // a loss up to this log index may have been missed; 0 once verified
  boolean released; // the last handle was released, though the server may not know yet
  public LostException lost;
  public final List<Listeners> listeners = new ArrayList<>(1); // one per unreleased handle
  private final Deque<CompletableFuture<Void>> conversionQueue = new ArrayDeque<>(0);
  /** By name, the upgrade to revert if it is cancelled before its caller sees the result. */
  public final Map<String, Op> undoable = new HashMap<>(0);
  private Stamp claimsAt = Stamp.getDefaultInstance(); // stamp of the response that set claims
  /** Held parents whose token it inherited. It is lost when one of them is (HF-11.5). Inverse of {@link #heirs}. */
  public final List<Hold> tokenSources = new ArrayList<>(0);
  private final List<Hold> heirs = new ArrayList<>(0);
  boolean reportedAsBlocker; // a warning has named it (HF-11.5)
  public boolean recalled; // a cached grant has had a release request
  public boolean confirmed; // the client has renewed a cached grant to clear its mark
  public Observer observer; // null unless the cache manages the grant

  /** Follows a hold on behalf of the cache. Its methods are called under the session lock. */
  public interface Observer {
    /** Handles the first release request for a cached grant. */
    default void onRecall() {}

    /** Handles the loss of the hold, and reports whether it counts as the loss of a held lock. */
    boolean onLost();
  }

  /** One handle's signals. Only the client's own code may listen; it hands user code to the executor. */
  public static final class Listeners {
    public final CompletableFuture<LostReason> loss = new CompletableFuture<>();
    public final CompletableFuture<ReleaseRequest> releaseRequested = new CompletableFuture<>();
    public final List<Runnable> atRisk = new ArrayList<>(0);
  }

  Hold(Op op, Grant grant, long at) {
    session = op.ownerState.session;
    ownerState = op.ownerState;
    id = grant.getId();
    name = op.label;
    grantedAt = at;
    cached = op.options.cached() && grant.getCached();
    queued = op.waited;
    requestedAt = op.submittedAt;
    acquiredBy = op.blocked;
    declaration = op.options.declaration().orElse(null);
    used = grant.getDepth() > 1;
    claims = op.claims; // the response omits the claims if the grant has already ended
  }

  /**
   * Merges a grant's state from a response. Responses can arrive out of order, so newer values are never
   * overwritten.
   */
  void update(Grant g, Stamp at) {
    token = Math.max(token, g.getToken());
    if (g.getClaimsCount() > 0 && !before(at, claimsAt)) {
      claims = ProtoConv.toClaims(g.getClaimsList());
      claimsAt = at;
    }
    Deadlines d = g.getDeadlines();
    boolean held = !released && lost == null;
    if (held) {
      session.timedHolds.remove(this); // before its sort key changes
    }
    leaseMs = Math.max(leaseMs, d.getLeaseMs());
    maxHoldMs = Math.max(maxHoldMs, d.getMaxHoldMs());
    session.extendDeadline(d);
    if (held && deadlineMs() > 0) {
      session.timedHolds.add(this);
      session.checkNoLaterThan(validUntil());
    }
    requestRelease(g.getReleaseRequested());
  }

  /** Records a release request, unless it is empty or a more urgent one has overtaken it (HF-11.27). */
  void requestRelease(ReleaseNotice next) {
    if (cached && next.getCauseValue() != 0 && isOpen()) {
      recall();
      if (next.getCause() == ReleaseCause.RELEASE_CAUSE_CONTENTION) {
        return; // a use never signals contention (HF-32.9)
      }
    }
    if (next.getCauseValue() == 0 || released || lost != null || next.getCauseValue() < notice.getCauseValue()
        || earlier(next.getDeadlineMs(), notice.getDeadlineMs()) != next.getDeadlineMs()) {
      return;
    }
    session.timedHolds.remove(this); // before its sort key changes
    notice = next;
    if (deadlineMs() > 0) {
      session.timedHolds.add(this);
      session.checkNoLaterThan(validUntil());
    }
    ReleaseRequest request = releaseRequest().orElseThrow();
    listeners.forEach(added -> session.dispatch(() -> added.releaseRequested.complete(request)));
  }

  private void recall() {
    boolean first = !recalled;
    recalled = true;
    if (first && observer != null) {
      observer.onRecall();
    }
  }

  /** Tells the server that a cached grant is in use, unless it has ended (HF-32.3). */
  public void confirm() {
    if (isOpen()) {
      confirmed = true;
      session.events.verifyByRenewal(this);
    }
  }

  /** Reports whether the hold is neither released nor known to be lost. */
  public boolean isOpen() {
    return !released && lost == null;
  }

  /** Reports whether this is a cached grant between two uses. */
  public boolean isIdle() {
    return handleCount == 0 && isOpen();
  }

  /** Reports whether the hold is valid and its session is not at risk, even if no timer has fired. */
  public boolean isSafe(long now) {
    return isOpen() && !session.atRisk && now < session.riskTime() && now < validUntil();
  }

  public Optional<ReleaseRequest> releaseRequest() {
    if (notice.getCauseValue() == 0) {
      return Optional.empty();
    }
    boolean operator = notice.getCause() == ReleaseCause.RELEASE_CAUSE_OPERATOR;
    Optional<Duration> revokeIn = Optional.of(notice.getDeadlineMs()).filter(ms -> ms > 0)
        .map(ms -> Duration.ofNanos(Math.max(0, session.localDeadline(ms) - session.clock.now())));
    return Optional.of(new ReleaseRequest(
        operator ? ReleaseRequest.Cause.OPERATOR : ReleaseRequest.Cause.CONTENTION, notice.getReason(), revokeIn));
  }

  private static boolean before(Stamp a, Stamp b) {
    return a.getIndex() < b.getIndex() || a.getIndex() == b.getIndex() && a.getOffset() < b.getOffset();
  }

  /** Reports whether every wanted claim is held in at least the wanted mode. Permits never count (HF-11.25). */
  boolean covers(List<Claim> wanted) {
    return wanted.stream().allMatch(want -> want.take() == 0 && claims.stream()
        .anyMatch(have -> have.name().equals(want.name()) && have.mode().covers(want.mode())));
  }

  public boolean overlaps(List<Claim> wanted) {
    return wanted.stream().anyMatch(want -> claims.stream().anyMatch(have -> Claims.overlap(have, want)));
  }

  /** Reports whether it can make another owner wait for the claims, by its mode or by the permits that it takes. */
  boolean blocks(List<Claim> wanted) {
    return wanted.stream().anyMatch(want -> claims.stream().anyMatch(have ->
        Claims.conflict(have, want) || have.take() > 0 && want.take() > 0 && have.name().equals(want.name())));
  }

  /** Ties a new hold to a parent if it inherited that parent's token, now or when the request was made. */
  void inheritFrom(Op.Parent parent) {
    Hold source = parent.hold();
    if (lost != null || source.released || token != parent.token() && token != source.token) {
      return;
    }
    if (source.lost != null) {
      loseWith(source);
    } else {
      tokenSources.add(source);
      source.heirs.add(this);
    }
  }

  /** Marks it lost with its parent. The server keeps a nested grant (HF-5.4), so it must be released. */
  private void loseWith(Hold source) {
    loseAndRelease(source.lost.lostReason(), "its parent " + source.name + " was lost");
  }

  /** Marks it lost, and releases the grant, which the server may still consider held. */
  public void loseAndRelease(LostReason reason, String detail) {
    if (lost != null) {
      return;
    }
    lose(reason, detail);
    for (; depth > 0 && session.ended == null; depth--) {
      session.outcomes.release(ownerState, id, name);
    }
  }

  /** Returns the mode held on a name, or null. */
  public Mode mode(String name) {
    return claims.stream().filter(c -> c.name().equals(name)).map(Claim::mode).findAny().orElse(null);
  }

  /** Returns the local time at which the session, the lease or the maximum hold time expires, whichever is first. */
  public long validUntil() {
    long until = session.localDeadline(session.deadlineMs);
    return deadlineMs() > 0 ? Math.min(until, session.localDeadline(deadlineMs())) : until;
  }

  /** Returns the earliest of the lease, maximum hold and revocation deadlines in cluster time, or 0 for none. */
  long deadlineMs() {
    return earlier(earlier(leaseMs, maxHoldMs), notice.getDeadlineMs());
  }

  static long earlier(long a, long b) {
    return a > 0 && b > 0 ? Math.min(a, b) : Math.max(a, b);
  }

  /** Returns the loss, or null. A hold past its deadline is marked lost here, even if no timer has fired (HF-11.2). */
  public LostException check() {
    if (lost == null && !released && session.ended == null) {
      long now = session.clock.now();
      if (session.localDeadline(session.deadlineMs) <= now) {
        session.expire();
      } else if (validUntil() <= now) {
        session.outcomes.markLocallyExpired(this);
        if (deadlineMs() == notice.getDeadlineMs()) {
          lose(LostReason.REVOKED, notice.getReason());
        } else {
          lose(LostReason.EXPIRED, "the lease or maximum hold time expired");
        }
      } else if (!tokenSources.isEmpty()) {
        tokenSources.stream().filter(source -> source.validUntil() <= now).findAny().ifPresent(Hold::check);
      }
    }
    return lost;
  }

  /** Registers the listeners of a new handle. */
  public Listeners addListeners() {
    Listeners added = new Listeners();
    session.lock();
    try {
      if (lost == null) {
        listeners.add(added);
        releaseRequest().ifPresent(added.releaseRequested::complete);
      } else {
        added.loss.complete(lost.lostReason()); // safe under the lock: no callbacks are attached yet
      }
    } finally {
      session.unlock();
    }
    return added;
  }

  /** Marks the hold as permanently lost and notifies its handles. */
  public void lose(LostReason reason, String detail) {
    if (lost != null || released) {
      return;
    }
    lost = new LostException(name, token, reason, detail);
    List.copyOf(heirs).forEach(heir -> heir.loseWith(this));
    unlink();
    ownerState.hadLoss = true;
    listeners.forEach(added -> session.dispatch(() -> added.loss.complete(reason)));
    listeners.clear();
    if (observer == null || observer.onLost()) {
      session.recordLoss(reason);
    }
  }

  /**
   * Marks the hold as lost after NOT_HOLDER. The server often no longer has the reason, but a grant within its
   * local deadline cannot have expired (HF-2.6), so it must have been revoked.
   */
  void onNotHolder(Optional<EndReason> ended) {
    boolean revoked = ended.isEmpty() && check() == null;
    lose(revoked ? LostReason.REVOKED : ProtoConv.toLostReason(ended), "");
  }

  /** Removes the hold from all indexes and wakes queued conversions, which then fail. */
  private void unlink() {
    session.holds.remove(id);
    session.holdsByName.remove(this);
    session.timedHolds.remove(this);
    ownerState.holds.remove(this);
    tokenSources.forEach(source -> source.heirs.remove(this));
    tokenSources.clear();
    heirs.forEach(heir -> heir.tokenSources.remove(this));
    heirs.clear();
    unverifiedThrough = 0;
    while (!conversionQueue.isEmpty()) {
      CompletableFuture<Void> slot = conversionQueue.poll();
      session.afterUnlock(() -> slot.complete(null));
    }
    session.onHoldEnded();
  }

  /**
   * Drops one handle's reference. Returns the release to send, or null if the grant is lost or borrowed, or the
   * reference was a local re-entry that the server never counted.
   */
  public Op releaseHandle() {
    handleCount--;
    if (handleCount >= depth || lost != null) {
      return null;
    }
    depth--;
    if (handleCount == 0) {
      released = true;
      unlink();
    }
    return isBorrowed() ? null : Op.release(ownerState, id, name);
  }

  /** Reports whether another process acquired the grant. */
  public boolean isBorrowed() {
    return session instanceof BorrowedSession;
  }

  /** Identifies the grant in a request. With its session, a parent is required to be held (HF-5.6). */
  GrantRef toRef() {
    return GrantRef.newBuilder().setGrantId(id).setSessionId(isBorrowed() ? session.id : 0).build();
  }

  /**
   * Returns a future that completes when the caller holds the conversion slot. {@link #nextConversion} frees the
   * slot.
   */
  public CompletableFuture<Void> acquireConversionSlot() {
    CompletableFuture<Void> slot = new CompletableFuture<>();
    if (converting && lost == null && !released) {
      conversionQueue.add(slot);
    } else {
      converting = true;
      slot.complete(null); // safe under the lock: no callbacks are attached yet
    }
    return slot;
  }

  /** Leaves the conversion queue. A conversion that was already dequeued must still pass the slot on. */
  public void leaveConversionQueue(CompletableFuture<Void> slot) {
    conversionQueue.remove(slot);
  }

  /** Records that a caller relies on these modes, so the upgrades that provided them can no longer be undone. */
  public void pinModes(List<Claim> required) {
    for (Claim c : required) {
      Op conversion = undoable.get(c.name());
      if (conversion != null && !conversion.previousMode.covers(c.mode())) {
        undoable.remove(c.name());
      }
    }
  }

  /** Passes the conversion slot to the next queued conversion, or frees it. */
  public void nextConversion() {
    CompletableFuture<Void> next = conversionQueue.poll();
    converting = next != null;
    if (next != null) {
      session.afterUnlock(() -> next.complete(null));
    }
  }
}
