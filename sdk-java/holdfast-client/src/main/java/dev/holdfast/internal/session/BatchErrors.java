package dev.holdfast.internal.session;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.Failure;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** Decides whether operations are retried, failed or cancelled after an error. Guarded by the session lock. */
final class BatchErrors {
  private static final Duration MIN_WAIT = Duration.ofMillis(1);

  private final Session session;
  private final Batcher batcher;

  BatchErrors(Session session, Batcher batcher) {
    this.session = session;
    this.batcher = batcher;
  }

  /** Handles the failure of a whole Execute call. */
  void onBatchError(List<Op> ops, Failure cause) {
    if (cause.reason() == Reason.RATE_LIMITED) {
      throttle(ops, cause);
    } else if (cause.retryable()) {
      batcher.retryWithBackoff(ops, cause);
    } else if (cause.reason() == Reason.UNAUTHENTICATED) {
      // Fail new requests, and keep the rest for a corrected credential (HF-11.16).
      retryLater(ops.stream().filter(op -> op.isMandatory() || op.waiting).toList(), cause);
      ops.stream().filter(op -> !op.isMandatory() && !op.waiting).forEach(op -> reject(op, cause));
    } else if (ops.size() > 1) { // resend one operation at a time to isolate the cause
      ops.forEach(op -> op.solo = true);
      batcher.requeue(ops);
    } else {
      reject(ops.get(0), cause);
    }
  }

  /** Handles the error that is the result of one operation. */
  void onOpError(Op op, Failure cause) {
    Reason reason = cause.reason();
    if (reason == Reason.RATE_LIMITED) {
      throttle(List.of(op), cause);
    } else if (cause.retryable()) {
      batcher.retryWithBackoff(List.of(op), cause);
    } else if (reason == Reason.PERMISSION_DENIED || reason == Reason.QUOTA_EXCEEDED && op.acquires()) {
      reject(op, cause); // these say nothing about earlier attempts
    } else if (reason != Reason.STALE_REQUEST) {
      batcher.finish(op, Batcher.withoutBatchPath(cause.error()));
    } else if (op.acquires() && op.rejections > 0 && !op.mayBeApplied() && !op.abandoned) {
      batcher.unfinished.remove(op.id); // every attempt was throttled, so a new request ID is safe
      op.clearId();
      batcher.enqueue(op);
    } else if (!session.events.deferToStream(op)) {
      batcher.finish(op, cause.error());
    }
  }

  /**
   * Backs off acquires outside the request ID window, so that they delay nothing else (HF-11.18). Operations that
   * merely shared their call are resent immediately, without them.
   */
  private void throttle(List<Op> ops, Failure cause) {
    List<Op> acquires = new ArrayList<>();
    List<Op> others = new ArrayList<>();
    for (Op op : ops) {
      op.uncertain |= cause.error().getCause() != null; // only Holdfast's own rejection guarantees no effect
      op.isolated = !op.acquires();
      (op.isolated ? others : acquires).add(op);
    }
    acquires.forEach(batcher::markResponded);
    retryLater(acquires.isEmpty() ? others : acquires, cause);
    if (!acquires.isEmpty() && !others.isEmpty()) {
      batcher.requeue(others);
    }
  }

  /** Retries operations after their own backoff, without delaying others. */
  private void retryLater(List<Op> ops, Failure cause) {
    if (ops.isEmpty()) {
      return;
    }
    long delay = Backoff.after(session.timers.random(), ops.get(0).rejections + 1, cause);
    List<Op> retries = new ArrayList<>();
    for (Op op : ops) {
      op.lastFailure = cause.error();
      op.rejections++;
      op.parked = op.acquires() && !op.mayBeApplied();
      if (op.parked && op.abandoned) {
        batcher.finish(op, cause.error());
      } else if (!op.parked || !op.hasWaitLimit() || chargeWait(op, delay, cause)) {
        retries.add(op);
      }
    }
    session.timers.schedule(delay, () -> {
      session.lock();
      try {
        retries.forEach(op -> op.parked = false);
        retries.stream().filter(op -> !op.isObsolete()).forEach(batcher::enqueue);
        batcher.maybeSend();
      } finally {
        session.unlock();
      }
    });
  }

  /**
   * Counts the backoff of a parked acquire against its wait limit, and reports whether any of the limit remains. If
   * not, the acquire fails when the limit expires (HF-11.18).
   */
  private boolean chargeWait(Op op, long delay, Failure cause) {
    Duration rest = op.wait.minusNanos(session.clock.now() - op.submittedAt).minusNanos(delay);
    if (rest.compareTo(MIN_WAIT) >= 0) {
      op.resendWith(rest);
      return true;
    }
    session.timers.schedule(Math.max(0, delay + rest.toNanos()), () -> {
      session.lock();
      try {
        batcher.finish(op, cause.error());
      } finally {
        session.unlock();
      }
    });
    return false;
  }

  /**
   * Handles a non-retryable rejection that the server has not recorded. A mandatory operation must outlast it, because
   * a credential or proxy may be corrected. Any other fails, and is also cancelled in the background if it may have
   * taken effect.
   */
  private void reject(Op op, Failure cause) {
    HoldfastException error = Batcher.withoutBatchPath(cause.error());
    if (op.isMandatory()) {
      retryLater(List.of(op), cause);
    } else if (!op.mayBeApplied() || op.kind == Op.Kind.RENEW) {
      batcher.finish(op, error);
    } else if (!op.abandoned && !op.settled) {
      op.error = error;
      op.errorReported = true;
      session.afterUnlock(() -> op.done.complete(null));
      batcher.abandon(op, error);
    }
  }
}
