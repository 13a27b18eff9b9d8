package dev.holdfast.internal;

import dev.holdfast.Claim;
import java.util.List;

/** One line of work within a session. It never waits for itself. */
final class Line {
  final Session session;
  final String key; // from a counter, never from a thread (HF-11.5)
  final Holdings holds = new Holdings(); // guarded by the session's lock
  boolean lostOne; // one of its holds was lost; guarded likewise

  Line(Session session, String key) {
    this.session = session;
    this.key = key;
  }

  /**
   * Whether nothing more may be acquired for it. The service may count for a while as held what the client counts as
   * lost, and would let its owner in again, for the little time that is left; so whoever has lost everything, and
   * waits for nothing, begins anew.
   */
  boolean isOver() {
    session.lock();
    try {
      return session.ended != null || lostOne && holds.isEmpty()
          && session.batcher.underWay().noneMatch(op -> op.line == this && op.kind == Op.Kind.ACQUIRE && !op.abandoned);
    } finally {
      session.unlock();
    }
  }

  boolean holdsNothing() {
    session.lock();
    try {
      return holds.isEmpty();
    } finally {
      session.unlock();
    }
  }

  List<Hold> overlapping(List<Claim> claims) {
    session.lock();
    try {
      return holds.overlapping(claims);
    } finally {
      session.unlock();
    }
  }

  /**
   * Counts one more use of a grant that covers the claims, if there is one that may be relied on; null if not. A
   * grant that is being converted is left to the server to judge.
   */
  Hold reenter(List<Claim> claims) {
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
        best.uses++;
        best.rely(claims);
      }
      return best;
    } finally {
      session.unlock();
    }
  }
}
