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
 * One grant of the session. Several handles may share it: an owner that acquires what it holds gets another
 * handle of the same hold. Guarded by the session's lock, but for what is final.
 */
final class Hold {
  final Session session;
  final Line line;
  final long id;
  final String name; // of its claims when it was granted, for messages
  final long grantedAt; // index

  volatile long token;
  volatile List<Claim> claims;
  int uses = 1; // handles that are not released
  int depth = 1; // how many releases the server expects; never more than uses
  boolean converting; // or about to
  long leaseMs; // deadlines in cluster time; 0 means none
  long maxHoldMs;
  long untold; // index up to which its end may not have been told; 0 means it was looked at
  boolean gone; // given back, as far as this process is concerned
  LostException lost;
  final List<Watcher> watchers = new ArrayList<>(1); // of handles that are not released
  private final Deque<CompletableFuture<Void>> turns = new ArrayDeque<>(0); // to convert
  /** By name: the conversion that is undone if its caller goes before the outcome is told. */
  final Map<String, Op> undoable = new HashMap<>(0);
  private Stamp claimsAt = Stamp.getDefaultInstance(); // of the answer that told them
  /** Held parents whose token it inherited. It is lost when one of them is (HF-11.5). Inverse of {@link #heirs}. */
  final List<Hold> tokenSources = new ArrayList<>(0);
  private final List<Hold> heirs = new ArrayList<>(0);
  /** See {@link ThreadScope#forkJoinDepth}. Used only by the thread that owns the hold. */
  int forkJoinDepth = Integer.MAX_VALUE;

  /** What one handle is told. */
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
    claims = op.claims; // a grant that has ended since comes without
  }

  /** Takes what an answer says about the grant as it was then. Answers of two batches may come the other way round. */
  void update(Grant g, Stamp at) {
    token = Math.max(token, g.getToken());
    if (g.getClaimsCount() > 0 && !before(at, claimsAt)) {
      claims = Convert.claimsIn(g.getClaimsList());
      claimsAt = at;
    }
    Deadlines d = g.getDeadlines();
    boolean held = !gone && lost == null;
    if (held) {
      session.timed.remove(this); // before its place changes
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

  /** Whether the hold makes every one of the claims superfluous. */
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

  /** How it holds a name; null if it does not. */
  Mode mode(String name) {
    return claims.stream().filter(c -> c.name().equals(name)).map(Claim::mode).findAny().orElse(null);
  }

  /** Until when it may be relied on: the earliest of session, lease and longest hold. */
  long usable() {
    long until = session.usable(session.expires);
    return runsOut() > 0 ? Math.min(until, session.usable(runsOut())) : until;
  }

  /** The earlier of its own deadlines, in cluster time; 0 if it has none. */
  long runsOut() {
    return leaseMs > 0 && maxHoldMs > 0 ? Math.min(leaseMs, maxHoldMs) : Math.max(leaseMs, maxHoldMs);
  }

  /**
   * Null while it may be relied on. It looks at the clock: a hold that has passed its deadline is lost from that
   * moment (HF-11.2).
   */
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

  /** Begins to tell a handle of it. */
  Watcher watch() {
    Watcher watcher = new Watcher();
    session.lock();
    try {
      if (lost == null) {
        watchers.add(watcher);
      } else {
        watcher.loss.complete(lost.lostReason()); // nobody listens yet
      }
    } finally {
      session.unlock();
    }
    return watcher;
  }

  /** Makes it lost, for good. */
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
   * Makes it lost since the service does not know it any more. Why it ended is mostly forgotten there too; but what
   * may still be relied on has not run out (HF-2.6): somebody took it away.
   */
  void hasEnded(Optional<EndReason> ended) {
    boolean taken = ended.isEmpty() && check() == null;
    lose(taken ? LostReason.REVOKED : Convert.lostIn(ended), "");
  }

  /** Takes it out of the session. Who waits for its turn to convert finds out. */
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
   * Takes one use. Returns the release to send; null if none is due, because the grant is lost or because another
   * handle of the same grant was counted here alone.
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

  /** Queues for converting: conversions of one hold go one after the other. */
  CompletableFuture<Void> turn() {
    CompletableFuture<Void> turn = new CompletableFuture<>();
    if (converting && lost == null && !gone) {
      turns.add(turn);
    } else {
      converting = true;
      turn.complete(null); // nobody knows it yet
    }
    return turn;
  }

  /** Gives up a place in that queue. Whoever has the turn already passes it on when it is told. */
  void leaveTurn(CompletableFuture<Void> turn) {
    turns.remove(turn);
  }

  /** Somebody relies on these modes: what would take them away is not undone any more. */
  void rely(List<Claim> on) {
    for (Claim c : on) {
      Op conversion = undoable.get(c.name());
      if (conversion != null && !conversion.before.covers(c.mode())) {
        undoable.remove(c.name());
      }
    }
  }

  /** The outcome of a conversion is known: the next may begin. */
  void nextConversion() {
    CompletableFuture<Void> next = turns.poll();
    converting = next != null;
    if (next != null) {
      session.afterwards(() -> next.complete(null));
    }
  }
}
