package dev.holdfast;

import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

/** HF-5.4, HF-11.5: child scopes, against a real node. The conformance area "scopes" has the cross-language cases. */
@Isolated("needs idle common pool workers for its parallel stream")
class ChildScopeTest {
  private static final AcquireOptions DEFAULTS = AcquireOptions.defaults();
  private static final AcquireOptions NO_WAIT = DEFAULTS.waitLimit(Duration.ZERO);

  private final HoldfastClient client = TestServer.connect();
  private final String name = name();
  private final HoldfastLock lock = client.lock(name);
  private final HoldfastLock below = client.lock(name + "/1");

  @AfterEach
  void close() {
    client.closeNow();
  }

  @Test
  void parallelStreamLosesNoUpdate() {
    Handle job = lock.acquire();
    for (HoldfastLock guard : List.of(lock, below, client.lock(name()))) {
      AtomicInteger counter = new AtomicInteger();
      IntStream.range(0, 10).parallel().forEach(i -> {
        try (Handle child = guard.acquire(DEFAULTS.parent(job))) {
          int read = counter.get();
          client.getLock(child.name());
          counter.set(read + 1);
        }
      });
      assertEquals(10, counter.get());
    }
  }

  @Test
  void childNestsFurtherByParentOrOwner() {
    Handle job = lock.acquire();
    Handle child = below.acquire(NO_WAIT.parent(job));
    assertEquals(child.grantId(), below.acquire(NO_WAIT.owner(child.owner())).grantId());
    Handle second = client.lock(name + "/2").acquire(NO_WAIT.owner(child.owner()));
    Handle grandchild = client.lock(name + "/1/x").acquire(NO_WAIT.parent(second));
    assertEquals(List.of(job, child, second).stream().map(Handle::grantId).sorted().toList(),
        client.getLock(grandchild.name()).holders().get(0).parentGrantIds());
  }

  @Test
  void onlyOpenHandlesAcquiredBeforeParentEncloseChild() {
    Handle earlier = lock.acquire();
    AcquireOptions owner = DEFAULTS.owner(earlier.owner());
    Handle job = client.lock(name()).acquire(owner);
    below.acquire(NO_WAIT.parent(job)).close();
    lock.acquire(owner); // keeps the grant held
    earlier.close();
    assertFails(Reason.HELD, () -> below.acquire(NO_WAIT.parent(job)));
    assertFails(Reason.HELD, () -> below.acquire(NO_WAIT.parent(earlier)));
  }

  @Test
  void overlappingParentIsKeptAmongTooMany() {
    AcquireOptions owner = DEFAULTS.owner(lock.acquire().owner());
    IntStream.range(0, 300).mapToObj(i -> client.lock(name()).acquireAsync(owner)).toList()
        .forEach(CompletableFuture::join);
    below.acquire(NO_WAIT.parent(client.lock(name()).acquire(owner)));
    assertEquals(256, client.getLock(name + "/1").holders().get(0).parentGrantIds().size());
  }

  @Test
  void nestingBeyondTheLimitIsRejected() {
    Handle innermost = lock.acquire();
    for (int i = 0; i < 256; i++) {
      innermost = lock.acquire(NO_WAIT.parent(innermost));
    }
    AcquireOptions tooDeep = NO_WAIT.parent(innermost);
    assertThrows(InvalidArgumentException.class, () -> lock.acquire(tooDeep));
  }

  @Test
  void viewWithParentReentersOnItsThreadOnly() throws Exception {
    Lock view = below.with(DEFAULTS.parent(lock.acquire())).asLock();
    assertTrue(view.tryLock() && view.tryLock());
    assertFalse(BlockingTest.spawn(view::tryLock).get());
    view.unlock();
    view.unlock();
    assertTrue(BlockingTest.spawn(view::tryLock).get());
  }

  @Test
  void childUpgradesItsParent() {
    Handle job = lock.shared().acquire();
    Handle child = below.shared().acquire(NO_WAIT.parent(job));
    assertFails(Reason.HELD, () -> job.upgrade(ConvertOptions.defaults().waitLimit(Duration.ZERO)));
    job.upgrade(ConvertOptions.defaults().waitLimit(Duration.ZERO).parent(child));
  }

  @Test
  void inheritedTokenIsBoundedByParentUntilItsRelease() {
    Duration lease = Duration.ofMinutes(30);
    Handle job = lock.acquire(DEFAULTS.lease(lease));
    Handle child = lock.acquire(NO_WAIT.parent(job));
    assertTrue(child.remaining().compareTo(lease) < 0);
    job.close();
    assertTrue(child.remaining().compareTo(lease) > 0);
  }

  @Test
  void invalidParentIsRejected() {
    AcquireOptions child = NO_WAIT.parent(lock.acquire());
    try (HoldfastClient other = TestServer.connect()) {
      for (Runnable call : List.<Runnable>of(() -> other.lock(name).acquire(child),
          () -> lock.acquire(child.owner(client.newOwner())))) {
        assertEquals("parent", assertThrows(InvalidArgumentException.class, call::run).field());
      }
    }
    assertEquals("transferable",
        assertFails(Reason.INVALID_ARGUMENT, () -> lock.acquire(child.transferable())).field());
    assertFails(Reason.INVALID_ARGUMENT, () -> client.acquireDetached(lock.with(child), DetachedOptions.defaults()));
  }

  /** Returns a lock whose holder waits for {@link #lock}, and releases both once it has it. */
  private HoldfastLock heldByRival() {
    HoldfastLock theirs = client.lock(name());
    Handle held = theirs.acquireAsync().join();
    lock.acquireAsync(DEFAULTS.owner(held.owner())).thenAccept(Handle::close).thenRun(held::close);
    eventually("the rival waits", () -> client.getLock(name).waitersTotal() == 1);
    return theirs;
  }

  @Test
  void runRetriesWhenChildIsVictim() throws Exception {
    for (DeadlockAction action : DeadlockAction.values()) {
      AtomicInteger attempts = new AtomicInteger();
      client.run(() -> {
        AcquireOptions child = DEFAULTS.parent(lock.acquire()).onDeadlock(action);
        return attempts.incrementAndGet() > 1 ? null : BlockingTest.spawn(() -> heldByRival().acquire(child)).get();
      });
      assertEquals(2, attempts.get());
    }
  }

  @Test
  void runDoesNotRetryUnderParentThatItCannotRelease() {
    AcquireOptions child = DEFAULTS.parent(lock.acquireAsync().join());
    HoldfastLock theirs = heldByRival();
    AtomicInteger attempts = new AtomicInteger();
    assertThrows(DeadlockVictimException.class,
        () -> client.run(() -> attempts.incrementAndGet() > 1 ? null : theirs.acquire(child)));
  }

  @Test
  void runReleasesOnlyTheHandlesOfItsThread() throws Exception {
    List<Handle> handles = client.run(() -> {
      Handle own = lock.acquire();
      return List.of(own, below.acquire(NO_WAIT.parent(own)), client.lock(name()).acquire(NO_WAIT.owner(own.owner())),
          client.lock(name()).acquire(NO_WAIT.transferable()));
    });
    assertEquals(List.of(false, true, true, true), handles.stream().map(Handle::isHeld).toList());
  }

  @Test
  void runDoesNotRetryWhileAHandleOfTheAttemptIsHeld() {
    assertThrows(DeadlockVictimException.class, () -> client.run(() -> {
      lock.acquire(NO_WAIT.transferable());
      throw Reason.DEADLOCK_VICTIM.exception("injected");
    }));
  }

  @Test
  void childOfLeaderIsNeitherElectedNorReportedAsLeader() {
    AcquireOptions child = NO_WAIT.parent(client.election(name).campaign("leader"));
    assertFails(Reason.INVALID_ARGUMENT, () -> client.election(name, child).campaign("child"));
    lock.acquire(child);
    assertEquals("leader", client.election(name).leader().orElseThrow().value());
  }
}
