package dev.holdfast.internal;

import static dev.holdfast.internal.Fakes.MS;
import static dev.holdfast.internal.Fakes.SECOND;
import static dev.holdfast.internal.Fakes.error;
import static dev.holdfast.internal.Fakes.granted;
import static dev.holdfast.internal.Fakes.queued;
import static dev.holdfast.internal.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.Fakes.World;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.CancelResponse;
import dev.holdfast.internal.gen.LockProto.ConvertResponse;
import dev.holdfast.internal.gen.LockProto.ExecuteRequest;
import dev.holdfast.internal.gen.LockProto.ExecuteResponse;
import dev.holdfast.internal.gen.LockProto.Operation;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.LockProto.RenewResponse;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.SessionEventKind;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.EndReason;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests responses that arrive out of order, after a loss, or after the server has evicted the request. */
class LateAnswersTest {
  private final World w = new World();

  private static Grant.Builder grant(Mode mode, long leaseMs) {
    return Grant.newBuilder().setId(1).setToken(1).addClaims(Convert.claimOut(new Claim("a", mode)))
        .setDeadlines(Deadlines.newBuilder().setLeaseMs(leaseMs));
  }

  private static OperationResult renewed(Grant.Builder grant, long index) {
    return OperationResult.newBuilder().setRenew(RenewResponse.newBuilder().setGrant(grant)
        .setStamp(Stamp.newBuilder().setIndex(index).setTimeMs(1000))).build();
  }

  private void submit(Op op) {
    w.session.batcher.submit(op);
    w.time.pass(10 * MS); // makes the first batch overdue, so that a second is sent
  }

  private void abandon(Op op) {
    w.session.lock();
    w.session.batcher.abandon(op, Reason.CANCELLED.exception("gone"));
    w.session.unlock();
    w.time.settle();
  }

  private List<Operation> last() {
    return w.service.batches.get(w.service.batches.size() - 1).getOperationsList();
  }

  @Test
  void anOlderAnswerDoesNotRaiseAgain() {
    Hold h = w.hold(grant(Mode.EXCLUSIVE, 0));
    submit(Op.renew(h));
    submit(Op.convert(h, "a", Mode.SHARED, AcquireOptions.defaults(), Duration.ZERO, List.of()));
    assertEquals(2, w.service.pending.size());
    w.service.pending.add(w.service.pending.poll());
    w.service.batch(r -> results(OperationResult.newBuilder().setConvert(ConvertResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Mode.SHARED, 0))
        .setStamp(Stamp.newBuilder().setIndex(5).setOffset(1))).build()));
    w.service.batch(r -> results(renewed(grant(Mode.EXCLUSIVE, 0), 5)));
    assertEquals(Mode.SHARED, h.claims.get(0).mode());
  }

  /** No handle uses the extended lease, so it must not block other owners. */
  @Test
  void aGrantThatWasRenewedAfterItsLossIsReleased() {
    Hold h = w.hold(grant(Mode.EXCLUSIVE, 1500));
    w.time.pass(400 * MS);
    submit(Op.renew(h));
    w.time.pass(100 * MS);
    assertNotNull(h.lost);
    w.service.batch(r -> results(renewed(grant(Mode.EXCLUSIVE, 2000), 5)));
    assertEquals(List.of(1L), last().stream().map(o -> o.getRelease().getGrantId()).toList());
    assertTrue(w.session.timed.isEmpty(), "there is nothing to look at any more");
  }

  /** The server counts a re-entry, so the client must release the expired level. */
  @Test
  void aGrantThatIsAcquiredAgainAfterItsLossIsHeldOnce() {
    w.hold(grant(Mode.EXCLUSIVE, 1500));
    w.time.pass(460 * MS);
    Op again = w.submit("a");
    w.service.batch(r -> results(granted(grant(Mode.EXCLUSIVE, 5000), 5)));
    assertEquals(1, again.hold.depth);
    assertEquals(List.of(1L), last().stream().map(o -> o.getRelease().getGrantId()).toList());
  }

  @Test
  void aGrantThatIsAcquiredAgainInVainAfterItsLossIsReleased() {
    w.hold(grant(Mode.EXCLUSIVE, 1500));
    w.time.pass(460 * MS);
    Op again = w.submit("a");
    abandon(again);
    w.service.batch(r -> results(granted(grant(Mode.EXCLUSIVE, 5000), 5)));
    assertEquals(List.of(1L, 1L), last().stream().filter(Operation::hasRelease)
        .map(o -> o.getRelease().getGrantId()).toList());
  }

  private static final Failure REFUSED = Failure.of(Reason.PERMISSION_DENIED, "not this way");

  @Test
  void aReleaseOutlivesAProxyThatRefuses() {
    w.hold();
    Op release = Op.release(w.line, 1, "a");
    submit(release);
    for (int i = 0; i < 10; i++) {
      w.service.fail(Method.EXECUTE, REFUSED);
      assertFalse(release.done.isDone());
      w.time.pass(Backoff.ceiling(i + 1));
    }
    w.service.batch(r -> results(
        OperationResult.newBuilder().setRelease(ReleaseResponse.getDefaultInstance()).build()));
    assertTrue(release.done.isDone());
    assertNull(release.error);
  }

  /**
   * Asserts that the caller fails immediately, that the cancel is retried, and that the resulting grant is
   * released.
   */
  private void assertCancelled(Op refused) {
    assertTrue(refused.done.isDone());
    assertEquals(Reason.PERMISSION_DENIED, refused.error.reason());
    w.service.fail(Method.EXECUTE, REFUSED);
    w.time.pass(SECOND);
    assertEquals(refused.id, last().get(0).getCancel().getRequestId());
    w.service.batch(r -> results(OperationResult.newBuilder().setCancel(CancelResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Mode.EXCLUSIVE, 0))).build()));
    assertEquals(1, last().get(0).getRelease().getGrantId());
    assertEquals(Reason.PERMISSION_DENIED, refused.error.reason());
  }

  @Test
  void anAcquireThatIsRefusedAfterALostAnswerIsCancelled() {
    Op op = w.submit("a");
    w.service.fail(Method.EXECUTE, Failure.of(Reason.OUTCOME_UNKNOWN, "?"));
    w.time.pass(SECOND);
    w.service.fail(Method.EXECUTE, REFUSED);
    assertCancelled(op);
  }

  @Test
  void anAcquireThatIsRefusedWhileItWaitsIsCancelled() {
    Op op = w.submit("a");
    w.service.batch(r -> results(queued(3)));
    beginEvents(9);
    w.service.fail(Method.EXECUTE, REFUSED);
    assertCancelled(op);
  }

  /** Delivers the first message of a stream that was opened without a cursor. */
  private void beginEvents(long index) {
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setStamp(Stamp.newBuilder().setIndex(index)).setCursor("c"));
  }

  private void tellGranted(Op op, long index) {
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_OUTCOME)
        .setRequestId(op.id).setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Mode.EXCLUSIVE, 0))
        .setStamp(Stamp.newBuilder().setIndex(index)));
  }

  private static ExecuteResponse stale(ExecuteRequest request) {
    return results(error(ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_STALE_REQUEST)));
  }

  /** Returns the grant IDs of all releases sent so far. */
  private List<Long> released() {
    return w.service.batches.stream().flatMap(b -> b.getOperationsList().stream())
        .filter(Operation::hasRelease).map(o -> o.getRelease().getGrantId()).toList();
  }

  /**
   * Only a late event reveals the grant. Exactly one level is released, even if the owner has acquired the lock
   * again.
   */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aGrantOfARequestThatTheServiceHasForgottenIsReleased(boolean acquiredAgain) {
    beginEvents(1);
    Op op = w.submit("a");
    w.service.batch(r -> results(queued(10)));
    abandon(op);
    w.service.batch(LateAnswersTest::stale);
    assertEquals(op.id, w.session.batcher.acked(), "it holds up nothing");
    if (acquiredAgain) {
      w.hold(grant(Mode.EXCLUSIVE, 0));
    }
    tellGranted(op, 11);
    tellGranted(op, 11);
    assertEquals(List.of(1L), released());
    assertEquals(acquiredAgain ? 1 : 0, w.session.holds.size());
  }

  @Test
  void aWaitThatTheServiceHasForgottenGoesOn() {
    beginEvents(5);
    Op op = w.submit("a");
    w.service.batch(r -> results(queued(10)));
    for (int i = 0; i < 2; i++) { // the second stream delivers no message, so the wait is resent
      w.service.events.end(null);
      w.time.pass(SECOND);
    }
    w.service.batch(LateAnswersTest::stale);
    assertFalse(op.done.isDone());
    tellGranted(op, 11);
    assertEquals(1, op.hold.id);
    assertEquals(List.of(), released());
  }

  /** A grant that is delivered after the failure must be released. */
  @Test
  void aWaitThatTheServiceHasForgottenFailsIfItsOutcomeMayBeMissed() {
    beginEvents(5);
    Op op = w.submit("a");
    w.service.batch(r -> results(queued(10)));
    w.service.events.end(Failure.of(Reason.COMPACTED, "gone"));
    w.time.pass(SECOND);
    beginEvents(20);
    w.service.batch(LateAnswersTest::stale);
    assertEquals(Reason.STALE_REQUEST, op.error.reason());
    tellGranted(op, 21);
    assertNull(op.hold);
    assertEquals(List.of(1L), released());
  }

  private void lose(long grant) {
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_LOST)
        .setGrant(Grant.newBuilder().setId(grant)).setEnded(EndReason.END_REASON_REVOKED));
  }

  @Test
  void aGrantThatWasLostIsNotRevivedByAnAnswer() {
    Hold h = w.hold(grant(Mode.EXCLUSIVE, 0));
    Op first = w.submit("a");
    w.time.pass(10 * MS);
    Op second = w.submit("a");
    w.time.pass(10 * MS);
    lose(1);
    assertEquals(LostReason.REVOKED, h.lost.lostReason());
    for (Op again : List.of(first, second)) {
      w.service.batch(r -> results(granted(grant(Mode.EXCLUSIVE, 0), 3)));
      assertNotNull(again.hold.lost);
    }
    assertTrue(w.session.holds.isEmpty());
    assertFalse(w.service.called(Method.EXECUTE), "there is nothing to give back");
  }

  /** Otherwise a client that always has a batch in flight when events arrive would leak one entry per loss. */
  @Test
  void lossesAreForgottenWhenNoAnswerIsUnderWay() {
    w.submit("a");
    lose(2);
    w.service.batch(r -> results(granted(grant(Mode.EXCLUSIVE, 0), 3)));
    Op probe = w.submit("b");
    w.service.batch(r -> results(granted(grant(Mode.EXCLUSIVE, 0).setId(2), 4))); // a real server never reuses a grant ID
    assertNull(probe.hold.lost);
  }

  @Test
  void aGrantThatIsAnsweredAfterTheEventsBeganAnewIsLookedAt() {
    w.submit("a");
    w.submit("b");
    beginEvents(9);
    w.service.batch(r -> results(granted(grant(Mode.EXCLUSIVE, 0), 8)));
    assertEquals(List.of(false, true), last().stream().map(Operation::hasRenew).toList());
    assertEquals(1, last().get(1).getRenew().getGrantId());
    w.service.batch(r -> results(
        granted(grant(Mode.EXCLUSIVE, 20_000).setId(2), 8), renewed(grant(Mode.EXCLUSIVE, 0), 10)));
    assertTrue(w.service.called(Method.GET_LOCK), "a lease is for its holder alone to renew");
  }

  /** A check that has fired cannot be cancelled, and must not leave a duplicate timer. */
  @Test
  void deadlinesAreWatchedByOneTimer() {
    int timers = w.time.waiting();
    Runnable watch = w.time.next();
    w.hold(grant(Mode.EXCLUSIVE, 20_000));
    w.session.lock();
    w.session.lookBefore(w.time.now());
    w.session.unlock();
    watch.run();
    w.time.settle();
    assertEquals(timers, w.time.waiting());
    w.time.pass(3 * SECOND);
    assertEquals(timers, w.time.waiting());
  }
}
