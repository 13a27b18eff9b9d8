package dev.holdfast.internal.common;

import io.grpc.Deadline;
import java.lang.ref.Reference;
import java.time.Instant;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.TimeUnit;

/**
 * The client's only source of time, threads and notifications from the JVM, so that a test can replace them all.
 * Lock deadlines use a {@link Clock} instead. Thread-safe.
 */
public interface Platform {
  /** The running JVM. */
  Platform SYSTEM = new SystemPlatform();

  /** A method that blocks for a limited time and then reports a timeout by its result, as a latch's does. */
  interface TimedWait<T> {
    T await(long timeout, TimeUnit unit) throws InterruptedException;
  }

  /** Returns the time of timers and timed waits, in nanoseconds since an arbitrary origin. It may omit a suspend. */
  long nanoTime();

  Instant wallTime();

  /** Returns the deadline of a gRPC call. */
  Deadline deadlineAfter(long nanos);

  /** Blocks in a method for at most {@code nanos}, and returns its result. */
  <T> T await(long nanos, TimedWait<T> wait) throws InterruptedException;

  default void sleep(long nanos) throws InterruptedException {
    await(nanos, new CountDownLatch(1)::await);
  }

  /** Returns timers with a thread of their own. */
  Timers newTimers();

  /** Returns a thread that has not started. */
  Thread newThread(Runnable task, String name);

  default Thread newDaemon(Runnable task, String name) {
    Thread thread = newThread(task, name);
    thread.setDaemon(true);
    return thread;
  }

  /** Returns an unbounded pool of daemon threads. */
  ExecutorService newPool(String name);

  /** Sees to it that the reference is enqueued once the program has dropped its referent. */
  void enqueueWhenCollected(Object referent, Reference<?> reference);

  void addShutdownHook(Thread hook);

  void removeShutdownHook(Thread hook);
}
