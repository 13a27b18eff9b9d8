package dev.holdfast.internal;

import dev.holdfast.Claim;
import dev.holdfast.Owner;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** A line of work, whatever session the client has. Guarded by the lock of its core. */
final class OwnerImpl implements Owner {
  final Core core;
  /** What is acquired within a run is released at its end. */
  final Deque<Run> runs = new ArrayDeque<>(0);
  /** Of the owner of a thread, which alone touches it: what it has locked by views, the last one first. */
  final Map<List<Claim>, Deque<View.Locked>> locked = new HashMap<>(0);
  /** Something that its outermost run has acquired was taken from it to resolve a deadlock. */
  volatile boolean victim;
  private Line line;

  OwnerImpl(Core core) {
    this.core = core;
  }

  /** Its line in the present session; null if it has none there yet. */
  Line line() {
    return line == null || line.isOver() ? null : line;
  }

  /** Its line in a session, begun if there is none. */
  Line line(Session session) {
    if (line == null || line.session != session || line.isOver()) {
      line = session.newLine();
    }
    return line;
  }
}
