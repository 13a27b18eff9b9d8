package dev.holdfast.internal;

import dev.holdfast.LostReason;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.SessionProto.CloseSessionRequest;
import dev.holdfast.internal.gen.SessionProto.OpenSessionResponse;
import dev.holdfast.internal.gen.SessionProto.RenewSessionRequest;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SortedSet;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;

/**
 * A server session: its keepalive, local deadlines, holds and pending operations.
 *
 * <p>The server states deadlines in cluster time, which the client maps conservatively to its own clock (HF-2.9).
 * For example, a request sent at local time 100 s is stamped with cluster time 1 s, and the session's deadline is
 * 31 s. Allowing for 1% of clock drift and a margin of 50 ms, locks are valid until 100 + 30 * 0.99 - 0.05 = 129.65
 * s.
 *
 * <p>One lock guards the session and all other mutable state in this package. It is the last in the lock order of
 * the API and session layers. RPCs and user code never run under it; use {@link #afterwards} to defer them. Times
 * are in nanoseconds on the local clock unless noted.
 */
final class Session {
  private static final long MARGIN_LEAST = 50_000_000;
  private static final long LOOK_MOST = 1_000_000_000; // bounds the delay in detecting a system suspend
  /** The minimum local duration of one cluster millisecond, given up to 1% of clock drift (HF-2.9). */
  private static final long RATIO = 990_000;

  /** A session's dependencies and settings. */
  record Setup(Calls calls, Timers timers, Clock clock, String namespace, long ttl,
      long safetyMargin, Consumer<Runnable> executor, Consumer<LostReason> onLoss) {}

  final Setup setup;
  final Calls calls;
  final Timers timers;
  final Clock clock;
  final long id;
  final long ttl;
  private final int epoch;
  private final ReentrantLock lock = new ReentrantLock();
  private List<Runnable> afterwards = new ArrayList<>();

  volatile HoldfastException ended; // null until the session ends
  final Map<Long, Hold> holds = new HashMap<>();
  /** Holds with a lease or maximum hold time, earliest deadline first. Remove a hold before changing its deadlines. */
  final SortedSet<Hold> timed = new TreeSet<>(Comparator.comparingLong(Hold::runsOut).thenComparingLong(h -> h.id));
  final Batcher batcher;
  final Lowerings lowerings;
  final Outcomes outcomes;
  final Events events;
  final Strays strays;
  long expires; // deadline in cluster time, ms
  long trip; // smoothed round-trip time
  boolean risky;
  private boolean anchored;
  private long anchor; // the maximum of (send time - 0.99 * cluster time) over all responses
  private long renewed; // send time of the latest command known to have renewed the session
  private long owners;
  private long look;
  private boolean nudged;
  private volatile Cancellable watching = Cancellable.NOTHING;
  private volatile Cancellable renewing = Cancellable.NOTHING;
  private volatile Runnable renewal = () -> { }; // the scheduled renewal; runs at most once
  private CompletableFuture<Void> told; // completes when the attempt to abandon the session ends

  Session(Setup setup, Calls.Answer<OpenSessionResponse> opened) {
    this.setup = setup;
    calls = setup.calls;
    timers = setup.timers;
    clock = setup.clock;
    OpenSessionResponse answer = opened.message();
    id = answer.getSessionId();
    long given = Convert.durationIn(answer.getTtl()).toNanos();
    ttl = given > 0 ? given : setup.ttl;
    epoch = answer.getCluster().getEpoch();
    trip = opened.took();
    batcher = new Batcher(this);
    lowerings = new Lowerings(this);
    outcomes = new Outcomes(this);
    events = new Events(this);
    strays = new Strays(this);
    anchor(opened.sent(), opened.took(), answer.getStamp(), answer.getDeadlines());
  }

  /** Starts the keepalive, the deadline timer and the event stream. */
  void begin() {
    keepAlive(0);
    timers.soon(this::watch);
    events.begin();
  }

  void lock() {
    lock.lock();
  }

  void unlock() {
    List<Runnable> wake = List.of();
    if (lock.getHoldCount() == 1 && !afterwards.isEmpty()) {
      wake = afterwards;
      afterwards = new ArrayList<>();
    }
    lock.unlock();
    wake.forEach(Runnable::run);
  }

  /** Defers a task until the session lock is fully released. The caller must hold the lock. */
  void afterwards(Runnable wake) {
    afterwards.add(wake);
  }

  /** Runs a user callback on the executor after the session lock is released. */
  void tell(Runnable told) {
    afterwards(() -> setup.executor.accept(told));
  }

  void lostOne(LostReason reason) {
    afterwards(() -> setup.onLoss.accept(reason));
  }

  Line newLine() {
    lock();
    try {
      return new Line(this, Long.toString(++owners));
    } finally {
      unlock();
    }
  }

  boolean isOver() {
    lock();
    try {
      return ended != null;
    } finally {
      unlock();
    }
  }

  // Deadlines.

  /**
   * Updates the clock mapping from a response. When the request was sent, cluster time had not passed the
   * response's stamp. Each response thus yields a safe lower bound for local deadlines, and the greatest is kept
   * (HF-2.9).
   */
  void anchor(long sent, long took, Stamp stamp, Deadlines d) {
    if (stamp == null) {
      return;
    }
    long drawn = sent - stamp.getTimeMs() * RATIO;
    if (!anchored || drawn > anchor) {
      anchored = true;
      anchor = drawn;
    }
    trip += (took - trip) / 8;
    boolean first = expires == 0;
    raise(d);
    if (d.getSessionMs() > 0 && (first || sent - renewed >= 0)) {
      renewed = sent;
      risky = false;
    }
  }

  /** Applies a session deadline from the server. The deadline never decreases. */
  void raise(Deadlines d) {
    expires = Math.max(expires, d.getSessionMs());
  }

  /** Converts a deadline in cluster time to local time, less the safety margins. */
  long usable(long deadlineMs) {
    return anchor + deadlineMs * RATIO - Math.max(MARGIN_LEAST, 2 * trip) - setup.safetyMargin;
  }

  /** Returns the time at which the session becomes at risk (HF-11.3). */
  private long overdue() {
    return renewed + ttl / 2;
  }

  /** Checks deadlines and schedules the next check. */
  private void watch() {
    lock();
    try {
      nudged = false;
      if (ended != null) {
        return;
      }
      long wait = inspect();
      if (ended == null) {
        watching.cancel(); // an early check may have raced with this one; keep a single timer
        watching = timers.after(wait, this::watch);
      }
    } finally {
      unlock();
    }
  }

  /** Signals risk, expires the session or its holds as needed, and returns the delay until the next check. */
  long inspect() {
    long now = clock.now();
    if (usable(expires) <= now) {
      lose(LostReason.EXPIRED, "no renewal got through in time", true);
      return LOOK_MOST;
    }
    if (!risky && overdue() <= now) {
      risky = true;
      timers.soon(renewal); // the renewal timer does not advance during system suspend
      Log.soon(System.Logger.Level.WARNING,
          "a renewal of session " + id + " is overdue; locks are at risk", calls.lastError());
      holds.values().forEach(h -> h.watchers.forEach(w -> w.atRisk.forEach(this::tell)));
    }
    long next = Math.min(now + LOOK_MOST, usable(expires));
    if (!risky) {
      next = Math.min(next, overdue());
    }
    while (!timed.isEmpty()) {
      Hold first = timed.first();
      if (first.check() == null) { // otherwise check has removed the lost hold from the set
        next = Math.min(next, first.usable());
        break;
      }
    }
    look = Math.max(next, now + 1_000_000);
    return look - now;
  }

  /** Reschedules the deadline check if it would run after the given time. */
  void lookBefore(long when) {
    if (when < look && !nudged && ended == null) {
      nudged = true;
      watching.cancel();
      timers.soon(this::watch);
    }
  }

  // Keepalive.

  /** Schedules a renewal a third of the TTL after the last renewing command, or after a backoff if one failed. */
  private void keepAlive(int failures) {
    AtomicBoolean done = new AtomicBoolean();
    Runnable due = () -> {
      if (done.getAndSet(true) || isOver()) {
        return;
      }
      if (untilRenewal(failures) > ttl / 10) {
        keepAlive(failures); // another command has renewed the session since this was scheduled
        return;
      }
      renew(failures);
    };
    renewal = due;
    renewing = timers.after(untilRenewal(failures), due);
  }

  /** Returns the jittered delay until the next renewal (HF-11.1). */
  long untilRenewal(int failures) {
    ThreadLocalRandom random = ThreadLocalRandom.current();
    if (failures > 0) {
      return Math.min(Backoff.after(failures), random.nextLong(ttl / 10));
    }
    lock();
    try {
      double jitter = 0.9 + 0.2 * random.nextDouble();
      return renewed + (long) (ttl / 3 * jitter) - clock.now();
    } finally {
      unlock();
    }
  }

  private void renew(int failures) {
    long longest = Math.max(100_000_000, ttl / 6);
    RenewSessionRequest request;
    lock();
    try {
      request = RenewSessionRequest.newBuilder().setSessionId(id).setAcked(batcher.acked()).build();
    } finally {
      unlock();
    }
    calls.once(CallKind.renewal(longest), Method.RENEW_SESSION, request, (answer, failure) -> {
      if (failure != null) {
        refused(failure);
        keepAlive(failures + 1);
        return;
      }
      lock();
      try {
        anchor(answer.sent(), answer.took(), answer.message().getStamp(),
            answer.message().getDeadlines());
        events.followAnswer();
      } finally {
        unlock();
      }
      sameHistory(answer.message().getCluster());
      keepAlive(0);
    });
  }

  // Termination.

  /** Ends the session if a call's failure shows that it no longer exists on the server. */
  void refused(Failure failure) {
    lock();
    try {
      HoldfastException e = failure.error();
      switch (e.reason()) {
        case SESSION_EXPIRED -> lose(Convert.lostIn(e.ended()), e.getMessage(), false);
        case SESSION_NOT_FOUND -> lose(LostReason.FORKED, e.getMessage(), false);
        default -> { }
      }
    } finally {
      unlock();
    }
  }

  /** Ends the session if the cluster was restored since it was opened (HF-6.2). */
  void sameHistory(ClusterRef ref) {
    if (ref.getClusterId().isEmpty() || ref.getEpoch() <= epoch) {
      return;
    }
    lock();
    try {
      lose(LostReason.FORKED, "epoch " + ref.getEpoch() + " began", false);
    } finally {
      unlock();
    }
  }

  /**
   * Marks the session and its holds as lost, and fails pending operations. With {@code notifyServer}, it also
   * abandons the session on the server, so that waiters need not wait for it to expire. The caller must hold the
   * lock.
   */
  void lose(LostReason reason, String detail, boolean tell) {
    if (ended != null) {
      return;
    }
    end(Reason.SESSION_EXPIRED.exception(new Details()
        .message("session " + id + " is lost: " + reason + ": " + detail)), reason, detail);
    if (reason != LostReason.CLOSED) {
      Log.soon(System.Logger.Level.ERROR, "session " + id + " is lost: " + reason + ": " + detail, null);
    }
    if (tell) {
      CompletableFuture<Void> telling = new CompletableFuture<>();
      told = telling;
      afterwards(() -> closeAtServer(true, Client.RELEASE_GRACE)
          .whenComplete((done, e) -> telling.complete(null))); // on failure the session simply expires
    }
  }

  /** Ends the session locally. The caller must hold the lock. */
  private void end(HoldfastException why, LostReason reason, String detail) {
    ended = why;
    List.copyOf(holds.values()).forEach(h -> h.lose(reason, detail));
    batcher.failAll(why);
    strays.wake();
    watching.cancel();
    renewing.cancel();
    afterwards(events::end);
  }

  /** Closes the session, which releases all of its locks. */
  CompletableFuture<Void> close(long patience) {
    lock();
    try {
      if (ended != null) {
        return told == null ? CompletableFuture.completedFuture(null) : told;
      }
      end(Reason.CLOSED.exception("the client is closed"), LostReason.CLOSED,
          "the client was closed");
    } finally {
      unlock();
    }
    return closeAtServer(false, patience);
  }

  private CompletableFuture<Void> closeAtServer(boolean abandon, long patience) {
    CloseSessionRequest request =
        CloseSessionRequest.newBuilder().setSessionId(id).setAbandon(abandon).build();
    CompletableFuture<Void> over = new CompletableFuture<>();
    Retrying.begin(calls, timers, CallKind.CLOSE, Method.CLOSE_SESSION, request,
        "close session " + id, patience).outcome().whenComplete((answer, e) -> {
          boolean wanted = e instanceof HoldfastException h
              && (h.reason() == Reason.SESSION_EXPIRED || h.reason() == Reason.SESSION_NOT_FOUND);
          if (e == null || wanted) {
            over.complete(null);
          } else {
            over.completeExceptionally(e);
          }
        });
    return over;
  }
}
