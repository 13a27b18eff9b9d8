package dev.holdfast.internal.session;

import static dev.holdfast.internal.session.Fakes.CLUSTER;
import static dev.holdfast.internal.session.Fakes.MS;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.LostReason;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.LockProto.RenewRequest;
import dev.holdfast.internal.gen.LockProto.RenewResponse;
import dev.holdfast.internal.gen.TypesProto.Claim;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.session.Fakes.FakeRpcClient;
import dev.holdfast.internal.session.Fakes.VirtualTime;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RpcClient;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests the renewal of another process's grant in virtual time (HF-11.47). */
class BorrowedSessionTest {
  private final VirtualTime time = new VirtualTime();
  private final FakeRpcClient server = new FakeRpcClient(time);
  private final List<LostReason> losses = new ArrayList<>();

  private RenewResponse renewed(long ttlMs, long leaseMs) {
    long now = time.now() / MS;
    Deadlines.Builder deadlines =
        Deadlines.newBuilder().setSessionMs(now + ttlMs).setLeaseMs(leaseMs == 0 ? 0 : now + leaseMs);
    return RenewResponse.newBuilder().setCluster(CLUSTER).setStamp(Stamp.newBuilder().setTimeMs(now)).setGrant(
        Grant.newBuilder().setId(5).setToken(5).addClaims(Claim.newBuilder().setName("a")).setDeadlines(deadlines))
        .build();
  }

  private BorrowedSession start(long ttlMs, long leaseMs) {
    BorrowedSession session = new BorrowedSession(
        new Session.Setup(server, new SessionLock(), time, time, "ns", 30 * SECOND, 0, Runnable::run, losses::add), 7,
        new RpcClient.Response<>(renewed(ttlMs, leaseMs), time.now(), 0, server));
    session.start();
    return session;
  }

  private void assertOnlyRenewed() {
    time.advance(60 * SECOND);
    RenewRequest expected = RenewRequest.newBuilder().setGrantId(5).setSessionId(7).setNamespace("ns").build();
    server.requests.forEach(request -> assertEquals(expected, request));
    assertEquals(0, time.timerCount());
  }

  @ParameterizedTest
  @CsvSource({"6000, 0, 2000", "30000, 3000, 1000", "3600000, 0, 10000"})
  void renewsUntilItsHandleIsReleased(long ttlMs, long leaseMs, long intervalMs) {
    BorrowedSession session = start(ttlMs, leaseMs);
    for (int renewal = 0; renewal < 10; renewal++) {
      long waitedMs = 0;
      for (; !server.hasPending(Method.RENEW) && waitedMs < 2 * intervalMs; waitedMs += 10) {
        time.advance(10 * MS);
      }
      assertTrue(Math.abs(waitedMs - intervalMs) <= intervalMs / 10, "renewed after " + waitedMs + " ms");
      server.respond(Method.RENEW, renewed(ttlMs, leaseMs));
    }
    session.lock();
    assertNull(session.hold.releaseHandle());
    session.unlock();
    assertOnlyRenewed();
    assertEquals(10, server.requests.size());
    assertEquals(List.of(), losses);
  }

  @Test
  void expiresLocallyWithoutAbandoningTheSession() {
    start(6000, 0);
    time.advance(5800 * MS);
    assertEquals(List.of(), losses);
    time.advance(100 * MS);
    assertEquals(List.of(LostReason.EXPIRED), losses);
    assertOnlyRenewed();
  }

  @Test
  void renewalDetectsARevocation() {
    start(6000, 0);
    time.advance(2200 * MS);
    server.fail(Method.RENEW, Failure.of(Reason.NOT_HOLDER, "not held"));
    assertEquals(List.of(LostReason.REVOKED), losses);
    assertOnlyRenewed();
  }
}
