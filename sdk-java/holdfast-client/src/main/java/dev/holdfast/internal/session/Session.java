package dev.holdfast.internal.session;

import dev.holdfast.LostReason;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.EndReason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.ClaimIndex;
import dev.holdfast.internal.common.Clock;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.gen.SessionProto.CloseSessionRequest;
import dev.holdfast.internal.gen.SessionProto.OpenSessionResponse;
import dev.holdfast.internal.gen.SessionProto.RenewSessionRequest;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.CallKind;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RetryingCall;
import dev.holdfast.internal.transport.RpcClient;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedSet;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.random.RandomGenerator;

/**
 * A server session: its keepalive, local deadlines, holds and pending operations.
 *
 * <p>The server states deadlines in cluster time, which the client maps conservatively to its own clock (HF-2.9).
 * For example, a request sent at local time 100 s is stamped with cluster time 1 s, and the session's deadline is
 * 31 s. Allowing for 1% of clock drift and a margin of 50 ms, locks are valid until 100 + 30 * 0.99 - 0.05 = 129.65 s.
 *
 * <p>One lock guards the session and all other mutable state in this package. It is the last in the lock order of
 * the API and session layers. RPCs and user code never run under it; use {@link #afterUnlock} to defer them. Times
 * are in nanoseconds on the local clock unless noted.
 */
public sealed class Session permits BorrowedSession {
  private static final long MIN_MARGIN = 50_000_000;
  private static final long MAX_CHECK_INTERVAL = 1_000_000_000; // bounds the delay in detecting a system suspend
  /** The minimum local duration of one cluster millisecond, given up to 1% of clock drift (HF-2.9). */
  private static final long NANOS_PER_CLUSTER_MS = 990_000;

  /** A session's dependencies and settings. */
  public record Setup(RpcClient rpc, SessionLock lock, Timers timers, Clock clock, String namespace, long ttl,
      long safetyMargin, Consumer<Runnable> executor, Consumer<LostReason> onLoss) {}

  final Setup setup;
  public final RpcClient rpc;
  final Timers timers;
  public final Clock clock;
  public final long id;
  final long ttl;
  public final String clusterId;
  private final int epoch;

  public volatile HoldfastException ended; // null until the session ends
  public volatile boolean expiredIdle; // it held no lock when it expired
  final Map<Long, Hold> holds = new HashMap<>();
  final ClaimIndex<Hold> holdsByName = new ClaimIndex<>();
  /** Holds with a lease or maximum hold time, earliest deadline first. Remove a hold before changing its deadlines. */
  final SortedSet<Hold> timedHolds =
      new TreeSet<>(Comparator.comparingLong(Hold::deadlineMs).thenComparingLong(h -> h.id));
  public final Batcher batcher;
  public final Downgrades downgrades;
  public final Outcomes outcomes;
  final Events events;
  final Orphans orphans;
  long deadlineMs; // deadline in cluster time, ms
  long rtt; // smoothed round-trip time
  public boolean atRisk;
  private boolean anchored;
  private long anchor; // the maximum of (send time - 0.99 * cluster time) over all responses
  private long renewedAt; // send time of the latest command known to have renewed the session
  private long lastOwnerKey;
  private long nextCheckAt;
  private boolean earlyCheckScheduled;
  private volatile Cancellable deadlineTimer = Cancellable.NOOP;
  private volatile Cancellable renewalTimer = Cancellable.NOOP;
  private volatile Runnable renewal = () -> { }; // the scheduled renewal; runs at most once
  volatile Failure renewalFailure; // null if the latest renewal succeeded
  private CompletableFuture<Void> abandonDone; // completes when the attempt to abandon the session ends

  public Session(Setup setup, RpcClient.Response<OpenSessionResponse> opened) {
    this.setup = setup;
    rpc = setup.rpc;
    timers = setup.timers;
    clock = setup.clock;
    OpenSessionResponse response = opened.message();
    id = response.getSessionId();
    long grantedTtl = ProtoConv.toDuration(response.getTtl()).toNanos();
    ttl = grantedTtl > 0 ? grantedTtl : setup.ttl;
    epoch = response.getCluster().getEpoch();
    clusterId = response.getCluster().getClusterId();
    rtt = Math.min(opened.elapsed(), ttl / 10); // the first call also had to connect (HF-11.2)
    batcher = new Batcher(this);
    downgrades = new Downgrades(this);
    outcomes = new Outcomes(this);
    events = new Events(this);
    orphans = new Orphans(this);
    updateAnchor(opened.sentAt(), opened.elapsed(), response.getStamp(), response.getDeadlines());
  }

  /** Starts the keepalive, the deadline timer and the event stream. */
  public void start() {
    startTimers();
    events.start();
  }

  void startTimers() {
    keepAlive(0);
    timers.execute(this::onDeadlineTimer);
  }

  public void lock() {
    setup.lock.lock();
  }

  public void unlock() {
    setup.lock.unlock();
  }

  /** Defers a task until the session lock is fully released. The caller must hold the lock. */
  public void afterUnlock(Runnable work) {
    setup.lock.afterUnlock(work);
  }

  /** Runs a task on the client's pool after the session lock is released. */
  public void dispatch(Runnable callback) {
    afterUnlock(() -> setup.executor.accept(callback));
  }

  void recordLoss(LostReason reason) {
    afterUnlock(() -> setup.onLoss.accept(reason));
  }

  public OwnerState newOwnerState() {
    lock();
    try {
      return new OwnerState(this, Long.toString(++lastOwnerKey));
    } finally {
      unlock();
    }
  }

  public boolean hasEnded() {
    lock();
    try {
      return ended != null;
    } finally {
      unlock();
    }
  }

  /** Reports whether the session is usable. After a pause, its deadline may have passed before the timer fires. */
  public boolean isLive() {
    lock();
    try {
      if (ended == null && localDeadline(deadlineMs) <= clock.now()) {
        expire();
      }
      return ended == null;
    } finally {
      unlock();
    }
  }

  /** Reports whether the session holds a cached grant with this ID. */
  public boolean isCached(long grantId) {
    lock();
    try {
      return holds.containsKey(grantId) && holds.get(grantId).cached;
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
  void updateAnchor(long sentAt, long elapsed, Stamp stamp, Deadlines d) {
    if (stamp == null) {
      return;
    }
    long candidate = sentAt - stamp.getTimeMs() * NANOS_PER_CLUSTER_MS;
    if (!anchored || candidate > anchor) {
      anchored = true;
      anchor = candidate;
    }
    rtt += (elapsed - rtt) / 8;
    boolean first = deadlineMs == 0;
    extendDeadline(d);
    if (d.getSessionMs() > 0 && (first || sentAt - renewedAt >= 0)) {
      renewedAt = sentAt;
      atRisk = false;
    }
  }

  /** Applies a session deadline from the server. The deadline never decreases. */
  void extendDeadline(Deadlines d) {
    deadlineMs = Math.max(deadlineMs, d.getSessionMs());
  }

  /** Converts a deadline in cluster time to local time, less the safety margins. */
  long localDeadline(long deadlineMs) {
    return anchor + deadlineMs * NANOS_PER_CLUSTER_MS - Math.max(MIN_MARGIN, 2 * rtt) - setup.safetyMargin;
  }

  /** Returns the time at which the session becomes at risk (HF-11.3). */
  long riskTime() {
    return renewedAt + ttl / 2;
  }

  /** Checks deadlines and schedules the next check. */
  private void onDeadlineTimer() {
    lock();
    try {
      earlyCheckScheduled = false;
      if (ended != null) {
        return;
      }
      long wait = checkDeadlines();
      if (ended == null) {
        deadlineTimer.cancel(); // an early check may have raced with this one; keep a single timer
        deadlineTimer = timers.schedule(wait, this::onDeadlineTimer);
      }
    } finally {
      unlock();
    }
  }

  /** Signals risk, expires the session or its holds as needed, and returns the delay until the next check. */
  long checkDeadlines() {
    long now = clock.now();
    if (localDeadline(deadlineMs) <= now) {
      expire();
      return MAX_CHECK_INTERVAL;
    }
    if (!atRisk && riskTime() <= now) {
      atRisk = true;
      timers.execute(renewal); // the renewal timer does not advance during system suspend
      Log.async(System.Logger.Level.WARNING,
          "a renewal of session " + id + " is overdue; locks are at risk", rpc.lastError());
      holds.values().forEach(h -> h.listeners.forEach(l -> l.atRisk.forEach(this::dispatch)));
    }
    long next = Math.min(now + MAX_CHECK_INTERVAL, localDeadline(deadlineMs));
    if (!atRisk) {
      next = Math.min(next, riskTime());
    }
    while (!timedHolds.isEmpty()) {
      Hold first = timedHolds.first();
      if (first.check() == null) { // otherwise check has removed the lost hold from the set
        next = Math.min(next, first.validUntil());
        break;
      }
    }
    nextCheckAt = Math.max(next, now + 1_000_000);
    return nextCheckAt - now;
  }

  /** Reschedules the deadline check if it would run after the given time. */
  void checkNoLaterThan(long when) {
    if (when < nextCheckAt && !earlyCheckScheduled && ended == null) {
      earlyCheckScheduled = true;
      deadlineTimer.cancel();
      timers.execute(this::onDeadlineTimer);
    }
  }

  // Keepalive.

  /** Schedules a renewal a third of the TTL after the last renewing command, or after a backoff if one failed. */
  void keepAlive(int failures) {
    AtomicBoolean done = new AtomicBoolean();
    Runnable due = () -> {
      if (done.getAndSet(true) || hasEnded()) {
        return;
      }
      if (untilRenewal(failures) > ttl / 10) {
        keepAlive(failures); // another command has renewed the session since this was scheduled
        return;
      }
      renew(failures);
    };
    renewal = due;
    renewalTimer = timers.schedule(untilRenewal(failures), due);
  }

  /** Returns the jittered delay until the next renewal (HF-11.1). */
  long untilRenewal(int failures) {
    RandomGenerator random = timers.random();
    if (failures > 0) {
      return Math.min(Backoff.after(random, failures), random.nextLong(ttl / 10));
    }
    lock();
    try {
      return renewedAt + renewalInterval() - clock.now();
    } finally {
      unlock();
    }
  }

  long renewalInterval() {
    double jitter = 0.9 + 0.2 * timers.random().nextDouble();
    return (long) (ttl / 3 * jitter);
  }

  CallKind renewalKind() {
    return CallKind.renewal(Math.max(100_000_000, ttl / 6));
  }

  void renew(int failures) {
    RenewSessionRequest request;
    lock();
    try {
      request = RenewSessionRequest.newBuilder().setSessionId(id).setAcked(batcher.acked())
          .setKnownDeadlineMs(deadlineMs).build();
    } finally {
      unlock();
    }
    rpc.attempt(renewalKind(), Method.RENEW_SESSION, request, (response, failure) -> {
      renewalFailure = failure;
      if (failure != null) {
        onCallFailure(failure);
        keepAlive(failures + 1);
        return;
      }
      lock();
      try {
        updateAnchor(response.sentAt(), response.elapsed(), response.message().getStamp(),
            response.message().getDeadlines());
        events.onResponse();
      } finally {
        unlock();
      }
      checkEpoch(response.message().getCluster());
      keepAlive(0);
    });
  }

  // Termination.

  /** Called under the lock when a hold is released or lost. */
  void onHoldEnded() {}

  /** Ends the session because its local deadline has passed. The caller must hold the lock. */
  void expire() {
    Failure last = renewalFailure;
    String cause = last == null ? "" : ": " + last.reason() + ": " + last.error().getMessage();
    lose(LostReason.EXPIRED, "the session was not renewed before its deadline" + cause, true);
  }

  /** Ends the session if a call's failure shows that it no longer exists on the server. */
  void onCallFailure(Failure failure) {
    lock();
    try {
      HoldfastException e = failure.error();
      switch (e.reason()) {
        case SESSION_EXPIRED -> endedByServer(e.ended().orElse(null), e.getMessage());
        case SESSION_NOT_FOUND -> lose(LostReason.FORKED, e.getMessage(), false);
        default -> { }
      }
    } finally {
      unlock();
    }
  }

  /** Ends the session if the cluster was restored since it was opened (HF-6.2). */
  public void checkEpoch(ClusterRef ref) {
    if (ref.getClusterId().isEmpty() || Integer.compareUnsigned(ref.getEpoch(), epoch) <= 0) {
      return;
    }
    lock();
    try {
      lose(LostReason.FORKED, "epoch " + Integer.toUnsignedString(ref.getEpoch()) + " began", false);
    } finally {
      unlock();
    }
  }

  /** Handles the server's report that the session has ended, for a reason that may be null. Requires the lock. */
  void endedByServer(EndReason reason, String detail) {
    if (reason != EndReason.MOVED) {
      lose(ProtoConv.toLostReason(Optional.ofNullable(reason)), detail, false);
    } else if (ended == null) {
      String moved = "the namespace is moving to another cluster";
      String message = "session " + id + " has ended: " + moved;
      end(Reason.SESSION_EXPIRED.exception(new Details().message(message).ended(reason)), LostReason.REVOKED, moved);
      Log.async(System.Logger.Level.INFO, message, null);
    }
  }

  /**
   * Marks the session and its holds as lost, and fails pending operations. With {@code notifyServer}, it also
   * abandons the session on the server, so that waiters need not wait for it to expire. The caller must hold the
   * lock.
   */
  void lose(LostReason reason, String detail, boolean notifyServer) {
    if (ended != null) {
      return;
    }
    end(Reason.SESSION_EXPIRED.exception(new Details()
        .message("session " + id + " is lost: " + reason + ": " + detail)), reason, detail);
    if (reason != LostReason.CLOSED) {
      Log.async(expiredIdle ? System.Logger.Level.INFO : System.Logger.Level.ERROR,
          "session " + id + " is lost: " + reason + ": " + detail, null);
    }
    if (notifyServer) {
      CompletableFuture<Void> abandoning = new CompletableFuture<>();
      abandonDone = abandoning;
      afterUnlock(() -> closeAtServer(true, Config.RELEASE_GRACE)
          .whenComplete((done, e) -> abandoning.complete(null))); // on failure the session simply expires
    }
  }

  /** Ends the session locally. The caller must hold the lock. */
  private void end(HoldfastException error, LostReason reason, String detail) {
    expiredIdle = reason == LostReason.EXPIRED && holds.values().stream().allMatch(Hold::isIdle);
    ended = error;
    List.copyOf(holds.values()).forEach(h -> h.lose(reason, detail));
    batcher.failAll(error);
    orphans.wake();
    deadlineTimer.cancel();
    renewalTimer.cancel();
    afterUnlock(events::stop);
  }

  /** Stops renewing the session without telling the server, so that its locks are held until it expires. */
  public void letExpire() {
    lock();
    try {
      if (ended == null) {
        end(Reason.CLOSED.exception("the client is closed"), LostReason.CLOSED, "the client was closed");
      }
    } finally {
      unlock();
    }
  }

  /** Closes the session, which releases all of its locks. */
  public CompletableFuture<Void> close(long timeout) {
    lock();
    try {
      if (ended != null) {
        return abandonDone == null ? CompletableFuture.completedFuture(null) : abandonDone;
      }
      end(Reason.CLOSED.exception("the client is closed"), LostReason.CLOSED,
          "the client was closed");
    } finally {
      unlock();
    }
    return closeAtServer(false, timeout);
  }

  CompletableFuture<Void> closeAtServer(boolean abandon, long timeout) {
    CloseSessionRequest request =
        CloseSessionRequest.newBuilder().setSessionId(id).setAbandon(abandon).build();
    CompletableFuture<Void> closed = new CompletableFuture<>();
    RetryingCall.start(rpc, timers, CallKind.CLOSE, Method.CLOSE_SESSION, request,
        "close session " + id, timeout).outcome().whenComplete((response, e) -> {
          boolean alreadyEnded = e instanceof HoldfastException h
              && (h.reason() == Reason.SESSION_EXPIRED || h.reason() == Reason.SESSION_NOT_FOUND);
          if (e == null || alreadyEnded) {
            closed.complete(null);
          } else {
            closed.completeExceptionally(e);
          }
        });
    return closed;
  }
}
