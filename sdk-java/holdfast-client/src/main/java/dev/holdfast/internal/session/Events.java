package dev.holdfast.internal.session;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.SessionProto.EventsRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.CallKind;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RpcClient;
import java.util.ArrayDeque;
import java.util.Deque;

/**
 * Reads the session's event stream, resumes it after failures, and recovers events that were missed (HF-11.6).
 *
 * <p>For example, an acquire is queued at log index 20 and granted at 25 while the stream is down. If the cursor is
 * still valid, the next stream delivers the grant. If it was compacted and the stream restarts at 30, the acquire
 * is resent with its original request ID, and the server returns the recorded outcome. Grants from before 30 are
 * verified too, because their loss may have been missed. While no stream can be opened, waits are polled by
 * resending them.
 *
 * <p>All state is guarded by the session lock.
 */
final class Events {
  private static final int MAX_STALE_RESPONSES = 10; // after this many, stop expecting the stream to recover
  private static final int MAX_IDLE_DIALS = 2; // unanswered attempts, after which an idle session stops dialing
  private static final long MAX_IDLE_PAUSE = 15_000_000_000L; // nanoseconds; a long TTL must not delay news of a loss

  private final Session session;
  private boolean started; // a stream has delivered a message, so startIndex is valid
  private long startIndex; // every event after this log index will be delivered
  private String cursor = "";
  private int unanswered; // consecutive attempts that ended without a message or an error from a node
  private boolean responded; // a batch or renewal has been answered since the latest attempt started
  private Runnable suspended; // the attempt that waits for such a response, or null
  private final Deque<Hold> unverified = new ArrayDeque<>(0); // verifyLeases is active while non-empty
  private volatile Cancellable currentStep = Cancellable.NOOP;

  Events(Session session) {
    this.session = session;
  }

  void start() {
    openStream(0);
  }

  void stop() {
    currentStep.cancel();
  }

  /** Reports whether the stream may have skipped the outcome of a request that was queued at the given index. */
  boolean mayHaveMissed(long index) {
    return started && index <= startIndex;
  }

  /** Reports whether the stream will deliver a request's outcome even if the server evicts its deduplication entry. */
  boolean willDeliver(Op op) {
    return op.waiting && !cursor.isEmpty() && op.queuedAt > startIndex && op.staleCount < MAX_STALE_RESPONSES;
  }

  /** Counts a STALE_REQUEST response, and reports whether the request can keep waiting for an event. */
  boolean deferToStream(Op op) {
    op.staleCount++;
    return willDeliver(op);
  }

  /**
   * Handles the response to a batch or renewal. It resumes a suspended stream, and moves an open one to the node that
   * responded, but only if requests are waiting. Thousands of idle sessions reconnecting would add needless load to a
   * new leader.
   */
  void onResponse() {
    resume();
    if (hasWaiters()) {
      session.afterUnlock(session.rpc::relocateEventStream);
    }
  }

  private void resume() {
    responded = true;
    if (suspended != null) {
      currentStep.cancel(); // the timer of the pause
      session.timers.execute(suspended);
      suspended = null;
    }
  }

  private void onPauseEnded() {
    session.lock();
    try {
      resume();
    } finally {
      session.unlock();
    }
  }

  private boolean hasWaiters() {
    return session.batcher.unfinished.values().stream().anyMatch(op -> op.waiting);
  }

  /**
   * Opens a stream. An idle session that cannot reach a node waits for its next response first, so that clients
   * reconnect in the order of their deadlines instead of all at once (HF-11.7). A request is only ever queued by a
   * response, so a waiter always has a stream.
   */
  private void openStream(int failures) {
    EventsRequest request;
    session.lock();
    try {
      if (session.ended != null) {
        return;
      }
      if (unanswered >= MAX_IDLE_DIALS && !responded && !hasWaiters()
          && session.batcher.staleOps.values().stream().noneMatch(this::willDeliver)) {
        suspended = () -> openStream(failures);
        setCurrentStep(session.timers.schedule(MAX_IDLE_PAUSE, this::onPauseEnded));
        return;
      }
      responded = false;
      request = EventsRequest.newBuilder().setSessionId(session.id).setCursor(cursor).build();
    } finally {
      session.unlock();
    }
    setCurrentStep(session.rpc.stream(Method.EVENTS, request, new Listener(request.getCursor().isEmpty(), failures)));
  }

  private void setCurrentStep(Cancellable step) {
    currentStep = step;
    if (session.hasEnded()) {
      step.cancel();
    }
  }

  /** Handles one stream until it ends. */
  private final class Listener implements RpcClient.StreamListener<EventsResponse> {
    private boolean restarted;
    private boolean silent = true; // no message received yet
    private int failures;

    Listener(boolean restarted, int failures) {
      this.restarted = restarted;
      this.failures = failures;
    }

    @Override
    public boolean isAwaited() {
      session.lock();
      try {
        return hasWaiters();
      } finally {
        session.unlock();
      }
    }

    @Override
    public void onMessage(EventsResponse e, Runnable requestNext) {
      silent = false;
      failures = 0;
      session.checkEpoch(e.getCluster());
      apply(e, restarted);
      restarted = false;
      requestNext.run();
    }

    @Override
    public void onEnd(Failure failure) {
      boolean answered = !silent || failure == null || !failure.networkError() && failure.error().getCause() == null;
      session.lock();
      try {
        unanswered = answered ? 0 : unanswered + 1;
        if (failure != null && failure.reason() == Reason.COMPACTED) {
          cursor = "";
        }
      } finally {
        session.unlock();
      }
      if (failure != null) {
        session.onCallFailure(failure);
      }
      if (session.hasEnded()) {
        return;
      }
      int count = failures + 1;
      setCurrentStep(session.timers.schedule(Backoff.after(session.timers.random(), count, failure), () -> {
        if (silent) { // a proxy may block streams but pass unary calls
          resendWaits(Long.MAX_VALUE);
          ageStaleOps();
        }
        openStream(count);
      }));
    }
  }

  /** Resends the requests that were queued at or before an index, to learn their outcomes. */
  private void resendWaits(long index) {
    session.lock();
    try {
      for (Op op : session.batcher.unfinished.values()) {
        if (op.waiting && op.queuedAt <= index) {
          session.batcher.enqueue(op);
        }
      }
      session.batcher.maybeSend();
    } finally {
      session.unlock();
    }
  }

  /**
   * Counts a failed stream against each stale request. They are not resent, since the response would be
   * STALE_REQUEST.
   */
  private void ageStaleOps() {
    session.lock();
    try {
      session.batcher.staleOps.values().forEach(op -> op.staleCount++);
    } finally {
      session.unlock();
    }
  }

  /** Applies an event. {@code restarted} marks the first message of a stream that was opened without a cursor. */
  void apply(EventsResponse e, boolean restarted) {
    session.lock();
    try {
      if (session.ended != null) {
        return;
      }
      if (!e.getCursor().isEmpty()) {
        cursor = e.getCursor();
      }
      if (restarted) {
        resync(e.getStamp().getIndex());
      }
      switch (e.getKind()) {
        case SESSION_EVENT_KIND_STATE -> session.extendDeadline(e.getDeadlines());
        case SESSION_EVENT_KIND_OUTCOME -> session.outcomes.onOutcomeEvent(e);
        case SESSION_EVENT_KIND_LOST -> session.outcomes.onLossEvent(e);
        case SESSION_EVENT_KIND_RELEASE_REQUESTED -> session.outcomes.onReleaseRequestedEvent(e);
        case SESSION_EVENT_KIND_ENDED ->
            session.endedByServer(ProtoConv.toEndReason(e.getEnded()), e.getDetail());
        default -> { }
      }
      if (session.batcher.isIdle()) {
        session.outcomes.clearEarlyEvents();
      }
    } finally {
      session.unlock();
    }
  }

  /** Recovers from a gap in the stream that ends at the given index, by resending waits and verifying holds. */
  private void resync(long index) {
    started = true;
    startIndex = index;
    resendWaits(index);
    session.holds.values().forEach(this::verifyIfMissed);
  }

  /**
   * Verifies a hold that may have ended before the stream started. A renewal does this, because it fails for an
   * ended grant. Only the holder may extend a lease, so leased grants are verified with a read instead.
   */
  void verifyIfMissed(Hold hold) {
    if (!started || hold.grantedAt >= startIndex) {
      return;
    }
    if (hold.cached && !hold.confirmed) {
      return; // a renewal would clear its mark, and it is released or confirmed within about 1 s (HF-32.10)
    }
    if (hold.leaseMs == 0) {
      verifyByRenewal(hold);
      return;
    }
    if (unverified.isEmpty()) {
      session.timers.execute(() -> verifyLeases(0));
    }
    if (hold.unverifiedThrough == 0) {
      unverified.push(hold);
    }
    hold.unverifiedThrough = startIndex;
  }

  void verifyByRenewal(Hold hold) {
    Op op = Op.renew(hold);
    op.internal = true;
    session.batcher.enqueue(op);
    session.batcher.maybeSend();
  }

  /**
   * Reads the locks of unverified leases, one at a time. A grant that is missing is then renewed: the renewal
   * cannot succeed, and its error reports why the grant ended.
   */
  private void verifyLeases(int failures) {
    Hold hold;
    String name;
    long index;
    session.lock();
    try {
      while (!unverified.isEmpty() && unverified.peek().unverifiedThrough == 0) {
        unverified.pop();
      }
      hold = unverified.peek();
      if (hold == null) {
        return;
      }
      name = hold.claims.get(0).name();
      index = hold.unverifiedThrough;
    } finally {
      session.unlock();
    }
    readLock(name, new LeaseCheck(hold, name, index, failures));
  }

  /** Makes one attempt to read a lock. */
  void readLock(String name, RpcClient.Callback<GetLockResponse> callback) {
    GetLockRequest request = GetLockRequest.newBuilder()
        .setName(name).setNamespace(session.setup.namespace()).build();
    session.rpc.attempt(CallKind.READ, Method.GET_LOCK, request, callback);
  }

  /** Handles the read that verifies one leased grant. */
  private final class LeaseCheck implements RpcClient.Callback<GetLockResponse> {
    private final Hold hold;
    private final String name;
    private final long index;
    private final int failures;

    LeaseCheck(Hold hold, String name, long index, int failures) {
      this.hold = hold;
      this.name = name;
      this.index = index;
      this.failures = failures;
    }

    @Override
    public void accept(RpcClient.Response<GetLockResponse> response, Failure failure) {
      boolean held = failure == null && showsHeld(response.message());
      int next = 0;
      session.lock();
      try {
        boolean inconclusive = failure == null && !held && (hold.converting || hold.mode(name) == null);
        if (failure != null || inconclusive) {
          next = failures + 1; // the read failed, or only this claim may have been dropped
        } else {
          if (hold.unverifiedThrough == index) {
            hold.unverifiedThrough = 0;
          }
          if (!held) {
            verifyByRenewal(hold);
          }
        }
      } finally {
        session.unlock();
      }
      int count = next;
      session.timers.schedule(count == 0 ? 0 : Backoff.after(session.timers.random(), count, failure),
          () -> verifyLeases(count));
    }

    /** A truncated holder list is inconclusive. The grant then counts as held until its deadline. */
    private boolean showsHeld(GetLockResponse response) {
      return response.getLock().getHoldersList().stream()
          .anyMatch(holder -> holder.getGrant().getId() == hold.id)
          || response.getLock().getHoldersTotal() > response.getLock().getHoldersCount();
    }
  }
}
