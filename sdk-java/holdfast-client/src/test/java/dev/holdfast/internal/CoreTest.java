package dev.holdfast.internal;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.ClosedException;
import dev.holdfast.errors.HoldfastException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** Forces rare interleavings of close, session opening and callbacks. */
class CoreTest {
  /** A pending call whose abort blocks, which pauses close at a known point. */
  private static final class Told implements Waiting<Object> {
    private final CompletableFuture<Object> outcome = new CompletableFuture<>();
    private final CountDownLatch begun = new CountDownLatch(1);
    private final CountDownLatch done = new CountDownLatch(1);

    @Override
    public CompletableFuture<Object> outcome() {
      return outcome;
    }

    @Override
    public void leave(HoldfastException why) {
      begun.countDown();
      await(done);
      outcome.completeExceptionally(why);
    }

    @Override
    public int hashCode() {
      return 0; // iterated first in the hash set, so close aborts it first
    }

    @Override
    public boolean equals(Object other) {
      return this == other;
    }
  }

  private static void await(CountDownLatch latch) {
    try {
      latch.await();
    } catch (InterruptedException e) {
      throw new IllegalStateException(e);
    }
  }

  @Test
  void whatTheExecutorRejectsHoldsNothingUp() throws Exception {
    Config config = new Config();
    config.endpoints.add("127.0.0.1:1");
    config.executor = task -> {
      throw new RejectedExecutionException("full");
    };
    Core core = new Core(config);
    CountDownLatch goesOn = new CountDownLatch(1);
    CompletableFuture<Thread> called = new CompletableFuture<>();
    core.timers.soon(() -> core.execute(() -> {
      await(goesOn);
      called.complete(Thread.currentThread());
    }));
    core.timers.soon(goesOn::countDown);
    assertTrue(called.get(10, TimeUnit.SECONDS).isDaemon());
    core.close();
  }

  /** HF-11.9: any caller of close may exit the process as soon as it returns. */
  @Test
  void everyCloseWaitsForTheRelease() throws Exception {
    Config config = new Config();
    config.endpoints.add("127.0.0.1:1");
    Core core = new Core(config);
    Told told = core.tracked(new Told());
    new Thread(core::close).start();
    await(told.begun);
    Thread second = new Thread(core::close);
    second.start();
    second.join(200);
    boolean waits = second.isAlive();
    told.done.countDown();
    second.join();
    assertTrue(waits);
  }

  /** Close runs after a session is requested but before the OpenSession call starts. */
  @Test
  void anOpeningThatMeetsCloseSaysThatTheClientIsClosed() {
    Config config = new Config();
    config.endpoints.add("127.0.0.1:1");
    Core core = new Core(config);
    Told told = core.tracked(new Told());
    core.timers.soon(() -> await(told.begun));
    Waiting<Session> session = core.session();
    core.timers.soon(told.done::countDown); // runs after the open task has observed the close
    core.close();
    assertEquals(ClosedException.class,
        assertThrows(ExecutionException.class, session.outcome()::get).getCause().getClass());
  }
}
