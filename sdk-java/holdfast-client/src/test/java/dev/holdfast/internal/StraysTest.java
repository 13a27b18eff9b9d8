package dev.holdfast.internal;

import static dev.holdfast.internal.Fakes.SECOND;
import static dev.holdfast.internal.Fakes.error;
import static dev.holdfast.internal.Fakes.granted;
import static dev.holdfast.internal.Fakes.queued;
import static dev.holdfast.internal.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.Fakes.World;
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
import java.util.List;
import org.junit.jupiter.api.Test;

/** HF-11.6: tests the release of grants that neither a response nor an event reported. */
class StraysTest {
  private final World w = new World();

  /** Starts the event stream and returns a queued acquire. */
  private Op waiting() {
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setStamp(Stamp.newBuilder().setIndex(5)).setCursor("c"));
    Op op = w.submit("a");
    w.service.batch(r -> results(queued(10)));
    return op;
  }

  /** Fails the stream and advances time until the client reconnects. */
  private void refuseStream() {
    w.service.events.end(Failure.of(Reason.RATE_LIMITED, "no room for a stream"));
    w.time.pass(2 * SECOND); // the maximum backoff
  }

  private void answerStale() {
    w.service.batch(r -> results(
        error(ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_STALE_REQUEST))));
  }

  private void assertStrayIsReleased() {
    w.time.pass(SECOND);
    GetLockResponse.Builder read = GetLockResponse.newBuilder();
    read.getLockBuilder().setHoldersTotal(1).addHoldersBuilder()
        .setSessionId(w.session.id).setOwner(w.line.key).setGrant(Grant.newBuilder().setId(1));
    w.service.answer(Method.GET_LOCK, read.build());
    List<Operation> last = w.service.batches.get(w.service.batches.size() - 1).getOperationsList();
    assertEquals(1, last.get(0).getRelease().getGrantId());
  }

  @Test
  void aForgottenWaitDoesNotHangWhileStreamsAreRefused() {
    Op op = waiting();
    refuseStream(); // not counted, because this stream delivered a message
    for (int i = 0; i < 10; i++) {
      assertFalse(op.done.isDone());
      refuseStream();
      answerStale();
    }
    assertTrue(op.done.isDone());
    assertEquals(Reason.STALE_REQUEST, op.error.reason());
    assertStrayIsReleased();
  }

  @Test
  void theGrantOfACancelledWaitDoesNotStayWhileStreamsAreRefused() {
    Op op = waiting();
    refuseStream();
    w.session.lock();
    w.session.batcher.abandon(op, Reason.CANCELLED.exception("gone"));
    w.session.unlock();
    w.time.settle();
    answerStale();
    for (int i = 0; i < 10; i++) {
      assertFalse(w.service.called(Method.GET_LOCK), "it is left to the events");
      refuseStream();
    }
    assertStrayIsReleased();
  }

  /** Returns an acquire that re-entered an orphan with a maximum hold time, and then released its own level. */
  private Op reenteredStray() {
    w.submit("a");
    answerStale();
    Op again = w.submit("a");
    w.service.batch(r -> results(granted(Grant.newBuilder().setId(1).setDepth(2)
        .setDeadlines(Deadlines.newBuilder().setMaxHoldMs(3_600_000)), 11)));
    w.service.batch(r -> results(
        OperationResult.newBuilder().setRelease(ReleaseResponse.newBuilder().setDepth(1)).build()));
    return again;
  }

  /** Resubmitting immediately would loop forever, because an orphan is released only while its owner is idle. */
  @Test
  void whoReentersAStrayAsksAnewAfterItsRelease() {
    Op again = reenteredStray();
    assertFalse(again.anewAfter.isDone());
    assertStrayIsReleased();
    assertTrue(w.service.called(Method.EXECUTE));
    assertTrue(again.anewAfter.isDone());
  }

  @Test
  void whoWaitsForTheReleaseOfAStrayHearsOfTheEnd() {
    Op again = reenteredStray();
    w.session.close(SECOND);
    assertTrue(again.anewAfter.isDone());
  }
}
