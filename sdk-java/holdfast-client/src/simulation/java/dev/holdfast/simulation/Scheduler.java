package dev.holdfast.simulation;

import java.lang.reflect.Constructor;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * Runs virtual threads one at a time, in the order in which they become runnable, on the thread that calls
 * {@link #runUntilIdle}. Latches, conditions, futures and interrupts work as usual: whatever wakes a thread puts it in
 * the queue before it returns, so an empty queue means that all threads are blocked.
 *
 * <p>Only the JVM's other threads could break that rule, by releasing a mutex such as that of {@code System.err}. A
 * thread that waits for a mutex therefore does not count as idle.
 *
 * <p>Java 25 has no public way to choose the scheduler of a virtual thread. This class uses the constructor that the
 * JDK keeps for its own tests, which needs {@code --add-opens java.base/java.lang=ALL-UNNAMED}.
 */
final class Scheduler {
  private static final long HANG_LIMIT_SECONDS = 60;

  private final BlockingQueue<Runnable> runnable = new LinkedBlockingQueue<>();
  private final List<Thread> threads = new ArrayList<>();
  private final Thread.Builder builder;

  Scheduler(Thread.UncaughtExceptionHandler onUncaught) {
    try {
      Constructor<?> constructor =
          Class.forName("java.lang.ThreadBuilders$VirtualThreadBuilder").getDeclaredConstructor(Executor.class);
      constructor.setAccessible(true);
      builder = ((Thread.Builder) constructor.newInstance((Executor) runnable::add))
          .uncaughtExceptionHandler(onUncaught);
    } catch (ReflectiveOperationException e) {
      throw new IllegalStateException("this JDK cannot run virtual threads on another scheduler", e);
    }
  }

  Thread newThread(Runnable task, String name) {
    Thread thread = builder.name(name).unstarted(task);
    threads.add(thread);
    return thread;
  }

  /** Returns when every thread has ended, or waits for another thread or a timer. The caller is a platform thread. */
  void runUntilIdle() {
    while (true) {
      Runnable next = runnable.poll();
      if (next == null && threads.stream().allMatch(Scheduler::isIdle) && runnable.isEmpty()) {
        threads.removeIf(thread -> thread.getState() == Thread.State.TERMINATED);
        return;
      }
      (next == null ? awaitRunnable() : next).run();
    }
  }

  private static boolean isIdle(Thread thread) {
    Object blocker = LockSupport.getBlocker(thread); // read first, because a thread that is woken later is runnable
    return switch (thread.getState()) {
      case NEW, TERMINATED -> true;
      case RUNNABLE, BLOCKED -> false;
      case WAITING, TIMED_WAITING -> blocker == null || blocker.getClass().getEnclosingClass() != ReentrantLock.class;
    };
  }

  private Runnable awaitRunnable() {
    try {
      Runnable next = runnable.poll(HANG_LIMIT_SECONDS, TimeUnit.SECONDS);
      if (next == null) {
        throw new IllegalStateException("a mutex is never released" + stacks());
      }
      return next;
    } catch (InterruptedException e) {
      throw new IllegalStateException("interrupted" + stacks(), e);
    }
  }

  /** Describes where the threads are blocked. */
  String stacks() {
    StringBuilder text = new StringBuilder();
    for (Thread thread : threads) {
      text.append("\n").append(thread.getName());
      Stream.of(thread.getStackTrace()).filter(frame -> frame.getClassName().startsWith("dev.holdfast."))
          .forEach(frame -> text.append("\n  at ").append(frame));
    }
    return text.toString();
  }
}
