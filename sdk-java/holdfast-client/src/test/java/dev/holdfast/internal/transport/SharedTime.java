package dev.holdfast.internal.transport;

import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Clock;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.session.Fakes;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import java.util.random.RandomGenerator;

/** Thread-safe virtual time, for use from gRPC threads. */
final class SharedTime implements Timers, Clock {
  private final Fakes.VirtualTime time = new Fakes.VirtualTime();
  private final ReentrantLock lock = new ReentrantLock();

  private <T> T locked(Supplier<T> task) {
    lock.lock();
    try {
      return task.get();
    } finally {
      lock.unlock();
    }
  }

  private void run(Runnable task) {
    locked(() -> {
      task.run();
      return null;
    });
  }

  @Override
  public long now() {
    return locked(time::now);
  }

  @Override
  public void execute(Runnable task) {
    schedule(0, task);
  }

  @Override
  public Cancellable schedule(long nanos, Runnable task) {
    Cancellable timer = locked(() -> time.schedule(nanos, task));
    return () -> run(timer::cancel);
  }

  @Override
  public RandomGenerator random() {
    return time.random();
  }

  @Override
  public void close() {
    run(time::close);
  }

  void advance(long nanos) {
    run(() -> time.advance(nanos));
  }
}
