package dev.holdfast.internal.api;

import static dev.holdfast.TestServer.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.DetachedOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.WaitLimitException;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.ReleaseRequest;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import dev.holdfast.internal.transport.FakeNode;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.simulation.Simulator;
import io.grpc.Status;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;

/** Tests retries of detached operations against a fake node. */
class DetachedRetryTest {
  private static final Object BROKEN = Status.UNAVAILABLE.asRuntimeException();

  @RegisterExtension final Simulator sim = new Simulator();
  private FakeNode node;
  private ClientImpl client;

  @BeforeEach
  void start() {
    node = sim.node();
    Config config = sim.config(node);
    client = new ClientImpl(config);
  }

  @AfterEach
  void stop() {
    client.closeNow();
    node.close();
  }

  private void respond(Method<?, ?> method, Object... responses) {
    Deque<Object> remaining = new ArrayDeque<>(List.of(responses));
    node.on(method, r -> remaining.size() > 1 ? remaining.poll() : remaining.peek());
  }

  private static AcquireResponse outcome(Outcome outcome) {
    return AcquireResponse.newBuilder().setOutcome(outcome).setGrant(Grant.newBuilder().setId(7)).build();
  }

  private List<AcquireRequest> acquires() {
    return node.requests.stream().map(r -> (AcquireRequest) r).toList();
  }

  /** HF-11.41: an older server ignores the numbering. */
  @Test
  void grantWithoutSlotsIsReleased() {
    respond(Method.ACQUIRE, outcome(Outcome.OUTCOME_GRANTED));
    respond(Method.RELEASE, ReleaseResponse.getDefaultInstance());
    assertFails(Reason.INTERNAL,
        () -> client.acquireDetached(client.numberedSemaphore("a", 2), DetachedOptions.defaults()));
    assertEquals(7, ((ReleaseRequest) node.requests.get(1)).getGrantId());
  }

  /** HF-4.12: the server cancels a wait when its connection breaks. */
  @Test
  void waitIsResubmittedAfterDisconnect() {
    respond(Method.ACQUIRE, BROKEN, outcome(Outcome.OUTCOME_CANCELLED), outcome(Outcome.OUTCOME_GRANTED));
    DetachedOptions options = DetachedOptions.defaults().waitLimit(Duration.ofMinutes(1));
    assertEquals(7, client.acquireDetached(client.lock("a"), options).grant().id());
    List<AcquireRequest> requests = acquires();
    assertEquals(3, requests.size(), "the first, its retry and another request");
    assertEquals(requests.get(0).getNonce(), requests.get(1).getNonce());
    assertNotEquals(requests.get(0).getNonce(), requests.get(2).getNonce());
    assertEquals(60, requests.get(1).getWait().getSeconds());
    assertTrue(requests.get(2).getWait().getSeconds() < 60, "only the rest of the wait is left");
  }

  /** HF-11.18. A request that may have taken effect must be repeated unchanged. */
  @Test
  void backoffCountsAgainstWaitLimit() {
    Object limited = FakeNode.rejection(ErrorReason.ERROR_REASON_RATE_LIMITED, "");
    respond(Method.ACQUIRE, limited, BROKEN, outcome(Outcome.OUTCOME_GRANTED));
    DetachedOptions options = DetachedOptions.defaults().waitLimit(Duration.ofMinutes(1));
    client.acquireDetached(client.lock("a"), options);
    assertTrue(acquires().get(1).getWait().getSeconds() < 60, "only the rest of the wait is left");
    assertEquals(acquires().get(1), acquires().get(2));

    respond(Method.ACQUIRE, limited, outcome(Outcome.OUTCOME_GRANTED));
    client.acquireDetached(client.lock("a"), options.nonce("n-1"));
    assertEquals(acquires().get(3), acquires().get(4));
  }

  @Test
  void waitLimitBoundsResubmissions() {
    respond(Method.ACQUIRE, outcome(Outcome.OUTCOME_WAIT_LIMIT_REACHED));
    DetachedOptions options = DetachedOptions.defaults().waitLimit(Duration.ofSeconds(1));
    assertThrows(WaitLimitException.class, () -> client.acquireDetached(client.lock("a"), options));
    respond(Method.ACQUIRE, outcome(Outcome.OUTCOME_CANCELLED)); // for every resubmission
    assertFails(Reason.UNAVAILABLE, () -> client.acquireDetached(client.lock("a"), options)); // HF-11.29
  }

  /** HF-11.29. */
  @Test
  void unlimitedWaitOutlastsSuspension() {
    respond(Method.ACQUIRE, outcome(Outcome.OUTCOME_SUSPENDED), outcome(Outcome.OUTCOME_GRANTED));
    assertEquals(7, client.acquireDetached(client.lock("a"), DetachedOptions.defaults()).grant().id());
  }

  @Test
  void callerNonceDisablesResubmission() {
    respond(Method.ACQUIRE, outcome(Outcome.OUTCOME_CANCELLED));
    DetachedOptions options = DetachedOptions.defaults().nonce("n-1");
    assertFails(Reason.CANCELLED, () -> client.acquireDetached(client.lock("a"), options));
    assertEquals("n-1", acquires().get(0).getNonce());
    assertEquals(1, node.requests.size());
  }

  /** HF-7.1. NOT_HOLDER on a retry counts as success, because the first attempt may have released the grant. */
  @Test
  void releaseRetryIsIdempotent() {
    Object notHolder = FakeNode.rejection(ErrorReason.ERROR_REASON_NOT_HOLDER, "");
    respond(Method.RELEASE, BROKEN, ReleaseResponse.newBuilder().setDepth(1).build());
    assertEquals(1, client.releaseDetached("7-9"));
    List<ReleaseRequest> requests = node.requests.stream().map(r -> (ReleaseRequest) r).toList();
    assertEquals(requests.get(0), requests.get(1), "with the same request id");
    respond(Method.RELEASE, BROKEN, notHolder);
    assertEquals(0, client.releaseDetached("7-9"));
    respond(Method.RELEASE, notHolder);
    assertFails(Reason.NOT_HOLDER, () -> client.releaseDetached("7-9"));
  }

  /** HF-11.7: a missing grant is a success only if an earlier attempt may have removed it. */
  @Test
  void removalFailsIfEarlierAttemptsHadNoEffect() {
    Object notHolder = FakeNode.rejection(ErrorReason.ERROR_REASON_NOT_HOLDER, "");
    Object noQuorum = FakeNode.rejection(ErrorReason.ERROR_REASON_NO_QUORUM, "");
    respond(Method.RELEASE, noQuorum, notHolder);
    assertEquals(Reason.NOT_HOLDER, reasonOf(() -> client.releaseDetached("7-9")));
    respond(Method.REVOKE_GRANT, noQuorum, notHolder);
    assertEquals(Reason.NOT_HOLDER, reasonOf(() -> client.admin().revokeGrant("7-9", "test")));
    respond(Method.REVOKE_GRANT, BROKEN, noQuorum, notHolder);
    client.admin().revokeGrant("7-9", "test");

    FakeNode down = sim.node();
    down.close();
    Config config = sim.config(down, node);
    try (ClientImpl refused = new ClientImpl(config)) {
      assertEquals(Reason.NOT_HOLDER, reasonOf(() -> refused.admin().revokeGrant("7-9", "test")));
    }
  }

  /** HF-11.7: the grant may exist, and the caller can recover it with its nonce. */
  @Test
  void unansweredAcquireHasUnknownOutcome() {
    respond(Method.ACQUIRE, FakeNode.NO_RESPONSE);
    Config config = sim.config(node);
    config.callTimeout = Duration.ofMillis(200);
    try (ClientImpl impatient = new ClientImpl(config)) {
      DetachedOptions options = DetachedOptions.defaults().waitLimit(Duration.ZERO);
      assertEquals(Reason.OUTCOME_UNKNOWN,
          reasonOf(() -> impatient.acquireDetached(impatient.lock("a"), options)));
    }
  }

  private static Reason reasonOf(Executable call) {
    return assertThrows(HoldfastException.class, call).reason();
  }
}
