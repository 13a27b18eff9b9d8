package dev.holdfast.driver;

import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidArgumentException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;

/** The scenarios of the Extra command that need only a client. */
final class Extras {
  private static final int VIRTUAL_THREADS = 1000;

  private Extras() {}

  static String withdraw(HoldfastClient c) {
    Election election = c.election("scheduler");
    CompletableFuture.delayedExecutor(1, TimeUnit.SECONDS).execute(election::resign);
    try {
      election.campaign("withdrawn");
      return "none";
    } catch (HoldfastException e) {
      return e.reason().name();
    }
  }

  static boolean refusesLazyResult(HoldfastClient c) throws Exception {
    try {
      c.run(() -> Stream.of(c.lock("lazy").acquire()).map(Handle::token));
      return false;
    } catch (InvalidArgumentException e) {
      return true;
    }
  }

  static int virtualThreads(HoldfastClient c) {
    AtomicInteger done = new AtomicInteger();
    try (ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor()) {
      for (int i = 0; i < VIRTUAL_THREADS; i++) {
        String name = "virtual/" + i % 10;
        threads.execute(() -> {
          try (Handle h = c.lock(name).acquire()) {
            h.check();
            done.incrementAndGet();
          }
        });
      }
    }
    return done.get();
  }
}
