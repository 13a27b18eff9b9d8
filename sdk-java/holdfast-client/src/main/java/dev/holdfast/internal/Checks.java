package dev.holdfast.internal;

import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Finds out whether a node is there, by a stale read that nobody waits for (HF-11.7). A node that stands still takes
 * connections and says nothing. An attempt learns that by running out of time; one whose caller leaves before does
 * not, nor one that may take long.
 */
final class Checks {
  private static final long CHECK_EVERY = 10_000_000_000L; // at most, for one node
  private static final long LOOK_EVERY = 1_000_000_000;
  /** Any name would do. */
  private static final GetLockRequest CHEAPEST = GetLockRequest.newBuilder().setName("holdfast").setStale(true).build();

  private final Transport transport;
  private final Set<Vigil> vigils = ConcurrentHashMap.newKeySet();
  private volatile boolean stopped;

  Checks(Transport transport) {
    this.transport = transport;
  }

  /** Checks a node, unless that was done a short while ago. */
  void check(Node node) {
    long now = transport.clock.now();
    long due = node.checkAt.get();
    if (!stopped && now >= due && node.checkAt.compareAndSet(due, now + CHECK_EVERY)) {
      // The attempt notes what came.
      transport.onceAt(node, CallKind.CHECK, Method.GET_LOCK, CHEAPEST, (answer, failure) -> { });
    }
  }

  /** A caller has left an attempt that the node had not answered. */
  void left(Node node) {
    if (transport.knowsOtherThan(node)) {
      check(node);
    }
  }

  /** Has the node of a long attempt checked until that is cancelled; {@code cut} ends the attempt. */
  Cancellable during(Node node, Runnable cut) {
    if (!transport.knowsOtherThan(node)) {
      return Cancellable.NOTHING;
    }
    Vigil vigil = new Vigil(node, cut);
    vigils.add(vigil);
    vigil.lookLater();
    return vigil;
  }

  /** A check ran out of time. Nothing else cuts: a node that refuses connections may be finishing its calls. */
  void ranOut(Node node) {
    vigils.stream().filter(v -> v.node == node).toList().forEach(v -> v.cut.run());
  }

  /** No check is begun any more. Those under way end with their connections. */
  void stop() {
    stopped = true;
  }

  /** One long attempt that is not answered yet. */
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
