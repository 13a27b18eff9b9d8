package dev.holdfast;

import static dev.holdfast.BlockingTest.spawn;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.Reason;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinTask;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.Lock;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** HF-11.5: ordinary programs, none of which may have two tasks inside one exclusive lock. */
class OwnershipTest {
  private static final AcquireOptions DEFAULTS = AcquireOptions.defaults();

  private final HoldfastClient client = TestServer.connect();
  private final ExecutorService pool = Executors.newSingleThreadExecutor();
  private final String name = name();
  private final HoldfastLock lock = client.lock(name);

  @AfterEach
  void close() {
    client.closeNow();
    pool.shutdownNow();
  }

  private static Throwable failure(Future<?> f) {
    return assertThrows(ExecutionException.class, f::get).getCause();
  }

  private void assertWaitsFor(Handle first, Future<Handle> second) throws Exception {
    eventually("the second task waits or enters", () -> second.isDone() || client.getLock(name).waitersTotal() == 1);
    assertFalse(second.isDone(), "two tasks hold the lock");
    first.close();
    second.get().close();
  }

  @Test
  void schedulerHandsTransferableHandleToWorker() throws Exception {
    HoldfastLock report = lock.with(DEFAULTS.transferable());
    Handle first = report.tryAcquire().orElseThrow();
    assertTrue(report.tryAcquire().isEmpty() && lock.tryAcquire().isEmpty() && !lock.asLock().tryLock());
    pool.submit(first::close).get();
    assertTrue(report.tryAcquire().isPresent());
  }

  @Test
  void workerReleasesAPlainHandle() throws Exception {
    for (Consumer<Handle> release : List.<Consumer<Handle>>of(Handle::close, handle -> handle.releaseAsync().join())) {
      Handle handle = lock.acquire();
      pool.submit(() -> release.accept(handle)).get();
      assertEquals(0, client.getLock(name).holdersTotal());
    }
  }

  @Test
  void tasksOnOnePoolThreadExcludeEachOther() throws Exception {
    for (Callable<Handle> task : List.<Callable<Handle>>of(() -> lock.acquire(DEFAULTS.transferable()),
        () -> lock.acquireAsync().join(), () -> client.reentrantLock(name).acquireAsync().join())) {
      assertWaitsFor(pool.submit(task).get(), pool.submit(task));
    }
  }

  @Test
  void plainLockNeverEnters() {
    try (Handle held = lock.acquire()) {
      assertTrue(lock.tryAcquire().isEmpty() && !lock.asLock().tryLock());
      for (Lockable inner : List.of(lock, lock.shared(), client.lock(name + "/1"))) {
        assertFails(Reason.SELF_DEADLOCK, inner::acquire);
      }
      try (Handle entered = client.reentrantLock(name).acquire()) {
        assertEquals(held.token(), entered.token());
      }
    }
    Lock view = lock.asLock();
    view.lock();
    assertFails(Reason.SELF_DEADLOCK, lock::acquire);
  }

  /** The only worker runs the follow-up task on top of the holder, inside {@code join}. */
  @Test
  void taskThatJoinRunsOnTheHoldersThreadDoesNotEnter() {
    ForkJoinPool forkJoin = new ForkJoinPool(1);
    ForkJoinTask<Handle> followUp = ForkJoinTask.adapt(() -> lock.acquire());
    forkJoin.invoke(ForkJoinTask.adapt(() -> {
      try (Handle held = lock.acquire()) {
        followUp.fork().quietlyJoin();
        return held.isHeld();
      }
    }));
    forkJoin.shutdown();
    assertReason(Reason.SELF_DEADLOCK, followUp.getException());
  }

  @Test
  void threadWithManyLocksStillSeesItsOldest() {
    List<Handle> held = new ArrayList<>(List.of(lock.acquire()));
    IntStream.range(0, 70).forEach(i -> held.add(client.lock(name()).acquire()));
    assertFails(Reason.SELF_DEADLOCK, lock::acquire);
    assertEquals(held.get(0).token(), client.reentrantLock(name).acquire().token());
    String[] wide = IntStream.range(0, 60).mapToObj(i -> name() + "/a/b/c").toArray(String[]::new);
    assertTrue(client.lockAll(wide).acquire().isHeld(), "enclosing locks make no request too large");
  }

  @Test
  void upgradeWaitsWithTheThreadsLaterLocks() throws Exception {
    Handle reader = lock.shared().acquire();
    Handle later = client.lock(name()).acquire();
    Future<Handle> rival = pool.submit(() -> lock.shared().acquire().isHeld() ? client.lock(later.name()).acquire()
        : null);
    eventually("the rival waits", () -> client.getLock(later.name()).waitersTotal() == 1);
    assertThrows(DeadlockVictimException.class, reader::upgrade);
    later.close();
    assertTrue(rival.get().isHeld());
  }

  @Test
  void backgroundTaskStartedUnderLockFailsOrWaits() throws Exception {
    Handle held = lock.acquire();
    String message = assertReason(Reason.SELF_DEADLOCK, failure(lock.acquireAsync())).getMessage();
    assertTrue(Stream.of(name, "reentrantLock", "parent", "transferable()").allMatch(message::contains), message);
    assertFails(Reason.SELF_DEADLOCK, () -> lock.acquire(DEFAULTS.owner(client.newOwner())));
    assertTrue(lock.tryAcquireAsync().get().isEmpty());
    assertWaitsFor(held, lock.acquireAsync(DEFAULTS.transferable()));
  }

  @Test
  void siblingsUnderReentrantLockExcludeEachOther() throws Exception {
    Handle outer = lock.acquire();
    HoldfastLock reentrant = client.reentrantLock(name);
    Handle first = reentrant.acquireAsync().get();
    assertEquals(outer.token(), first.token());
    assertWaitsFor(first, reentrant.acquireAsync());
    assertReason(Reason.SELF_DEADLOCK, failure(client.lockAll(reentrant, client.lock(name())).acquireAsync()));
    client.lockAll(reentrant, client.reentrantLock(name())).acquireAsync().get();
  }

  @Test
  void whatEnclosedAParentRemainsEnclosing() throws Exception {
    lock.acquire();
    AcquireOptions child = DEFAULTS.parent(client.lock(name()).acquireAsync().get());
    assertReason(Reason.SELF_DEADLOCK, failure(pool.submit(() -> lock.acquire(child))));
    pool.submit(() -> client.reentrantLock(name).acquire(child)).get();
  }

  @Test
  void oppositeTransfersHaveOneVictim() throws Exception {
    HoldfastLock other = client.lock(name());
    CyclicBarrier both = new CyclicBarrier(2);
    FutureTask<Boolean> there = spawn(() -> transfer(lock, other, both));
    FutureTask<Boolean> back = spawn(() -> transfer(other, lock, both));
    assertNotEquals(there.get(), back.get());
  }

  private static boolean transfer(HoldfastLock from, HoldfastLock to, CyclicBarrier both) throws Exception {
    try (Handle first = from.acquire()) {
      both.await();
      to.acquireAsync().get().close();
      return first.isHeld();
    } catch (ExecutionException e) {
      assertInstanceOf(DeadlockVictimException.class, e.getCause());
      return false;
    }
  }
}
