package dev.holdfast.internal.cache;

import static dev.holdfast.TestServer.DETACHED;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastLock;
import dev.holdfast.Lockable;
import dev.holdfast.Mode;
import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests when a cached grant is reused, recalled and released. */
class LockCacheTest extends CacheFixture {
  @ParameterizedTest
  @EnumSource
  void grantIsReusedForOneSecond(Flavor flavor) {
    long token = flavor.cycle(lock);
    assertTrue(isMarked());
    advance(Duration.ofMillis(999));
    assertEquals(List.of(token, token), List.of(flavor.cycle(lock), flavor.cycle(client.lock(name).with(CACHED))));
    advance(Duration.ofMillis(1));
    assertTrue(flavor.cycle(lock) > token);
    assertEquals(List.of(2L, 0L, 4L), List.of(count("cache.hits"), count("cache.recalls"), count("acquires")));
    advance(Duration.ofSeconds(1));
    awaitFree();
  }

  @Test
  void useIsConfirmedAfterTheReuseDeadline() {
    Handle handle = lock.acquire();
    advance(Duration.ofSeconds(1));
    eventually("the mark is cleared", () -> !isMarked());
    handle.check();
    handle.close();
    assertEquals(0, holders());
  }

  @Test
  void otherOptionsMakeAnAcquireOrdinary() {
    Duration hour = Duration.ofHours(1);
    for (AcquireOptions options : List.of(CACHED.cached(false), CACHED.priority(1), CACHED.lease(hour),
        CACHED.maxHold(hour), CACHED.minHold(Duration.ofMillis(1)), CACHED.lockDelay(Duration.ofSeconds(1)),
        CACHED.notifyContention(true), CACHED.owner(client.newOwner()), CACHED.declaration(client.declare(lock)))) {
      long idle = cycle(lock);
      assertTrue(cycle(lock.with(options)) > idle);
      assertEquals(0, holders());
      advance(Duration.ofSeconds(30)); // the longest cooling-off period
    }
  }

  @Test
  void semaphoresElectionsAndDetachedGrantsIgnoreTheOption() {
    Lockable semaphore = client.semaphore(name, 2).with(CACHED);
    assertNotEquals(cycle(semaphore), cycle(semaphore));
    try (Election election = client.election(name, CACHED)) {
      election.campaign("leader");
      assertFalse(isMarked());
    }
    String ref = client.acquireDetached(lock, DETACHED).ref();
    assertFalse(isMarked());
    client.releaseDetached(ref);
  }

  @ParameterizedTest
  @EnumSource
  void tryAcquireGetsAnIdleLockAndTheKeyCoolsOff(Flavor flavor) {
    long idle = flavor.cycle(lock);
    assertTrue(flavor.cycle(other.lock(name).with(AcquireOptions.defaults().waitLimit(Duration.ZERO))) > idle);
    eventually("the recall is counted", () -> count("cache.recalls") == 1);
    advance(Duration.ofMillis(99));
    assertNotEquals(flavor.cycle(lock), flavor.cycle(lock));
    advance(Duration.ofMillis(1));
    assertEquals(flavor.cycle(lock), flavor.cycle(lock));
  }

  @Test
  void recalledUseKeepsTheLockAndSeesNoContention() {
    Handle handle = lock.acquire();
    assertEquals(Optional.empty(), other.lock(name).tryAcquire());
    assertFalse(isMarked());
    CompletableFuture<Handle> waiting = other.lock(name).acquireAsync();
    awaitWaiters(1);
    assertEquals(Optional.empty(), handle.releaseRequest());
    handle.close();
    assertTrue(waiting.join().token() > handle.token());
  }

  @Test
  void tryUpgradeOutwaitsAnIdleReader() {
    cycle(lock.shared());
    Handle reader = other.lock(name).shared().acquire();
    reader.upgrade(ConvertOptions.defaults().waitLimit(Duration.ZERO));
    assertEquals(Mode.EXCLUSIVE, reader.claims().getFirst().mode());
  }

  @Test
  void concurrentReadersCacheAGrantEach() {
    HoldfastLock shared = lock.shared().with(BACKGROUND);
    Handle first = shared.acquire();
    Handle second = shared.acquire();
    assertNotEquals(first.grantId(), second.grantId());
    first.close();
    second.close();
    assertEquals(List.of(second.grantId(), first.grantId()),
        List.of(shared.acquire().grantId(), shared.acquire().grantId()));
  }

  @Test
  void releasedUseDoesNotFollowItsGrant() {
    Handle old = lock.shared().acquire();
    long token = old.token();
    old.close();
    Handle later = lock.shared().acquire();
    old.release();
    assertFails(Reason.RELEASED, old::renew);
    assertFails(Reason.RELEASED, old::upgrade);
    later.close();
    later = lock.shared().acquire();
    assertEquals(token, later.token());

    later.upgrade();
    operator.admin().revokeGrant(later.ref(), "");
    later.lost().toCompletableFuture().join();
    assertEquals(List.of(token, Mode.SHARED, Optional.empty()),
        List.of(old.token(), old.claims().getFirst().mode(), old.lostReason()));
  }

  @Test
  void renewalAndConversionRetireTheGrant() {
    try (Handle handle = lock.acquire()) {
      handle.renew();
    }
    assertEquals(0, holders());
    try (Handle handle = lock.acquire()) {
      handle.downgrade();
    }
    assertEquals(0, holders());
  }

  @Test
  void lossOfAnIdleGrantIsNotCounted() {
    Handle sentinel = client.lock(name + "-sentinel").acquire(AcquireOptions.defaults().transferable());
    Handle old = lock.acquire();
    old.close();
    operator.admin().revokeGrant(old.ref(), "");
    operator.admin().revokeGrant(sentinel.ref(), ""); // events arrive in order
    sentinel.lost().toCompletableFuture().join();
    eventually("only the sentinel is counted", () -> count("losses") == 1);
    assertTrue(cycle(lock) > old.token());
  }

  @Test
  void sessionWithOnlyIdleGrantsIsReplacedAfterAPause() {
    cycle(lock);
    long session = client.sessionId();
    advance(TTL);
    assertNotEquals(session, lock.acquire().sessionId());
    assertEquals(0, count("losses"));
  }

  @Test
  void grantThatWasIdleForLongestIsEvicted() {
    List<Handle> handles = IntStream.rangeClosed(0, 256).mapToObj(i -> client.lock(name + "/" + i).acquireAsync(CACHED))
        .toList().stream().map(CompletableFuture::join).toList();
    handles.forEach(Handle::close);
    eventually("one grant is released", () -> operator.getLock(name + "/0").holdersTotal() == 0);
    assertEquals(256, holders());
  }

  @Test
  void closeReleasesIdleGrantsBeforeItWaitsForUses() {
    cycle(lock);
    Handle held = client.lock(name + "-held").acquire(BACKGROUND);
    CompletableFuture<Void> closing = CompletableFuture.runAsync(() -> client.close(TTL), Thread::startVirtualThread);
    awaitFree();
    assertFails(Reason.CLOSED, lock::acquire);
    held.close();
    closing.join();
  }

  @Test
  void loopOfAsynchronousHitsDoesNotOverflowTheStack() {
    cycle(lock);
    CompletableFuture<Handle> hit = lock.acquireAsync();
    assertTrue(hit.isDone() && hit.join().releaseAsync().isDone());
    repeat(20_000).join();
    assertEquals(20_001, count("cache.hits"));
  }

  private CompletableFuture<Void> repeat(int times) {
    return times == 0 ? CompletableFuture.completedFuture(null)
        : lock.withLockAsync(CompletableFuture::completedFuture).thenCompose(done -> repeat(times - 1));
  }

  @Test
  void hitThatNeverReachesTheProgramIsReturned() {
    long token = cycle(lock);
    assertTrue(lock.acquireAsync().cancel(false));
    assertEquals(token, lock.tryAcquire().orElseThrow().token());
  }
}
