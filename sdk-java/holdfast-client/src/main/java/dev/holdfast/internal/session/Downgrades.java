package dev.holdfast.internal.session;

import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * Tracks downgrades in order to detect outdated re-entries. Guarded by the session lock.
 *
 * <p>For example, an owner holds X and concurrently sends a downgrade to S and another acquire of X. If the server
 * applies the acquire first, it re-enters the grant, which then becomes S while the new handle relies on X. An
 * acquire that may have preceded a downgrade is therefore released and resubmitted. The same applies to dropped
 * claims and to the undoing of a cancelled upgrade.
 */
public final class Downgrades {
  private static final class Downgrade {
    final CompletableFuture<Void> done = new CompletableFuture<>();
    Op op; // the conversion, or the operation that undoes it
    long lastRequestId = Long.MAX_VALUE; // last request that may precede the downgrade; MAX_VALUE while pending
  }

  private final Session session;
  private final Map<Long, Downgrade> byGrant = new LinkedHashMap<>();

  Downgrades(Session session) {
    this.session = session;
  }

  /** Records the start of a downgrade. A pending entry for the same grant is reused. */
  public void start(Op op) {
    Downgrade downgrade = byGrant.get(op.hold.id);
    if (downgrade == null || downgrade.lastRequestId != Long.MAX_VALUE) {
      downgrade = new Downgrade();
      byGrant.put(op.hold.id, downgrade);
    }
    downgrade.op = op;
  }

  /** Records the end of a conversion, and prunes entries that no unfinished request can precede. */
  void end(Op op) {
    Downgrade ended = byGrant.get(op.hold.id);
    if (ended != null && ended.op == op) {
      ended.lastRequestId = session.batcher.lastId();
      session.afterUnlock(() -> ended.done.complete(null));
    }
    Iterator<Downgrade> oldest = byGrant.values().iterator();
    while (oldest.hasNext() && oldest.next().lastRequestId <= session.batcher.acked()) {
      oldest.remove();
    }
  }

  /** Returns a future after which the acquire must be resubmitted, or null if its grant is safe to use. */
  CompletableFuture<Void> resubmitAfter(Op acquire, long grantId) {
    Downgrade downgrade = byGrant.get(grantId);
    return downgrade != null && acquire.id <= downgrade.lastRequestId ? downgrade.done : null;
  }
}
