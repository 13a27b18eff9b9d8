package dev.holdfast.internal.session;

import static dev.holdfast.internal.session.Fakes.MS;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static dev.holdfast.internal.session.Fakes.error;
import static dev.holdfast.internal.session.Fakes.granted;
import static dev.holdfast.internal.session.Fakes.queued;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.ProtoConv;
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
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests responses that arrive out of order, after a loss, or after the server has evicted the request. */
class OutcomesTest {
  private final SessionFixture env = new SessionFixture();

  private static Grant.Builder grant(Mode mode, long leaseMs) {
    return Grant.newBuilder().setId(1).setToken(1).addClaims(ProtoConv.toProto(new Claim("a", mode)))
        .setDeadlines(Deadlines.newBuilder().setLeaseMs(leaseMs));
  }

  private static OperationResult renewed(Grant.Builder grant, long index) {
    return OperationResult.newBuilder().setRenew(RenewResponse.newBuilder().setGrant(grant)
        .setStamp(Stamp.newBuilder().setIndex(index).setTimeMs(1000))).build();
  }

  private void submit(Op op) {
    env.session.batcher.submit(op);
    env.time.advance(10 * MS); // makes the first batch overdue, so that a second is sent
  }

  private void abandon(Op op) {
    env.session.lock();
    env.session.batcher.abandon(op, Reason.CANCELLED.exception("cancelled"));
    env.session.unlock();
    env.time.runDue();
  }

  private List<Operation> lastBatch() {
    return env.server.batches.getLast().getOperationsList();
  }

  @Test
  void olderResponseDoesNotOverwriteClaims() {
    Hold h = env.hold(grant(Mode.EXCLUSIVE, 0));
    submit(Op.renew(h));
    submit(Op.convert(h, "a", Mode.SHARED, ConvertOptions.defaults(), Duration.ZERO, List.of()));
    assertEquals(2, env.server.pending.size());
    env.server.pending.add(env.server.pending.poll());
    env.server.respondToBatch(r -> results(OperationResult.newBuilder().setConvert(ConvertResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Mode.SHARED, 0))
        .setStamp(Stamp.newBuilder().setIndex(5).setOffset(1))).build()));
    env.server.respondToBatch(r -> results(renewed(grant(Mode.EXCLUSIVE, 0), 5)));
    assertEquals(Mode.SHARED, h.claims.get(0).mode());
  }

  /** No handle uses the extended lease, so it must not block other owners. */
  @Test
  void grantRenewedAfterLossIsReleased() {
    Hold h = env.hold(grant(Mode.EXCLUSIVE, 1500));
    env.time.advance(400 * MS);
    submit(Op.renew(h));
    env.time.advance(100 * MS);
    assertNotNull(h.lost);
    env.server.respondToBatch(r -> results(renewed(grant(Mode.EXCLUSIVE, 2000), 5)));
    assertEquals(List.of(1L), lastBatch().stream().map(o -> o.getRelease().getGrantId()).toList());
    assertTrue(env.session.timedHolds.isEmpty(), "a lost hold has no deadline to check");
  }

  /** The server counts a re-entry, so the client must release the expired level. */
  @Test
  void grantReacquiredAfterLossHasDepthOne() {
    env.hold(grant(Mode.EXCLUSIVE, 1500));
    env.time.advance(460 * MS);
    Op again = env.submit("a");
    env.server.respondToBatch(r -> results(granted(grant(Mode.EXCLUSIVE, 5000), 5)));
    assertEquals(1, again.hold.depth);
    assertEquals(List.of(1L), lastBatch().stream().map(o -> o.getRelease().getGrantId()).toList());
  }

  @Test
  void abandonedReacquireAfterLossReleasesBothLevels() {
    env.hold(grant(Mode.EXCLUSIVE, 1500));
    env.time.advance(460 * MS);
    Op again = env.submit("a");
    abandon(again);
    env.server.respondToBatch(r -> results(granted(grant(Mode.EXCLUSIVE, 5000), 5)));
    assertEquals(List.of(1L, 1L), lastBatch().stream().filter(Operation::hasRelease)
        .map(o -> o.getRelease().getGrantId()).toList());
  }

  private static final Failure REJECTED = Failure.of(Reason.PERMISSION_DENIED, "rejected by proxy");

  @Test
  void releaseIsRetriedThroughProxyRejections() {
    env.hold();
    Op release = Op.release(env.ownerState, 1, "a");
    submit(release);
    for (int i = 0; i < 10; i++) {
      env.server.fail(Method.EXECUTE, REJECTED);
      assertFalse(release.done.isDone());
      env.time.advance(Backoff.ceiling(i + 1));
    }
    env.server.respondToBatch(r -> results(
        OperationResult.newBuilder().setRelease(ReleaseResponse.getDefaultInstance()).build()));
    assertTrue(release.done.isDone());
    assertNull(release.error);
  }

  /**
   * Asserts that the caller fails immediately, that the cancel is retried, and that the resulting grant is
   * released.
   */
  private void assertCancelled(Op rejected) {
    assertTrue(rejected.done.isDone());
    assertEquals(Reason.PERMISSION_DENIED, rejected.error.reason());
    env.server.fail(Method.EXECUTE, REJECTED);
    env.time.advance(SECOND);
    assertEquals(rejected.id, lastBatch().get(0).getCancel().getRequestId());
    env.server.respondToBatch(r -> results(OperationResult.newBuilder().setCancel(CancelResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Mode.EXCLUSIVE, 0))).build()));
    assertEquals(1, lastBatch().get(0).getRelease().getGrantId());
    assertEquals(Reason.PERMISSION_DENIED, rejected.error.reason());
  }

  @Test
  void acquireRejectedAfterLostResponseIsCancelled() {
    Op op = env.submit("a");
    env.server.fail(Method.EXECUTE, Failure.of(Reason.OUTCOME_UNKNOWN, "?"));
    env.time.advance(SECOND);
    env.server.fail(Method.EXECUTE, REJECTED);
    assertCancelled(op);
  }

  @Test
  void queuedAcquireRejectedOnResendIsCancelled() {
    Op op = env.submit("a");
    env.server.respondToBatch(r -> results(queued(3)));
    startStream(9);
    env.server.fail(Method.EXECUTE, REJECTED);
    assertCancelled(op);
  }

  /** Delivers the first message of a stream that was opened without a cursor. */
  private void startStream(long index) {
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setStamp(Stamp.newBuilder().setIndex(index)).setCursor("c"));
  }

  private void deliverGrant(Op op, long index) {
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_OUTCOME)
        .setRequestId(op.id).setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Mode.EXCLUSIVE, 0))
        .setStamp(Stamp.newBuilder().setIndex(index)));
  }

  private static ExecuteResponse stale(ExecuteRequest request) {
    return results(error(ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_STALE_REQUEST)));
  }

  /** Returns the grant IDs of all releases sent so far. */
  private List<Long> released() {
    return env.server.batches.stream().flatMap(b -> b.getOperationsList().stream())
        .filter(Operation::hasRelease).map(o -> o.getRelease().getGrantId()).toList();
  }

  /**
   * Only a late event reveals the grant. Exactly one level is released, even if the owner has acquired the lock
   * again.
   */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void grantOfStaleRequestIsReleased(boolean acquiredAgain) {
    startStream(1);
    Op op = env.submit("a");
    env.server.respondToBatch(r -> results(queued(10)));
    abandon(op);
    env.server.respondToBatch(OutcomesTest::stale);
    assertEquals(op.id, env.session.batcher.acked(), "a stale request is acknowledged");
    if (acquiredAgain) {
      env.hold(grant(Mode.EXCLUSIVE, 0));
    }
    deliverGrant(op, 11);
    deliverGrant(op, 11);
    assertEquals(List.of(1L), released());
    assertEquals(acquiredAgain ? 1 : 0, env.session.holds.size());
  }

  @Test
  void staleWaitCompletesFromEventStream() {
    startStream(5);
    Op op = env.submit("a");
    env.server.respondToBatch(r -> results(queued(10)));
    for (int i = 0; i < 2; i++) { // the second stream delivers no message, so the wait is resent
      env.server.events.onEnd(null);
      env.time.advance(SECOND);
    }
    env.server.respondToBatch(OutcomesTest::stale);
    assertFalse(op.done.isDone());
    deliverGrant(op, 11);
    assertEquals(1, op.hold.id);
    assertEquals(List.of(), released());
  }

  /** A grant that is delivered after the failure must be released. */
  @Test
  void staleWaitFailsAfterStreamGap() {
    startStream(5);
    Op op = env.submit("a");
    env.server.respondToBatch(r -> results(queued(10)));
    env.server.events.onEnd(Failure.of(Reason.COMPACTED, "gone"));
    env.time.advance(SECOND);
    startStream(20);
    env.server.respondToBatch(OutcomesTest::stale);
    assertEquals(Reason.STALE_REQUEST, op.error.reason());
    deliverGrant(op, 21);
    assertNull(op.hold);
    assertEquals(List.of(1L), released());
  }

  private void lose(long grant) {
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_LOST)
        .setGrant(Grant.newBuilder().setId(grant)).setEnded(EndReason.END_REASON_REVOKED));
  }

  @Test
  void lateResponseDoesNotReviveLostGrant() {
    Hold h = env.hold(grant(Mode.EXCLUSIVE, 0));
    Op first = env.submit("a");
    env.time.advance(10 * MS);
    Op second = env.submit("a");
    env.time.advance(10 * MS);
    lose(1);
    assertEquals(LostReason.REVOKED, h.lost.lostReason());
    for (Op again : List.of(first, second)) {
      env.server.respondToBatch(r -> results(granted(grant(Mode.EXCLUSIVE, 0), 3)));
      assertNotNull(again.hold.lost);
    }
    assertTrue(env.session.holds.isEmpty());
    assertFalse(env.server.hasPending(Method.EXECUTE), "a revoked grant needs no release");
  }

  /** Otherwise a client that always has a batch in flight when events arrive would leak one entry per loss. */
  @Test
  void earlyEventsAreClearedWhenIdle() {
    env.submit("a");
    lose(2);
    env.server.respondToBatch(r -> results(granted(grant(Mode.EXCLUSIVE, 0), 3)));
    Op probe = env.submit("b");
    // A real server never reuses a grant ID.
    env.server.respondToBatch(r -> results(granted(grant(Mode.EXCLUSIVE, 0).setId(2), 4)));
    assertNull(probe.hold.lost);
  }

  @Test
  void grantFromBeforeStreamRestartIsVerified() {
    env.submit("a");
    env.submit("b");
    startStream(9);
    env.server.respondToBatch(r -> results(granted(grant(Mode.EXCLUSIVE, 0), 8)));
    assertEquals(List.of(false, true), lastBatch().stream().map(Operation::hasRenew).toList());
    assertEquals(1, lastBatch().get(1).getRenew().getGrantId());
    env.server.respondToBatch(r -> results(
        granted(grant(Mode.EXCLUSIVE, 20_000).setId(2), 8), renewed(grant(Mode.EXCLUSIVE, 0), 10)));
    assertTrue(env.server.hasPending(Method.GET_LOCK), "leases are verified by a read");
  }

  /** A check that has fired cannot be cancelled, and must not leave a duplicate timer. */
  @Test
  void deadlinesAreWatchedByOneTimer() {
    int timers = env.time.timerCount();
    Runnable watch = env.time.next();
    env.hold(grant(Mode.EXCLUSIVE, 20_000));
    env.session.lock();
    env.session.checkNoLaterThan(env.time.now());
    env.session.unlock();
    watch.run();
    env.time.runDue();
    assertEquals(timers, env.time.timerCount());
    env.time.advance(3 * SECOND);
    assertEquals(timers, env.time.timerCount());
  }
}
