package dev.holdfast.simulation;

import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Platform;
import dev.holdfast.internal.common.Timers;
import io.grpc.Deadline;
import java.lang.ref.Reference;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Random;
import java.util.TreeSet;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.random.RandomGenerator;

/**
 * A {@link Platform} with virtual time, for unit tests and the scripted conformance driver. Its threads run only
 * inside {@link #runUntilIdle} and {@link #advance}, one at a time, so a run is the same on every machine.
 *
 * <p>One platform thread drives a simulation. Only that thread and those of the simulation may use it.
 */
public final class Simulation implements Platform {
  private static final Instant START = Instant.parse("2000-01-01T00:00:00Z");

  private final List<Throwable> uncaught = new ArrayList<>();
  private final Scheduler scheduler = new Scheduler((thread, e) -> uncaught.add(e));
  private final NavigableSet<Timer> timers =
      new TreeSet<>(Comparator.comparingLong(Timer::at).thenComparingLong(Timer::order));
  private final Map<Object, Reference<?>> collectable = new IdentityHashMap<>(); // keeps them from the real collector
  private final Random random = new Random(1);
  private long now;
  private long order;

  /** Its action runs while all threads are idle, and only makes one of them runnable. */
  private record Timer(long at, long order, Runnable wake) {}

  /** Runs the threads until none can continue at the current time. */
  public void runUntilIdle() {
    scheduler.runUntilIdle();
    while (!timers.isEmpty() && timers.first().at <= now) {
      timers.pollFirst().wake.run();
      scheduler.runUntilIdle();
    }
  }

  /** Moves the clock from timer to timer, until the condition holds in an idle state or {@code nanos} have passed. */
  public void advance(long nanos, BooleanSupplier until) {
    long end = after(nanos);
    runUntilIdle();
    while (now < end && !until.getAsBoolean()) {
      now = timers.isEmpty() ? end : Math.min(end, timers.first().at);
      runUntilIdle();
    }
  }

  /** Returns and forgets the exceptions that threads and timers have thrown. */
  public List<Throwable> takeUncaught() {
    List<Throwable> taken = List.copyOf(uncaught);
    uncaught.clear();
    return taken;
  }

  /** Describes where the threads are blocked. */
  public String stacks() {
    return scheduler.stacks();
  }

  /** Acts as the garbage collector does when the program has dropped a handle. */
  public void collect(Object handle) {
    Reference<?> reference = collectable.remove(handle);
    if (reference != null) { // the client does not watch every kind of handle
      reference.enqueue();
    }
  }

  /** Acts as if the program had dropped every handle so far, including those that it has never received. */
  public void collectAll() {
    List.copyOf(collectable.keySet()).forEach(this::collect);
  }

  private long after(long nanos) {
    return now + Math.clamp(nanos, 0, Long.MAX_VALUE - now);
  }

  private Cancellable schedule(long nanos, Runnable wake) {
    Timer timer = new Timer(after(nanos), order++, wake);
    timers.add(timer);
    return () -> timers.remove(timer);
  }

  @Override
  public long nanoTime() {
    return now;
  }

  @Override
  public Instant wallTime() {
    return START.plusNanos(now);
  }

  @Override
  public Deadline deadlineAfter(long nanos) {
    return Deadline.after(nanos, TimeUnit.NANOSECONDS, new Deadline.Ticker() {
      @Override
      public long nanoTime() {
        return now;
      }
    });
  }

  /** The timeout is an interrupt. No other can come with it, because its thread is then the only runnable one. */
  @Override
  public <T> T await(long nanos, TimedWait<T> wait) throws InterruptedException {
    if (nanos <= 0) {
      return wait.await(0, TimeUnit.NANOSECONDS);
    }
    Thread thread = Thread.currentThread();
    AtomicBoolean timedOut = new AtomicBoolean();
    Cancellable timer = schedule(nanos, () -> {
      timedOut.set(true);
      thread.interrupt();
    });
    try {
      return wait.await(1, TimeUnit.DAYS);
    } catch (InterruptedException e) {
      if (!timedOut.get()) {
        throw e;
      }
      return wait.await(0, TimeUnit.NANOSECONDS);
    } finally {
      timer.cancel();
    }
  }

  @Override
  public Timers newTimers() {
    return new SerialTimers();
  }

  @Override
  public Thread newThread(Runnable task, String name) {
    return scheduler.newThread(task, name);
  }

  @Override
  public ExecutorService newPool(String name) {
    return Executors.newThreadPerTaskExecutor(task -> newThread(task, name));
  }

  @Override
  public void enqueueWhenCollected(Object referent, Reference<?> reference) {
    collectable.put(referent, reference);
  }

  @Override
  public void addShutdownHook(Thread hook) {
    // Nothing drives a simulation when the JVM exits.
  }

  @Override
  public void removeShutdownHook(Thread hook) {
    // None was added.
  }

  /** Runs tasks in order, on a thread that lasts as long as there are any. */
  private final class SerialTimers implements Timers {
    private final Deque<Runnable> due = new ArrayDeque<>();
    private boolean running;
    private boolean closed;

    @Override
    public void execute(Runnable task) {
      if (closed) {
        return;
      }
      due.add(task);
      if (!running) {
        running = true;
        newThread(this::drain, "timers").start();
      }
    }

    private void drain() {
      while (!due.isEmpty()) {
        try {
          due.poll().run();
        } catch (RuntimeException | Error e) {
          uncaught.add(e);
        }
      }
      running = false;
    }

    @Override
    public Cancellable schedule(long nanos, Runnable task) {
      return Simulation.this.schedule(nanos, () -> execute(task));
    }

    @Override
    public RandomGenerator random() {
      return random;
    }

    @Override
    public void close() {
      closed = true;
    }
  }
}
