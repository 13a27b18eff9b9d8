package dev.holdfast.internal.session;

import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static dev.holdfast.internal.session.Fakes.error;
import static dev.holdfast.internal.session.Fakes.granted;
import static dev.holdfast.internal.session.Fakes.queued;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.ConvertOptions;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.ConvertResponse;
import dev.holdfast.internal.gen.LockProto.ExecuteRequest;
import dev.holdfast.internal.gen.LockProto.OperationResult;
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

/** Tests event ordering and stream recovery on a virtual clock. */
class EventsTest {
  @Test
  void eventMayPrecedeResponse() {
    SessionFixture env = new SessionFixture();
    Op op = env.submit("a");
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_OUTCOME)
        .setRequestId(1).setOutcome(Outcome.OUTCOME_GRANTED)
        .setGrant(Grant.newBuilder().setId(6).setToken(6))
        .setStamp(Stamp.newBuilder().setIndex(3)));
    assertNotNull(op.hold);
    env.server.respondToBatch(r -> results(queued(2)));
    assertEquals(1, op.hold.handleCount);
    assertEquals(1, op.hold.depth);
  }

  @Test
  void lossEventMayPrecedeGrant() {
    SessionFixture env = new SessionFixture();
    Op op = env.submit("a");
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_LOST)
        .setGrant(Grant.newBuilder().setId(8)).setEnded(EndReason.END_REASON_REVOKED));
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(8).setToken(8), 2)));
    assertEquals(LostReason.REVOKED, op.hold.lost.lostReason());
  }

  /** HF-5.2: the conversion's outcome arrives before the loss event. */
  @Test
  void conversionOfEndedGrantLosesHold() {
    SessionFixture env = new SessionFixture();
    Hold h = env.hold();
    Op op = Op.convert(h, "a", Mode.SHARED, ConvertOptions.defaults(), Duration.ofHours(1), List.of());
    env.session.batcher.submit(op);
    env.time.runDue();
    env.server.respondToBatch(r -> results(OperationResult.newBuilder().setConvert(ConvertResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_QUEUED).setStamp(Stamp.newBuilder().setIndex(3))).build()));
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_OUTCOME)
        .setRequestId(op.id).setOutcome(Outcome.OUTCOME_CANCELLED)
        .setEnded(EndReason.END_REASON_REVOKED));
    assertReason(Reason.CANCELLED, op.error);
    assertEquals(LostReason.REVOKED, h.lost.lostReason());
  }

  /** HF-11.6: waits are resent with their IDs. Grants are verified by renewal, or by a read if they have a lease. */
  @Test
  void streamRestartRecoversMissedEvents() {
    SessionFixture env = new SessionFixture();
    Hold h = env.hold();
    Op timed = env.submit("t");
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(2).setToken(2)
        .setDeadlines(Deadlines.newBuilder().setLeaseMs(20000)), 10)));
    Op op = env.submit("b");
    env.server.respondToBatch(r -> results(queued(20)));
    int before = env.server.batches.size();
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setStamp(Stamp.newBuilder().setIndex(30))
        .setDeadlines(Deadlines.newBuilder().setSessionMs(31000)));
    ExecuteRequest repair = env.server.batches.get(before);
    assertEquals(List.of(op.id, op.id + 1), repair.getOperationsList().stream()
        .map(o -> o.hasAcquire() ? o.getAcquire().getRequestId() : o.getRenew().getRequestId())
        .toList());
    assertEquals(30, timed.hold.unverifiedThrough);
    assertTrue(env.server.hasPending(Method.GET_LOCK));
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(9).setToken(9), 25),
        // The server reports no reason. The grant cannot have expired, so it was revoked.
        error(ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_NOT_HOLDER))));
    assertNotNull(op.hold);
    assertEquals(LostReason.REVOKED, h.lost.lostReason());
  }

  @Test
  void streamResumesFromCursorUnlessCompacted() {
    SessionFixture env = new SessionFixture();
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setCursor("c1"));
    env.server.events.onEnd(Failure.of(Reason.UNAVAILABLE, "broken"));
    env.time.advance(3 * SECOND);
    assertEquals(2, env.server.streams);
    assertTrue(env.server.requests.toString().contains("c1"));
    env.server.events.onEnd(Failure.of(Reason.COMPACTED, "gone"));
    env.server.requests.clear();
    env.time.advance(3 * SECOND);
    assertEquals(3, env.server.streams);
    assertFalse(env.server.requests.toString().contains("c1"));
  }

  /** A proxy may block streams but pass unary calls. */
  @Test
  void waitIsPolledWhileStreamsFail() {
    SessionFixture env = new SessionFixture();
    Op op = env.submit("a");
    env.server.respondToBatch(r -> results(queued(3)));
    env.server.events.onEnd(Failure.of(Reason.UNAVAILABLE, "stream idle timeout"));
    env.time.advance(Backoff.INITIAL);
    assertEquals(2, env.server.streams);
    assertEquals(env.server.batches.get(0).getOperationsList(), env.server.batches.get(1).getOperationsList());
    env.server.respondToBatch(r -> results(queued(3)));
    env.server.events.onEnd(null);
    env.time.advance(2 * Backoff.INITIAL);
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(4).setToken(4), 5)));
    assertEquals(4, op.hold.id);
  }
}
