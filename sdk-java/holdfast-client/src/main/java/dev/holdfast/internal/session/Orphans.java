package dev.holdfast.internal.session;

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
final class Orphans {
  private static final long SCAN_INTERVAL = TimeUnit.SECONDS.toNanos(1);

  private final Session session;
  private final List<Op> recheck = new ArrayList<>(); // acquires to check again in the next scan
  private boolean scanning;
  private CompletableFuture<Void> scanDone = new CompletableFuture<>();

  Orphans(Session session) {
    this.session = session;
  }

  /** Schedules a scan if any stale acquire may have left an orphan. */
  void scheduleScan() {
    if (!scanning && session.ended == null && (!recheck.isEmpty() || staleAcquires().findAny().isPresent())) {
      scanning = true;
      session.timers.schedule(SCAN_INTERVAL, () -> scan(takeUnresolved()));
    }
  }

  /** Returns a future that completes after the next scan, or immediately if none is scheduled. */
  CompletableFuture<Void> afterScan() {
    return scanning ? scanDone : CompletableFuture.completedFuture(null);
  }

  /** Wakes the acquires that wait for a scan. Called when a scan or the session ends. */
  void wake() {
    CompletableFuture<Void> done = scanDone;
    scanDone = new CompletableFuture<>();
    session.afterUnlock(() -> done.complete(null));
  }

  /** Returns the stale acquires whose outcomes are still accepted from the event stream. */
  private Stream<Op> staleAcquires() {
    return session.batcher.staleOps.values().stream().filter(op -> op.kind == Op.Kind.ACQUIRE);
  }

  /**
   * Takes over the acquires whose outcomes the stream may never deliver. Later events for them are ignored, so that
   * a grant cannot be released twice.
   */
  private Queue<Op> takeUnresolved() {
    session.lock();
    try {
      Queue<Op> unresolved = new ArrayDeque<>(recheck);
      recheck.clear();
      for (Op op : staleAcquires().filter(o -> !session.events.willDeliver(o)).toList()) {
        unresolved.add(session.batcher.staleOps.remove(op.id));
      }
      return unresolved;
    } finally {
      session.unlock();
    }
  }

  /** Reads the lock of each acquire in sequence. */
  private void scan(Queue<Op> acquires) {
    Op op = acquires.poll();
    if (op == null || session.hasEnded()) {
      session.lock();
      try {
        scanning = false;
        wake();
        scheduleScan();
      } finally {
        session.unlock();
      }
      return;
    }
    session.events.readLock(op.claims.get(0).name(), (response, failure) -> {
      session.lock();
      try {
        if (failure != null || !releaseOrphans(op, response.message())) {
          recheck.add(op);
        }
      } finally {
        session.unlock();
      }
      session.timers.execute(() -> scan(acquires));
    });
  }

  /**
   * Releases one re-entry level of each orphan that the acquire's owner has on the lock. Returns true only if the
   * owner certainly holds nothing there: even a known grant may have an extra level, which shows only after its
   * handles are released.
   */
  private boolean releaseOrphans(Op op, GetLockResponse response) {
    List<Long> grantIds = response.getLock().getHoldersList().stream()
        .filter(h -> h.getSessionId() == session.id && h.getOwner().equals(op.ownerState.key))
        .map(h -> h.getGrant().getId()).toList();
    if (isIdle(op.ownerState)) {
      for (long grant : grantIds) {
        if (!session.holds.containsKey(grant) && !session.outcomes.isLocallyExpired(grant)) {
          session.outcomes.release(op.ownerState, grant, op.label);
        }
      }
    }
    return grantIds.isEmpty() && response.getLock().getHoldersTotal() <= response.getLock().getHoldersCount();
  }

  /**
   * Reports whether an owner has no pending operations. Only then is it safe to release an unknown grant: it is
   * either an orphan or has ended since the read.
   */
  private boolean isIdle(OwnerState ownerState) {
    return Stream.concat(session.batcher.pendingOps(), staleAcquires()).noneMatch(op -> op.ownerState == ownerState);
  }
}
