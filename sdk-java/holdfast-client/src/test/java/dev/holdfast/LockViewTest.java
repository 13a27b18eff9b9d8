package dev.holdfast;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import java.util.Random;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Tests the JDK Lock and ReadWriteLock views against a real server. */
class LockViewTest {
  private static HoldfastClient client;

  @BeforeAll
  static void open() {
    client = TestServer.connect();
  }

  @AfterAll
  static void close() {
    client.closeNow();
  }

  @Test
  void lockAndUnlock() throws Exception {
    String name = name();
    Lock lock = client.lock(name).asLock();
    lock.lock();
    assertTrue(lock.tryLock(), "the view is reentrant");
    assertTrue(lock.tryLock(1, TimeUnit.SECONDS));
    assertTrue(lock.tryLock(Long.MAX_VALUE, TimeUnit.DAYS), "huge timeouts are clamped");
    lock.unlock();
    assertFalse(BlockingTest.spawn(lock::tryLock).get());
    assertFalse(BlockingTest.spawn(() -> lock.tryLock(20, TimeUnit.MILLISECONDS)).get());
    FutureTask<Boolean> wrong = BlockingTest.spawn(() -> {
      lock.unlock();
      return true;
    });
    assertEquals(IllegalMonitorStateException.class,
        assertThrows(ExecutionException.class, wrong::get).getCause().getClass());
    lock.unlock();
    lock.unlock();
    assertEquals(1, client.getLock(name).holdersTotal());
    lock.unlock();
    assertEquals(0, client.getLock(name).holdersTotal());
    assertThrows(IllegalMonitorStateException.class, lock::unlock);
    assertThrows(UnsupportedOperationException.class, lock::newCondition);
  }

  @Test
  void handleReturnsThreadsInnermostHandle() throws Exception {
    LockView view = client.lock(name()).asLock();
    assertTrue(view.handle().isEmpty());
    view.lock();
    Handle outer = view.handle().orElseThrow();
    outer.check();
    assertTrue(outer.token() > 0);
    assertFalse(BlockingTest.spawn(() -> view.handle().isPresent()).get(), "the handle is per thread");
    view.lock();
    Handle inner = view.handle().orElseThrow();
    assertEquals(outer.grantId(), inner.grantId());
    view.unlock();
    assertFalse(inner.isHeld());
    assertEquals(outer, view.handle().orElseThrow());
    view.unlock();
    assertTrue(view.handle().isEmpty());
    assertFalse(outer.isHeld());
  }

  @Test
  void interruption() throws Exception {
    String name = name();
    Lock lock = client.lock(name).asLock();
    lock.lock();
    FutureTask<Boolean> interruptible = new FutureTask<>(() -> {
      lock.lockInterruptibly();
      return true;
    });
    Thread one = new Thread(interruptible);
    one.start();
    eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
    one.interrupt();
    assertEquals(InterruptedException.class,
        assertThrows(ExecutionException.class, interruptible::get).getCause().getClass());
    FutureTask<Boolean> uninterruptible = new FutureTask<>(() -> {
      lock.lock();
      lock.unlock();
      return Thread.interrupted();
    });
    Thread two = new Thread(uninterruptible);
    two.start();
    eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
    two.interrupt();
    eventually("the interrupt is noted", () -> !two.isInterrupted() || !two.isAlive());
    assertFalse(uninterruptible.isDone());
    lock.unlock();
    assertTrue(uninterruptible.get(), "interrupt status is preserved");
  }

  @Test
  void readersAndWriters() throws Exception {
    ReadWriteLock rw = client.readWriteLock(name());
    rw.readLock().lock();
    FutureTask<Boolean> reader = BlockingTest.spawn(() -> {
      boolean got = rw.readLock().tryLock();
      rw.readLock().unlock();
      return got;
    });
    assertTrue(reader.get());
    assertFalse(BlockingTest.spawn(() -> rw.writeLock().tryLock()).get());
    rw.readLock().unlock();
    rw.writeLock().lock();
    assertFalse(BlockingTest.spawn(() -> rw.readLock().tryLock()).get());
    rw.readLock().lock(); // a writer may read
    rw.readLock().unlock();
    rw.writeLock().unlock();
  }

  /** Reports whether another thread can take the lock. */
  private static boolean admits(Lock lock) throws Exception {
    return BlockingTest.spawn(() -> {
      boolean locked = lock.tryLock();
      if (locked) {
        lock.unlock();
      }
      return locked;
    }).get();
  }

  @Test
  void downgradesAsTheJdkDoes() throws Exception {
    Random random = new Random(1);
    ReadWriteLock rw = client.readWriteLock(name());
    ReentrantReadWriteLock jdk = new ReentrantReadWriteLock();
    int downgrades = 0;
    for (int step = 0; step < 80 || jdk.getWriteHoldCount() + jdk.getReadHoldCount() > 0; step++) {
      boolean write = random.nextBoolean();
      int holds = write ? jdk.getWriteHoldCount() : jdk.getReadHoldCount();
      Lock expected = write ? jdk.writeLock() : jdk.readLock();
      Lock actual = write ? rw.writeLock() : rw.readLock();
      if (holds > 0 && (holds == 2 || step >= 80 || random.nextBoolean())) {
        expected.unlock();
        actual.unlock();
        downgrades += write && holds == 1 && jdk.getReadHoldCount() > 0 ? 1 : 0;
      } else if (step < 80 && expected.tryLock()) { // the JDK refuses an upgrade
        actual.lock();
      }
      assertEquals(admits(jdk.readLock()), admits(rw.readLock()), "another reader after step " + step);
      assertEquals(admits(jdk.writeLock()), admits(rw.writeLock()), "another writer after step " + step);
    }
    assertTrue(downgrades > 1, "downgrades: " + downgrades);
  }

  @Test
  void downgradeWakesReadersDespiteAnInterrupt() throws Exception {
    String name = name();
    ReadWriteLock rw = client.readWriteLock(name);
    rw.writeLock().lock();
    FutureTask<Handle> reader = BlockingTest.spawn(() -> client.lock(name).shared().acquire());
    eventually("the reader waits", () -> client.getLock(name).waitersTotal() == 1);
    rw.readLock().lock();
    rw.readLock().lock();
    Thread.currentThread().interrupt();
    rw.writeLock().unlock();
    assertTrue(Thread.interrupted());
    reader.get().close();
    rw.readLock().unlock();
    assertFalse(admits(rw.writeLock()));
    rw.readLock().unlock();
    assertTrue(admits(rw.writeLock()));
  }

  @Test
  void downgradeSparesAnotherExclusiveHandleOfTheOwner() throws Exception {
    String name = name();
    LockView write = client.lock(name).asLock();
    Lock read = client.lock(name).shared().asLock();
    write.lock();
    try (Handle shared = client.lock(name).acquire(AcquireOptions.defaults().owner(write.handle().get().owner()))) {
      read.lock();
      write.unlock();
      assertFalse(admits(read));
      assertEquals(Mode.EXCLUSIVE, shared.claims().get(0).mode());
      read.unlock();
    }
  }

  @Test
  void unlockReportsLoss() {
    String name = name();
    Lock lock = client.lock(name).asLock();
    lock.lock();
    var holder = client.getLock(name).holders().get(0);
    client.admin().revokeGrant(holder.grant().id() + "-" + holder.sessionId(), "why");
    eventually("grant is revoked", () -> client.getLock(name).holdersTotal() == 0);
    // Either the loss event or the rejected release reports the loss, whichever comes first.
    try {
      lock.unlock();
      throw new AssertionError("it was lost");
    } catch (HoldfastException e) {
      assertTrue(e instanceof LostException || e.reason() == Reason.NOT_HOLDER, e::toString);
      assertTrue(e.getMessage().contains(name) || e.getMessage().contains("grant"));
    }
  }

  @Test
  void otherViewsOfALostLockFailUntilItIsUnlocked() throws Exception {
    String name = name();
    LockView write = client.lock(name).asLock();
    Lock read = client.lock(name).shared().asLock();
    write.lock();
    Handle handle = write.handle().orElseThrow();
    client.admin().revokeGrant(handle.ref(), "test");
    handle.lost().toCompletableFuture().get();
    assertThrows(LostException.class, read::lock);
    assertThrows(LostException.class, client.lock(name).asLock()::lock);
    assertThrows(LostException.class, client.lock(name + "/below").asLock()::tryLock);
    assertEquals(0, client.getLock(name).holdersTotal());
    Lock unrelated = client.lock(name()).asLock();
    unrelated.lock();
    unrelated.unlock();
    assertThrows(LostException.class, write::unlock);
    read.lock();
    read.unlock();
  }

  @Test
  void timedTryLockReturnsFalseForDeadlockVictim() throws Exception {
    String name = name();
    Lock own = client.lock(name).asLock();
    own.lock();
    try (Handle theirs = client.lock(name()).acquire(AcquireOptions.defaults().transferable())) {
      var rival = BlockingTest.spawn(() -> client.lock(name).acquire(AcquireOptions.defaults().owner(theirs.owner())));
      eventually("the rival waits", () -> client.getLock(name).waitersTotal() == 1);
      Lock wanted = client.lock(theirs.name()).asLock();
      assertThrows(DeadlockVictimException.class, wanted::lock);
      assertFalse(wanted.tryLock(1, TimeUnit.MINUTES));
      own.unlock();
      rival.get().close();
    }
  }
}
