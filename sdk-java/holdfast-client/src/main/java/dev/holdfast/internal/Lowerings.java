package dev.holdfast.internal;

import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * Conversions that take a mode from a grant, by their caller's wish or to undo an upgrade whose caller has gone. The
 * service may have let an acquire of the same owner re-enter the grant as it was before. So one whose request may be
 * older is given back and asked anew. Guarded by the session's lock.
 */
final class Lowerings {
  /** One of them. */
  private static final class Lowering {
    final CompletableFuture<Void> over = new CompletableFuture<>(); // its outcome is known
    Op op; // or the one that undoes it
    long last = Long.MAX_VALUE; // the latest request that may be older than its outcome
  }

  private final Session s;
  private final Map<Long, Lowering> byGrant = new LinkedHashMap<>();

  Lowerings(Session session) {
    s = session;
  }

  /** Notes that a grant is being lowered; it may be already, by what is now undone. */
  void begin(Op op) {
    Lowering lowering = byGrant.get(op.hold.id);
    if (lowering == null || lowering.last != Long.MAX_VALUE) {
      lowering = new Lowering();
      byGrant.put(op.hold.id, lowering);
    }
    lowering.op = op;
  }

  /** Notes that the outcome of a conversion is known, and forgets what no answer can be about any more. */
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

  /** When to ask an acquire anew that was answered with a grant; null if the answer is good. */
  CompletableFuture<Void> outdated(Op acquire, long grantId) {
    Lowering lowering = byGrant.get(grantId);
    return lowering != null && acquire.id <= lowering.last ? lowering.over : null;
  }
}
