package dev.holdfast.internal.api;

import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;

/**
 * An owner's handles that are neither released nor known to be lost. Thread-safe; no other lock is taken under its
 * monitor. Most owners have one handle, for which a concurrent map would cost a quarter of a cache hit.
 */
final class OwnerHandles {
  private final NavigableMap<Long, HandleImpl> bySequence = new TreeMap<>();

  synchronized void add(HandleImpl handle) {
    bySequence.put(handle.sequence, handle);
  }

  /** Removes a handle, and reports whether none is left. */
  synchronized boolean remove(HandleImpl handle) {
    bySequence.remove(handle.sequence);
    return bySequence.isEmpty();
  }

  /** Returns the oldest handle, or null if there is none. */
  synchronized HandleImpl oldest() {
    Map.Entry<Long, HandleImpl> first = bySequence.firstEntry();
    return first == null ? null : first.getValue();
  }

  /** Returns the handles that are older than the given one, newest first. */
  synchronized List<HandleImpl> before(HandleImpl handle) {
    return List.copyOf(bySequence.headMap(handle.sequence, false).descendingMap().values());
  }

  synchronized List<HandleImpl> list() {
    return List.copyOf(bySequence.values());
  }
}
