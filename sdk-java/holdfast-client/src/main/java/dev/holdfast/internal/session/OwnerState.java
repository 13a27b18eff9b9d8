package dev.holdfast.internal.session;

import dev.holdfast.Claim;
import dev.holdfast.internal.common.ClaimIndex;
import java.util.List;

/** An owner's key and holds within one session. */
public final class OwnerState {
  public final Session session;
  final String key; // from a counter, because thread IDs can be reused (HF-11.5)
  final ClaimIndex<Hold> holds = new ClaimIndex<>(); // guarded by the session's lock
  boolean hadLoss; // guarded by the session's lock

  OwnerState(Session session, String key) {
    this.session = session;
    this.key = key;
  }

  /**
   * Reports whether the owner needs a new key. The client expires grants slightly before the server does, so the
   * same key could re-enter a grant that is about to end. After a loss, the key is therefore retired as soon as the
   * owner has no holds and no pending acquires.
   */
  public boolean isRetired() {
    session.lock();
    try {
      return session.ended != null || hadLoss && holds.isEmpty()
          && session.batcher.pendingOps()
          .noneMatch(op -> op.ownerState == this && op.kind == Op.Kind.ACQUIRE && !op.abandoned);
    } finally {
      session.unlock();
    }
  }

  public boolean holdsNothing() {
    session.lock();
    try {
      return holds.isEmpty();
    } finally {
      session.unlock();
    }
  }

  /**
   * Adds a reference to the oldest valid hold that covers the claims, or returns null. Holds that are being
   * converted are skipped, because only the server knows their mode.
   */
  public Hold reenter(List<Claim> claims) {
    session.lock();
    try {
      Hold best = null;
      for (Hold h : holds.candidates(claims)) {
        boolean fits = !h.converting && h.covers(claims) && h.check() == null;
        if (fits && (best == null || h.id < best.id)) {
          best = h;
        }
      }
      if (best != null) {
        best.handleCount++;
        best.pinModes(claims);
      }
      return best;
    } finally {
      session.unlock();
    }
  }
}
