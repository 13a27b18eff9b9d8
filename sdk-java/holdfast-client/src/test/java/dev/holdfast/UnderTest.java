package dev.holdfast;

import static dev.holdfast.BlockingTest.spawn;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.DetachedGrant;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Tests work under another client's grant, and lost parents, against a real server. */
class UnderTest {
  private final HoldfastClient client = TestServer.connect();
  private final HoldfastClient other = TestServer.connect();
  private final String name = name();

  @AfterEach
  void close() {
    client.closeNow();
    other.closeNow();
  }

  private DetachedGrant acquire(Duration ttl) {
    return other.acquireDetached(other.lock(name), DetachedOptions.defaults().ttl(ttl));
  }

  @Test
  void aReferenceMayBeALineOfOutput() {
    String ref = acquire(Duration.ofHours(1)).ref();
    try (Handle step = client.under(" " + ref + "\r\n")) {
      assertEquals(ref, step.ref());
    }
    assertEquals(0, other.releaseDetached(ref + "\n"));
  }

  @Test
  void neverReleasesTheGrant() {
    DetachedGrant grant = acquire(Duration.ofHours(1));
    try (Handle step = client.under(grant.ref())) {
      assertEquals(grant.ref(), step.ref());
      assertEquals(grant.grant().token(), step.token());
      assertEquals(List.of(new Claim(name, Mode.EXCLUSIVE)), step.claims());
      step.check();
      step.renew();
      assertFails(Reason.INVALID_ARGUMENT, step::downgrade);
    }
    Handle open = client.under(grant.ref());
    client.closeNow();
    assertEquals(LostReason.CLOSED, open.lostReason().orElseThrow());
    assertEquals(0, other.releaseDetached(grant.ref()));
  }

  @Test
  void locksInsideEnterOrAreEnclosed() throws Exception {
    try (Handle step = client.under(acquire(Duration.ofHours(1)).ref())) {
      assertFails(Reason.SELF_DEADLOCK, () -> client.lock(name).acquire());
      try (Handle again = client.reentrantLock(name).acquire()) {
        assertEquals(step.token(), again.token());
        again.renew();
      }
      for (AcquireOptions options : List.of(AcquireOptions.defaults().parent(step),
          AcquireOptions.defaults().owner(step.owner()))) {
        spawn(() -> client.lock(name + "/child").acquire(options)).get().close();
      }
    }
    assertTrue(client.reentrantLock(name).tryAcquire().isEmpty());
  }

  @Test
  void failsIfTheGrantHasEnded() {
    String ref = acquire(Duration.ofHours(1)).ref();
    other.releaseDetached(ref);
    assertThrows(LostException.class, () -> client.under(ref));
    assertThrows(LostException.class, () -> client.under("1-2"));
    assertReason(Reason.LOST, assertThrows(ExecutionException.class,
        client.underAsync(ref, step -> CompletableFuture.completedFuture("ran"))::get).getCause());
    assertFails(Reason.INVALID_ARGUMENT, () -> client.under("42"));
  }

  @Test
  void endOfTheBlockDetectsARevocation() throws Exception {
    String ref = acquire(Duration.ofHours(1)).ref();
    assertEquals(ref, client.underAsync(ref, step -> CompletableFuture.completedFuture(step.ref())).get());
    Handle step = client.under(ref);
    Handle heir = client.reentrantLock(name).acquire();
    CompletableFuture<Void> revoking = client.underAsync(ref,
        handle -> CompletableFuture.runAsync(() -> other.admin().revokeGrant(ref, "test")));
    assertReason(Reason.LOST, assertThrows(ExecutionException.class, revoking::get).getCause());
    assertEquals(LostReason.REVOKED, assertThrows(LostException.class, step::close).lostReason());
    assertThrows(LostException.class, heir::check);
    eventually("the heir is released", () -> other.getLock(name).holdersTotal() == 0);
  }

  @Test
  void worksUnderTheGrantOfAnOrdinarySession() {
    try (Handle owner = other.lock(name).acquire(AcquireOptions.defaults().maxHold(Duration.ofMinutes(20)));
        Handle step = client.under(owner.ref())) {
      assertEquals(owner.token(), step.token());
      assertTrue(step.remaining().toMinutes() < 20, step.remaining()::toString);
    }
  }

  @Test
  void serverRefusesAChildOfAnEndedGrant() throws Exception {
    String ref = acquire(Duration.ofHours(1)).ref();
    Handle step = client.under(ref);
    String busy = name();
    try (Handle blocker = other.lock(busy).acquire()) {
      CompletableFuture<Handle> waiting = client.lock(busy).acquireAsync(AcquireOptions.defaults().parent(step));
      eventually("request is queued", () -> other.getLock(blocker.name()).waitersTotal() == 1);
      other.releaseDetached(ref);
      Throwable failure = assertThrows(ExecutionException.class, () -> waiting.get()).getCause();
      assertTrue(assertReason(Reason.LOST, failure).getMessage().contains("parent"), failure::toString);
    }
    assertEquals(name, assertThrows(LostException.class, () -> client.reentrantLock(name).acquire()).name());
    assertEquals(0, other.getLock(name).holdersTotal());
  }

  @Test
  void lostLocalParentFailsItsChildrenUntilItIsClosed() throws Exception {
    Handle parent = client.lock(name).acquire();
    AcquireOptions child = AcquireOptions.defaults().parent(parent);
    try (Handle blocker = other.lock(name()).acquire()) {
      CompletableFuture<Handle> waiting = client.lock(blocker.name()).acquireAsync(child);
      eventually("request is queued", () -> other.getLock(blocker.name()).waitersTotal() == 1);
      other.admin().revokeGrant(parent.ref(), "test");
      Throwable failure = assertThrows(ExecutionException.class, () -> waiting.get()).getCause();
      assertEquals(LostReason.REVOKED, ((LostException) failure).lostReason());
      eventually("request has left the queue", () -> other.getLock(blocker.name()).waitersTotal() == 0);
    }
    assertThrows(LostException.class, () -> client.lock(name).acquire(child));
    assertThrows(LostException.class, () -> client.reentrantLock(name).acquire());
    client.reentrantLock(name()).acquire().close();
    client.lock(name).acquire().close();
    parent.release();
    client.lock(name).acquire(child).close();
    client.reentrantLock(name).acquire().close();
  }
}
