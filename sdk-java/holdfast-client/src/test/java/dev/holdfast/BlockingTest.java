package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.WaitLimitException;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Tests the blocking API against a real server. */
class BlockingTest {
  private static final AcquireOptions DEFAULTS = AcquireOptions.defaults();
  private static HoldfastClient client;
  private static HoldfastClient other;

  @BeforeAll
  static void open() {
    client = TestServer.connect();
    other = TestServer.connect();
  }

  @AfterAll
  static void close() {
    client.closeNow();
    other.close();
  }

  /** Runs a task on a new daemon thread. */
  static <T> FutureTask<T> spawn(Callable<T> work) {
    FutureTask<T> task = new FutureTask<>(work);
    Thread t = new Thread(task);
    t.setDaemon(true);
    t.start();
    return task;
  }

  private static <T> T await(FutureTask<T> task) throws Exception {
    return task.get();
  }

  @Test
  void holdAndRelease() {
    String name = name();
    Handle handle = client.lock(name).acquire();
    handle.check();
    assertTrue(handle.isHeld());
    assertTrue(handle.token() > 0);
    assertEquals(name, handle.name());
    assertEquals(client.sessionId(), handle.sessionId());
    assertTrue(handle.remaining().compareTo(TestServer.TTL.dividedBy(2)) > 0);
    assertTrue(other.lock(name).tryAcquire().isEmpty());
    handle.release();
    handle.release();
    assertFails(Reason.RELEASED, handle::check);
    assertEquals(Duration.ZERO, handle.remaining());
    assertTrue(handle.lostReason().isEmpty());
    Handle next = other.lock(name).tryAcquire().orElseThrow();
    assertTrue(next.token() > handle.token());
    next.close();
    assertEquals(0, client.getLock(name).holdersTotal());
  }

  @Test
  void waitLimitErrorListsBlockers() {
    String name = name();
    try (Handle handle = client.lock(name).acquire()) {
      WaitLimitException e = assertThrows(WaitLimitException.class,
          () -> other.lock(name).acquire(Duration.ofMillis(50)));
      assertEquals(handle.grantId(), e.blockers().get(0).grantId());
      assertEquals(1, e.blockersTotal());
      HoldfastException held = assertFails(Reason.HELD,
          () -> other.lock(name).acquire(DEFAULTS.waitLimit(Duration.ZERO)));
      assertEquals(client.sessionId(), held.blockers().get(0).sessionId());
    }
  }

  @Test
  void interruptionCancelsTheWait() throws Exception {
    String name = name();
    Handle handle = client.lock(name).acquire();
    BlockingQueue<Object> outcome = new ArrayBlockingQueue<>(2);
    Thread waiting = new Thread(() -> {
      try {
        outcome.add(other.lock(name).acquire());
      } catch (HoldfastException e) {
        assertReason(Reason.CANCELLED, e);
        outcome.add(e);
        outcome.add(Thread.currentThread().isInterrupted());
      }
    });
    waiting.start();
    eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
    waiting.interrupt();
    Throwable e = (Throwable) outcome.take();
    assertReason(Reason.CANCELLED, e);
    assertEquals(true, outcome.take());
    eventually("the wait has ended", () -> client.getLock(name).waitersTotal() == 0);
    handle.release();
  }

  /** HF-11.9. */
  @Test
  void interruptedThreadsRelease() {
    String name = name();
    Handle handle = client.lock(name).acquire();
    Thread.currentThread().interrupt();
    handle.release();
    assertTrue(Thread.interrupted());
    assertEquals(0, client.getLock(name).holdersTotal());
    Thread.currentThread().interrupt();
    assertFails(Reason.CANCELLED, () -> client.lock(name).acquire());
    assertTrue(Thread.interrupted());
  }

  /** HF-11.5. */
  @Test
  void reentryByOwner() throws Exception {
    String name = name();
    Handle outer = client.lock(name).acquire();
    Handle inner = client.lock(name).shared().acquire(DEFAULTS.owner(outer.owner()));
    assertEquals(outer.grantId(), inner.grantId());
    assertEquals(outer.token(), inner.token());
    assertEquals(1, client.getLock(name).holders().get(0).grant().depth());
    assertTrue(await(spawn(() -> client.lock(name).tryAcquire().isEmpty())), "another thread");
    Handle same = await(spawn(() -> client.lock(name).acquire(DEFAULTS.owner(outer.owner()))));
    assertEquals(outer.grantId(), same.grantId());
    assertFails(Reason.HELD, () -> client.lock(name)
        .acquire(DEFAULTS.transferable().waitLimit(Duration.ZERO)));
    outer.release();
    same.release();
    assertTrue(inner.isHeld());
    assertEquals(1, client.getLock(name).holdersTotal());
    inner.release();
    assertEquals(0, client.getLock(name).holdersTotal());
    assertThrows(InvalidArgumentException.class,
        () -> client.lock(name).acquire(DEFAULTS.owner(other.newOwner())));
  }

  @Test
  void sharedUpgradeDowngradeConvertDrop() {
    String name = name();
    Handle one = client.lock(name).shared().acquire();
    Handle two = other.lock(name).shared().acquire();
    assertThrows(WaitLimitException.class,
        () -> one.upgrade(ConvertOptions.defaults().waitLimit(Duration.ofMillis(50))));
    assertFails(Reason.HELD, () -> one.upgrade(ConvertOptions.defaults().waitLimit(Duration.ZERO)));
    two.release();
    long before = one.token();
    one.upgrade();
    assertTrue(one.token() > before);
    assertEquals(List.of(new Claim(name, Mode.EXCLUSIVE)), one.claims());
    assertTrue(other.lock(name).shared().tryAcquire().isEmpty());
    one.downgrade();
    Handle three = other.lock(name).shared().tryAcquire().orElseThrow();
    one.convert(name, Mode.INTENTION_SHARED, ConvertOptions.defaults());
    assertEquals(Mode.INTENTION_SHARED, one.claims().get(0).mode());
    one.release();
    three.release();

    Handle several = client.lockAll(name + "/a", name + "/b").acquire();
    several.drop(name + "/a");
    assertEquals(List.of(new Claim(name + "/b", Mode.EXCLUSIVE)), several.claims());
    assertTrue(other.lock(name + "/a").tryAcquire().map(h -> {
      h.release();
      return true;
    }).orElse(false));
    assertThrows(InvalidArgumentException.class, () -> several.drop(name + "/b"));
    several.release();
  }

  private static void revoke(Handle handle) {
    client.admin().revokeGrant(handle.ref(), "");
    handle.lost().toCompletableFuture().join();
  }

  @Test
  void onlyTheFirstCloseReportsALoss() {
    Handle handle = client.lock(name()).acquire();
    revoke(handle);
    assertThrows(LostException.class, handle::check);
    assertThrows(LostException.class, handle::renew);
    assertEquals(handle.token(), assertThrows(LostException.class, handle::close).token());
    handle.close();
  }

  @Test
  void lossIsSuppressedWhenBodyThrows() {
    String name = name();
    IllegalStateException e = assertThrows(IllegalStateException.class, () -> {
      try (Handle handle = client.lock(name).acquire()) {
        revoke(handle);
        throw new IllegalStateException("mine");
      }
    });
    assertEquals(LostException.class, e.getSuppressed()[0].getClass());
  }

  @Test
  void adminRevokesGrantAndSession() throws Exception {
    String name = name();
    Handle handle = client.lock(name).acquire(DEFAULTS.metadata("m").lockDelay(
        Duration.ofMillis(200)));
    assertEquals("m", client.getLock(name).holders().get(0).metadata());
    client.admin().revokeGrant(handle.ref(), "why not");
    assertEquals(LostReason.REVOKED, handle.lost().toCompletableFuture().get());
    assertEquals("why not", assertThrows(LostException.class, handle::check).detail());
    assertFails(Reason.NOT_HOLDER,
        () -> client.admin().revokeGrant(handle.ref(), ""));

    try (HoldfastClient doomed = TestServer.connect()) {
      Handle held = client.lock(name).acquire(HANG_LIMIT);
      FutureTask<Handle> waiting = spawn(() -> doomed.lock(name).acquire());
      eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
      client.admin().revokeSession(doomed.sessionId(), "over");
      Throwable e = assertThrows(Exception.class, () -> await(waiting)).getCause();
      assertTrue(e instanceof HoldfastException known
          && Set.of(Reason.REVOKED, Reason.SESSION_EXPIRED).contains(known.reason()), e.toString());
      held.release();
      try (Handle again = doomed.lock(name).acquire(HANG_LIMIT)) {
        again.check(); // with a new session
      }
    }
  }

  /** HF-8.4, HF-11.7. */
  @Test
  void runRetriesDeadlockVictim() throws Exception {
    String a = name();
    String b = name();
    CountDownLatch both = new CountDownLatch(2);
    AtomicInteger runs = new AtomicInteger();
    FutureTask<Boolean> one = spawn(() -> client.run(() -> acquireInOrder(client, a, b, both, runs)));
    FutureTask<Boolean> two = spawn(() -> other.run(() -> acquireInOrder(other, b, a, both, runs)));
    assertTrue(await(one) && await(two));
    assertEquals(3, runs.get());
    assertEquals(0, client.getLock(a).holdersTotal() + client.getLock(b).holdersTotal());
    assertFalse(client.admin().deadlocks(10).isEmpty());
  }

  private static boolean acquireInOrder(HoldfastClient c, String first, String second,
      CountDownLatch both, AtomicInteger runs) throws InterruptedException {
    runs.incrementAndGet();
    c.lock(first).acquire();
    both.countDown();
    both.await();
    return c.lock(second).acquire().isHeld();
  }

  @Test
  void runReleasesRemainingLocks() throws Exception {
    String name = name();
    assertThrows(IOException.class, () -> client.run(() -> {
      client.lock(name).acquire();
      client.run(() -> client.reentrantLock(name + "/below").acquire());
      assertEquals(0, client.getLock(name + "/below").holders().stream()
          .filter(h -> !h.implied()).count());
      throw new IOException("mine");
    }));
    assertEquals(0, client.getLock(name).holdersTotal());
    DeadlockVictimException victim =
        (DeadlockVictimException) Reason.DEADLOCK_VICTIM.exception("injected");
    assertThrows(DeadlockVictimException.class, () -> client.run(() -> {
      try {
        return client.run(() -> {
          throw victim;
        });
      } catch (DeadlockVictimException e) {
        Thread.currentThread().interrupt(); // stops the outer run from retrying
        throw e;
      }
    }));
    assertTrue(Thread.interrupted());
  }

  @Test
  void malformedRequestsAreRejected() {
    HoldfastException e =
        assertFails(Reason.INVALID_NAME, () -> client.lock("a//b").acquire());
    assertTrue(e.field().endsWith("name"), e.field());
    assertThrows(InvalidArgumentException.class,
        () -> client.lock(name()).acquire(DEFAULTS.priority(101)));
    assertThrows(InvalidArgumentException.class,
        () -> client.lock(name()).acquire(DEFAULTS.lease(Duration.ofMillis(1))));
    assertThrows(InvalidArgumentException.class,
        () -> client.lockAll(new HoldfastLock[0]).acquire());
  }

  /** HF-11.9. */
  @Test
  void closeNowReleasesLocksAndFailsPendingCalls() throws Exception {
    String name = name();
    HoldfastClient closed = TestServer.connect();
    Handle handle = closed.lock(name).acquire();
    FutureTask<Handle> waiting = spawn(() -> closed.lock(name).acquire());
    FutureTask<Object> watching = spawn(() -> closed.election(name + "/nobody").observe().next());
    eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
    CompletableFuture<LostReason> lost = handle.lost().toCompletableFuture();
    closed.closeNow();
    closed.close();
    assertEquals(LostReason.CLOSED, lost.get());
    assertEquals(0, client.getLock(name).holdersTotal() + client.getLock(name).waitersTotal());
    assertReason(Reason.CLOSED,
        assertThrows(Exception.class, () -> await(waiting)).getCause());
    assertReason(Reason.CLOSED,
        assertThrows(Exception.class, () -> await(watching)).getCause());
    assertFails(Reason.CLOSED, () -> closed.lock(name).acquire());
    assertFails(Reason.CLOSED, () -> closed.getLock(name));
    handle.release();
  }

  @Test
  void callsRacingWithCloseFail() throws Exception {
    for (int round = 0; round < 20; round++) {
      HoldfastClient closed = TestServer.connect();
      List<FutureTask<Boolean>> readers = new ArrayList<>();
      for (int i = 0; i < 4; i++) {
        boolean reads = i % 2 == 0;
        readers.add(spawn(() -> {
          while (true) {
            try {
              if (reads) {
                closed.getLock("nothing");
              } else {
                closed.sessionId();
              }
            } catch (HoldfastException e) {
              assertReason(Reason.CLOSED, e);
              return true;
            }
          }
        }));
      }
      closed.close();
      for (FutureTask<Boolean> reader : readers) {
        assertTrue(await(reader));
      }
    }
  }
}
