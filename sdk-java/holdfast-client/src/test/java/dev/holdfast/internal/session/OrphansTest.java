package dev.holdfast.internal.session;

import static dev.holdfast.internal.session.Fakes.SECOND;
import static dev.holdfast.internal.session.Fakes.error;
import static dev.holdfast.internal.session.Fakes.granted;
import static dev.holdfast.internal.session.Fakes.queued;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.LockProto.Operation;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.SessionEventKind;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import java.util.List;
import org.junit.jupiter.api.Test;

/** HF-11.6: tests the release of grants that neither a response nor an event reported. */
class OrphansTest {
  private final SessionFixture env = new SessionFixture();

  /** Starts the event stream and returns a queued acquire. */
  private Op waiting() {
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setStamp(Stamp.newBuilder().setIndex(5)).setCursor("c"));
    Op op = env.submit("a");
    env.server.respondToBatch(r -> results(queued(10)));
    return op;
  }

  /** Fails the stream and advances time until the client reconnects. */
  private void rejectStream() {
    env.server.events.onEnd(Failure.of(Reason.RATE_LIMITED, "too many streams"));
    env.time.advance(2 * SECOND); // the maximum backoff
  }

  private void respondStale() {
    env.server.respondToBatch(r -> results(
        error(ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_STALE_REQUEST))));
  }

  private void assertOrphanIsReleased() {
    env.time.advance(SECOND);
    GetLockResponse.Builder read = GetLockResponse.newBuilder();
    read.getLockBuilder().setHoldersTotal(1).addHoldersBuilder()
        .setSessionId(env.session.id).setOwner(env.ownerState.key).setGrant(Grant.newBuilder().setId(1));
    env.server.respond(Method.GET_LOCK, read.build());
    List<Operation> last = env.server.batches.getLast().getOperationsList();
    assertEquals(1, last.get(0).getRelease().getGrantId());
  }

  @Test
  void staleWaitFailsAfterTenRejectedStreams() {
    Op op = waiting();
    rejectStream(); // not counted, because this stream delivered a message
    for (int i = 0; i < 10; i++) {
      assertFalse(op.done.isDone());
      rejectStream();
      respondStale();
    }
    assertTrue(op.done.isDone());
    assertEquals(Reason.STALE_REQUEST, op.error.reason());
    assertOrphanIsReleased();
  }

  @Test
  void grantOfCancelledWaitIsReleasedWithoutStream() {
    Op op = waiting();
    rejectStream();
    env.session.lock();
    env.session.batcher.abandon(op, Reason.CANCELLED.exception("cancelled"));
    env.session.unlock();
    env.time.runDue();
    respondStale();
    for (int i = 0; i < 10; i++) {
      assertFalse(env.server.hasPending(Method.GET_LOCK), "no scan while an event is expected");
      rejectStream();
    }
    assertOrphanIsReleased();
  }

  /** Returns an acquire that re-entered an orphan with a maximum hold time, and then released its own level. */
  private Op reenterOrphan() {
    env.submit("a");
    respondStale();
    Op again = env.submit("a");
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(1).setDepth(2)
        .setDeadlines(Deadlines.newBuilder().setMaxHoldMs(3_600_000)), 11)));
    env.server.respondToBatch(r -> results(
        OperationResult.newBuilder().setRelease(ReleaseResponse.newBuilder().setDepth(1)).build()));
    return again;
  }

  /** Resubmitting immediately would loop forever, because an orphan is released only while its owner is idle. */
  @Test
  void acquireThatReentersOrphanIsResubmittedAfterScan() {
    Op again = reenterOrphan();
    assertFalse(again.resubmitAfter.isDone());
    assertOrphanIsReleased();
    assertTrue(env.server.hasPending(Method.EXECUTE));
    assertTrue(again.resubmitAfter.isDone());
  }

  @Test
  void closeWakesAcquireWaitingForScan() {
    Op again = reenterOrphan();
    env.session.close(SECOND);
    assertTrue(again.resubmitAfter.isDone());
  }
}
