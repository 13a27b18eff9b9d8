package dev.holdfast;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.function.BooleanSupplier;

/** Waits for the effects of garbage collection. */
final class Garbage {
  /** A full collection stops all threads, including those that drop references and report collected handles. */
  private static final Duration BETWEEN_COLLECTIONS = Duration.ofSeconds(2);

  private final List<Long> pauseMillis = new ArrayList<>();
  private long due = System.nanoTime();

  private Garbage() {}

  /** Like {@link TestServer#eventually}, but also collects garbage: at once, and then at intervals. */
  static void collectUntil(String description, BooleanSupplier condition) {
    Garbage garbage = new Garbage();
    try {
      TestServer.eventually(description, () -> {
        garbage.collectIfDue();
        return condition.getAsBoolean();
      });
    } catch (AssertionError e) {
      throw new AssertionError(e.getMessage() + "; the collections took " + garbage.pauseMillis + " ms", e);
    }
  }

  private void collectIfDue() {
    long start = System.nanoTime();
    if (start - due >= 0) {
      System.gc();
      long end = System.nanoTime();
      pauseMillis.add(Duration.ofNanos(end - start).toMillis());
      due = end + BETWEEN_COLLECTIONS.toNanos();
    }
  }
}
