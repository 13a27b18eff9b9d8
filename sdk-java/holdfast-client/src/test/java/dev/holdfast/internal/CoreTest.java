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

/** The core where its steps have to meet in an order that real time brings about rarely. */
class CoreTest {
  /** Something under way that close tells first, and that then lets the timers' thread do what it has to do. */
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
      return 0; // the first in a set of hashes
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

  /** Renewals and losses go by the timers' thread: a callback that blocks must not get there. */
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

  /** HF-11.9: whoever closes may end the program next. */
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

  /** Close comes after a session was asked for, and before its opening begins. */
  @Test
  void anOpeningThatMeetsCloseSaysThatTheClientIsClosed() {
    Config config = new Config();
    config.endpoints.add("127.0.0.1:1");
    Core core = new Core(config);
    Told told = core.tracked(new Told());
    core.timers.soon(() -> await(told.begun));
    Waiting<Session> session = core.session();
    core.timers.soon(told.done::countDown); // after the opening has begun, and seen that it comes too late
    core.close();
    assertEquals(ClosedException.class,
        assertThrows(ExecutionException.class, session.outcome()::get).getCause().getClass());
  }
}
