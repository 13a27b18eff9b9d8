package dev.holdfast.internal.api;

import dev.holdfast.Group;
import dev.holdfast.Handle;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Log;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * One member of a group, for as long as it holds one permit (HF-11.44). A partition moves through {@link #trying},
 * {@link #running} and {@link #stopping}, and is in at most one of them, so its task never runs twice at a time.
 *
 * <p>Only the thread of the member's {@link Loop} uses this state. Callbacks post their work to the mailbox.
 */
final class Membership {
  private static final Runnable WAKE = () -> { };

  private final GroupImpl group;
  private final TrackedHandle permit;
  private final Group.Task task;
  private final GroupView view;
  private final BlockingQueue<Runnable> mailbox = new LinkedBlockingQueue<>();
  private final Map<Integer, CompletableFuture<?>> trying = new HashMap<>();
  private final Map<Integer, Owned> running = new LinkedHashMap<>(); // oldest first
  private final Map<Integer, Owned> stopping = new HashMap<>(); // until the task has returned and the release has ended
  private Throwable taskFailure; // the first, or null
  private HoldfastException tryFailure; // not handled yet, or null
  private boolean leaving;

  private record Owned(int partition, HandleImpl handle, Worker worker) {}

  Membership(GroupImpl group, TrackedHandle permit, Group.Task task) {
    this.group = group;
    this.permit = permit;
    this.task = task;
    view = new GroupView(group, permit.grantId(), () -> mailbox.add(WAKE));
  }

  /** Works until the permit is lost or its release is requested. However it ends, the member gives up everything. */
  void run() throws Exception {
    permit.handle.listeners.loss.thenRun(() -> mailbox.add(WAKE));
    permit.handle.listeners.releaseRequested.thenRun(() -> mailbox.add(WAKE));
    try {
      while (taskFailure == null && permit.isHeld() && permit.releaseRequest().isEmpty()) {
        handleTryFailure();
        view.update();
        rebalance();
        if (isIdleBelowQuota()) {
          view.poll();
          rebalance();
        }
        handleMail(group.core.platform.await(view.untilDue(isIdleBelowQuota()), mailbox::poll));
      }
    } finally {
      leave();
      Loop.rethrow(taskFailure); // which takes precedence over an interrupt
    }
  }

  private boolean isIdleBelowQuota() {
    return trying.isEmpty() && running.size() < view.quota();
  }

  private void handleMail(Runnable first) {
    for (Runnable mail = first; mail != null; mail = mailbox.poll()) {
      mail.run();
    }
  }

  /** Stops trying until the next poll, which keeps a freeze or an outage from causing a flood of requests. */
  private void handleTryFailure() throws InterruptedException {
    HoldfastException failure = tryFailure;
    tryFailure = null;
    if (failure != null) {
      view.candidates.clear();
      if (failure.reason() != Reason.SUSPENDED) {
        Loop.tolerate(group.label, failure);
      }
    }
  }

  private void rebalance() {
    List<Integer> candidates = running.size() + trying.size() >= view.quota() ? List.of()
        : view.candidates.stream().filter(partition -> !trying.containsKey(partition)
            && !running.containsKey(partition) && !stopping.containsKey(partition)).toList();
    Shares.Plan plan = Shares.plan(view.quota(), new ArrayList<>(running.keySet()), trying.size(), candidates,
        group.core.timers.random());
    plan.stop().forEach(partition -> stop(running.get(partition)));
    plan.acquire().forEach(this::tryAcquire);
  }

  private void tryAcquire(int partition) {
    view.candidates.remove(partition);
    LockImpl lock = group.partitionLock(partition);
    CompletableFuture<Optional<Handle>> attempt = Acquisition.async(lock, lock.options().waitLimit(Duration.ZERO))
        .asCampaign().toFuture(Optional::of, Optional.empty());
    trying.put(partition, attempt);
    attempt.whenComplete((granted, e) -> mailbox.add(() -> {
      trying.remove(partition);
      if (e == null) {
        granted.ifPresent(handle -> start(partition, (TrackedHandle) handle));
      } else if (e instanceof HoldfastException known) {
        tryFailure = known;
      } else if (!(e instanceof CancellationException)) {
        fail(e);
      }
    }));
  }

  private void start(int partition, TrackedHandle tracked) {
    // A grant that is no longer wanted takes the same path as any other, with nothing to run.
    boolean wanted = !leaving && running.size() < view.quota();
    Owned owned = new Owned(partition, tracked.handle,
        Worker.start(tracked, permit.handle, wanted ? handle -> task.run(partition, handle) : handle -> { }));
    running.put(partition, owned);
    Runnable stopLater = () -> mailbox.add(() -> stop(owned));
    owned.handle.listeners.loss.thenRun(stopLater);
    owned.handle.listeners.releaseRequested.thenRun(stopLater);
    owned.worker.done.thenRun(() -> mailbox.add(() -> onReturned(owned)));
    if (!wanted) {
      stop(owned);
    }
  }

  private void onReturned(Owned owned) {
    if (owned.worker.failedWhileStopping()) {
      owned.worker.logFailure();
    } else if (owned.worker.failure() != null) {
      fail(owned.worker.failure());
    }
    if (owned.handle.isReleased()) { // by the task
      stop(owned);
    }
  }

  private void fail(Throwable failure) {
    if (taskFailure == null) {
      taskFailure = failure;
    } else {
      Log.async(System.Logger.Level.WARNING, group.label + ": another task has failed too", failure);
    }
  }

  /** Interrupts a running partition's task, and releases the lock when the task has returned. */
  private void stop(Owned owned) {
    if (!running.remove(owned.partition, owned)) {
      return;
    }
    stopping.put(owned.partition, owned);
    owned.worker.stop();
    owned.worker.done.thenCompose(done -> release(owned.handle))
        .thenRun(() -> mailbox.add(() -> stopping.remove(owned.partition)));
  }

  /** Returns a future that never fails. The client goes on retrying a release that has timed out. */
  private CompletableFuture<Void> release(HandleImpl handle) {
    return handle.releaseAsync().exceptionally(e -> {
      Log.async(System.Logger.Level.WARNING, group.label + ": cannot release " + handle.hold.name, e);
      return null;
    });
  }

  /** Releases every partition once its task has returned, and the permit last. Preserves the interrupt status. */
  private void leave() {
    leaving = true;
    view.close();
    List.copyOf(trying.values()).forEach(attempt -> attempt.cancel(false));
    List.copyOf(running.values()).forEach(this::stop);
    boolean interrupted = false;
    while (!trying.isEmpty() || !stopping.isEmpty()) {
      try {
        handleMail(mailbox.take());
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    Await.forever(release(permit.handle));
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }
}
