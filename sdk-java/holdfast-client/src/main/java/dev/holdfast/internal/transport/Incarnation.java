package dev.holdfast.internal.transport;

import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/** Tracks the client's cluster and the highest epoch that it has seen there (HF-11.20). Thread-safe. */
public final class Incarnation {
  private final AtomicReference<String> clusterId = new AtomicReference<>("");
  /** By cluster ID, because probes may reach other clusters. */
  private final Map<String, Long> epochs = new ConcurrentHashMap<>();
  private final List<Consumer<ClusterRef>> listeners = new CopyOnWriteArrayList<>();

  /** Returns the epoch of a response, which is an unsigned number. */
  public static long epochOf(ClusterRef ref) {
    return Integer.toUnsignedLong(ref.getEpoch());
  }

  /** Registers a listener that is called, at least once and with no lock held, when a response raises the epoch. */
  public void onRaised(Consumer<ClusterRef> listener) {
    listeners.add(listener);
  }

  /** Selects the client's cluster unless one has been selected already, and returns the selected one. */
  String pin(String id) {
    return clusterId.updateAndGet(pinned -> pinned.isEmpty() ? id : pinned);
  }

  /** Returns the selected cluster, or an empty string. */
  String clusterId() {
    return clusterId.get();
  }

  /** Returns the epoch of the pinned cluster, or else of the only one that has responded. */
  long epoch() {
    String id = clusterId.get();
    return id.isEmpty() && epochs.size() == 1 ? epochs.values().iterator().next() : epochs.getOrDefault(id, 0L);
  }

  /** Records the epoch of a response, and reports whether it is from the current incarnation. */
  boolean observe(ClusterRef ref) {
    long before = epoch();
    if (!ref.getClusterId().isEmpty()) {
      epochs.merge(ref.getClusterId(), epochOf(ref), Math::max);
    }
    String id = clusterId.get();
    boolean current = (id.isEmpty() || id.equals(ref.getClusterId())) && epochOf(ref) >= epoch();
    if (current && epochOf(ref) > before) {
      listeners.forEach(listener -> listener.accept(ref));
    }
    return current;
  }
}
