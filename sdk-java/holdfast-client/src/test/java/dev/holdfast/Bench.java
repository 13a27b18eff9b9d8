package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.DoubleStream;
import org.junit.jupiter.api.Test;

/**
 * What batching brings: operations a second of one loop, and of 64 through one client. And what is left of the first
 * when its owner holds many leases. {@code make java-bench} runs it against a node of its own.
 */
class Bench {
  private static final long SECONDS = 5;
  private static final int HELD = 5000;
  private static final int ROUNDS = 5;

  @Test
  void batching() throws Exception {
    try (HoldfastClient client = Holdfast.connect(TestServer.url())) {
      measure(client, 64, 2); // until the machine knows the code
      long one = measure(client, 1, SECONDS);
      long many = measure(client, 64, SECONDS);
      System.out.printf(" 1 loop:  %8d operations a second%n64 loops: %8d operations a second%n"
          + "%.1f times as many%n", one, many, (double) many / one);
      assertTrue(many >= 5 * one);
    }
  }

  /** Measures one thread in turns through two clients, of which one has many leases for it. */
  @Test
  void growth() {
    try (HoldfastClient bare = Holdfast.connect(TestServer.url());
        HoldfastClient full = Holdfast.connect(TestServer.url())) {
      for (int i = 0; i < HELD; i++) {
        full.lock("bench/held/" + i).acquire(AcquireOptions.defaults().lease(Duration.ofHours(1)));
      }
      double left = DoubleStream.generate(() -> alone(full) / alone(bare)).limit(ROUNDS).sorted().toArray()[ROUNDS / 2];
      System.out.printf("holding %d leases: %.2f of one loop%n", HELD, left);
      assertTrue(left >= 0.5);
    }
  }

  /** Locks of the calling thread in a second, each with a deadline that comes before all others. */
  private static double alone(HoldfastClient client) {
    long locks = 0;
    for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(1); System.nanoTime() < end; locks++) {
      client.lock("bench/alone").acquire(AcquireOptions.defaults().maxHold(Duration.ofMillis(900))).release();
    }
    return locks;
  }

  /** Acquires and releases count one each. */
  private static long measure(HoldfastClient client, int loops, long seconds) throws Exception {
    AtomicLong operations = new AtomicLong();
    long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
    List<FutureTask<Boolean>> running = new ArrayList<>();
    for (int i = 0; i < loops; i++) {
      String name = "bench/" + i;
      running.add(BlockingTest.go(() -> {
        while (System.nanoTime() < end) {
          client.lock(name).acquire().release();
          operations.addAndGet(2);
        }
        return true;
      }));
    }
    for (FutureTask<Boolean> loop : running) {
      loop.get();
    }
    return operations.get() / seconds;
  }
}
