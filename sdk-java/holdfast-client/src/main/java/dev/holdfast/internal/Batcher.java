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
 * Operations on their way to the server, many in one {@code Execute} (HF-11.6).
 *
 * <p>While nothing is in flight an operation goes at once. A second batch goes beside the first if there is
 * enough for it or the first is late; otherwise what comes meanwhile goes when the first comes back. Guarded by
 * the session's lock.
 */
final class Batcher {
  static final int WINDOW = 512; // no id so far above the oldest one without an answer (HF-7.2)
  private static final int IN_FLIGHT_MOST = 2; // batches of one session at a time
  private static final int BESIDE_LEAST = 32; // operations that a second batch is worth its call for
  private static final long LATE_AT_LEAST = 1_000_000;
  private static final int BATCH_MOST = 1024;
  private static final int BATCH_BYTES_MOST = 200 << 10; // below the 256 KiB that the server takes

  private final Session s;
  private List<Op> again = new ArrayList<>(); // what was sent before, and cancels: these go first
  private List<Op> fresh = new ArrayList<>(); // what has no id yet
  private int inFlight;
  private boolean gathering; // a sender is about to take what is there
  private boolean paused; // until the timer of a failed batch fires
  private int failures;
  private long lastId;
  private long sentAt; // when the last batch was sent
  private boolean hurrying; // somebody will look whether it is late
  /** Until the first answer, by id. */
  private final Map<Long, Op> unanswered = new LinkedHashMap<>();
  /** Until the final answer, by id. */
  final Map<Long, Op> unfinished = new LinkedHashMap<>();
  /** Acquires and waits that the service has forgotten, by id: an event may still tell their outcome. */
  final Map<Long, Op> forgotten = new HashMap<>();

  Batcher(Session session) {
    s = session;
  }

  /** Puts an operation on its way. Its outcome is known when {@code op.done} is complete. */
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

  /**
   * Starts a sender if there is something to send and room for it. One at a time begins: it takes all there is,
   * and if that is too much it starts the other one.
   */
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
    // Through the timers, so that those who are about to speak are heard before the batch is taken.
    s.timers.soon(this::send);
  }

  /** Sees to it that too little for a second batch goes all the same if the first is late. */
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

  /** How long until the batch that was sent last has been away for twice the usual time. */
  private long untilLate() {
    return sentAt + Math.max(LATE_AT_LEAST, 2 * s.trip) - s.clock.now();
  }

  /** Makes one attempt at a batch. */
  private void send() {
    Thread.yield(); // to the callers whom the last batch has woken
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

  /** Takes the next batch, and gives ids to those that have none. */
  private List<Op> take() {
    Batch batch = new Batch();
    again = batch.fill(again);
    fresh = batch.fill(fresh);
    return batch.ops;
  }

  /** A batch that is being filled. */
  private final class Batch {
    final List<Op> ops = new ArrayList<>();
    private int bytes;
    private boolean full;

    /** Takes operations from the front of a queue until the batch is full or one may not go yet. */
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

  /** Whether the window allows another id. */
  private boolean mayNumber() {
    return unanswered.isEmpty() || lastId + 1 < unanswered.keySet().iterator().next() + WINDOW;
  }

  /** The id up to which every request has its final answer. */
  long acked() {
    return unfinished.isEmpty() ? lastId : unfinished.keySet().iterator().next() - 1;
  }

  /** Whether no answer is under way. */
  boolean isIdle() {
    return inFlight == 0;
  }

  /** The id that was given last. */
  long lastId() {
    return lastId;
  }

  /** Takes the end of an attempt. What it does not settle goes back to the queue, with the same ids. */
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
        return; // everything has failed already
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
      if (!op.settled) { // otherwise an event was faster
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

  /** The stamp of a result that anchors deadlines; errors anchor none. */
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

  /** Tries operations again after a pause, in their old places. */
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
   * Tries what must be done again after a pause of its own: whoever stands in between may refuse it for a while, and
   * nobody else would do it.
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
   * Takes the refusal of an operation that was refused with its whole call. It may wait at the service, or an earlier
   * attempt may have been carried out: that is cancelled, for which its caller does not wait.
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

  /** Notes that a request id has had an answer, which may move the window. */
  void answered(Op op) {
    unanswered.remove(op.id);
  }

  /** What has no final answer, be it sent or not. */
  Stream<Op> underWay() {
    return Stream.concat(unfinished.values().stream(), fresh.stream());
  }

  /** Gives an operation its final answer. */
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
      finish(op.target, error); // nobody can say any more what became of it
    }
    if (op.kind == Op.Kind.CONVERT) {
      s.lowerings.end(op);
      if (!op.handsOver) {
        op.hold.nextConversion();
      }
    }
    s.afterwards(() -> op.done.complete(null));
  }

  /** Gives everything that is on its way the same final error. */
  void failAll(HoldfastException error) {
    List<Op> all = new ArrayList<>(again);
    all.addAll(fresh);
    all.addAll(unfinished.values());
    again = new ArrayList<>();
    fresh = new ArrayList<>();
    all.forEach(op -> finish(op, error));
  }

  /** Cancels an operation whose caller has gone, and why. */
  void abandon(Op op, HoldfastException why) {
    if (op.abandoned) {
      return;
    }
    op.abandoned = true;
    if (op.id == 0) { // it was never sent
      finish(op, why);
    } else if (op.kind == Op.Kind.ACQUIRE || op.kind == Op.Kind.CONVERT) {
      if (op.kind == Op.Kind.CONVERT && op.lowers()) {
        s.lowerings.begin(op); // it will be known soon whether it did
      }
      enqueue(Op.cancel(op));
      pump();
    }
  }

  /** Drops the place in the batch from the field of a refusal: the caller sees no batch. */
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
