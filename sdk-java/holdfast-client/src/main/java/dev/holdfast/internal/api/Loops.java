package dev.holdfast.internal.api;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Log;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/** The running loops of one election or group object, which end when it is closed. Thread-safe. */
final class Loops {
  private final ClientCore core;
  private final String label;
  private final Set<Loop> running = ConcurrentHashMap.newKeySet();
  private volatile boolean closed;

  Loops(ClientCore core, String label) {
    this.core = core;
    this.label = label;
  }

  private Loop start(Loop.Body body) {
    if (closed) {
      throw Reason.CLOSED.exception("the " + label + " is closed");
    }
    Loop loop = Loop.start(core, label, body);
    running.add(loop);
    loop.outcome().whenComplete((v, e) -> running.remove(loop));
    if (closed) { // close may have run before the loop was registered
      loop.abort(null);
    }
    return loop;
  }

  void run(Loop.Body body) throws Exception {
    start(body).join();
  }

  CompletableFuture<Void> runAsync(Loop.Body body) {
    try {
      return core.toFuture(start(body), label, v -> { });
    } catch (HoldfastException e) {
      return CompletableFuture.failedFuture(e);
    }
  }

  /** Stops the loops, and waits for up to the close timeout. An interrupt ends the wait, so a task can call this. */
  void close() {
    closed = true;
    List<Loop> loops = List.copyOf(running);
    loops.forEach(loop -> loop.abort(null));
    long startedAt = core.platform.nanoTime();
    long timeout = Await.saturatedNanos(core.config.closeTimeout);
    try {
      for (Loop loop : loops) {
        if (!loop.awaitEnd(timeout - (core.platform.nanoTime() - startedAt))) {
          Log.async(System.Logger.Level.WARNING,
              label + ": a task has not stopped within the close timeout, and keeps its lock until it does", null);
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
