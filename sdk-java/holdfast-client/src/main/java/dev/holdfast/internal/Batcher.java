package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.LockProto.ExecuteRequest;
import dev.holdfast.internal.gen.LockProto.ExecuteResponse;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Batches a session's operations into {@code Execute} calls, assigns request IDs and retries (HF-11.6).
 *
 * <p>For example, an idle session sends acquire 1 immediately. Acquires 2 to 6 arrive while it is in flight, and go
 * out together when it returns. They would go earlier, as a second concurrent batch, if 32 operations were queued
 * or the first batch took twice the usual round trip. A retry keeps its request ID so that the server can
 * deduplicate it.
 *
 * <p>All state is guarded by the session lock.
 */
final class Batcher {
  static final int WINDOW = 512; // bounds the distance from the oldest ID without a response (HF-7.2)
  private static final int IN_FLIGHT_MOST = 2; // batches per session
  private static final int BESIDE_LEAST = 32; // operations
  private static final long LATE_AT_LEAST = 1_000_000;
  private static final int BATCH_MOST = 1024;
  private static final int BATCH_BYTES_MOST = 200 << 10; // below the server's 256 KiB limit

  private final Session s;
  private List<Op> again = new ArrayList<>(); // retries and cancels, which are sent first
  private List<Op> fresh = new ArrayList<>(); // operations without a request ID
  private int inFlight;
  private boolean gathering; // counted in inFlight, but the batch is not yet built
  private boolean paused;
  private int failures;
  private long lastId;
  private long sentAt; // when the last batch was sent
  private boolean hurrying;
  /** Operations without any response, in request ID order. QUEUED counts as a response. */
  private final Map<Long, Op> unanswered = new LinkedHashMap<>();
  /** Operations without a final outcome, in request ID order. */
  final Map<Long, Op> unfinished = new LinkedHashMap<>();
  /** Acquires and waits that failed with STALE_REQUEST, by request ID. An event may still report a grant to release. */
  final Map<Long, Op> forgotten = new HashMap<>();

  Batcher(Session session) {
    s = session;
  }

  /** Queues an operation. {@code op.done} completes when it has an outcome. */
  void submit(Op op) {
    s.lock();
    try {
      if (s.ended != null) {
        throw s.ended;
      }
      enqueue(op);
      pump();
    } finally {
      s.unlock();
    }
  }

  void enqueue(Op op) {
    if (op.pending || op.settled) {
      return;
    }
    op.pending = true;
    (op.id == 0 && op.kind != Op.Kind.CANCEL ? fresh : again).add(op);
  }

  /** Schedules a batch if operations are queued and the limits allow it. Call this after any change to either. */
  void pump() {
    int waiting = again.size() + fresh.size();
    if (waiting == 0 || inFlight == IN_FLIGHT_MOST || gathering || paused || s.ended != null
        || again.isEmpty() && !mayNumber()) {
      return;
    }
    if (inFlight > 0 && waiting < BESIDE_LEAST && untilLate() > 0) {
      hurry();
      return;
    }
    inFlight++;
    gathering = true;
    // Deferring to the timer thread lets concurrent callers join the batch.
    s.timers.soon(this::send);
  }

  /** Sets a timer that sends a small second batch if the first becomes overdue. */
  private void hurry() {
    if (hurrying) {
      return;
    }
    hurrying = true;
    s.timers.after(untilLate(), () -> {
      s.lock();
      try {
        hurrying = false;
        pump();
      } finally {
        s.unlock();
      }
    });
  }

  /** Returns the nanoseconds until the latest batch has been in flight for twice the smoothed round trip. */
  private long untilLate() {
    return sentAt + Math.max(LATE_AT_LEAST, 2 * s.trip) - s.clock.now();
  }

  /** Builds and sends one batch. Runs on the timer thread. */
  private void send() {
    Thread.yield(); // lets callers woken by the previous batch submit their next operations
    List<Op> ops;
    ExecuteRequest.Builder request;
    s.lock();
    try {
      gathering = false;
      ops = paused || s.ended != null ? List.of() : take();
      if (ops.isEmpty()) {
        inFlight--;
        pump();
        return;
      }
      request = ExecuteRequest.newBuilder().setSessionId(s.id).setAcked(acked());
      sentAt = s.clock.now();
      pump();
    } finally {
      s.unlock();
    }
    boolean urgent = false;
    for (Op op : ops) {
      request.addOperations(op.message());
      urgent = urgent || op.urgent();
    }
    s.calls.once(urgent ? CallKind.URGENT_BATCH : CallKind.BATCH, Method.EXECUTE, request.build(),
        (answer, failure) -> sent(ops, answer, failure));
  }

  /** Dequeues the next batch and assigns request IDs to new operations. */
  private List<Op> take() {
    Batch batch = new Batch();
    again = batch.fill(again);
    fresh = batch.fill(fresh);
    return batch.ops;
  }

  private final class Batch {
    final List<Op> ops = new ArrayList<>();
    private int bytes;
    private boolean full;

    /** Adds operations from the head of a queue until one does not fit, and returns the remainder. */
    List<Op> fill(List<Op> queue) {
      int taken = 0;
      for (Op op : queue) {
        if (!op.settled && !add(op)) {
          break;
        }
        op.pending = false;
        taken++;
      }
      return taken == queue.size()
          ? new ArrayList<>() : new ArrayList<>(queue.subList(taken, queue.size()));
    }

    private boolean add(Op op) {
      int size = op.sizeMost();
      boolean tooMuch = !ops.isEmpty() && (op.solo || bytes + size > BATCH_BYTES_MOST);
      boolean unnumbered = op.id == 0 && op.kind != Op.Kind.CANCEL;
      if (full || ops.size() == BATCH_MOST || tooMuch || unnumbered && !mayNumber()) {
        return false;
      }
      if (unnumbered) {
        op.id = ++lastId;
        unanswered.put(op.id, op);
        unfinished.put(op.id, op);
      }
      ops.add(op);
      bytes += size;
      full = op.solo;
      return true;
    }
  }

  private boolean mayNumber() {
    return unanswered.isEmpty() || lastId + 1 < unanswered.keySet().iterator().next() + WINDOW;
  }

  /** Returns the highest ID up to which every request has a final outcome. */
  long acked() {
    return unfinished.isEmpty() ? lastId : unfinished.keySet().iterator().next() - 1;
  }

  /** Reports whether no batch is in flight. */
  boolean isIdle() {
    return inFlight == 0;
  }

  long lastId() {
    return lastId;
  }

  /** Handles the end of an Execute call. A rejected batch is resent one operation at a time to isolate the cause. */
  private void sent(List<Op> ops, Calls.Answer<ExecuteResponse> answer, Failure failure) {
    Failure why = failure;
    if (why == null && answer.message().getResultsCount() != ops.size()) {
      why = Failure.last(Reason.INTERNAL.exception(ops.size() + " operations were answered with "
          + answer.message().getResultsCount() + " results"));
    }
    if (why != null) {
      s.refused(why);
    } else {
      s.sameHistory(answer.message().getCluster());
    }
    s.lock();
    try {
      inFlight--;
      if (s.ended != null) {
        return; // ending the session has already failed every operation
      }
      if (why == null) {
        settle(ops, answer);
        s.events.followAnswer();
      } else if (why.retryable()) {
        tryAgain(ops, why);
      } else if (ops.size() > 1) {
        ops.forEach(op -> op.solo = true);
        requeue(ops);
      } else if (ops.get(0).mustBeDone()) {
        later(ops.get(0), why);
      } else {
        rejected(ops.get(0), withoutPath(why.error()));
      }
      if (inFlight == 0) {
        s.outcomes.forgetEarly();
      }
      pump();
    } finally {
      s.unlock();
    }
  }

  private void settle(List<Op> ops, Calls.Answer<ExecuteResponse> answer) {
    List<OperationResult> results = answer.message().getResultsList();
    Stamp earliest = null;
    for (OperationResult r : results) {
      Stamp stamp = stampOf(r);
      if (stamp != null && (earliest == null || stamp.getTimeMs() < earliest.getTimeMs())) {
        earliest = stamp;
      }
    }
    s.anchor(answer.sent(), answer.took(), earliest, answer.message().getDeadlines());
    failures = 0;
    for (int i = 0; i < ops.size() && s.ended == null; i++) {
      settle(ops.get(i), results.get(i));
    }
  }

  private void settle(Op op, OperationResult result) {
    if (!result.hasError()) {
      answered(op);
      op.failure = null;
      if (!op.settled) { // an event may have delivered the outcome first
        s.outcomes.answer(op, result);
      }
      return;
    }
    Failure failure = Convert.failureIn(result.getError());
    if (failure.retryable()) {
      tryAgain(List.of(op), failure);
    } else if (failure.reason() == Reason.SESSION_EXPIRED) {
      s.lose(Convert.lostIn(failure.error().ended()), failure.error().getMessage(), false);
    } else if (failure.reason() != Reason.STALE_REQUEST || !s.events.leaveToEvents(op)) {
      finish(op, withoutPath(failure.error()));
    }
  }

  /** Returns the result's stamp, or null if it has none, as with errors. */
  private static Stamp stampOf(OperationResult r) {
    return switch (r.getResultCase()) {
      case ACQUIRE -> r.getAcquire().hasStamp() ? r.getAcquire().getStamp() : null;
      case RELEASE -> r.getRelease().hasStamp() ? r.getRelease().getStamp() : null;
      case CONVERT -> r.getConvert().hasStamp() ? r.getConvert().getStamp() : null;
      case RENEW -> r.getRenew().hasStamp() ? r.getRenew().getStamp() : null;
      case CANCEL -> r.getCancel().hasStamp() ? r.getCancel().getStamp() : null;
      default -> null;
    };
  }

  /** Requeues operations at the front and suspends all sending for a backoff. */
  private void tryAgain(List<Op> ops, Failure why) {
    ops.forEach(op -> op.failure = why.error());
    requeue(ops);
    if (paused) {
      return;
    }
    failures++;
    paused = true;
    s.timers.after(Backoff.after(failures, why), () -> {
      s.lock();
      try {
        paused = false;
        pump();
      } finally {
        s.unlock();
      }
    });
  }

  /**
   * Retries a mandatory operation after a normally permanent error, without delaying other operations. A proxy may
   * reject calls temporarily, and dropping a release would leak the lock.
   */
  private void later(Op op, Failure why) {
    op.failure = why.error();
    op.refusals++;
    s.timers.after(Backoff.after(op.refusals, why), () -> {
      s.lock();
      try {
        enqueue(op);
        pump();
      } finally {
        s.unlock();
      }
    });
  }

  /**
   * Fails an operation whose whole call was rejected. If it is queued on the server, or an earlier attempt may have
   * executed, it is also cancelled in the background.
   */
  private void rejected(Op op, HoldfastException error) {
    if (op.failure == null && !op.waiting || op.kind == Op.Kind.RENEW) {
      finish(op, error);
    } else if (!op.abandoned) {
      op.error = error;
      op.told = true;
      s.afterwards(() -> op.done.complete(null));
      abandon(op, error);
    }
  }

  private void requeue(List<Op> ops) {
    List<Op> queue = new ArrayList<>();
    for (Op op : ops) {
      if (!op.settled && !op.pending) {
        op.pending = true;
        queue.add(op);
      }
    }
    queue.addAll(again);
    again = queue;
  }

  /** Records a response, which may advance the request ID window. */
  void answered(Op op) {
    unanswered.remove(op.id);
  }

  /** Returns the operations without a final outcome, including unsent ones. */
  Stream<Op> underWay() {
    return Stream.concat(unfinished.values().stream(), fresh.stream());
  }

  /** Completes an operation. The error is null on success. */
  void finish(Op op, HoldfastException error) {
    if (op.settled) {
      return;
    }
    op.settled = true;
    if (!op.told) {
      op.error = error;
    }
    answered(op);
    unfinished.remove(op.id);
    if (error != null && error.reason() == Reason.STALE_REQUEST && (op.waiting || op.kind == Op.Kind.ACQUIRE)) {
      forgotten.put(op.id, op);
      s.strays.seek();
    }
    boolean notHolder = error != null && error.reason() == Reason.NOT_HOLDER;
    if (op.kind == Op.Kind.RENEW && notHolder) {
      op.hold.hasEnded(error.ended());
    }
    if (op.kind == Op.Kind.CANCEL && error != null) {
      finish(op.target, error); // the target's outcome can no longer be queried
    }
    if (op.kind == Op.Kind.CONVERT) {
      s.lowerings.end(op);
      if (!op.handsOver) {
        op.hold.nextConversion();
      }
    }
    s.afterwards(() -> op.done.complete(null));
  }

  /** Fails every queued and unfinished operation. */
  void failAll(HoldfastException error) {
    List<Op> all = new ArrayList<>(again);
    all.addAll(fresh);
    all.addAll(unfinished.values());
    again = new ArrayList<>();
    fresh = new ArrayList<>();
    all.forEach(op -> finish(op, error));
  }

  /** Cancels an operation whose caller has stopped waiting. */
  void abandon(Op op, HoldfastException why) {
    if (op.abandoned) {
      return;
    }
    op.abandoned = true;
    if (op.id == 0) { // never sent
      finish(op, why);
    } else if (op.kind == Op.Kind.ACQUIRE || op.kind == Op.Kind.CONVERT) {
      if (op.kind == Op.Kind.CONVERT && op.lowers()) {
        s.lowerings.begin(op); // the downgrade may already have taken effect
      }
      enqueue(Op.cancel(op));
      pump();
    }
  }

  /**
   * Strips a prefix such as {@code operations[0].acquire.} from an error's field path, since callers never see
   * batches.
   */
  static HoldfastException withoutPath(HoldfastException e) {
    String field = e.field();
    int end = field.indexOf("].");
    if (!field.startsWith("operations[") || end < 0) {
      return e;
    }
    String rest = field.substring(end + 2);
    int dot = rest.indexOf('.');
    String clean = dot < 0 ? rest : rest.substring(dot + 1);
    String message = e.details().message().replace(field, clean);
    return e.reason().exception(e.details().message(message).field(clean, e.limit()));
  }
}
