package dev.holdfast.internal;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.SessionProto.EventsRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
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
  private static final int STALE_MOST = 10; // after this many, stop expecting the stream to recover

  private final Session s;
  private boolean begun; // a stream has delivered a message, so startIndex is valid
  private long from; // every event after this log index will be delivered
  private String cursor = "";
  private final Deque<Hold> doubted = new ArrayDeque<>(0); // verifyLeases is active while non-empty
  private volatile Cancellable step = Cancellable.NOTHING;

  Events(Session session) {
    s = session;
  }

  void begin() {
    listen(0);
  }

  void end() {
    step.cancel();
  }

  /** Reports whether the stream may have skipped the outcome of a request that was queued at the given index. */
  boolean mayHaveMissed(long index) {
    return begun && index <= from;
  }

  /** Reports whether the stream will deliver a request's outcome even if the server evicts its deduplication entry. */
  boolean willTell(Op op) {
    return op.waiting && !cursor.isEmpty() && op.queuedAt > from && op.stale < STALE_MOST;
  }

  /** Counts a STALE_REQUEST response, and reports whether the request can keep waiting for an event. */
  boolean leaveToEvents(Op op) {
    op.stale++;
    return willTell(op);
  }

  /**
   * Moves the stream to the node that just responded, but only if requests are waiting. Thousands of idle sessions
   * reconnecting would add needless load to a new leader.
   */
  void followAnswer() {
    if (hasWaiters()) {
      s.afterwards(s.calls::drawEvents);
    }
  }

  private boolean hasWaiters() {
    return s.batcher.unfinished.values().stream().anyMatch(op -> op.waiting);
  }

  private void listen(int failures) {
    EventsRequest request;
    s.lock();
    try {
      if (s.ended != null) {
        return;
      }
      request = EventsRequest.newBuilder().setSessionId(s.id).setCursor(cursor).build();
    } finally {
      s.unlock();
    }
    follow(s.calls.stream(Method.EVENTS, request, new Reader(request.getCursor().isEmpty(), failures)));
  }

  private void follow(Cancellable begun) {
    step = begun;
    if (s.isOver()) {
      begun.cancel();
    }
  }

  /** Handles one stream until it ends. */
  private final class Reader implements Calls.Reader<EventsResponse> {
    private boolean anew;
    private boolean silent = true; // no message received yet
    private int failures;

    Reader(boolean anew, int failures) {
      this.anew = anew;
      this.failures = failures;
    }

    @Override
    public boolean awaited() {
      s.lock();
      try {
        return hasWaiters();
      } finally {
        s.unlock();
      }
    }

    @Override
    public void message(EventsResponse e, Runnable more) {
      silent = false;
      failures = 0;
      s.sameHistory(e.getCluster());
      take(e, anew);
      anew = false;
      more.run();
    }

    @Override
    public void end(Failure failure) {
      if (failure != null && failure.reason() == Reason.COMPACTED) {
        s.lock();
        cursor = "";
        s.unlock();
      }
      if (failure != null) {
        s.refused(failure);
      }
      if (s.isOver()) {
        return;
      }
      int count = failures + 1;
      follow(s.timers.after(Backoff.after(count, failure), () -> {
        if (silent) { // a proxy may block streams but pass unary calls
          repeatWaits(Long.MAX_VALUE);
          countForgotten();
        }
        listen(count);
      }));
    }
  }

  /** Resends the requests that were queued at or before an index, to learn their outcomes. */
  private void repeatWaits(long index) {
    s.lock();
    try {
      for (Op op : s.batcher.unfinished.values()) {
        if (op.waiting && op.queuedAt <= index) {
          s.batcher.enqueue(op);
        }
      }
      s.batcher.pump();
    } finally {
      s.unlock();
    }
  }

  /**
   * Counts a failed stream against each stale request. They are not resent, since the response would be
   * STALE_REQUEST.
   */
  private void countForgotten() {
    s.lock();
    try {
      s.batcher.forgotten.values().forEach(op -> op.stale++);
    } finally {
      s.unlock();
    }
  }

  /** Applies an event. {@code restarted} marks the first message of a stream that was opened without a cursor. */
  void take(EventsResponse e, boolean anew) {
    s.lock();
    try {
      if (s.ended != null) {
        return;
      }
      if (!e.getCursor().isEmpty()) {
        cursor = e.getCursor();
      }
      if (anew) {
        beginAnew(e.getStamp().getIndex());
      }
      switch (e.getKind()) {
        case SESSION_EVENT_KIND_STATE -> s.raise(e.getDeadlines());
        case SESSION_EVENT_KIND_OUTCOME -> s.outcomes.event(e);
        case SESSION_EVENT_KIND_LOST -> s.outcomes.loss(e);
        case SESSION_EVENT_KIND_ENDED ->
            s.lose(Convert.lostIn(e.getEnded()), e.getDetail(), false);
        default -> { }
      }
      if (s.batcher.isIdle()) {
        s.outcomes.forgetEarly();
      }
    } finally {
      s.unlock();
    }
  }

  /** Recovers from a gap in the stream that ends at the given index, by resending waits and verifying holds. */
  private void beginAnew(long index) {
    begun = true;
    from = index;
    repeatWaits(index);
    s.holds.values().forEach(this::doubt);
  }

  /**
   * Verifies a hold that may have ended before the stream started. A renewal does this, because it fails for an
   * ended grant. Only the holder may extend a lease, so leased grants are verified with a read instead.
   */
  void doubt(Hold h) {
    if (!begun || h.grantedAt >= from) {
      return;
    }
    if (h.leaseMs == 0) {
      askAfter(h);
      return;
    }
    if (doubted.isEmpty()) {
      s.timers.soon(() -> lookAtLeases(0));
    }
    if (h.untold == 0) {
      doubted.push(h);
    }
    h.untold = from;
  }

  private void askAfter(Hold h) {
    Op op = Op.renew(h);
    op.own = true;
    s.batcher.enqueue(op);
    s.batcher.pump();
  }

  /**
   * Reads the locks of unverified leases, one at a time. A grant that is missing is then renewed: the renewal
   * cannot succeed, and its error reports why the grant ended.
   */
  private void lookAtLeases(int failures) {
    Hold h;
    String name;
    long index;
    s.lock();
    try {
      while (!doubted.isEmpty() && doubted.peek().untold == 0) {
        doubted.pop();
      }
      h = doubted.peek();
      if (h == null) {
        return;
      }
      name = h.claims.get(0).name();
      index = h.untold;
    } finally {
      s.unlock();
    }
    readLock(name, new Look(h, name, index, failures));
  }

  /** Makes one attempt to read a lock. */
  void readLock(String name, Calls.Then<GetLockResponse> then) {
    GetLockRequest request = GetLockRequest.newBuilder()
        .setName(name).setNamespace(s.setup.namespace()).build();
    s.calls.once(CallKind.READ, Method.GET_LOCK, request, then);
  }

  /** Handles the read that verifies one leased grant. */
  private final class Look implements Calls.Then<GetLockResponse> {
    private final Hold h;
    private final String name;
    private final long index;
    private final int failures;

    Look(Hold h, String name, long index, int failures) {
      this.h = h;
      this.name = name;
      this.index = index;
      this.failures = failures;
    }

    @Override
    public void accept(Calls.Answer<GetLockResponse> answer, Failure failure) {
      boolean held = failure == null && showsHeld(answer.message());
      int next = 0;
      s.lock();
      try {
        boolean unsure = failure == null && !held && (h.converting || h.mode(name) == null);
        if (failure != null || unsure) {
          next = failures + 1; // the read failed, or only this claim may have been dropped
        } else {
          if (h.untold == index) {
            h.untold = 0;
          }
          if (!held) {
            askAfter(h);
          }
        }
      } finally {
        s.unlock();
      }
      int count = next;
      s.timers.after(count == 0 ? 0 : Backoff.after(count, failure), () -> lookAtLeases(count));
    }

    /** A truncated holder list is inconclusive. The grant then counts as held until its deadline. */
    private boolean showsHeld(GetLockResponse answer) {
      return answer.getLock().getHoldersList().stream()
          .anyMatch(holder -> holder.getGrant().getId() == h.id)
          || answer.getLock().getHoldersTotal() > answer.getLock().getHoldersCount();
    }
  }
}
