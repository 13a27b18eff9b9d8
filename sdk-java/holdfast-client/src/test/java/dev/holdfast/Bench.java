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

/** Measures the gain from batching and the cost of holding many leases. Run it with {@code make java-bench}. */
class Bench {
  private static final long SECONDS = 5;
  private static final int HELD = 5000;
  private static final int ROUNDS = 5;

  @Test
  void batching() throws Exception {
    try (HoldfastClient client = Holdfast.connect(TestServer.url())) {
      measure(client, 64, 2); // JIT warm-up
      long one = measure(client, 1, SECONDS);
      long many = measure(client, 64, SECONDS);
      System.out.printf(" 1 loop:  %8d operations per second%n64 loops: %8d operations per second%n"
          + "%.1f times as many%n", one, many, (double) many / one);
      assertTrue(many >= 5 * one);
    }
  }

  /** Alternates one thread between a client with no locks and a client with 5,000 leases. */
  @Test
  void growth() {
    try (HoldfastClient empty = Holdfast.connect(TestServer.url());
        HoldfastClient loaded = Holdfast.connect(TestServer.url())) {
      for (int i = 0; i < HELD; i++) {
        loaded.lock("bench/held/" + i).acquire(AcquireOptions.defaults().lease(Duration.ofHours(1)));
      }
      double ratio = DoubleStream.generate(() -> serialRate(loaded) / serialRate(empty)).limit(ROUNDS).sorted()
          .toArray()[ROUNDS / 2];
      System.out.printf("holding %d leases: %.2f of one loop%n", HELD, ratio);
      assertTrue(ratio >= 0.5);
    }
  }

  /** Counts acquire-release cycles in one second. Each lock has the session's earliest deadline. */
  private static double serialRate(HoldfastClient client) {
    long locks = 0;
    for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(1); System.nanoTime() < end; locks++) {
      client.lock("bench/alone").acquire(AcquireOptions.defaults().maxHold(Duration.ofMillis(900))).release();
    }
    return locks;
  }

  /** Returns operations per second, counting acquires and releases separately. */
  private static long measure(HoldfastClient client, int loops, long seconds) throws Exception {
    AtomicLong operations = new AtomicLong();
    long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
    List<FutureTask<Boolean>> running = new ArrayList<>();
    for (int i = 0; i < loops; i++) {
      String name = "bench/" + i;
      running.add(BlockingTest.spawn(() -> {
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
