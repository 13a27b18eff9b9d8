package dev.holdfast.internal.session;

import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.internal.session.Fakes.CLUSTER;
import static dev.holdfast.internal.session.Fakes.MS;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static dev.holdfast.internal.session.Fakes.queued;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.LostReason;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.SessionProto.CloseSessionRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.RenewSessionRequest;
import dev.holdfast.internal.gen.SessionProto.RenewSessionResponse;
import dev.holdfast.internal.gen.SessionProto.SessionEventKind;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.EndReason;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests deadlines, keepalive and loss on a virtual clock. */
class SessionTest {
  /** HF-2.9, HF-11.2: the hold expires after 30 s * 0.99 - 50 ms, even if no timer fires. */
  @Test
  void holdExpiresAt99PercentOfTtlLessMargin() {
    SessionFixture env = new SessionFixture();
    Hold h = env.hold();
    final Hold.Listeners listeners = h.addListeners();
    env.time.jump(29_649 * MS);
    assertNull(h.check());
    env.time.jump(2 * MS);
    env.session.lock();
    assertEquals(LostReason.EXPIRED, h.check().lostReason());
    env.session.unlock();
    assertEquals(LostReason.EXPIRED, listeners.loss.join());
    assertNotNull(env.session.ended);
    // The client abandons the session so that waiters need not wait for it to expire.
    env.time.runDue();
    assertTrue(env.server.requests.stream()
        .anyMatch(r -> r instanceof CloseSessionRequest c && c.getAbandon()));
  }

  @Test
  void marginIsTwoRoundTripsPlusSafetyMargin() {
    SessionFixture slow = new SessionFixture(100 * MS, 0);
    assertEquals(29_700 * MS - 200 * MS,
        slow.session.localDeadline(slow.session.deadlineMs) - slow.time.now());
    SessionFixture careful = new SessionFixture(0, SECOND);
    assertEquals(29_700 * MS - 1050 * MS,
        careful.session.localDeadline(careful.session.deadlineMs) - careful.time.now());
  }

  /** HF-2.9. */
  @Test
  void anchorUsesSendTimeAndNeverDecreases() {
    SessionFixture env = new SessionFixture();
    Session s = env.session;
    long start = env.time.now();
    s.updateAnchor(start + 5 * SECOND, 0, Stamp.newBuilder().setIndex(9).setTimeMs(6000).build(),
        Deadlines.newBuilder().setSessionMs(36000).build());
    long until = s.localDeadline(s.deadlineMs);
    assertEquals(5 * SECOND + 29_700 * MS - 50 * MS, until - start);
    // This response yields a weaker bound, so it is ignored.
    s.updateAnchor(start + 5 * SECOND, 0, Stamp.newBuilder().setIndex(10).setTimeMs(9000).build(),
        Deadlines.newBuilder().setSessionMs(36000).build());
    assertEquals(until, s.localDeadline(s.deadlineMs));
    s.updateAnchor(start, 0, null, Deadlines.newBuilder().setSessionMs(99000).build());
    assertEquals(until, s.localDeadline(s.deadlineMs), "a response without a stamp is ignored");
  }

  /** HF-11.3. */
  @Test
  void riskStartsAtHalfTtlAndClearsOnRenewal() {
    SessionFixture env = new SessionFixture();
    Hold h = env.hold();
    List<String> reported = new ArrayList<>();
    h.addListeners().atRisk.add(() -> reported.add("at risk"));
    env.time.advance(14_900 * MS);
    assertFalse(env.session.atRisk);
    env.time.advance(200 * MS);
    assertTrue(env.session.atRisk);
    assertEquals(List.of("at risk"), reported);
    env.server.respond(Method.RENEW_SESSION, RenewSessionResponse.newBuilder()
        .setStamp(Stamp.newBuilder().setIndex(9).setTimeMs(16000))
        .setDeadlines(Deadlines.newBuilder().setSessionMs(46000)).setCluster(CLUSTER).build());
    // The renewal was sent at about 10 s, so the session is safe until about 25 s.
    assertFalse(env.session.atRisk);
  }

  /** HF-11.1: with 10% jitter, counted from the last renewing command. */
  @Test
  void renewalIsDueAtThirdOfTtl() {
    SessionFixture env = new SessionFixture();
    long[] samples = LongStream.generate(() -> env.session.untilRenewal(0)).limit(500).toArray();
    assertTrue(LongStream.of(samples).allMatch(d -> d >= 9 * SECOND && d <= 11 * SECOND));
    assertTrue(LongStream.of(samples).min().getAsLong() < 9200 * MS);
    assertTrue(LongStream.of(samples).max().getAsLong() > 10_800 * MS);
    env.time.advance(5 * SECOND); // long enough that the original timer reschedules instead of renewing
    env.hold(); // any command renews the session
    assertTrue(env.session.untilRenewal(0) >= 9 * SECOND);
    assertTrue(LongStream.generate(() -> env.session.untilRenewal(9)).limit(500)
        .allMatch(d -> d >= 0 && d <= 3 * SECOND), "at most ttl/10 after a failure");
    env.time.advance(8900 * MS);
    assertFalse(env.server.hasPending(Method.RENEW_SESSION));
    env.time.advance(2200 * MS);
    assertTrue(env.server.hasPending(Method.RENEW_SESSION));
    assertEquals(RenewSessionRequest.newBuilder().setSessionId(7).setAcked(1).setKnownDeadlineMs(31_000).build(),
        env.server.requests.getLast());
  }

  @Test
  void failedRenewalIsRetried() {
    SessionFixture env = new SessionFixture();
    for (int i = 0; i < 3; i++) {
      env.time.advance(11 * SECOND / (i == 0 ? 1 : 3));
      env.server.fail(Method.RENEW_SESSION, Failure.of(Reason.UNAVAILABLE, "gone"));
    }
    env.time.advance(3 * SECOND);
    assertTrue(env.server.hasPending(Method.RENEW_SESSION));
  }

  @Test
  void leaseExpiryDoesNotEndSession() {
    SessionFixture env = new SessionFixture();
    Hold h = env.hold(Grant.newBuilder().setId(1).setToken(1)
        .setDeadlines(Deadlines.newBuilder().setLeaseMs(1500)));
    env.time.advance(444 * MS); // 500 ms x 0.99 - 50 ms
    assertNull(h.lost);
    env.time.advance(2 * MS);
    assertEquals(LostReason.EXPIRED, h.lost.lostReason());
    assertEquals(List.of(LostReason.EXPIRED), env.losses);
    assertNull(env.session.ended);
  }

  @ParameterizedTest
  @CsvSource({"END_REASON_REVOKED,REVOKED", "END_REASON_RESTORED,FORKED",
      "END_REASON_SESSION_EXPIRED,EXPIRED", "END_REASON_CLOSED,CLOSED",
      "END_REASON_DEADLOCK_VICTIM,VICTIM"})
  void sessionEndEventLosesHoldsAndFailsWaits(EndReason ended, LostReason reason) {
    SessionFixture env = new SessionFixture();
    Hold h = env.hold();
    Op waiting = env.submit("b");
    env.server.respondToBatch(r -> results(queued(3)));
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_ENDED)
        .setEnded(ended).setDetail("why"));
    assertEquals(reason, h.lost.lostReason());
    assertEquals("why", h.lost.detail());
    assertReason(Reason.SESSION_EXPIRED, waiting.error);
    assertFalse(env.server.hasPending(Method.CLOSE_SESSION), "the server already ended the session");
  }

  @Test
  void unknownSessionAndNewEpochAreForks() {
    SessionFixture env = new SessionFixture();
    Hold h = env.hold();
    env.session.onCallFailure(Failure.of(Reason.SESSION_NOT_FOUND, "session 7 is not known"));
    assertEquals(LostReason.FORKED, h.lost.lostReason());
    SessionFixture other = new SessionFixture();
    other.session.checkEpoch(CLUSTER);
    assertNull(other.session.ended);
    other.session.checkEpoch(CLUSTER.toBuilder().setEpoch((int) 3_000_000_000L).build());
    assertNotNull(other.session.ended);
  }

  @Test
  void localReentrySendsOneRelease() {
    SessionFixture env = new SessionFixture();
    Hold h = env.hold();
    assertEquals(h, env.ownerState.reenter(h.claims));
    env.session.lock();
    assertNull(h.releaseHandle());
    Op release = h.releaseHandle();
    env.session.unlock();
    assertNotNull(release);
    assertNull(env.ownerState.reenter(h.claims));
    assertTrue(env.session.holds.isEmpty());
  }
}
