package dev.holdfast;

import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

/** Tests the lifetimes of handles, runs and owners against a real server. */
@Isolated("occupies the common pool")
class ScopeTest {
  private static HoldfastClient client;

  @BeforeAll
  static void open() {
    client = TestServer.connect();
  }

  @AfterAll
  static void close() {
    client.closeNow();
  }

  private static <T> T await(CompletableFuture<T> f) throws Exception {
    return f.get();
  }

  private static Throwable failure(CompletableFuture<?> f) {
    return assertThrows(ExecutionException.class, () -> await(f)).getCause();
  }

  private static Handle revoked(Handle handle) throws Exception {
    client.admin().revokeGrant(handle.ref(), "");
    await(handle.lost().toCompletableFuture());
    return handle;
  }

  /** HF-11.5: a task run by a blocked ForkJoinPool worker could not wait for that worker's locks. */
  @Test
  void blockedWorkerRunsNoOtherTask() throws Exception {
    ForkJoinPool pool = ForkJoinPool.commonPool();
    assertEquals(2, pool.getParallelism(), "set in pom.xml");
    CompletableFuture<Void> done = new CompletableFuture<>();
    CompletableFuture<Void> occupied = new CompletableFuture<>();
    pool.execute(() -> { // occupies the second worker so that it cannot steal the task
      occupied.complete(null);
      eventually("the test is over", done::isDone);
    });
    await(occupied);
    HoldfastLock lock = client.lock(name());
    CompletableFuture<Boolean> intruded = new CompletableFuture<>();
    pool.execute(() -> {
      Thread holder = Thread.currentThread();
      try (Handle held = lock.acquire()) {
        CompletableFuture.runAsync(() -> intruded.complete(Thread.currentThread() == holder && held.isHeld()));
        client.getLock(name());
      }
    });
    try {
      assertFalse(await(intruded));
    } finally {
      done.complete(null);
    }
  }

  /**
   * An inline executor, such as a full pool with CallerRunsPolicy, would run callbacks on the timer or network
   * thread.
   */
  @Test
  void inlineExecutorDoesNotBlockClient() throws Exception {
    String name = name();
    try (HoldfastClient inline = TestServer.builder().executor(Runnable::run).build()) {
      Handle first = client.lock(name).acquire();
      CompletableFuture<Void> done = inline.lock(name).acquireAsync().thenAccept(Handle::close);
      first.close();
      await(done);
    }
  }

  /** HF-11.2: the loss is reported even though the mode is already exclusive. */
  @Test
  void lostHandleRejectsUpgradeAndRenew() throws Exception {
    Handle lost = revoked(client.lock(name()).acquire());
    assertThrows(LostException.class, lost::upgrade);
    assertInstanceOf(LostException.class, failure(lost.upgradeAsync(ConvertOptions.defaults())));
    assertInstanceOf(LostException.class, failure(lost.renewAsync(RenewOptions.defaults())));
  }

  @Test
  void releasedHandleIgnoresLaterLoss() throws Exception {
    HoldfastLock lock = client.lock(name());
    Handle outer = lock.acquire();
    Handle inner = lock.acquire(AcquireOptions.defaults().owner(outer.owner()));
    inner.close();
    revoked(outer);
    assertFalse(inner.lost().toCompletableFuture().isDone());
  }

  /** HF-11.3: a new token would let data that was read under the lost lock pass a fence. */
  @Test
  void viewRejectsReentryAfterLoss() throws Exception {
    LockView view = client.lock(name()).asLock();
    view.lock();
    Handle lost = revoked(view.handle().orElseThrow());
    assertThrows(LostException.class, view::lock);
    assertThrows(LostException.class, view::tryLock);
    assertThrows(LostException.class, view::unlock);
    view.lock();
    assertNotEquals(lost.token(), view.handle().orElseThrow().token());
    view.unlock();
  }

  @Test
  void viewRelocksAfterRunReleasesHandle() throws Exception {
    LockView view = client.lock(name()).asLock();
    client.run(() -> {
      view.lock();
      return revoked(view.handle().orElseThrow());
    });
    view.lock();
    view.unlock();
  }

  @Test
  void anotherViewOfTheSameLockUnlocksIt() {
    String name = name();
    client.readWriteLock(name).writeLock().lock();
    assertThrows(IllegalMonitorStateException.class, client.readWriteLock(name).readLock()::unlock);
    client.readWriteLock(name).writeLock().unlock();
    assertEquals(0, client.getLock(name).holdersTotal());
  }

  @Test
  void cancelledRunAbortsWaitsButKeepsLocksUntilWorkEnds() throws Exception {
    String busy = name();
    CompletableFuture<Throwable> aborted = new CompletableFuture<>();
    CompletableFuture<Void> work = new CompletableFuture<>();
    AtomicReference<Handle> held = new AtomicReference<>();
    try (Handle other = await(client.lock(busy).acquireAsync())) {
      CompletableFuture<Void> run = client.runAsync(owner -> {
        AcquireOptions own = AcquireOptions.defaults().owner(owner);
        held.set(client.lock(name()).acquire(own));
        client.lock(busy).acquireAsync(own).whenComplete((handle, e) -> aborted.complete(e));
        return work;
      });
      eventually("request is queued", () -> client.getLock(busy).waitersTotal() == 1);
      run.cancel(false);
      assertReason(Reason.CANCELLED, await(aborted));
      assertTrue(held.get().isHeld() && other.isHeld());
      work.complete(null);
      assertFalse(held.get().isHeld());
    }
  }

  @Test
  void runReleasesLocksWhenWorkThrows() {
    String name = name();
    CompletableFuture<Void> run = client.runAsync(owner -> {
      client.lock(name).acquire(AcquireOptions.defaults().owner(owner));
      throw new StackOverflowError();
    });
    assertInstanceOf(StackOverflowError.class, failure(run));
    assertEquals(0, client.getLock(name).holdersTotal());
    assertInstanceOf(NullPointerException.class, failure(client.runAsync(owner -> null)));
  }

  /** With a new key, the owner would block on the grant of its own pending acquire. */
  @Test
  void waitingOwnerKeepsKeyAfterLoss() throws Exception {
    AcquireOptions own = AcquireOptions.defaults().owner(client.newOwner());
    HoldfastLock awaited = client.lock(name());
    Handle other = await(awaited.acquireAsync());
    Handle first = client.lock(name()).acquire(own);
    final CompletableFuture<Handle> waiting = awaited.acquireAsync(own);
    revoked(first);
    client.lock(name()).acquire(own).close();
    other.close();
    try (Handle outer = await(waiting); Handle inner = awaited.with(own).tryAcquire().orElseThrow()) {
      assertEquals(outer.grantId(), inner.grantId());
    }
  }
}
