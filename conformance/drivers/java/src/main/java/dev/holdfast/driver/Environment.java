package dev.holdfast.driver;

import dev.holdfast.Holdfast;
import dev.holdfast.driver.gen.Report;
import java.util.concurrent.CompletableFuture;

/** What differs between the ordinary driver and the scripted one: clients, threads, time and where reports go. */
interface Environment {
  Holdfast.Builder builder();

  /** Returns a daemon thread that has not started. */
  Thread newThread(Runnable task);

  /** Returns a future that completes after a delay. Its dependents must not block. */
  CompletableFuture<Void> after(long millis);

  long currentTimeMillis();

  void send(Report report);

  default void spawn(Runnable task) {
    newThread(task).start();
  }
}
