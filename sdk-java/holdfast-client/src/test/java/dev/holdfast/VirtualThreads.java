package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.assertReason;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;

/** Runs 200 contending virtual threads. With a single carrier, the program hangs if a waiting thread pins it. */
final class VirtualThreads {
  private static final int THREADS = 200;

  private VirtualThreads() {}

  static void main(String[] args) throws Exception {
    Set<Long> tokens = ConcurrentHashMap.newKeySet();
    ConcurrentLinkedQueue<Throwable> failures = new ConcurrentLinkedQueue<>();
    try (HoldfastClient client = TestServer.realTime(args[0]).build()) {
      List<Thread> threads = new ArrayList<>();
      for (int i = 0; i < THREADS; i++) {
        String name = "virtual/" + i % 4;
        threads.add(Thread.startVirtualThread(() -> {
          try (Handle outer = client.lock(name).acquire(); Handle inner = client.reentrantLock(name).acquire()) {
            if (outer.token() != inner.token() || !tokens.add(outer.token())) {
              throw new IllegalStateException("expected a separate owner for each thread");
            }
            Thread.yield();
          } catch (RuntimeException e) {
            failures.add(e);
          }
        }));
      }
      for (Thread t : threads) {
        t.join(HANG_LIMIT);
      }
      interrupt(client);
      children(client);
    }
    if (!failures.isEmpty() || tokens.size() != THREADS) {
      throw new IllegalStateException(tokens.size() + " threads held a lock", failures.peek());
    }
    IO.println(tokens.size() + " virtual threads");
  }

  /** A thread inherits nothing from its creator or from earlier threads on its carrier, unless it names a parent. */
  private static void children(HoldfastClient client) throws InterruptedException {
    HoldfastLock lock = client.lock("virtual/job");
    HoldfastLock child = lock.with(AcquireOptions.defaults().parent(lock.acquire()));
    List<Boolean> entered = new ArrayList<>();
    for (HoldfastLock attempt : List.of(lock, child, child)) {
      Thread.startVirtualThread(() -> entered.add(attempt.tryAcquire().isPresent())).join();
    }
    client.closeNow();
    if (!entered.equals(List.of(false, true, false))) {
      throw new IllegalStateException("only the first child may enter: " + entered);
    }
  }

  private static void interrupt(HoldfastClient client) throws InterruptedException {
    Lock held = client.lock("virtual/held").asLock();
    held.lock();
    CountDownLatch cancelled = new CountDownLatch(1);
    Thread waiting = Thread.startVirtualThread(() -> {
      try {
        client.lock("virtual/held").acquire().release();
      } catch (HoldfastException e) {
        assertReason(Reason.CANCELLED, e);
        cancelled.countDown();
      }
    });
    TestServer.eventually("request is queued", () -> client.getLock("virtual/held").waitersTotal() == 1);
    waiting.interrupt();
    if (!cancelled.await(HANG_LIMIT.toSeconds(), TimeUnit.SECONDS)) {
      throw new IllegalStateException("interrupt did not cancel the wait");
    }
    held.unlock();
  }
}
