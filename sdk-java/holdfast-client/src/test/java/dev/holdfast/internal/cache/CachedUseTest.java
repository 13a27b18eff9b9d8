package dev.holdfast.internal.cache;

import static dev.holdfast.TestServer.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastLock;
import dev.holdfast.LockView;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.HolderInfo;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** HF-32.11, HF-32.14: acquires that are made under a use of a cached grant. */
class CachedUseTest extends CacheFixture {
  private final HoldfastLock reentrant = client.reentrantLock(name).with(CACHED);

  private HoldfastLock under(Handle parent) {
    return client.lock(name).with(AcquireOptions.defaults().parent(parent));
  }

  @Test
  void ownerEntersItsUseButNoLaterOne() {
    cycle(lock);
    Handle old = lock.acquire(BACKGROUND);
    HoldfastLock asOwner = client.lock(name).with(AcquireOptions.defaults().owner(old.owner()));
    Handle again = asOwner.acquire();
    old.close();
    CompletableFuture<Handle> later = lock.acquireAsync(BACKGROUND);
    assertFalse(later.isDone());
    again.close();
    assertEquals(List.of(old.token(), old.token()), List.of(again.token(), later.join().token()));
    assertEquals(Optional.empty(), asOwner.tryAcquire());
    assertEquals(Optional.empty(), under(old).tryAcquire());
  }

  @Test
  void requestOfTheOwnerRetiresTheGrant() {
    Handle use = lock.acquire(BACKGROUND);
    Handle child = client.lock(name + "/child").acquire(AcquireOptions.defaults().owner(use.owner()));
    use.close();
    assertEquals(Optional.empty(), lock.tryAcquire());
    child.close();
    assertEquals(0, holders());
  }

  @Test
  void nestedAcquireIsOrdinaryAndRetiresTheGrant() {
    cycle(lock);
    try (Handle use = lock.acquire()) {
      assertFails(Reason.SELF_DEADLOCK, lock::acquire);
      cycle(client.lock(name + "-nested").with(CACHED));
      assertEquals(0, operator.getLock(name + "-nested").holdersTotal());
      use.check();
    }
    assertEquals(0, holders());
  }

  @Test
  void viewReentersLocallyAndBelongsToItsThread() {
    LockView view = lock.asLock();
    long token = Flavor.VIEW.cycle(lock);
    view.lock();
    view.lock();
    view.unlock();
    view.unlock();
    view.lock();
    view.lock();
    view.unlock();
    assertEquals(token, view.handle().orElseThrow().token());
    assertFalse(CompletableFuture.supplyAsync(view::tryLock, Thread::startVirtualThread).join());
    view.unlock();
    assertEquals(0, holders());
  }

  @Test
  void viewDowngrades() {
    LockView write = lock.asLock();
    LockView read = lock.shared().asLock();
    write.lock();
    read.lock();
    write.unlock();
    assertEquals(List.of(Mode.SHARED), operator.getLock(name).holders().stream().map(HolderInfo::mode).toList());
    read.unlock();
    assertEquals(0, holders());
  }

  @Test
  void reentryIsAHit() {
    try (Handle outer = reentrant.acquire(); Handle inner = reentrant.acquire(); Handle third = reentrant.acquire()) {
      assertEquals(List.of(outer.ref(), outer.ref()), List.of(inner.ref(), third.ref()));
      assertEquals(1, holders());
    }
    cycle(reentrant);
    assertEquals(3, count("cache.hits"));
  }

  @Test
  void innerUsesExcludeOtherChildrenOfTheirParents() {
    Handle outer = reentrant.acquire(BACKGROUND);
    Handle inner = reentrant.acquire(CACHED.parent(outer));
    Handle innermost = reentrant.acquire(CACHED.parent(inner));
    assertEquals(2, count("cache.hits"));
    assertEquals(Optional.empty(), reentrant.with(CACHED.parent(outer)).tryAcquire());
    assertEquals(Optional.empty(), under(inner).tryAcquire());
    assertEquals(outer.token(), cycle(under(innermost)));
    innermost.close();
    assertEquals(outer.token(), cycle(under(inner)));
    inner.close();
    assertEquals(outer.token(), cycle(under(outer)));
    outer.close();
    assertEquals(0, holders());
  }

  @Test
  void lossOfARegistrationEndsAllUses() {
    Handle outer = reentrant.acquire();
    Handle inner = reentrant.acquire();
    cycle(client.lock(name + "-nested"));
    HolderInfo registration = operator.getLock(name).holders().stream()
        .filter(holder -> holder.grant().id() != outer.grantId()).findAny().orElseThrow();
    operator.admin().revokeGrant(registration.grant().id() + "-" + registration.sessionId(), "");
    assertEquals(LostReason.REVOKED, inner.lost().toCompletableFuture().join());
    assertFalse(outer.isHeld());
    awaitFree();
  }

  @Test
  void innerUseOutlivesItsParentAndCannotWeakenTheGrant() {
    Handle outer = reentrant.acquire();
    Handle inner = reentrant.acquire();
    outer.close();
    inner.downgrade();
    assertEquals(Optional.empty(), other.lock(name).shared().tryAcquire());
    inner.close();
    assertEquals(0, holders());
  }

  @Test
  void referenceToACachedGrantIsRefused() {
    Handle use = lock.acquire(BACKGROUND);
    assertFails(Reason.INVALID_ARGUMENT, () -> client.under(use.ref()));
    assertFails(Reason.INVALID_ARGUMENT, () -> client.renewDetached(use.ref()));
    assertFails(Reason.INVALID_ARGUMENT, () -> client.releaseDetached(use.ref()));
    assertTrue(use.isHeld());
  }
}
