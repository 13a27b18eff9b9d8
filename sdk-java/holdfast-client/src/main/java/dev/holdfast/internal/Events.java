package dev.holdfast.internal;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.SessionProto.EventsRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import java.util.ArrayDeque;
import java.util.Deque;

/**
 * The events of a session, one stream after the other, each from where the last one broke off, and how what was
 * missed between them is found out. While none can begin, what waits is asked for again after each attempt. Guarded by
 * the session's lock.
 */
final class Events {
  private static final int STALE_MOST = 10; // then no stream may ever begin again

  private final Session s;
  private boolean begun; // a stream was begun, and what happened after `from` will be told
  private long from; // index from which the present chain of cursors goes on
  private String cursor = "";
  private final Deque<Hold> doubted = new ArrayDeque<>(0); // somebody looks at them unless there are none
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

  /** Whether the outcome of what was queued at an index may never be told. */
  boolean mayHaveMissed(long index) {
    return begun && index <= from;
  }

  /** Whether an event is sure to tell the outcome of a request, should the service forget it. */
  boolean willTell(Op op) {
    return op.waiting && !cursor.isEmpty() && op.queuedAt > from && op.stale < STALE_MOST;
  }

  /** Counts an answer that a request is forgotten, and says whether its outcome is still left to the events. */
  boolean leaveToEvents(Op op) {
    op.stale++;
    return willTell(op);
  }

  /**
   * After an answer, takes the events there if something waits. Thousands of sessions that have no need of it would
   * only add their connections to the work of a new leader.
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

  /** Reads one stream until it breaks. */
  private final class Reader implements Calls.Reader<EventsResponse> {
    private boolean anew;
    private boolean silent = true; // it has brought nothing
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
        if (silent) { // there may be a proxy that lets only short answers through
          repeatWaits(Long.MAX_VALUE);
          countForgotten();
        }
        listen(count);
      }));
    }
  }

  /** Repeats the requests that were queued up to an index, which tells their outcome. */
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

  /** What was forgotten when it was cancelled is not repeated, since the answer is known. It counts all the same. */
  private void countForgotten() {
    s.lock();
    try {
      s.batcher.forgotten.values().forEach(op -> op.stale++);
    } finally {
      s.unlock();
    }
  }

  /** Does what an event says. */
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

  /**
   * Events begin anew at an index: whatever happened up to there was not told. Requests that wait are repeated,
   * which tells their outcome; grants are looked at with a renewal, which an ended one refuses. A lease is for its
   * holder alone to renew, so grants that have one are looked at with a read.
   */
  private void beginAnew(long index) {
    begun = true;
    from = index;
    repeatWaits(index);
    s.holds.values().forEach(this::doubt);
  }

  /** Has somebody look at a hold if it may have ended before the place where the events begin. */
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

  /** Renews a grant to hear whether it is still held. */
  private void askAfter(Hold h) {
    Op op = Op.renew(h);
    op.own = true;
    s.batcher.enqueue(op);
    s.batcher.pump();
  }

  /**
   * Looks, one by one, whether the grants with a lease whose end may not have been told are still held. One that
   * is not is renewed: that cannot succeed any more, and tells why it ended.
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

  /** A look at one grant. */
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
          next = failures + 1; // no answer; or the name may have been dropped, and not the grant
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

    /** Where more hold the name than are shown it may be held, and its deadline decides. */
    private boolean showsHeld(GetLockResponse answer) {
      return answer.getLock().getHoldersList().stream()
          .anyMatch(holder -> holder.getGrant().getId() == h.id)
          || answer.getLock().getHoldersTotal() > answer.getLock().getHoldersCount();
    }
  }
}
