package dev.holdfast.internal.session;

import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.internal.session.Fakes.MS;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static dev.holdfast.internal.session.Fakes.error;
import static dev.holdfast.internal.session.Fakes.granted;
import static dev.holdfast.internal.session.Fakes.queued;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.api.AcquireCall;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.ExecuteRequest;
import dev.holdfast.internal.gen.LockProto.Operation;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.transport.CallErrors;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import java.time.Duration;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests batching, request IDs, retries and cancellation on a virtual clock. */
class BatcherTest {
  /** HF-11.7, HF-7.1. */
  @Test
  void retryHasTheSameId() {
    SessionFixture env = new SessionFixture();
    Op op = env.submit("a");
    env.server.fail(Method.EXECUTE, Failure.of(Reason.OUTCOME_UNKNOWN, "?"));
    env.time.advance(3 * SECOND);
    env.server.respondToBatch(r -> results(
        error(ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_NO_QUORUM))));
    env.time.advance(3 * SECOND);
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(3).setToken(3), 5)));
    assertNotNull(op.hold);
    List<Operation> sent =
        env.server.batches.stream().map(b -> b.getOperations(0)).distinct().toList();
    assertEquals(3, env.server.batches.size());
    assertEquals(1, sent.size());
    assertEquals(1, sent.get(0).getAcquire().getRequestId());
  }

  private static List<Integer> sizes(SessionFixture env) {
    return env.server.batches.stream().map(ExecuteRequest::getOperationsCount).toList();
  }

  /** HF-11.6. */
  @Test
  void operationsAccumulateWhileBatchIsInFlight() {
    SessionFixture env = new SessionFixture();
    env.submit("a");
    List<Op> later = IntStream.range(0, 5).mapToObj(i -> env.submit("c" + i)).toList();
    assertEquals(List.of(1), sizes(env));
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(1).setToken(1), 2)));
    assertEquals(List.of(1, 5), sizes(env));
    assertEquals(List.of(0L, 1L),
        env.server.batches.stream().map(ExecuteRequest::getAcked).toList());
    assertEquals(List.of(2L, 3L, 4L, 5L, 6L), later.stream().map(op -> op.id).toList());
  }

  /** HF-11.6. At most two batches are in flight. */
  @Test
  void secondBatchIsSentWhenLargeOrFirstIsOverdue() {
    SessionFixture env = new SessionFixture();
    env.submit("a");
    IntStream.range(0, 31).forEach(i -> env.submit("b" + i));
    assertEquals(List.of(1), sizes(env));
    env.submit("b31");
    assertEquals(List.of(1, 32), sizes(env));
    IntStream.range(0, 50).forEach(i -> env.submit("c" + i));
    env.time.advance(SECOND);
    assertEquals(List.of(1, 32), sizes(env));

    SessionFixture late = new SessionFixture(10 * MS, 0);
    late.submit("a");
    late.submit("b");
    late.time.advance(19 * MS);
    assertEquals(List.of(1), sizes(late));
    late.time.advance(2 * MS);
    assertEquals(List.of(1, 1), sizes(late));
  }

  /** HF-7.2: IDs stay within 512 of the oldest request without a response. QUEUED counts as a response. */
  @Test
  void requestIdsStayWithinWindow() {
    SessionFixture env = new SessionFixture();
    env.submit("first");
    IntStream.range(0, 600).forEach(i -> env.session.batcher.submit(Op.acquire(env.ownerState,
        List.of(new Claim("n" + i, Mode.EXCLUSIVE)), AcquireOptions.defaults(),
        Duration.ofHours(1))));
    env.time.advance(SECOND);
    assertEquals(Batcher.WINDOW, sizes(env).stream().mapToInt(n -> n).sum());
    env.server.respondToBatch(r -> results(queued(3)));
    env.server.respondToBatch(r -> results(r.getOperationsList().stream().map(o -> queued(3)).toList()));
    assertEquals(601, sizes(env).stream().mapToInt(n -> n).sum());
  }

  /** HF-11.6: a rejected batch is resent one operation at a time. */
  @Test
  void onlyMalformedOperationFails() {
    SessionFixture env = new SessionFixture();
    env.submit("first");
    List<Op> ops = List.of(env.submit("a"), env.submit("b//c"));
    env.server.respondToBatch(r -> results(queued(3)));
    Failure rejection = CallErrors.fromProto(ErrorsProto.Error.newBuilder()
        .setReason(ErrorReason.ERROR_REASON_INVALID_NAME)
        .setField("operations[0].acquire.claims[0].name")
        .setMessage("operations[0].acquire.claims[0].name: empty segment").build());
    env.server.fail(Method.EXECUTE, rejection);
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(1).setToken(1), 4)));
    env.server.fail(Method.EXECUTE, rejection);
    assertEquals(List.of(1, 2, 1, 1), sizes(env));
    assertNotNull(ops.get(0).hold);
    assertReason(Reason.INVALID_NAME, ops.get(1).error);
    assertEquals("claims[0].name", ops.get(1).error.field());
    assertEquals("claims[0].name: empty segment", ops.get(1).error.getMessage());
  }

  private static void abandon(SessionFixture env, Op op) {
    env.session.lock();
    env.session.batcher.abandon(op, Reason.CANCELLED.exception(op.label));
    env.session.unlock();
    env.time.runDue();
  }

  @Test
  void abandonedOperationIsNotSent() {
    SessionFixture env = new SessionFixture();
    env.submit("first");
    Op op = env.submit("a");
    abandon(env, op);
    env.server.respondToBatch(r -> results(queued(3)));
    assertEquals(List.of(1), sizes(env));
    assertReason(Reason.CANCELLED, op.error);
  }

  /** HF-7.5. */
  @Test
  void grantRacingWithCancelIsReleased() {
    SessionFixture env = new SessionFixture();
    Op op = env.submit("a");
    env.time.advance(10 * MS); // makes the batch overdue
    abandon(env, op);
    assertEquals(1, env.server.batches.get(1).getOperations(0).getCancel().getRequestId());
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(4).setToken(4), 2)));
    env.time.advance(10 * MS);
    Operation last = env.server.batches.get(2).getOperations(0);
    assertEquals(4, last.getRelease().getGrantId());
    assertTrue(env.session.holds.isEmpty());
  }

  @Test
  void cancelledWaitReportsBlockers() {
    SessionFixture env = new SessionFixture();
    Op op = env.submit("a");
    env.server.respondToBatch(r -> results(queued(3)));
    HoldfastException reported =
        AcquireCall.withDiagnostics(op, Reason.CANCELLED.exception("the thread was interrupted"));
    assertEquals("the thread was interrupted", reported.getMessage());
    assertEquals(1, reported.blockersTotal());
    assertEquals(8, reported.blockers().get(0).sessionId());
  }

  @Test
  void retryHonorsRetryAfter() {
    SessionFixture env = new SessionFixture();
    env.submit("a");
    env.server.respondToBatch(r -> results(error(ErrorsProto.Error.newBuilder()
        .setReason(ErrorReason.ERROR_REASON_RATE_LIMITED)
        .setRetryAfter(com.google.protobuf.Duration.newBuilder().setSeconds(3)))));
    env.time.advance(2999 * MS);
    assertEquals(1, env.server.batches.size());
    env.time.advance(752 * MS); // the jitter is at most 25%
    assertEquals(2, env.server.batches.size());
  }

  @Test
  void acquireWithoutResultFailsAndIsCancelled() {
    SessionFixture env = new SessionFixture();
    Op op = env.submit("a");
    env.server.respondToBatch(r -> results(List.<OperationResult>of()));
    assertEquals(Reason.INTERNAL, op.error.reason());
    env.time.runDue();
    assertEquals(List.of(1, 1), sizes(env));
    assertEquals(1, env.server.batches.get(1).getOperations(0).getCancel().getRequestId());
  }
}
