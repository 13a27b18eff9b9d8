package dev.holdfast.internal.api;

import dev.holdfast.Owner;
import dev.holdfast.internal.session.OwnerState;
import dev.holdfast.internal.session.Session;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.NavigableMap;
import java.util.concurrent.ConcurrentSkipListMap;

/**
 * An owner that persists across sessions; {@link OwnerState} holds its state in the current one. Mutable state is
 * guarded by the core's lock unless noted.
 */
final class OwnerImpl implements Owner {
  final ClientCore core;
  /** The explicit parent of the acquire that created this owner, or null. */
  final HandleImpl parent;
  /** The nesting of the acquire that created this owner, which its later acquires keep. */
  final Nesting nesting;
  /** The owner whose run is retried if this one is a deadlock victim. May be this owner. */
  final OwnerImpl root;
  /** Handles that are neither released nor known to be lost, by {@link HandleImpl#sequence}. Thread-safe. */
  final NavigableMap<Long, HandleImpl> handles = new ConcurrentSkipListMap<>();
  /** Active runs, outermost first. */
  final Deque<RunScope> runs = new ArrayDeque<>(0);
  /** A lock acquired in the outermost run was lost to deadlock resolution. */
  volatile boolean victim;
  /** Its outermost run has acquired under a parent that the run cannot release, so a retry would deadlock again. */
  volatile boolean hasOuterParent;
  private OwnerState ownerState;

  OwnerImpl(ClientCore core) {
    this(core, null, Nesting.NONE);
  }

  OwnerImpl(ClientCore core, HandleImpl parent, Nesting nesting) {
    this.core = core;
    this.parent = parent;
    this.nesting = nesting;
    root = parent == null ? this : parent.owner().root;
  }

  /** Returns the owner's state in the current session, or null if there is none or it is retired. */
  OwnerState state() {
    return ownerState == null || ownerState.isRetired() ? null : ownerState;
  }

  /** Returns the owner's state in a session, creating it if necessary. */
  OwnerState state(Session session) {
    if (ownerState == null || ownerState.session != session || ownerState.isRetired()) {
      ownerState = session.newOwnerState();
    }
    return ownerState;
  }
}
