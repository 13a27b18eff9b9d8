package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.internal.common.ClaimIndex;
import java.util.ArrayDeque;
import java.util.Comparator;
import java.util.Deque;
import java.util.List;
import java.util.NavigableSet;
import java.util.TreeSet;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * The open handles that a thread is presumed to keep while it waits for another lock (HF-11.5). Thread-safe, because
 * any thread may release them.
 */
final class ThreadHandles {
  /** Bounds the cost of an acquire, at the client and the server, for a thread that holds thousands of locks. */
  private static final int MAX_RECENT = 64;

  private final ReentrantLock lock = new ReentrantLock(); // no other lock is taken under it
  private final NavigableSet<HandleImpl> newestFirst =
      new TreeSet<>(Comparator.comparingLong(handle -> -handle.sequence));
  private ClaimIndex<HandleImpl> byName; // null until the thread has had more than MAX_RECENT handles
  private final Deque<HandleImpl> lost = new ArrayDeque<>(0); // the newest that are lost but still open

  void add(HandleImpl handle) {
    lock.lock();
    try {
      newestFirst.add(handle);
      if (byName != null) {
        byName.add(handle, handle.claims());
      } else if (newestFirst.size() > MAX_RECENT) {
        byName = new ClaimIndex<>();
        newestFirst.forEach(open -> byName.add(open, open.claims()));
      }
    } finally {
      lock.unlock();
    }
  }

  /** Removes a handle. One that was lost is remembered until it is released, as the thread may be in its block. */
  void remove(HandleImpl handle, boolean wasLost) {
    lock.lock();
    try {
      newestFirst.remove(handle);
      if (byName != null) {
        byName.remove(handle);
      }
      lost.remove(handle);
      if (wasLost && !handle.isReleased()) {
        lost.addFirst(handle);
      }
      if (lost.size() > MAX_RECENT) {
        lost.removeLast();
      }
    } finally {
      lock.unlock();
    }
  }

  /** Returns the open handles that were lost, and that {@link #around} no longer lists. */
  List<HandleImpl> lost() {
    lock.lock();
    try {
      return List.copyOf(lost);
    } finally {
      lock.unlock();
    }
  }

  /** Returns the newest handles, followed by older ones that overlap the request. */
  List<HandleImpl> around(List<Claim> request) {
    lock.lock();
    try {
      if (newestFirst.isEmpty()) {
        return List.of();
      }
      return newestFirst.size() <= MAX_RECENT ? List.copyOf(newestFirst)
          : Stream.concat(newestFirst.stream().limit(MAX_RECENT), byName.overlapping(request).stream()).toList();
    } finally {
      lock.unlock();
    }
  }
}
