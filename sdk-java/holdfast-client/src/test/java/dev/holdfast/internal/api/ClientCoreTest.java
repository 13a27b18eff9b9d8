package dev.holdfast.internal.api;

import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.TestServer;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.session.Session;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.RejectedExecutionException;
import org.junit.jupiter.api.Test;

/** Forces rare interleavings of close, session opening and callbacks. */
class ClientCoreTest {
  /** A pending call whose abort blocks, which pauses close at a known point. */
  private static final class BlockingAbort implements PendingCall<Object> {
    private final CompletableFuture<Object> outcome = new CompletableFuture<>();
    private final CountDownLatch started = new CountDownLatch(1);
    private final CountDownLatch done = new CountDownLatch(1);

    @Override
    public CompletableFuture<Object> outcome() {
      return outcome;
    }

    @Override
    public void abort(HoldfastException error) {
      started.countDown();
      await(done);
      outcome.completeExceptionally(error);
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
  void rejectedCallbackDoesNotBlockTimerThread() throws Exception {
    Config config = TestServer.config("127.0.0.1:1");
    config.executor = task -> {
      throw new RejectedExecutionException("full");
    };
    ClientCore core = new ClientCore(config);
    CountDownLatch resume = new CountDownLatch(1);
    CompletableFuture<Thread> called = new CompletableFuture<>();
    core.timers.execute(() -> core.execute(() -> {
      await(resume);
      called.complete(Thread.currentThread());
    }));
    core.timers.execute(resume::countDown);
    assertTrue(called.get().isDaemon());
    core.close(0, true);
  }

  /** HF-11.9: any caller of close may exit the process as soon as it returns. */
  @Test
  void everyCloseWaitsForTheRelease() throws Exception {
    Config config = TestServer.config("127.0.0.1:1");
    ClientCore core = new ClientCore(config);
    BlockingAbort blocker = core.track(new BlockingAbort());
    new Thread(() -> core.close(0, true)).start();
    await(blocker.started);
    Thread second = new Thread(() -> core.close(0, true));
    second.start();
    eventually("the second close waits or ends", () -> second.getState() == Thread.State.TIMED_WAITING
        || !second.isAlive());
    boolean waits = second.isAlive();
    blocker.done.countDown();
    second.join();
    assertTrue(waits);
  }

  @Test
  void exitHookWaitsForACloseThatIsEndingTheSession() throws Exception {
    Config config = TestServer.config("127.0.0.1:1");
    ClientCore core = new ClientCore(config);
    BlockingAbort blocker = core.track(new BlockingAbort());
    new Thread(() -> core.close(0, true)).start();
    await(blocker.started);
    ExitHook hook = new ExitHook(core);
    hook.start();
    eventually("the hook waits or ends", () -> hook.getState() == Thread.State.TIMED_WAITING || !hook.isAlive());
    boolean waits = hook.isAlive();
    blocker.done.countDown();
    hook.join();
    assertTrue(waits);
  }

  /** Close runs after a session is requested but before the OpenSession call starts. */
  @Test
  void sessionOpenRacingWithCloseFailsWithClosed() {
    Config config = TestServer.config("127.0.0.1:1");
    ClientCore core = new ClientCore(config);
    BlockingAbort blocker = core.track(new BlockingAbort());
    core.timers.execute(() -> await(blocker.started));
    PendingCall<Session> session = core.session();
    core.timers.execute(blocker.done::countDown); // runs after the open task has observed the close
    core.close(0, true);
    assertReason(Reason.CLOSED,
        assertThrows(ExecutionException.class, session.outcome()::get).getCause());
  }
}
