package dev.holdfast.internal.session;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.ExecuteRequest;
import dev.holdfast.internal.gen.LockProto.ExecuteResponse;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.CallErrors;
import dev.holdfast.internal.transport.CallKind;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RpcClient;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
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
public final class Batcher {
  static final int WINDOW = 512; // bounds the distance from the oldest ID without a response (HF-7.2)
  private static final int MAX_IN_FLIGHT = 2; // batches per session
  private static final int MIN_SECOND_BATCH = 32; // operations
  private static final long MIN_OVERDUE_DELAY = 1_000_000;
  private static final int MAX_BATCH_OPS = 1024;
  private static final int MAX_BATCH_BYTES = 200 << 10; // below the server's 256 KiB limit

  private final Session session;
  private final BatchErrors errors;
  private List<Op> retryQueue = new ArrayList<>(); // retries and cancels, which are sent first
  private List<Op> newQueue = new ArrayList<>(); // operations without a request ID
  private int inFlight;
  private boolean sendScheduled; // counted in inFlight, but the batch is not yet built
  private boolean backingOff;
  private int failures;
  private long lastId;
  private long lastSentAt; // when the last batch was sent
  private boolean overdueTimerSet;
  /** Operations without any response, in request ID order. QUEUED counts as a response. */
  private final Map<Long, Op> awaitingResponse = new LinkedHashMap<>();
  /** Operations without a final outcome, in request ID order. */
  final Map<Long, Op> unfinished = new LinkedHashMap<>();
  /** Acquires and waits that failed with STALE_REQUEST, by request ID. An event may still report a grant to release. */
  final Map<Long, Op> staleOps = new HashMap<>();

  Batcher(Session session) {
    this.session = session;
    errors = new BatchErrors(session, this);
  }

  /** Queues an operation. {@code op.done} completes when it has an outcome. */
  public void submit(Op op) {
    session.lock();
    try {
      if (session.ended != null) {
        throw session.ended;
      }
      if (op.hasWaitLimit() || op.options.cached()) {
        op.submittedAt = session.clock.now();
      }
      enqueue(op);
      maybeSend();
    } finally {
      session.unlock();
    }
  }

  void enqueue(Op op) {
    if (op.enqueued || op.settled) {
      return;
    }
    op.enqueued = true;
    (op.id == 0 && op.kind != Op.Kind.CANCEL ? newQueue : retryQueue).add(op);
  }

  /** Schedules a batch if operations are queued and the limits allow it. Call this after any change to either. */
  void maybeSend() {
    int queued = retryQueue.size() + newQueue.size();
    if (queued == 0 || inFlight == MAX_IN_FLIGHT || sendScheduled || backingOff || session.ended != null
        || retryQueue.isEmpty() && !canAssignId()) {
      return;
    }
    if (inFlight > 0 && queued < MIN_SECOND_BATCH && untilOverdue() > 0) {
      sendWhenOverdue();
      return;
    }
    inFlight++;
    sendScheduled = true;
    // Deferring to the timer thread lets concurrent callers join the batch.
    session.timers.execute(this::send);
  }

  /** Sets a timer that sends a small second batch if the first becomes overdue. */
  private void sendWhenOverdue() {
    if (overdueTimerSet) {
      return;
    }
    overdueTimerSet = true;
    session.timers.schedule(untilOverdue(), () -> {
      session.lock();
      try {
        overdueTimerSet = false;
        maybeSend();
      } finally {
        session.unlock();
      }
    });
  }

  /** Returns the nanoseconds until the latest batch has been in flight for twice the smoothed round trip. */
  private long untilOverdue() {
    return lastSentAt + Math.max(MIN_OVERDUE_DELAY, 2 * session.rtt) - session.clock.now();
  }

  /** Builds and sends one batch. Runs on the timer thread. */
  private void send() {
    Thread.yield(); // lets callers woken by the previous batch submit their next operations
    List<Op> ops;
    ExecuteRequest.Builder request;
    session.lock();
    try {
      sendScheduled = false;
      ops = backingOff || session.ended != null ? List.of() : nextBatch();
      if (ops.isEmpty()) {
        inFlight--;
        maybeSend();
        return;
      }
      request = ExecuteRequest.newBuilder().setSessionId(session.id).setAcked(acked())
          .setKnownDeadlineMs(session.deadlineMs);
      lastSentAt = session.clock.now();
      maybeSend();
    } finally {
      session.unlock();
    }
    boolean urgent = false;
    for (Op op : ops) {
      request.addOperations(op.message());
      urgent = urgent || op.urgent();
    }
    session.rpc.attempt(urgent ? CallKind.URGENT_BATCH : CallKind.BATCH, Method.EXECUTE, request.build(),
        (response, failure) -> onResponse(ops, response, failure));
  }

  /** Dequeues the next batch and assigns request IDs to new operations. */
  private List<Op> nextBatch() {
    Batch batch = new Batch();
    retryQueue = batch.fill(retryQueue);
    newQueue = batch.fill(newQueue);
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
        op.enqueued = false;
        taken++;
      }
      return taken == queue.size()
          ? new ArrayList<>() : new ArrayList<>(queue.subList(taken, queue.size()));
    }

    private boolean add(Op op) {
      int size = op.maxSize();
      boolean needsNewBatch = !ops.isEmpty()
          && (op.solo || op.isolated != ops.get(0).isolated || bytes + size > MAX_BATCH_BYTES);
      boolean needsId = op.id == 0 && op.kind != Op.Kind.CANCEL;
      if (full || ops.size() == MAX_BATCH_OPS || needsNewBatch || needsId && !canAssignId()) {
        return false;
      }
      if (needsId) {
        op.id = ++lastId;
        awaitingResponse.put(op.id, op);
        unfinished.put(op.id, op);
      }
      ops.add(op);
      bytes += size;
      full = op.solo;
      return true;
    }
  }

  private boolean canAssignId() {
    return awaitingResponse.isEmpty() || lastId + 1 < awaitingResponse.keySet().iterator().next() + WINDOW;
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

  /** Handles the end of an Execute call. */
  private void onResponse(List<Op> ops, RpcClient.Response<ExecuteResponse> response, Failure failure) {
    Failure cause = failure;
    if (cause == null && response.message().getResultsCount() != ops.size()) {
      cause = Failure.permanent(Reason.INTERNAL.exception("batch of " + ops.size() + " operations returned "
          + response.message().getResultsCount() + " results"));
    }
    if (cause != null) {
      session.onCallFailure(cause);
    } else {
      session.checkEpoch(response.message().getCluster());
      session.rpc.throttle().extend(ProtoConv.toDuration(response.message().getThrottleTime()));
    }
    session.lock();
    try {
      inFlight--;
      if (session.ended != null) {
        return; // ending the session has already failed every operation
      }
      if (cause == null) {
        settle(ops, response);
        session.events.onResponse();
      } else {
        ops.forEach(op -> op.uncertain |= failure == null); // results are missing, but the batch may have been executed
        errors.onBatchError(ops, cause);
      }
      if (inFlight == 0) {
        session.outcomes.clearEarlyEvents();
      }
      maybeSend();
    } finally {
      session.unlock();
    }
  }

  private void settle(List<Op> ops, RpcClient.Response<ExecuteResponse> response) {
    List<OperationResult> results = response.message().getResultsList();
    Stamp earliest = null;
    for (OperationResult r : results) {
      Stamp stamp = stampOf(r);
      if (stamp != null && (earliest == null || stamp.getTimeMs() < earliest.getTimeMs())) {
        earliest = stamp;
      }
    }
    session.updateAnchor(response.sentAt(), response.elapsed(), earliest, response.message().getDeadlines());
    failures = 0;
    for (int i = 0; i < ops.size() && session.ended == null; i++) {
      settle(ops.get(i), results.get(i));
    }
  }

  private void settle(Op op, OperationResult result) {
    if (!result.hasError()) {
      markResponded(op);
      op.lastFailure = null;
      if (!op.settled) { // an event may have delivered the outcome first
        session.outcomes.onResult(op, result);
      }
      return;
    }
    Failure failure = CallErrors.fromProto(result.getError());
    if (failure.reason() == Reason.SESSION_EXPIRED) {
      session.endedByServer(failure.error().ended().orElse(null), failure.error().getMessage());
    } else if (!op.settled) {
      errors.onOpError(op, failure);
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
  void retryWithBackoff(List<Op> ops, Failure cause) {
    for (Op op : ops) {
      op.lastFailure = cause.error();
      op.uncertain = true;
    }
    requeue(ops);
    if (backingOff) {
      return;
    }
    failures++;
    backingOff = true;
    session.timers.schedule(Backoff.after(session.timers.random(), failures, cause), () -> {
      session.lock();
      try {
        backingOff = false;
        maybeSend();
      } finally {
        session.unlock();
      }
    });
  }

  void requeue(List<Op> ops) {
    List<Op> queue = new ArrayList<>();
    for (Op op : ops) {
      if (!op.settled && !op.enqueued) {
        op.enqueued = true;
        queue.add(op);
      }
    }
    queue.addAll(retryQueue);
    retryQueue = queue;
  }

  /** Records a response, which may advance the request ID window. */
  void markResponded(Op op) {
    awaitingResponse.remove(op.id);
  }

  /** Returns the operations without a final outcome, including unsent ones. */
  Stream<Op> pendingOps() {
    return Stream.concat(unfinished.values().stream(), newQueue.stream());
  }

  /** Returns a future that completes when the current releases and abandoned requests have an outcome. */
  public CompletableFuture<Void> flushed() {
    return pendingCleanup().thenCompose(done -> pendingCleanup()); // an unused grant is followed by a release
  }

  private CompletableFuture<Void> pendingCleanup() {
    session.lock();
    try {
      return CompletableFuture.allOf(pendingOps().filter(op -> op.kind == Op.Kind.RELEASE || op.abandoned)
          .map(op -> op.done).toArray(CompletableFuture<?>[]::new));
    } finally {
      session.unlock();
    }
  }

  /** Completes an operation. The error is null on success. */
  void finish(Op op, HoldfastException error) {
    if (op.settled) {
      return;
    }
    op.settled = true;
    if (!op.errorReported) {
      op.error = error;
    }
    markResponded(op);
    unfinished.remove(op.id);
    if (error != null && error.reason() == Reason.STALE_REQUEST && (op.waiting || op.kind == Op.Kind.ACQUIRE)) {
      staleOps.put(op.id, op);
      session.orphans.scheduleScan();
    }
    boolean notHolder = error != null && error.reason() == Reason.NOT_HOLDER;
    if (op.kind == Op.Kind.RENEW && notHolder) {
      op.hold.onNotHolder(error.ended());
    }
    if (op.kind == Op.Kind.CANCEL && error != null) {
      finish(op.target, error); // the target's outcome can no longer be queried
    }
    if (op.kind == Op.Kind.CONVERT) {
      session.downgrades.end(op);
      if (!op.keepsConversionSlot) {
        op.hold.nextConversion();
      }
    }
    session.afterUnlock(() -> op.done.complete(null));
  }

  /** Fails every queued and unfinished operation. */
  void failAll(HoldfastException error) {
    List<Op> all = new ArrayList<>(retryQueue);
    all.addAll(newQueue);
    all.addAll(unfinished.values());
    retryQueue = new ArrayList<>();
    newQueue = new ArrayList<>();
    all.forEach(op -> finish(op, error));
  }

  /** Cancels an operation whose caller has stopped waiting. */
  public void abandon(Op op, HoldfastException cause) {
    if (op.abandoned) {
      return;
    }
    op.abandoned = true;
    if (op.id == 0 || op.parked) { // the server has no trace of it
      finish(op, cause);
    } else if (op.kind == Op.Kind.ACQUIRE || op.kind == Op.Kind.CONVERT) {
      if (op.kind == Op.Kind.CONVERT && op.isDowngrade()) {
        session.downgrades.start(op); // the downgrade may already have taken effect
      }
      enqueue(Op.cancel(op));
      maybeSend();
    }
  }

  /**
   * Strips a prefix such as {@code operations[0].acquire.} from an error's field path, since callers never see
   * batches.
   */
  static HoldfastException withoutBatchPath(HoldfastException e) {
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
