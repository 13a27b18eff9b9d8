package dev.holdfast.internal;

import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Probes node liveness with background stale reads (HF-11.7). Thread-safe.
 *
 * <p>A frozen node accepts connections but never responds. Ordinary attempts detect that by timing out. Probes
 * cover the attempts that cannot: those that are cancelled early, and long-running ones.
 */
final class Checks {
  private static final long CHECK_EVERY = 10_000_000_000L; // per node
  private static final long LOOK_EVERY = 1_000_000_000;
  /** The lock name is arbitrary. */
  private static final GetLockRequest CHEAPEST = GetLockRequest.newBuilder().setName("holdfast").setStale(true).build();

  private final Transport transport;
  private final Set<Vigil> vigils = ConcurrentHashMap.newKeySet();
  private volatile boolean stopped;

  Checks(Transport transport) {
    this.transport = transport;
  }

  /** Probes a node, unless it was probed in the last 10 s. */
  void check(Node node) {
    long now = transport.clock.now();
    long due = node.checkAt.get();
    if (!stopped && now >= due && node.checkAt.compareAndSet(due, now + CHECK_EVERY)) {
      // The attempt itself updates the node's state.
      transport.onceAt(node, CallKind.CHECK, Method.GET_LOCK, CHEAPEST, (answer, failure) -> { });
    }
  }

  /** Probes a node after a caller cancelled an outstanding attempt, provided that another endpoint exists. */
  void left(Node node) {
    if (transport.knowsOtherThan(node)) {
      check(node);
    }
  }

  /** Probes a node periodically until the result is cancelled. Runs {@code forceTimeout} if a probe times out. */
  Cancellable during(Node node, Runnable cut) {
    if (!transport.knowsOtherThan(node)) {
      return Cancellable.NOTHING;
    }
    Vigil vigil = new Vigil(node, cut);
    vigils.add(vigil);
    vigil.lookLater();
    return vigil;
  }

  /**
   * Aborts a node's long-running attempts. Only a timeout does this: a node that refuses connections may be
   * draining.
   */
  void ranOut(Node node) {
    vigils.stream().filter(v -> v.node == node).toList().forEach(v -> v.cut.run());
  }

  /** Prevents new probes. Probes in flight end when their connections close. */
  void stop() {
    stopped = true;
  }

  /** Periodic probing on behalf of one long-running attempt. */
  private final class Vigil implements Cancellable {
    private final Node node;
    private final Runnable cut;
    private volatile Cancellable look = Cancellable.NOTHING;

    Vigil(Node node, Runnable cut) {
      this.node = node;
      this.cut = cut;
    }

    void lookLater() {
      look = transport.timers.after(LOOK_EVERY, () -> {
        if (vigils.contains(this)) {
          lookLater();
          check(node);
        }
      });
    }

    @Override
    public void cancel() {
      vigils.remove(this);
      look.cancel();
    }
  }
}
