package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.Owner;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.OwnerState;
import dev.holdfast.internal.session.Session;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;

/**
 * An owner that persists across sessions; {@link OwnerState} holds its state in the current one. Thread-safe.
 */
final class OwnerImpl implements Owner {
  final ClientCore core;
  /** The explicit parent of the acquire that created this owner, or null. */
  final HandleImpl parent;
  /** The handles that the acquire which created this owner has entered, as its later acquires do. */
  private final List<HandleImpl> entered;
  /** The owner whose run is retried if this one is a deadlock victim. May be this owner. */
  final OwnerImpl root;
  final OwnerHandles handles = new OwnerHandles();
  /** Active runs, outermost first. Guarded by the core's lock. */
  final Deque<RunScope> runs = new ArrayDeque<>(0);
  /** A lock acquired in the outermost run was lost to deadlock resolution. */
  volatile boolean victim;
  /** Its outermost run has acquired under a parent that the run cannot release, so a retry would deadlock again. */
  volatile boolean hasOuterParent;
  /** What enclosed the acquire that created this owner. Cleared when the owner's last handle ends. */
  volatile List<HandleImpl> enclosing = List.of();
  /** The use of a cached grant that this owner was created for, or null. Written under the session lock once shared. */
  volatile CachedUse use;
  private OwnerState ownerState; // guarded by the session lock

  OwnerImpl(ClientCore core) {
    this(core, null, List.of(), null);
  }

  /** Creates an owner, which is its own root if {@code root} is null. */
  OwnerImpl(ClientCore core, HandleImpl parent, List<HandleImpl> entered, OwnerImpl root) {
    this.core = core;
    this.parent = parent;
    this.entered = entered;
    this.root = root == null ? this : root;
  }

  /** Returns the nesting that a further acquire for this owner starts with. */
  Nesting nesting() {
    return new Nesting(entered, enclosing);
  }

  /** Returns the owner's state in the current session, or null if there is none or it is retired. */
  OwnerState state() {
    core.sessionLock.lock();
    try {
      return ownerState == null || ownerState.isRetired() ? null : ownerState;
    } finally {
      core.sessionLock.unlock();
    }
  }

  /** Returns the owner's state in a session, creating it if necessary. */
  OwnerState state(Session session) {
    core.sessionLock.lock();
    try {
      if (state() == null || ownerState.session != session) {
        ownerState = session.newOwnerState();
      }
      return ownerState;
    } finally {
      core.sessionLock.unlock();
    }
  }

  /** Adds a reference to a hold that covers the claims, or returns null. It is atomic with the end of a use. */
  Hold reenter(List<Claim> claims) {
    core.sessionLock.lock();
    try {
      return state() == null ? null : ownerState.reenter(claims);
    } finally {
      core.sessionLock.unlock();
    }
  }

  /** Takes the owner key of a cached grant, or returns it if the state is null. See {@link CachedUse}. */
  void borrow(OwnerState state) {
    ownerState = state;
  }
}
