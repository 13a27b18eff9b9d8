package dev.holdfast.internal;

import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.LostException;
import dev.holdfast.info.EndReason;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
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
final class Hold {
  final Session session;
  final Line line;
  final long id;
  final String name; // label for messages, from the original claims
  final long grantedAt; // log index

  volatile long token;
  volatile List<Claim> claims;
  int uses = 1; // number of unreleased handles
  int depth = 1; // number of releases that the server expects; at most handleCount
  boolean converting; // the conversion slot is taken
  long leaseMs; // deadlines in cluster time; 0 means none
  long maxHoldMs;
  long untold; // a loss up to this log index may have been missed; 0 once verified
  boolean gone; // the last handle was released, though the server may not know yet
  LostException lost;
  final List<Watcher> watchers = new ArrayList<>(1); // one per unreleased handle
  private final Deque<CompletableFuture<Void>> turns = new ArrayDeque<>(0);
  /** By name, the upgrade to revert if it is cancelled before its caller sees the result. */
  final Map<String, Op> undoable = new HashMap<>(0);
  private Stamp claimsAt = Stamp.getDefaultInstance(); // stamp of the response that set claims
  /** Held parents whose token it inherited. It is lost when one of them is (HF-11.5). Inverse of {@link #heirs}. */
  final List<Hold> tokenSources = new ArrayList<>(0);
  private final List<Hold> heirs = new ArrayList<>(0);
  /** See {@link ThreadScope#forkJoinDepth}. Used only by the thread that owns the hold. */
  int forkJoinDepth = Integer.MAX_VALUE;

  /** One handle's loss and at-risk listeners. */
  static final class Watcher {
    final CompletableFuture<LostReason> loss = new CompletableFuture<>(); // completed by the executor
    final List<Runnable> atRisk = new ArrayList<>(0);
  }

  Hold(Op op, Grant grant, long at) {
    session = op.line.session;
    line = op.line;
    id = grant.getId();
    name = op.label;
    grantedAt = at;
    claims = op.claims; // the response omits the claims if the grant has already ended
  }

  /**
   * Merges a grant's state from a response. Responses can arrive out of order, so newer values are never
   * overwritten.
   */
  void update(Grant g, Stamp at) {
    token = Math.max(token, g.getToken());
    if (g.getClaimsCount() > 0 && !before(at, claimsAt)) {
      claims = Convert.claimsIn(g.getClaimsList());
      claimsAt = at;
    }
    Deadlines d = g.getDeadlines();
    boolean held = !gone && lost == null;
    if (held) {
      session.timed.remove(this); // before its sort key changes
    }
    leaseMs = Math.max(leaseMs, d.getLeaseMs());
    maxHoldMs = Math.max(maxHoldMs, d.getMaxHoldMs());
    session.raise(d);
    if (held && runsOut() > 0) {
      session.timed.add(this);
      session.lookBefore(usable());
    }
  }

  private static boolean before(Stamp a, Stamp b) {
    return a.getIndex() < b.getIndex() || a.getIndex() == b.getIndex() && a.getOffset() < b.getOffset();
  }

  /** Reports whether every wanted claim is held in at least the wanted mode. */
  boolean covers(List<Claim> wanted) {
    return wanted.stream().allMatch(want -> claims.stream()
        .anyMatch(have -> have.name().equals(want.name()) && have.mode().covers(want.mode())));
  }

  boolean overlaps(List<Claim> wanted) {
    return wanted.stream().anyMatch(want -> claims.stream().anyMatch(have -> Claims.overlap(have, want)));
  }

  boolean conflicts(List<Claim> wanted) {
    return wanted.stream().anyMatch(want -> claims.stream().anyMatch(have -> Claims.conflict(have, want)));
  }

  /** Ties a new hold to a parent if it inherited that parent's token, now or when the request was made. */
  void inheritFrom(Op.Parent parent) {
    Hold source = parent.hold();
    if (lost != null || source.gone || token != parent.token() && token != source.token) {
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
    if (lost != null) {
      return;
    }
    lose(source.lost.lostReason(), "its parent " + source.name + " was lost");
    for (; depth > 0 && session.ended == null; depth--) {
      session.outcomes.release(line, id, name);
    }
  }

  /** Returns the mode held on a name, or null. */
  Mode mode(String name) {
    return claims.stream().filter(c -> c.name().equals(name)).map(Claim::mode).findAny().orElse(null);
  }

  /** Returns the local time at which the session, the lease or the maximum hold time expires, whichever is first. */
  long usable() {
    long until = session.usable(session.expires);
    return runsOut() > 0 ? Math.min(until, session.usable(runsOut())) : until;
  }

  /** Returns the earlier of the lease and maximum hold deadlines in cluster time, or 0 if there is neither. */
  long runsOut() {
    return leaseMs > 0 && maxHoldMs > 0 ? Math.min(leaseMs, maxHoldMs) : Math.max(leaseMs, maxHoldMs);
  }

  /** Returns the loss, or null. A hold past its deadline is marked lost here, even if no timer has fired (HF-11.2). */
  LostException check() {
    if (lost == null && !gone && session.ended == null) {
      long now = session.clock.now();
      if (session.usable(session.expires) <= now) {
        session.lose(LostReason.EXPIRED, "no renewal got through in time", true);
      } else if (usable() <= now) {
        session.outcomes.forsake(this);
        lose(LostReason.EXPIRED, "its lease or longest hold ran out");
      } else {
        tokenSources.stream().filter(source -> source.usable() <= now).findAny().ifPresent(Hold::check);
      }
    }
    return lost;
  }

  /** Registers the listeners of a new handle. */
  Watcher watch() {
    Watcher watcher = new Watcher();
    session.lock();
    try {
      if (lost == null) {
        watchers.add(watcher);
      } else {
        watcher.loss.complete(lost.lostReason()); // safe under the lock: no callbacks are attached yet
      }
    } finally {
      session.unlock();
    }
    return watcher;
  }

  /** Marks the hold as permanently lost and notifies its handles. */
  void lose(LostReason reason, String detail) {
    if (lost != null || gone) {
      return;
    }
    lost = new LostException(name, token, reason, detail);
    List.copyOf(heirs).forEach(heir -> heir.loseWith(this));
    forget();
    line.lostOne = true;
    watchers.forEach(watcher -> session.tell(() -> watcher.loss.complete(reason)));
    watchers.clear();
    session.lostOne(reason);
  }

  /**
   * Marks the hold as lost after NOT_HOLDER. The server often no longer has the reason, but a grant within its
   * local deadline cannot have expired (HF-2.6), so it must have been revoked.
   */
  void hasEnded(Optional<EndReason> ended) {
    boolean taken = ended.isEmpty() && check() == null;
    lose(taken ? LostReason.REVOKED : Convert.lostIn(ended), "");
  }

  /** Removes the hold from all indexes and wakes queued conversions, which then fail. */
  private void forget() {
    session.holds.remove(id);
    session.timed.remove(this);
    line.holds.remove(this);
    tokenSources.forEach(source -> source.heirs.remove(this));
    tokenSources.clear();
    heirs.forEach(heir -> heir.tokenSources.remove(this));
    heirs.clear();
    untold = 0;
    while (!turns.isEmpty()) {
      CompletableFuture<Void> turn = turns.poll();
      session.afterwards(() -> turn.complete(null));
    }
  }

  /**
   * Drops one handle's reference. Returns the release to send, or null if the grant is lost or the reference was a
   * local re-entry that the server never counted.
   */
  Op dropUse() {
    uses--;
    if (uses >= depth || lost != null) {
      return null;
    }
    depth--;
    if (uses == 0) {
      gone = true;
      forget();
    }
    return Op.release(line, id, name);
  }

  /**
   * Returns a future that completes when the caller holds the conversion slot. {@link #nextConversion} frees the
   * slot.
   */
  CompletableFuture<Void> turn() {
    CompletableFuture<Void> turn = new CompletableFuture<>();
    if (converting && lost == null && !gone) {
      turns.add(turn);
    } else {
      converting = true;
      turn.complete(null); // safe under the lock: no callbacks are attached yet
    }
    return turn;
  }

  /** Leaves the conversion queue. A conversion that was already dequeued must still pass the slot on. */
  void leaveTurn(CompletableFuture<Void> turn) {
    turns.remove(turn);
  }

  /** Records that a caller relies on these modes, so the upgrades that provided them can no longer be undone. */
  void rely(List<Claim> on) {
    for (Claim c : on) {
      Op conversion = undoable.get(c.name());
      if (conversion != null && !conversion.before.covers(c.mode())) {
        undoable.remove(c.name());
      }
    }
  }

  /** Passes the conversion slot to the next queued conversion, or frees it. */
  void nextConversion() {
    CompletableFuture<Void> next = turns.poll();
    converting = next != null;
    if (next != null) {
      session.afterwards(() -> next.complete(null));
    }
  }
}
