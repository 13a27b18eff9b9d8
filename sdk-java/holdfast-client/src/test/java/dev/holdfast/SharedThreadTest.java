package dev.holdfast;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static dev.holdfast.TestServer.url;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.HeldException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinTask;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** HF-11.5: unrelated tasks that run on one thread, against a real node. */
@Timeout(60)
class SharedThreadTest {
  private final HoldfastClient client = Holdfast.connect(url());
  private final ExecutorService pool = Executors.newSingleThreadExecutor();
  /** Has one worker and starts no spare ones, so a joined task runs on the stack of the task that joins it. */
  private final ForkJoinPool forkJoin = new ForkJoinPool(1, ForkJoinPool.defaultForkJoinWorkerThreadFactory, null,
      false, 1, 1, 1, saturated -> true, 1, TimeUnit.MINUTES);
  private final String name = name();
  private final HoldfastLock lock = client.lock(name);

  @AfterEach
  void close() {
    client.close();
    pool.shutdownNow();
    forkJoin.shutdownNow();
  }

  private void assertSecondTaskWaits(Supplier<Future<Handle>> start) throws Exception {
    Handle first = start.get().get();
    Future<Handle> second = start.get();
    eventually("the second task waits or enters", () -> second.isDone() || client.getLock(name).waitersTotal() == 1);
    assertFalse(second.isDone(), "two tasks hold the lock");
    first.close();
    assertTrue(second.get().token() > first.token());
    second.get().close();
  }

  private static boolean enters(HoldfastLock lock) {
    Optional<Handle> handle = lock.tryAcquire();
    handle.ifPresent(Handle::close);
    return handle.isPresent();
  }

  @Test
  void handleReturnedByMethodReferenceIsNotReentered() throws Exception {
    assertSecondTaskWaits(() -> CompletableFuture.supplyAsync(lock::acquire, pool));
    assertSecondTaskWaits(() -> pool.submit((Callable<Handle>) lock::acquire));
  }

  @Test
  void handleReturnedByLambdaIsNotReentered() throws Exception {
    assertSecondTaskWaits(() -> CompletableFuture.supplyAsync(() -> lock.acquire(), pool));
    assertSecondTaskWaits(() -> pool.submit(() -> lock.acquire(Duration.ofMinutes(1))));
    assertSecondTaskWaits(() -> CompletableFuture.supplyAsync(() -> lock.acquire(), forkJoin));
  }

  @Test
  void handleReturnedThroughBridgeMethodIsNotReentered() throws Exception {
    assertSecondTaskWaits(() -> pool.submit(new Callable<Handle>() {
      @Override
      public Handle call() {
        Handle handle = lock.acquire();
        assertTrue(enters(lock), "the task itself re-enters");
        return handle;
      }
    }));
    assertSecondTaskWaits(() -> CompletableFuture.supplyAsync(new Supplier<Handle>() {
      @Override
      public Handle get() {
        return lock.acquire();
      }
    }, pool));
  }

  @Test
  void handleReturnedByCallbackIsNotReentered() throws Exception {
    assertSecondTaskWaits(() -> client.getLockAsync(name).thenApplyAsync(info -> lock.acquire(), pool));
  }

  @Test
  void noKindOfLaterTaskEntersReturnedHandle() throws Exception {
    List<Callable<Boolean>> intruders = List.of(() -> enters(lock), () -> enters(client.lock(name + "/1")),
        () -> lock.asLock().tryLock(), () -> client.run(() -> enters(lock)));
    for (Callable<Boolean> intruder : intruders) {
      Handle returned = pool.submit(() -> lock.acquire()).get();
      assertFalse(pool.submit(intruder).get());
      returned.close();
    }
  }

  @Test
  void tasksWithOneCallSiteExcludeEachOtherAboveAndBelow() throws Exception {
    for (List<String> suffixes : List.of(List.of("/a", "/a/1/x"), List.of("/b/1/x", "/b"))) {
      List<Boolean> entered = new ArrayList<>();
      for (String suffix : suffixes) {
        entered.add(pool.submit(() -> client.lock(name + suffix).tryAcquire()).get().isPresent());
      }
      assertEquals(List.of(true, false), entered);
    }
  }

  @Test
  void nestedBlocksInTaskReenter() throws Exception {
    for (ExecutorService executor : List.of(pool, pool, forkJoin)) {
      CompletableFuture.runAsync(() -> {
        try (Handle outer = lock.acquire(); Handle inner = lock.acquire(Duration.ZERO)) {
          assertEquals(outer.grantId(), inner.grantId());
          assertTrue(enters(lock) && enters(client.lock(name + "/1")));
          assertTrue(ForkJoinTask.adapt(() -> enters(lock)).invoke());
          assertTrue(lock.asLock().tryLock());
          lock.asLock().unlock();
        }
      }, executor).get();
    }
  }

  @Test
  void loopOverDifferentLocksKeepsOneOwner() throws Exception {
    pool.submit(() -> {
      List<Owner> owners = new ArrayList<>();
      for (String suffix : List.of("/1", "/10", "/2")) {
        owners.add(client.lock(name + suffix).acquire().owner());
      }
      assertEquals(1, owners.stream().distinct().count());
    }).get();
  }

  @Test
  void viewBelongsToThreadAcrossTasks() throws Exception {
    Lock view = lock.asLock();
    pool.submit(view::lock).get();
    assertTrue(pool.submit(() -> view.tryLock()).get());
    pool.submit(view::unlock).get();
    assertFalse(enters(lock));
    pool.submit(view::unlock).get();
    assertTrue(enters(lock));
  }

  @Test
  void taskRunDuringJoinDoesNotEnter() throws Exception {
    CompletableFuture.runAsync(() -> {
      Thread worker = Thread.currentThread();
      ForkJoinTask<?> sibling = ForkJoinTask.adapt(() -> {
        assertEquals(worker, Thread.currentThread());
        assertThrows(HeldException.class, lock::acquire);
        assertFalse(enters(client.lock(name + "/1")));
        assertTrue(enters(lock.shared()) && enters(client.lock(name + "/1").shared()));
      }).fork();
      try (Handle held = lock.shared().acquire()) {
        sibling.join();
        held.check();
      }
    }, forkJoin).get();
  }

  private Handle acquireInHelper() {
    return lock.acquire(AcquireOptions.defaults().reentrant(false));
  }

  @Test
  void nonReentrantAndAsyncHandlesDoNotBelongToThread() throws Exception {
    assertSecondTaskWaits(() -> pool.submit(() -> acquireInHelper()));
    assertSecondTaskWaits(() -> pool.submit(() -> lock.acquireAsync().join()));
    CompletableFuture<Void> event = new CompletableFuture<>();
    CompletableFuture<Boolean> callback = event.thenApply(v -> enters(lock));
    Handle held = acquireInHelper();
    event.complete(null);
    held.close();
    assertFalse(callback.get());
  }
}
