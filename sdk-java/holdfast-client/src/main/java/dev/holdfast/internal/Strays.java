package dev.holdfast.internal;

import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/**
 * Finds and releases orphaned grants, which the server holds for this session without the client's knowledge
 * (HF-11.6).
 *
 * <p>For example, an acquire is granted but the response is lost, and the server evicts its deduplication entry
 * before the retry arrives. The retry fails with STALE_REQUEST, and the grant would stay held as long as the
 * session. This class reads the lock once a second and releases any grant of that owner that has no {@link Hold}.
 *
 * <p>All state is guarded by the session lock.
 */
final class Strays {
  private static final long PAUSE = TimeUnit.SECONDS.toNanos(1);

  private final Session s;
  private final List<Op> sought = new ArrayList<>(); // acquires to check again in the next scan
  private boolean seeking;
  private CompletableFuture<Void> looked = new CompletableFuture<>();

  Strays(Session session) {
    s = session;
  }

  /** Schedules a scan if any stale acquire may have left an orphan. */
  void seek() {
    if (!seeking && s.ended == null && (!sought.isEmpty() || forgotten().findAny().isPresent())) {
      seeking = true;
      s.timers.after(PAUSE, () -> look(takeUntold()));
    }
  }

  /** Returns a future that completes after the next scan, or immediately if none is scheduled. */
  CompletableFuture<Void> afterLook() {
    return seeking ? looked : CompletableFuture.completedFuture(null);
  }

  /** Wakes the acquires that wait for a scan. Called when a scan or the session ends. */
  void wake() {
    CompletableFuture<Void> over = looked;
    looked = new CompletableFuture<>();
    s.afterwards(() -> over.complete(null));
  }

  /** Returns the stale acquires whose outcomes are still accepted from the event stream. */
  private Stream<Op> forgotten() {
    return s.batcher.forgotten.values().stream().filter(op -> op.kind == Op.Kind.ACQUIRE);
  }

  /**
   * Takes over the acquires whose outcomes the stream may never deliver. Later events for them are ignored, so that
   * a grant cannot be released twice.
   */
  private Queue<Op> takeUntold() {
    s.lock();
    try {
      Queue<Op> untold = new ArrayDeque<>(sought);
      sought.clear();
      for (Op op : forgotten().filter(o -> !s.events.willTell(o)).toList()) {
        untold.add(s.batcher.forgotten.remove(op.id));
      }
      return untold;
    } finally {
      s.unlock();
    }
  }

  /** Reads the lock of each acquire in sequence. */
  private void look(Queue<Op> acquires) {
    Op op = acquires.poll();
    if (op == null || s.isOver()) {
      s.lock();
      try {
        seeking = false;
        wake();
        seek();
      } finally {
        s.unlock();
      }
      return;
    }
    s.events.readLock(op.claims.get(0).name(), (answer, failure) -> {
      s.lock();
      try {
        if (failure != null || !releaseStrays(op, answer.message())) {
          sought.add(op);
        }
      } finally {
        s.unlock();
      }
      s.timers.soon(() -> look(acquires));
    });
  }

  /**
   * Releases one re-entry level of each orphan that the acquire's owner has on the lock. Returns true only if the
   * owner certainly holds nothing there: even a known grant may have an extra level, which shows only after its
   * handles are released.
   */
  private boolean releaseStrays(Op op, GetLockResponse answer) {
    List<Long> its = answer.getLock().getHoldersList().stream()
        .filter(h -> h.getSessionId() == s.id && h.getOwner().equals(op.line.key))
        .map(h -> h.getGrant().getId()).toList();
    if (isIdle(op.line)) {
      for (long grant : its) {
        if (!s.holds.containsKey(grant) && !s.outcomes.isForsaken(grant)) {
          s.outcomes.release(op.line, grant, op.label);
        }
      }
    }
    return its.isEmpty() && answer.getLock().getHoldersTotal() <= answer.getLock().getHoldersCount();
  }

  /**
   * Reports whether an owner has no pending operations. Only then is it safe to release an unknown grant: it is
   * either an orphan or has ended since the read.
   */
  private boolean isIdle(Line line) {
    return Stream.concat(s.batcher.underWay(), forgotten()).noneMatch(op -> op.line == line);
  }
}
