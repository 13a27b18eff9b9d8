package dev.holdfast.internal;

import static dev.holdfast.internal.Fakes.CLUSTER;
import static dev.holdfast.internal.Fakes.MS;
import static dev.holdfast.internal.Fakes.SECOND;
import static dev.holdfast.internal.Fakes.error;
import static dev.holdfast.internal.Fakes.granted;
import static dev.holdfast.internal.Fakes.queued;
import static dev.holdfast.internal.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidNameException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.SessionExpiredException;
import dev.holdfast.errors.WaitCancelledException;
import dev.holdfast.internal.Fakes.World;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.ConvertResponse;
import dev.holdfast.internal.gen.LockProto.ExecuteRequest;
import dev.holdfast.internal.gen.LockProto.Operation;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.SessionProto.CloseSessionRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.RenewSessionRequest;
import dev.holdfast.internal.gen.SessionProto.RenewSessionResponse;
import dev.holdfast.internal.gen.SessionProto.SessionEventKind;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.EndReason;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests deadlines, keepalive, batching and event stream recovery on a virtual clock. */
class SessionTest {
  /** HF-2.9, HF-11.2: the hold expires after 30 s * 0.99 - 50 ms, even if no timer fires. */
  @Test
  void usableUntil99PercentLessTheMargin() {
    World w = new World();
    Hold h = w.hold();
    final Hold.Watcher watcher = h.watch();
    w.time.leap(29_649 * MS);
    assertNull(h.check());
    w.time.leap(2 * MS);
    w.session.lock();
    assertEquals(LostReason.EXPIRED, h.check().lostReason());
    w.session.unlock();
    assertEquals(LostReason.EXPIRED, watcher.loss.join());
    assertNotNull(w.session.ended);
    // The client abandons the session so that waiters need not wait for it to expire.
    w.time.settle();
    assertTrue(w.service.requests.stream()
        .anyMatch(r -> r instanceof CloseSessionRequest c && c.getAbandon()));
  }

  @Test
  void marginIsTwoRoundTripsAndWhatIsAsked() {
    World slow = new World(100 * MS, 0);
    assertEquals(29_700 * MS - 200 * MS,
        slow.session.usable(slow.session.expires) - slow.time.now());
    World careful = new World(0, SECOND);
    assertEquals(29_700 * MS - 1050 * MS,
        careful.session.usable(careful.session.expires) - careful.time.now());
  }

  /** HF-2.9. */
  @Test
  void anchorIsTheInstantBeforeSending() {
    World w = new World();
    Session s = w.session;
    long start = w.time.now();
    s.anchor(start + 5 * SECOND, 0, Stamp.newBuilder().setIndex(9).setTimeMs(6000).build(),
        Deadlines.newBuilder().setSessionMs(36000).build());
    long until = s.usable(s.expires);
    assertEquals(5 * SECOND + 29_700 * MS - 50 * MS, until - start);
    // This response yields a weaker bound, so it is ignored.
    s.anchor(start + 5 * SECOND, 0, Stamp.newBuilder().setIndex(10).setTimeMs(9000).build(),
        Deadlines.newBuilder().setSessionMs(36000).build());
    assertEquals(until, s.usable(s.expires));
    s.anchor(start, 0, null, Deadlines.newBuilder().setSessionMs(99000).build());
    assertEquals(until, s.usable(s.expires), "errors anchor none");
  }

  /** HF-11.3. */
  @Test
  void atRiskAndCalmAgain() {
    World w = new World();
    Hold h = w.hold();
    List<String> told = new ArrayList<>();
    h.watch().atRisk.add(() -> told.add("at risk"));
    w.time.pass(14_900 * MS);
    assertFalse(w.session.risky);
    w.time.pass(200 * MS);
    assertTrue(w.session.risky);
    assertEquals(List.of("at risk"), told);
    w.service.answer(Method.RENEW_SESSION, RenewSessionResponse.newBuilder()
        .setStamp(Stamp.newBuilder().setIndex(9).setTimeMs(16000))
        .setDeadlines(Deadlines.newBuilder().setSessionMs(46000)).setCluster(CLUSTER).build());
    // The renewal was sent at about 10 s, so the session is safe until about 25 s.
    assertFalse(w.session.risky);
  }

  /** HF-11.1: with 10% jitter, counted from the last renewing command. */
  @Test
  void renewalIsDueAtAThird() {
    World w = new World();
    long[] drawn = LongStream.generate(() -> w.session.untilRenewal(0)).limit(500).toArray();
    assertTrue(LongStream.of(drawn).allMatch(d -> d >= 9 * SECOND && d <= 11 * SECOND));
    assertTrue(LongStream.of(drawn).min().getAsLong() < 9200 * MS);
    assertTrue(LongStream.of(drawn).max().getAsLong() > 10_800 * MS);
    w.time.pass(5 * SECOND); // long enough that the original timer reschedules instead of renewing
    w.hold(); // any command renews the session
    assertTrue(w.session.untilRenewal(0) >= 9 * SECOND);
    assertTrue(LongStream.generate(() -> w.session.untilRenewal(9)).limit(500)
        .allMatch(d -> d >= 0 && d <= 3 * SECOND), "at most ttl/10 after a failure");
    w.time.pass(8900 * MS);
    assertFalse(w.service.called(Method.RENEW_SESSION));
    w.time.pass(2200 * MS);
    assertTrue(w.service.called(Method.RENEW_SESSION));
    assertEquals(RenewSessionRequest.newBuilder().setSessionId(7).setAcked(1).build(),
        w.service.requests.get(w.service.requests.size() - 1));
  }

  @Test
  void renewalGoesOnAfterAFailure() {
    World w = new World();
    for (int i = 0; i < 3; i++) {
      w.time.pass(11 * SECOND / (i == 0 ? 1 : 3));
      w.service.fail(Method.RENEW_SESSION, Failure.of(Reason.UNAVAILABLE, "gone"));
    }
    w.time.pass(3 * SECOND);
    assertTrue(w.service.called(Method.RENEW_SESSION));
  }

  @Test
  void aLeaseIsLostAlone() {
    World w = new World();
    Hold h = w.hold(Grant.newBuilder().setId(1).setToken(1)
        .setDeadlines(Deadlines.newBuilder().setLeaseMs(1500)));
    w.time.pass(444 * MS); // 500 ms x 0.99 - 50 ms
    assertNull(h.lost);
    w.time.pass(2 * MS);
    assertEquals(LostReason.EXPIRED, h.lost.lostReason());
    assertEquals(List.of(LostReason.EXPIRED), w.losses);
    assertNull(w.session.ended);
  }

  @ParameterizedTest
  @CsvSource({"END_REASON_REVOKED,REVOKED", "END_REASON_RESTORED,FORKED",
      "END_REASON_SESSION_EXPIRED,EXPIRED", "END_REASON_CLOSED,CLOSED",
      "END_REASON_DEADLOCK_VICTIM,VICTIM"})
  void sessionThatTheServiceEnded(EndReason ended, LostReason reason) {
    World w = new World();
    Hold h = w.hold();
    Op waiting = w.submit("b");
    w.service.batch(r -> results(queued(3)));
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_ENDED)
        .setEnded(ended).setDetail("why"));
    assertEquals(reason, h.lost.lostReason());
    assertEquals("why", h.lost.detail());
    assertInstanceOf(SessionExpiredException.class, waiting.error);
    assertFalse(w.service.called(Method.CLOSE_SESSION), "the service knows");
  }

  @Test
  void unknownSessionAndNewEpochAreForks() {
    World w = new World();
    Hold h = w.hold();
    w.session.refused(Failure.of(Reason.SESSION_NOT_FOUND, "session 7 is not known"));
    assertEquals(LostReason.FORKED, h.lost.lostReason());
    World other = new World();
    other.session.sameHistory(CLUSTER);
    assertNull(other.session.ended);
    other.session.sameHistory(CLUSTER.toBuilder().setEpoch(2).build());
    assertNotNull(other.session.ended);
  }

  /** HF-11.7, HF-7.1. */
  @Test
  void retryHasTheSameId() {
    World w = new World();
    Op op = w.submit("a");
    w.service.fail(Method.EXECUTE, Failure.of(Reason.OUTCOME_UNKNOWN, "?"));
    w.time.pass(3 * SECOND);
    w.service.batch(r -> results(
        error(ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_NO_QUORUM))));
    w.time.pass(3 * SECOND);
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(3).setToken(3), 5)));
    assertNotNull(op.hold);
    List<Operation> sent =
        w.service.batches.stream().map(b -> b.getOperations(0)).distinct().toList();
    assertEquals(3, w.service.batches.size());
    assertEquals(1, sent.size());
    assertEquals(1, sent.get(0).getAcquire().getRequestId());
  }

  private static List<Integer> sizes(World w) {
    return w.service.batches.stream().map(ExecuteRequest::getOperationsCount).toList();
  }

  /** HF-11.6. */
  @Test
  void companyGathers() {
    World w = new World();
    w.submit("a");
    List<Op> later = IntStream.range(0, 5).mapToObj(i -> w.submit("c" + i)).toList();
    assertEquals(List.of(1), sizes(w));
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(1).setToken(1), 2)));
    assertEquals(List.of(1, 5), sizes(w));
    assertEquals(List.of(0L, 1L),
        w.service.batches.stream().map(ExecuteRequest::getAcked).toList());
    assertEquals(List.of(2L, 3L, 4L, 5L, 6L), later.stream().map(op -> op.id).toList());
  }

  /** HF-11.6. At most two batches are in flight. */
  @Test
  void secondBatch() {
    World w = new World();
    w.submit("a");
    IntStream.range(0, 31).forEach(i -> w.submit("b" + i));
    assertEquals(List.of(1), sizes(w));
    w.submit("b31");
    assertEquals(List.of(1, 32), sizes(w));
    IntStream.range(0, 50).forEach(i -> w.submit("c" + i));
    w.time.pass(SECOND);
    assertEquals(List.of(1, 32), sizes(w));

    World late = new World(10 * MS, 0);
    late.submit("a");
    late.submit("b");
    late.time.pass(19 * MS);
    assertEquals(List.of(1), sizes(late));
    late.time.pass(2 * MS);
    assertEquals(List.of(1, 1), sizes(late));
  }

  /** HF-7.2: IDs stay within 512 of the oldest request without a response. QUEUED counts as a response. */
  @Test
  void windowOfIds() {
    World w = new World();
    w.submit("first");
    IntStream.range(0, 600).forEach(i -> w.session.batcher.submit(Op.acquire(w.line,
        List.of(new Claim("n" + i, Mode.EXCLUSIVE)), AcquireOptions.defaults(),
        Duration.ofHours(1))));
    w.time.pass(SECOND);
    assertEquals(Batcher.WINDOW, sizes(w).stream().mapToInt(n -> n).sum());
    w.service.batch(r -> results(queued(3)));
    w.service.batch(r -> results(r.getOperationsList().stream().map(o -> queued(3)).toList()));
    assertEquals(601, sizes(w).stream().mapToInt(n -> n).sum());
  }

  /** HF-11.6: a rejected batch is resent one operation at a time. */
  @Test
  void malformedOperationAloneIsRefused() {
    World w = new World();
    w.submit("first");
    List<Op> ops = List.of(w.submit("a"), w.submit("b//c"));
    w.service.batch(r -> results(queued(3)));
    Failure refusal = Convert.failureIn(ErrorsProto.Error.newBuilder()
        .setReason(ErrorReason.ERROR_REASON_INVALID_NAME)
        .setField("operations[0].acquire.claims[0].name")
        .setMessage("operations[0].acquire.claims[0].name: empty segment").build());
    w.service.fail(Method.EXECUTE, refusal);
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(1).setToken(1), 4)));
    w.service.fail(Method.EXECUTE, refusal);
    assertEquals(List.of(1, 2, 1, 1), sizes(w));
    assertNotNull(ops.get(0).hold);
    assertInstanceOf(InvalidNameException.class, ops.get(1).error);
    assertEquals("claims[0].name", ops.get(1).error.field());
    assertEquals("claims[0].name: empty segment", ops.get(1).error.getMessage());
  }

  private static void abandon(World w, Op op) {
    w.session.lock();
    w.session.batcher.abandon(op, Reason.CANCELLED.exception(op.label));
    w.session.unlock();
    w.time.settle();
  }

  @Test
  void abandonedBeforeItWasSent() {
    World w = new World();
    w.submit("first");
    Op op = w.submit("a");
    abandon(w, op);
    w.service.batch(r -> results(queued(3)));
    assertEquals(List.of(1), sizes(w));
    assertInstanceOf(WaitCancelledException.class, op.error);
  }

  /** HF-7.5. */
  @Test
  void grantThatCameFirstIsGivenBack() {
    World w = new World();
    Op op = w.submit("a");
    w.time.pass(10 * MS); // makes the batch overdue
    abandon(w, op);
    assertEquals(1, w.service.batches.get(1).getOperations(0).getCancel().getRequestId());
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(4).setToken(4), 2)));
    w.time.pass(10 * MS);
    Operation last = w.service.batches.get(2).getOperations(0);
    assertEquals(4, last.getRelease().getGrantId());
    assertTrue(w.session.holds.isEmpty());
  }

  @Test
  void cancelledWaitTellsWhoWasInTheWay() {
    World w = new World();
    Op op = w.submit("a");
    w.service.batch(r -> results(queued(3)));
    HoldfastException told = Acquire.explained(op, Reason.CANCELLED.exception("the thread was interrupted"));
    assertEquals("the thread was interrupted", told.getMessage());
    assertEquals(1, told.blockersTotal());
    assertEquals(8, told.blockers().get(0).sessionId());
  }

  @Test
  void eventIsFasterThanItsAnswer() {
    World w = new World();
    Op op = w.submit("a");
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_OUTCOME)
        .setRequestId(1).setOutcome(Outcome.OUTCOME_GRANTED)
        .setGrant(Grant.newBuilder().setId(6).setToken(6))
        .setStamp(Stamp.newBuilder().setIndex(3)));
    assertNotNull(op.hold);
    w.service.batch(r -> results(queued(2)));
    assertEquals(1, op.hold.uses);
    assertEquals(1, op.hold.depth);
  }

  @Test
  void lossIsToldBeforeItsGrant() {
    World w = new World();
    Op op = w.submit("a");
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_LOST)
        .setGrant(Grant.newBuilder().setId(8)).setEnded(EndReason.END_REASON_REVOKED));
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(8).setToken(8), 2)));
    assertEquals(LostReason.REVOKED, op.hold.lost.lostReason());
  }

  /** HF-5.2: the conversion's outcome arrives before the loss event. */
  @Test
  void conversionOfAGrantThatEnds() {
    World w = new World();
    Hold h = w.hold();
    Op op = Op.convert(h, "a", Mode.SHARED, AcquireOptions.defaults(), Duration.ofHours(1), List.of());
    w.session.batcher.submit(op);
    w.time.settle();
    w.service.batch(r -> results(OperationResult.newBuilder().setConvert(ConvertResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_QUEUED).setStamp(Stamp.newBuilder().setIndex(3))).build()));
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_OUTCOME)
        .setRequestId(op.id).setOutcome(Outcome.OUTCOME_CANCELLED)
        .setEnded(EndReason.END_REASON_REVOKED));
    assertInstanceOf(WaitCancelledException.class, op.error);
    assertEquals(LostReason.REVOKED, h.lost.lostReason());
  }

  /** HF-11.6: waits are resent with their IDs. Grants are verified by renewal, or by a read if they have a lease. */
  @Test
  void streamThatBeginsAnewIsRepaired() {
    World w = new World();
    Hold h = w.hold();
    Op timed = w.submit("t");
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(2).setToken(2)
        .setDeadlines(Deadlines.newBuilder().setLeaseMs(20000)), 10)));
    Op op = w.submit("b");
    w.service.batch(r -> results(queued(20)));
    int before = w.service.batches.size();
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setStamp(Stamp.newBuilder().setIndex(30))
        .setDeadlines(Deadlines.newBuilder().setSessionMs(31000)));
    ExecuteRequest repair = w.service.batches.get(before);
    assertEquals(List.of(op.id, op.id + 1), repair.getOperationsList().stream()
        .map(o -> o.hasAcquire() ? o.getAcquire().getRequestId() : o.getRenew().getRequestId())
        .toList());
    assertEquals(30, timed.hold.untold);
    assertTrue(w.service.called(Method.GET_LOCK));
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(9).setToken(9), 25),
        // The server reports no reason. The grant cannot have expired, so it was revoked.
        error(ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_NOT_HOLDER))));
    assertNotNull(op.hold);
    assertEquals(LostReason.REVOKED, h.lost.lostReason());
  }

  @Test
  void streamIsResumed() {
    World w = new World();
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setCursor("c1"));
    w.service.events.end(Failure.of(Reason.UNAVAILABLE, "broken"));
    w.time.pass(3 * SECOND);
    assertEquals(2, w.service.streams);
    assertTrue(w.service.requests.toString().contains("c1"));
    w.service.events.end(Failure.of(Reason.COMPACTED, "gone"));
    w.service.requests.clear();
    w.time.pass(3 * SECOND);
    assertEquals(3, w.service.streams);
    assertFalse(w.service.requests.toString().contains("c1"));
  }

  /** A proxy may block streams but pass unary calls. */
  @Test
  void waitIsRepeatedWhileNoStreamBegins() {
    World w = new World();
    Op op = w.submit("a");
    w.service.batch(r -> results(queued(3)));
    w.service.events.end(Failure.of(Reason.UNAVAILABLE, "nothing was heard for too long"));
    w.time.pass(Backoff.FIRST);
    assertEquals(2, w.service.streams);
    assertEquals(w.service.batches.get(0).getOperationsList(), w.service.batches.get(1).getOperationsList());
    w.service.batch(r -> results(queued(3)));
    w.service.events.end(null);
    w.time.pass(2 * Backoff.FIRST);
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(4).setToken(4), 5)));
    assertEquals(4, op.hold.id);
  }

  @Test
  void rateLimitWaitsAsLongAsItIsTold() {
    World w = new World();
    w.submit("a");
    w.service.batch(r -> results(error(ErrorsProto.Error.newBuilder()
        .setReason(ErrorReason.ERROR_REASON_RATE_LIMITED)
        .setRetryAfter(com.google.protobuf.Duration.newBuilder().setSeconds(3)))));
    w.time.pass(2999 * MS);
    assertEquals(1, w.service.batches.size());
    w.time.pass(2 * MS);
    assertEquals(2, w.service.batches.size());
  }

  @Test
  void reentryIsCountedHere() {
    World w = new World();
    Hold h = w.hold();
    assertEquals(h, w.line.reenter(h.claims));
    w.session.lock();
    assertNull(h.dropUse());
    Op release = h.dropUse();
    w.session.unlock();
    assertNotNull(release);
    assertNull(w.line.reenter(h.claims));
    assertTrue(w.session.holds.isEmpty());
  }

  @Test
  void answersThatAreTooFewAreAFault() {
    World w = new World();
    Op op = w.submit("a");
    w.service.batch(r -> results(List.<OperationResult>of()));
    assertEquals(Reason.INTERNAL, op.error.reason());
  }
}
