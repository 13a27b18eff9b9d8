package dev.holdfast;

import static dev.holdfast.BlockingTest.spawn;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static dev.holdfast.TestServer.url;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Config;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** HF-11.9: closing a client never releases a lock whose work may be running. */
class CloseTest {
  private final HoldfastClient client = TestServer.builder().closeTimeout(Duration.ofHours(1)).build();
  private final HoldfastClient observer = TestServer.connect();
  private final String name = name();
  private final HoldfastLock lock = client.lock(name);

  @AfterEach
  void close() {
    client.closeNow();
    observer.closeNow();
  }

  private boolean isHeld(String lockName) {
    return observer.getLock(lockName).holdersTotal() > 0;
  }

  @Test
  void closeWaitsForWorkAndRefusesNewWork() throws Exception {
    Handle work = lock.acquire();
    FutureTask<Handle> waiting = spawn(lock::acquire);
    eventually("request is queued", () -> observer.getLock(name).waitersTotal() == 1);
    FutureTask<Object> closing = spawn(Executors.callable(() -> client.close()));
    assertReason(Reason.CLOSED, assertThrows(ExecutionException.class, waiting::get).getCause());
    assertFails(Reason.CLOSED, () -> client.lock(name()).acquire(AcquireOptions.defaults().transferable()));
    assertFails(Reason.CLOSED, () -> client.acquireDetached(client.lock(name()), DetachedOptions.defaults()));
    client.lock(name()).acquire().close();
    client.lock(name()).acquireAsync().get().close();
    spawn(() -> lock.acquire(AcquireOptions.defaults().parent(work))).get().close();
    assertFalse(closing.isDone());
    work.close();
    closing.get();
    assertTrue(observer.listSessions().noneMatch(session -> session.id() == work.sessionId()));
  }

  @Test
  void locksThatOutlastTheTimeoutAreLostButNotReleased() throws Exception {
    Handle work = lock.acquireAsync().get();
    Handle child = lock.acquire(AcquireOptions.defaults().parent(work));
    client.close(Duration.ofMillis(20));
    assertEquals(LostReason.CLOSED, work.lost().toCompletableFuture().get());
    assertThrows(LostException.class, child::close);
    assertEquals(2, observer.getLock(name).holdersTotal());
  }

  @Test
  void closeDoesNotWaitForItsOwnThread() {
    Handle own = lock.acquire();
    client.close();
    assertEquals(Optional.of(LostReason.CLOSED), own.lostReason());
    assertTrue(isHeld(name));
  }

  @Test
  void closeDoesNotWaitForItsOwnAsyncBlock() throws Exception {
    CompletableFuture<Void> closed = new CompletableFuture<>();
    spawn(() -> lock.withLockAsync(handle -> {
      client.close();
      closed.complete(null);
      return closed;
    }));
    closed.get();
    assertTrue(isHeld(name));
  }

  /** The second task calls close after its only interrupt, and the first close must not wait for it either. */
  @Test
  void closeInATaskWaitsForOtherWorkButNotForItsMember() throws Exception {
    Handle work = client.lock(name()).acquire();
    CountDownLatch running = new CountDownLatch(2);
    CompletableFuture<Void> stopped = new CompletableFuture<>();
    CompletableFuture<Boolean> closed = new CompletableFuture<>();
    client.group(name, 2).runAsync((partition, handle) -> {
      running.countDown();
      if (partition == 0) {
        running.await();
        client.close();
        closed.complete(Thread.interrupted());
      } else {
        assertThrows(InterruptedException.class, () -> Thread.sleep(Long.MAX_VALUE));
        stopped.complete(null);
        client.close();
      }
    });
    stopped.get();
    client.lock(name()).acquire().close();
    work.close();
    assertTrue(closed.get(), "the task is interrupted once close has returned");
    assertFalse(isHeld(work.name()));
    assertTrue(isHeld(name + "/parts/0"));
  }

  @Test
  void closeDoesNotWaitForAThreadThatHasEnded() throws Exception {
    Thread holder = new Thread(lock::acquire);
    holder.start();
    holder.join();
    client.close();
    assertTrue(isHeld(name));
  }

  /** HF-11.40. The clock jumps, as after a freeze, and the deadline timer has not fired yet. */
  @Test
  void idleClientOpensANewSessionAfterAPause() {
    AtomicLong paused = new AtomicLong();
    Config config = TestServer.config(url());
    config.clock = paused::get;
    try (HoldfastClient frozen = new ClientImpl(config)) {
      long before = frozen.sessionId();
      paused.set(2 * TestServer.TTL.toNanos());
      try (Handle handle = frozen.lock(name).acquire()) {
        assertNotEquals(before, handle.sessionId());
      }
    }
  }
}
