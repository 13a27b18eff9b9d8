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
 * Looks for strays: grants of a session that nobody here knows. The service has forgotten the answer to their acquire,
 * and no event has told it. They would be held as long as the session lives, so they are released (HF-11.6). Guarded by
 * the session's lock.
 */
final class Strays {
  private static final long PAUSE = TimeUnit.SECONDS.toNanos(1); // between two looks

  private final Session s;
  private final List<Op> sought = new ArrayList<>(); // acquires for the next look
  private boolean seeking;
  private CompletableFuture<Void> looked = new CompletableFuture<>();

  Strays(Session session) {
    s = session;
  }

  /** Has the locks of forgotten acquires looked at until none of them can have left a stray. */
  void seek() {
    if (!seeking && s.ended == null && (!sought.isEmpty() || forgotten().findAny().isPresent())) {
      seeking = true;
      s.timers.after(PAUSE, () -> look(takeUntold()));
    }
  }

  /** Complete after the next look, or at once if no stray is sought. */
  CompletableFuture<Void> afterLook() {
    return seeking ? looked : CompletableFuture.completedFuture(null);
  }

  /** Wakes those who wait for a look: it is over, or the session is. */
  void wake() {
    CompletableFuture<Void> over = looked;
    looked = new CompletableFuture<>();
    s.afterwards(() -> over.complete(null));
  }

  /** The acquires that are forgotten, and left to the events. */
  private Stream<Op> forgotten() {
    return s.batcher.forgotten.values().stream().filter(op -> op.kind == Op.Kind.ACQUIRE);
  }

  /**
   * Takes those whose outcome no event is sure to tell. One that does is not heeded any more, or a grant could be
   * released twice.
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

  /** Looks at the locks of acquires, one after the other. */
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
   * Releases one use of each stray that the owner of an acquire has on its lock. Says whether the owner is sure to
   * hold nothing there: a grant that is known may have a use more than is known, which shows when the others
   * have ended.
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
   * Whether nothing of an owner is under way. Only then is a grant that is not known surely nobody's: it is a stray, or
   * it has ended since it was read, and then its release changes nothing.
   */
  private boolean isIdle(Line line) {
    return Stream.concat(s.batcher.underWay(), forgotten()).noneMatch(op -> op.line == line);
  }
}
