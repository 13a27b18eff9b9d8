package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.Owner;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.OwnerState;
import dev.holdfast.internal.session.Session;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.NavigableMap;
import java.util.Set;
import java.util.concurrent.ConcurrentSkipListMap;

/**
 * An owner that persists across sessions; {@link OwnerState} holds its state in the current one. Mutable state is
 * guarded by the core's lock unless noted.
 */
final class OwnerImpl implements Owner {
  private static final int MAX_PARENTS = 256; // HF-5.4

  final ClientCore core;
  /** The handle of which this owner is a child scope, or null. */
  final HandleImpl parent;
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
    this(core, null, null);
  }

  private OwnerImpl(ClientCore core, HandleImpl parent, OwnerImpl root) {
    this.core = core;
    this.parent = parent;
    this.root = root == null ? this : root;
  }

  /** Returns the owner of a new child scope. */
  static OwnerImpl childOf(HandleImpl parent) {
    return new OwnerImpl(parent.owner().core, parent, parent.owner().root);
  }

  /** Returns a new owner without parents, for a non-reentrant acquire by this one. */
  OwnerImpl isolated() {
    return new OwnerImpl(core, null, root);
  }

  /** Returns a handle that encloses a new acquire: the owner's oldest, or else its parent. Null if there is none. */
  HandleImpl enclosing() {
    var oldest = handles.firstEntry();
    return oldest == null ? parent : oldest.getValue();
  }

  /** Returns the held grants of the enclosing scopes, to be listed as the parents of a request (HF-11.5). */
  List<Hold> parents(Session session, List<Claim> request) {
    Set<Hold> innermostFirst = new LinkedHashSet<>();
    for (HandleImpl scope = parent; scope != null; scope = scope.owner().parent) {
      for (HandleImpl handle : scope.owner().handles.headMap(scope.sequence, true).descendingMap().values()) {
        if (handle.hold.session == session && handle.isHeld()) {
          innermostFirst.add(handle.hold);
        }
      }
    }
    List<Hold> parents = new ArrayList<>(innermostFirst);
    if (parents.size() > MAX_PARENTS) {
      parents.sort(Comparator.comparing(hold -> !hold.overlaps(request))); // stable
      // Overlapping grants are never omitted: the request would wait for them forever instead of being rejected.
      int overlapping = (int) parents.stream().filter(hold -> hold.overlaps(request)).count();
      parents = parents.subList(0, Math.max(MAX_PARENTS, overlapping));
    }
    return List.copyOf(parents);
  }

  /** Returns its grants on names that overlap the request. The caller need not hold the core's lock. */
  List<Hold> overlapping(List<Claim> request) {
    OwnerState current;
    core.lock.lock();
    try {
      current = state();
    } finally {
      core.lock.unlock();
    }
    return current == null ? List.of() : current.overlapping(request);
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
