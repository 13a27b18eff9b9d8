package dev.holdfast.internal.transport;

import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Probes node liveness with background stale reads (HF-11.7). Thread-safe.
 *
 * <p>A frozen node accepts connections but never responds. Ordinary attempts detect that by timing out. Probes
 * cover the attempts that cannot: those that are cancelled early, and long-running ones.
 */
public final class Prober {
  private static final long MIN_PROBE_INTERVAL = 10_000_000_000L; // per node
  private static final long TICK_INTERVAL = 1_000_000_000;
  /** The server lets every principal probe this name. */
  private static final GetLockRequest PROBE_REQUEST =
      GetLockRequest.newBuilder().setName("holdfast").setStale(true).build();

  private final Transport transport;
  private final Set<PeriodicProbe> periodicProbes = ConcurrentHashMap.newKeySet();
  private volatile boolean stopped;

  Prober(Transport transport) {
    this.transport = transport;
  }

  /** Probes a node, unless it was probed in the last 10 s. */
  void probe(Node node) {
    long now = transport.clock.now();
    long due = node.nextProbeAt.get();
    if (!stopped && now >= due && node.nextProbeAt.compareAndSet(due, now + MIN_PROBE_INTERVAL)) {
      // The attempt itself updates the node's state.
      transport.attemptAt(node, CallKind.PROBE, Method.GET_LOCK, PROBE_REQUEST, (response, failure) -> { });
    }
  }

  /** Probes a node after a caller cancelled an outstanding attempt, provided that another endpoint exists. */
  void onAttemptCancelled(Node node) {
    if (transport.hasAlternativeTo(node)) {
      probeUnlessBusy(node);
    }
  }

  /** Probes a slow node, unless the cluster has said that it is overloaded (HF-11.18). */
  private void probeUnlessBusy(Node node) {
    if (!transport.throttle().isBusy()) {
      probe(node);
    }
  }

  /** Probes a node periodically until the result is cancelled. Runs {@code forceTimeout} if a probe times out. */
  Cancellable probePeriodically(Node node, Runnable forceTimeout) {
    if (!transport.hasAlternativeTo(node)) {
      return Cancellable.NOOP;
    }
    PeriodicProbe periodicProbe = new PeriodicProbe(node, forceTimeout);
    periodicProbes.add(periodicProbe);
    periodicProbe.scheduleTick();
    return periodicProbe;
  }

  /**
   * Aborts a node's long-running attempts. Only a timeout does this: a node that refuses connections may be
   * draining.
   */
  void onProbeTimeout(Node node) {
    periodicProbes.stream().filter(v -> v.node == node).toList().forEach(v -> v.forceTimeout.run());
  }

  /** Prevents new probes. Probes in flight end when their connections close. */
  public void stop() {
    stopped = true;
  }

  /** Periodic probing on behalf of one long-running attempt. */
  private final class PeriodicProbe implements Cancellable {
    private final Node node;
    private final Runnable forceTimeout;
    private volatile Cancellable timer = Cancellable.NOOP;

    PeriodicProbe(Node node, Runnable forceTimeout) {
      this.node = node;
      this.forceTimeout = forceTimeout;
    }

    void scheduleTick() {
      timer = transport.timers.schedule(TICK_INTERVAL, () -> {
        if (periodicProbes.contains(this)) {
          scheduleTick();
          probeUnlessBusy(node);
        }
      });
    }

    @Override
    public void cancel() {
      periodicProbes.remove(this);
      timer.cancel();
    }
  }
}
