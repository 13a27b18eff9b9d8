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
 * One session: its life, what it holds and what it asks for. One lock guards it with everything in it. No call
 * is made and no code of a user runs while it is held; those who wait are woken after it is free.
 */
final class Session {
  private static final long MARGIN_LEAST = 50_000_000;
  private static final long LOOK_MOST = 1_000_000_000; // in case the machine slept
  /**
   * How many nanoseconds of the client's clock a millisecond of cluster time lasts at least: 0.99 of one, since
   * the clocks may differ by 1 % (HF-2.9).
   */
  private static final long RATIO = 990_000;

  /** What a session is opened with. */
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

  volatile HoldfastException ended; // why the session is over; null while it lives
  final Map<Long, Hold> holds = new HashMap<>();
  /** Those with deadlines of their own: the first runs out first. */
  final SortedSet<Hold> timed = new TreeSet<>(Comparator.comparingLong(Hold::runsOut).thenComparingLong(h -> h.id));
  final Batcher batcher;
  final Lowerings lowerings;
  final Outcomes outcomes;
  final Events events;
  final Strays strays;
  long expires; // deadline in cluster time, ms
  long trip; // smoothed round trip
  boolean risky;
  private boolean anchored;
  private long anchor; // the greatest of sent - T x 0.99 over all anchors
  private long renewed; // when the last command was sent that is known to have renewed it
  private long owners;
  private long look; // when inspect looks at the deadlines next
  private boolean nudged;
  private volatile Cancellable watching = Cancellable.NOTHING;
  private volatile Cancellable renewing = Cancellable.NOTHING;
  private volatile Runnable renewal = () -> { }; // the next one; it does nothing a second time
  private CompletableFuture<Void> told; // the service is told that the session is given up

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

  /** Begins to renew it, to look at its deadlines and to listen to its events. */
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

  /** Does something that must not be done under the lock, as soon as it is free. */
  void afterwards(Runnable wake) {
    afterwards.add(wake);
  }

  /** Runs something that may run code of the user. */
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
   * Takes an answer to a command as an anchor: at the instant it was sent, cluster time had not passed its stamp.
   * Every anchor bounds every deadline from below, so only the greatest is kept (HF-2.9).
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

  /** Notes a deadline of the session; deadlines only rise. */
  void raise(Deadlines d) {
    expires = Math.max(expires, d.getSessionMs());
  }

  /** Until when a deadline in cluster time may be relied on. */
  long usable(long deadlineMs) {
    return anchor + deadlineMs * RATIO - Math.max(MARGIN_LEAST, 2 * trip) - setup.safetyMargin;
  }

  /** When a renewal counts as overdue. */
  private long overdue() {
    return renewed + ttl / 2;
  }

  /** Raises the alarm when a renewal is overdue, ends what has passed its deadline, and again later. */
  private void watch() {
    lock();
    try {
      nudged = false;
      if (ended != null) {
        return;
      }
      long wait = inspect();
      if (ended == null) {
        watching.cancel(); // whoever wanted a look sooner may have come too late to do so
        watching = timers.after(wait, this::watch);
      }
    } finally {
      unlock();
    }
  }

  /** Does what {@link #watch} is for, once, and says how long until the next time. */
  long inspect() {
    long now = clock.now();
    if (usable(expires) <= now) {
      lose(LostReason.EXPIRED, "no renewal got through in time", true);
      return LOOK_MOST;
    }
    if (!risky && overdue() <= now) {
      risky = true;
      timers.soon(renewal); // its timer stands still while the machine sleeps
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
      if (first.check() == null) { // otherwise it is lost, and has left
        next = Math.min(next, first.usable());
        break;
      }
    }
    look = Math.max(next, now + 1_000_000);
    return look - now;
  }

  /** Looks at the deadlines sooner than it would. */
  void lookBefore(long when) {
    if (when < look && !nudged && ended == null) {
      nudged = true;
      watching.cancel();
      timers.soon(this::watch);
    }
  }

  // Renewal.

  /** Renews at a third of the ttl after the last command that renewed, sooner after a failure. */
  private void keepAlive(int failures) {
    AtomicBoolean done = new AtomicBoolean();
    Runnable due = () -> {
      if (done.getAndSet(true) || isOver()) {
        return;
      }
      if (untilRenewal(failures) > ttl / 10) {
        keepAlive(failures); // another command has renewed it meanwhile
        return;
      }
      renew(failures);
    };
    renewal = due;
    renewing = timers.after(untilRenewal(failures), due);
  }

  /** How long to wait before the next renewal (HF-11.1). */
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

  // The end.

  /** Looks at the failure of any call of the session: some say that it is over. */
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
   * Ends the session for good: what it held is lost, what it asked for fails, and if the service may not know yet
   * it is told, so that the next in line need not wait for the deadline. Under the lock.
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
          .whenComplete((done, e) -> telling.complete(null))); // it ends by its deadline otherwise
    }
  }

  /** Stops everything of the session in this process. Under the lock. */
  private void end(HoldfastException why, LostReason reason, String detail) {
    ended = why;
    List.copyOf(holds.values()).forEach(h -> h.lose(reason, detail));
    batcher.failAll(why);
    strays.wake();
    watching.cancel();
    renewing.cancel();
    afterwards(events::end);
  }

  /** Ends the session and gives everything back. */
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
            over.complete(null); // it is over, which is what was wanted
          } else {
            over.completeExceptionally(e);
          }
        });
    return over;
  }
}
