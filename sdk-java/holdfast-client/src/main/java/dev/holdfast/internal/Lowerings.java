package dev.holdfast.internal;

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
final class Lowerings {
  private static final class Lowering {
    final CompletableFuture<Void> over = new CompletableFuture<>();
    Op op; // the conversion, or the operation that undoes it
    long last = Long.MAX_VALUE; // last request that may precede the downgrade; MAX_VALUE while pending
  }

  private final Session s;
  private final Map<Long, Lowering> byGrant = new LinkedHashMap<>();

  Lowerings(Session session) {
    s = session;
  }

  /** Records the start of a downgrade. A pending entry for the same grant is reused. */
  void begin(Op op) {
    Lowering lowering = byGrant.get(op.hold.id);
    if (lowering == null || lowering.last != Long.MAX_VALUE) {
      lowering = new Lowering();
      byGrant.put(op.hold.id, lowering);
    }
    lowering.op = op;
  }

  /** Records the end of a conversion, and prunes entries that no unfinished request can precede. */
  void end(Op op) {
    Lowering ended = byGrant.get(op.hold.id);
    if (ended != null && ended.op == op) {
      ended.last = s.batcher.lastId();
      s.afterwards(() -> ended.over.complete(null));
    }
    Iterator<Lowering> oldest = byGrant.values().iterator();
    while (oldest.hasNext() && oldest.next().last <= s.batcher.acked()) {
      oldest.remove();
    }
  }

  /** Returns a future after which the acquire must be resubmitted, or null if its grant is safe to use. */
  CompletableFuture<Void> outdated(Op acquire, long grantId) {
    Lowering lowering = byGrant.get(grantId);
    return lowering != null && acquire.id <= lowering.last ? lowering.over : null;
  }
}
