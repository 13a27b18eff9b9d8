package dev.holdfast;

import static dev.holdfast.TestServer.DETACHED;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.info.DetachedGrant;
import dev.holdfast.info.SessionInfo;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** Tests detached grants against a real server. */
class DetachedTest {
  private static final DetachedOptions TRY = DETACHED.waitLimit(Duration.ZERO);

  @Test
  void grantOutlivesClient() {
    String name = name();
    DetachedOptions options =
        DetachedOptions.defaults().nonce(name).ttl(Duration.ofMinutes(30));
    DetachedGrant grant;
    try (HoldfastClient first = TestServer.connect()) {
      grant = first.acquireDetached(first.lock(name), options);
    }
    try (HoldfastClient second = TestServer.connect()) {
      DetachedGrant again = second.acquireDetached(second.lock(name), options);
      assertEquals(grant.grant().id(), again.grant().id(), "the same nonce is the same request");
      assertEquals(grant.grant().token(), again.grant().token());
      assertFails(Reason.HELD, () -> second.acquireDetached(second.lock(name), TRY));
      SessionInfo session = second.listSessions().filter(s -> s.id() == grant.sessionId())
          .findFirst().orElseThrow();
      assertTrue(session.implicit());
      assertEquals(Duration.ofMinutes(30), session.ttl());
      assertEquals(grant.grant().id(), second.renewDetached(grant.ref()).grant().id());
      assertEquals(0, second.releaseDetached(grant.ref()));
      assertEquals(0, second.getLock(name).holdersTotal());
      assertFails(Reason.SESSION_EXPIRED, () -> second.releaseDetached(grant.ref()));
      assertFails(Reason.NOT_HOLDER,
          () -> second.acquireDetached(second.lock(name), options)); // its grant has ended
    }
  }

  /** HF-5.3. */
  @Test
  void wrongReferenceDoesNotReachAGrant() {
    try (HoldfastClient a = TestServer.builder().namespace("team-a").build();
        HoldfastClient b = TestServer.builder().namespace("team-b").build()) {
      DetachedGrant theirs = a.acquireDetached(a.lock(name()), DETACHED);
      DetachedGrant own = a.acquireDetached(a.lock(name()), DETACHED);
      long id = theirs.grant().id();
      assertEquals(own.grant().id() + "-" + own.sessionId(), a.renewDetached(own.ref()).ref());
      assertRejected(a, Long.toString(id), Reason.INVALID_ARGUMENT);
      assertRejected(a, "1-9223372036854775808", Reason.INVALID_ARGUMENT);
      assertRejected(a, id + "-" + own.sessionId(), Reason.NOT_HOLDER);
      assertRejected(a, id + "-" + (own.sessionId() - 1), Reason.SESSION_NOT_FOUND);
      assertRejected(b, theirs.ref(), Reason.SESSION_NOT_FOUND);
      assertFails(Reason.INVALID_ARGUMENT, () -> a.admin().revokeGrant(Long.toString(id), ""));
      assertFails(Reason.NOT_HOLDER, () -> a.admin().revokeGrant(id + "-" + own.sessionId(), ""));
      assertFails(Reason.NOT_HOLDER, () -> b.admin().revokeGrant(theirs.ref(), ""));
      assertFails(Reason.SESSION_NOT_FOUND, () -> b.admin().revokeSession(theirs.sessionId(), ""));
      a.admin().revokeGrant(theirs.ref(), "");
      assertEquals(0, a.releaseDetached(own.ref()));
    }
  }

  private static void assertRejected(HoldfastClient client, String ref, Reason reason) {
    assertFails(reason, () -> client.renewDetached(ref));
    assertFails(reason, () -> client.releaseDetached(ref));
  }

  @Test
  void asyncAcquireWaitsAndIsCancelled() throws Exception {
    String name = name();
    try (HoldfastClient client = TestServer.connect()) {
      DetachedOptions options = DETACHED;
      DetachedGrant grant = client.acquireDetachedAsync(client.lock(name), options).get();
      CompletableFuture<DetachedGrant> unwanted = client.acquireDetachedAsync(client.lock(name), options);
      eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
      unwanted.cancel(true);
      eventually("queue is empty", () -> client.getLock(name).waitersTotal() == 0);
      CompletableFuture<DetachedGrant> next = client.acquireDetachedAsync(client.lock(name), options);
      eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
      long id = grant.grant().id();
      assertEquals(id, client.renewDetached(grant.ref()).grant().id());
      assertEquals(0, client.releaseDetached(grant.ref()));
      assertTrue(next.get().grant().token() > grant.grant().token());
    }
  }

  @Test
  void closedClientRejectsCalls() {
    HoldfastClient client = TestServer.connect();
    client.close();
    assertFails(Reason.CLOSED, () -> client.renewDetached("7-9"));
    assertFails(Reason.CLOSED, () -> client.acquireDetached(client.lock(name()), DETACHED));
    assertFails(Reason.CLOSED, () -> client.releaseDetached("7-9"));
  }
}
