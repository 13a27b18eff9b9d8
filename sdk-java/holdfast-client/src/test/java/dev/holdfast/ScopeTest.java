package dev.holdfast;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static dev.holdfast.TestServer.url;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.LostException;
import dev.holdfast.errors.WaitCancelledException;
import java.lang.ref.WeakReference;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Tests the lifetimes of handles, runs and owners against a real server. */
class ScopeTest {
  private static HoldfastClient client;

  @BeforeAll
  static void open() {
    client = Holdfast.connect(url());
  }

  @AfterAll
  static void close() {
    client.close();
  }

  private static <T> T of(CompletableFuture<T> f) throws Exception {
    return f.get(30, TimeUnit.SECONDS);
  }

  private static Throwable failure(CompletableFuture<?> f) {
    return assertThrows(ExecutionException.class, () -> of(f)).getCause();
  }

  private static Handle revoked(Handle handle) throws Exception {
    client.admin().revokeGrant(handle.ref(), "");
    of(handle.lost().toCompletableFuture());
    return handle;
  }

  /** HF-11.5: a task run by a blocked ForkJoinPool worker would re-enter that worker's locks. */
  @Test
  void noOtherTaskRunsInAThreadThatWaits() throws Exception {
    ForkJoinPool pool = ForkJoinPool.commonPool();
    assertEquals(2, pool.getParallelism(), "as the pom says: with less, tasks do not go there");
    CompletableFuture<Void> over = new CompletableFuture<>();
    CompletableFuture<Void> occupied = new CompletableFuture<>();
    pool.execute(() -> { // occupies the second worker so that it cannot steal the task
      occupied.complete(null);
      eventually("the test is over", over::isDone);
    });
    of(occupied);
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
      assertFalse(of(intruded));
    } finally {
      over.complete(null);
    }
  }

  /**
   * An inline executor, such as a full pool with CallerRunsPolicy, would run callbacks on the timer or network
   * thread.
   */
  @Test
  void anExecutorThatRunsInItsCallerHoldsNothingUp() throws Exception {
    String name = name();
    try (HoldfastClient inline = Holdfast.builder().endpoints(url()).executor(Runnable::run).build()) {
      Handle first = client.lock(name).acquire();
      CompletableFuture<Void> done = inline.lock(name).acquireAsync().thenAccept(Handle::close);
      first.close();
      of(done);
    }
  }

  /** HF-11.2: the loss is reported even though the mode is already exclusive. */
  @Test
  void aLostLockIsNotUpgraded() throws Exception {
    Handle lost = revoked(client.lock(name()).acquire());
    assertThrows(LostException.class, lost::upgrade);
    assertInstanceOf(LostException.class, failure(lost.upgradeAsync(AcquireOptions.defaults())));
    assertInstanceOf(LostException.class, failure(lost.renewAsync()));
  }

  @Test
  void aReleasedHandleHearsOfNoLaterLoss() throws Exception {
    HoldfastLock lock = client.lock(name());
    Handle outer = lock.acquire();
    Handle inner = lock.acquire();
    inner.close();
    revoked(outer);
    assertFalse(inner.lost().toCompletableFuture().isDone());
  }

  /** HF-11.3: a new token would let data that was read under the lost lock pass a fence. */
  @Test
  void aViewDoesNotLockAnewWithinALoss() throws Exception {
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
  void aViewLocksAgainWhatARunHasReleased() throws Exception {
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
  void aRunKeepsOnlyWhatIsHeld() throws Exception {
    client.run(() -> {
      WeakReference<Handle> released = new WeakReference<>(client.lock(name()).acquire());
      released.get().close();
      eventually("it is forgotten", () -> {
        System.gc();
        return released.get() == null;
      });
      return null;
    });
  }

  @Test
  void aRunThatIsCancelledLeavesItsQueueAndKeepsItsLocksUntilItsWorkEnds() throws Exception {
    String busy = name();
    CompletableFuture<Throwable> refused = new CompletableFuture<>();
    CompletableFuture<Void> work = new CompletableFuture<>();
    AtomicReference<Handle> held = new AtomicReference<>();
    try (Handle other = client.lock(busy).acquire()) {
      CompletableFuture<Void> run = client.runAsync(owner -> {
        AcquireOptions mine = AcquireOptions.defaults().owner(owner);
        held.set(client.lock(name()).acquire(mine));
        client.lock(busy).acquireAsync(mine).whenComplete((handle, e) -> refused.complete(e));
        return work;
      });
      eventually("it waits", () -> client.getLock(busy).waitersTotal() == 1);
      run.cancel(false);
      assertInstanceOf(WaitCancelledException.class, of(refused));
      assertTrue(held.get().isHeld() && other.isHeld());
      work.complete(null);
      assertFalse(held.get().isHeld());
    }
  }

  @Test
  void aRunWhoseWorkBreaksReleases() {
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
  void anOwnerThatWaitsStaysTheSameAfterALoss() throws Exception {
    AcquireOptions mine = AcquireOptions.defaults().owner(client.newOwner());
    HoldfastLock awaited = client.lock(name());
    Handle other = awaited.acquire();
    Handle first = client.lock(name()).acquire(mine);
    final CompletableFuture<Handle> waiting = awaited.acquireAsync(mine);
    revoked(first);
    client.lock(name()).acquire(mine).close();
    other.close();
    try (Handle outer = of(waiting); Handle inner = awaited.with(mine).tryAcquire().orElseThrow()) {
      assertEquals(outer.grantId(), inner.grantId());
    }
  }
}
