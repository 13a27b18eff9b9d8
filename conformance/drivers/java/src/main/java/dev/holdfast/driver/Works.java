package dev.holdfast.driver;

import dev.holdfast.Election;
import dev.holdfast.Group;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.driver.gen.Row;
import dev.holdfast.driver.gen.Work;
import dev.holdfast.driver.gen.WorkKind;
import dev.holdfast.errors.HoldfastException;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.function.Consumer;

/** Executes one Work command: calls a group, {@code lead} or {@code under} with a task that reports its progress. */
final class Works {
  final Commands.Opened opened;
  final Election election; // null unless the command leads
  private final Environment env;
  private final Work work;
  private final CompletableFuture<Void> cancel;
  private final Consumer<Row> push;
  private final CompletableFuture<Boolean> proceed = new CompletableFuture<>(); // true makes the tasks fail

  /** Runs a blocking call, and interrupts it on Cancel. */
  interface Interruptible {
    void run(Callable<Void> call) throws Exception;
  }

  Works(Environment env, Commands.Opened opened, Work work, CompletableFuture<Void> cancel, Consumer<Row> push) {
    this.env = env;
    this.opened = opened;
    this.work = work;
    this.cancel = cancel;
    this.push = push;
    election = work.getKind() == WorkKind.WORK_KIND_LEAD ? opened.client().election(work.getName()) : null;
  }

  void proceed(boolean fail) {
    proceed.complete(fail);
  }

  void run(Interruptible blocking) throws Exception {
    if (opened.flavor().equals("lock")) {
      throw new Rows.CommandException("UNSUPPORTED"); // views have no helpers
    }
    if (opened.async()) {
      start().get();
    } else {
      blocking.run(this::call);
    }
    if (cancel.isDone()) {
      throw new Rows.CommandException("CANCELLED");
    }
  }

  private Group group() {
    return opened.client().group(work.getName(), work.getPartitions(), work.getValue());
  }

  private Void call() throws Exception {
    switch (work.getKind()) {
      case WORK_KIND_GROUP -> group().run(this::untilInterrupted);
      case WORK_KIND_LEAD -> election.lead(work.getValue(), handle -> untilInterrupted(0, handle));
      case WORK_KIND_UNDER -> {
        try (Handle handle = opened.client().under(work.getName())) {
          started(0, handle);
          untilLost(handle);
        }
      }
      default -> throw new Rows.CommandException("UNSUPPORTED");
    }
    return null;
  }

  /** Cancel closes the helper, because a cancelled future would not tell when its tasks have returned. */
  private CompletableFuture<Void> start() {
    HoldfastClient client = opened.client();
    return switch (work.getKind()) {
      case WORK_KIND_GROUP -> {
        Group group = group();
        CompletableFuture<Void> member = group.runAsync(this::untilInterrupted);
        cancel.thenRunAsync(group::close, env::spawn);
        yield member;
      }
      case WORK_KIND_LEAD -> {
        CompletableFuture<Void> candidate = election.leadAsync(work.getValue(), handle -> untilInterrupted(0, handle));
        cancel.thenRunAsync(election::close, env::spawn);
        yield candidate;
      }
      case WORK_KIND_UNDER -> client.underAsync(work.getName(), handle -> {
        started(0, handle);
        return CompletableFuture.runAsync(() -> untilLost(handle), env::spawn);
      });
      default -> throw new Rows.CommandException("UNSUPPORTED");
    };
  }

  private void untilInterrupted(int partition, Handle handle) throws InterruptedException, ExecutionException {
    started(partition, handle);
    try {
      proceed.get();
    } catch (InterruptedException e) {
      stopped(partition, handle, true);
      throw e;
    }
    stopped(partition, handle, false);
  }

  private void untilLost(Handle handle) {
    CompletableFuture.anyOf(proceed, cancel, handle.lost().toCompletableFuture()).join();
    stopped(0, handle, !proceed.isDone());
  }

  private void started(int partition, Handle handle) {
    String inner = work.getReenter().isEmpty() ? "" : reenter();
    push.accept(Rows.row("what", "started", "partition", partition, "token", handle.token(), "time_ms",
        env.currentTimeMillis(), "inner", inner));
  }

  private String reenter() {
    try {
      return opened.client().reentrantLock(work.getReenter()).tryAcquire().map(inner -> {
        inner.release();
        return Long.toString(inner.token());
      }).orElse("HELD");
    } catch (HoldfastException e) {
      return e.reason().name();
    }
  }

  private void stopped(int partition, Handle handle, boolean signalled) {
    if (signalled) { // join ignores interrupts
      env.after(work.getLingerMs()).join();
    }
    push.accept(Rows.row("what", "stopped", "partition", partition, "token", handle.token(), "time_ms",
        env.currentTimeMillis()));
    if (!signalled && proceed.join()) {
      throw new Rows.CommandException("FAILED");
    }
  }
}
