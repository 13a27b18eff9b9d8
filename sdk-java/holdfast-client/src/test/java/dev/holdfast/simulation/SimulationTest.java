package dev.holdfast.simulation;

import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.holdfast.internal.common.Timers;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import org.junit.jupiter.api.Test;

/** Tests the guarantees on which all simulated tests and transcripts rely. */
class SimulationTest {
  private final Simulation simulation = new Simulation();
  private final List<String> events = new ArrayList<>();

  private void spawn(String name, Callable<?> task) {
    simulation.newThread(() -> {
      Object result;
      try {
        result = task.call();
      } catch (Exception e) {
        result = e.getClass().getSimpleName();
      }
      events.add(name + " " + result + " at " + simulation.nanoTime());
    }, name).start();
  }

  @Test
  void idleMeansThatEveryWokenThreadHasRun() {
    CompletableFuture<Integer> first = new CompletableFuture<>();
    CompletableFuture<Integer> link = first;
    for (int i = 0; i < 100; i++) {
      CompletableFuture<Integer> previous = link;
      CompletableFuture<Integer> next = new CompletableFuture<>();
      spawn("relay", () -> next.complete(previous.get() + 1));
      link = next;
    }
    simulation.runUntilIdle();
    first.complete(0);
    assertEquals(List.of(), events);
    simulation.runUntilIdle();
    assertEquals(100, link.getNow(null));
  }

  @Test
  void timedWaitEndsByItsTimeoutItsSignalOrAnInterrupt() {
    CountDownLatch opened = new CountDownLatch(1);
    CountDownLatch closed = new CountDownLatch(1);
    Timers timers = simulation.newTimers();
    timers.schedule(3, opened::countDown);
    spawn("timeout", () -> simulation.await(5, closed::await) || Thread.interrupted());
    spawn("signal", () -> simulation.await(5, opened::await));
    spawn("interrupt", () -> {
      timers.schedule(4, Thread.currentThread()::interrupt);
      return simulation.await(5, closed::await);
    });
    simulation.advance(10, () -> false);
    assertEquals(List.of("signal true at 3", "interrupt InterruptedException at 4", "timeout false at 5"), events);
  }

  @Test
  void threadThatWaitsForTheMutexOfARealThreadIsNotIdle() throws Exception {
    ReentrantLock mutex = new ReentrantLock();
    CountDownLatch locked = new CountDownLatch(1);
    Thread.ofPlatform().daemon().start(() -> {
      mutex.lock();
      locked.countDown();
      eventually("the simulated thread waits", mutex::hasQueuedThreads);
      mutex.unlock();
    });
    locked.await();
    spawn("waiter", () -> mutex.tryLock(1, TimeUnit.DAYS));
    simulation.runUntilIdle();
    assertEquals(List.of("waiter true at 0"), events);
  }

  @Test
  void exceptionsOfThreadsAndTimersAreReported() {
    Runnable failing = () -> {
      throw new IllegalStateException();
    };
    simulation.newThread(failing, "failing").start();
    simulation.newTimers().execute(failing);
    simulation.runUntilIdle();
    assertEquals(2, simulation.takeUncaught().size());
  }
}
