package dev.holdfast.internal.common;

import io.grpc.Deadline;
import java.lang.ref.Reference;
import java.time.Instant;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Implements {@link Platform} with the JVM's clocks, threads and garbage collector. */
class SystemPlatform implements Platform {
  @Override
  public long nanoTime() {
    return System.nanoTime();
  }

  @Override
  public Instant wallTime() {
    return Instant.now();
  }

  @Override
  public Deadline deadlineAfter(long nanos) {
    return Deadline.after(nanos, TimeUnit.NANOSECONDS);
  }

  @Override
  public <T> T await(long nanos, TimedWait<T> wait) throws InterruptedException {
    return wait.await(nanos, TimeUnit.NANOSECONDS);
  }

  @Override
  public Timers newTimers() {
    return new ThreadTimers();
  }

  @Override
  public Thread newThread(Runnable task, String name) {
    return new Thread(task, name);
  }

  @Override
  public ExecutorService newPool(String name) {
    return new ThreadPoolExecutor(0, Integer.MAX_VALUE, 5, TimeUnit.SECONDS, new SynchronousQueue<>(),
        task -> newDaemon(task, name));
  }

  @Override
  public void enqueueWhenCollected(Object referent, Reference<?> reference) {
    // The garbage collector does that for every reference that has a queue.
  }

  @Override
  public void addShutdownHook(Thread hook) {
    Runtime.getRuntime().addShutdownHook(hook);
  }

  @Override
  public void removeShutdownHook(Thread hook) {
    Runtime.getRuntime().removeShutdownHook(hook);
  }
}
