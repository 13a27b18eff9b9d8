package dev.holdfast.internal;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.errors.NotHolderException;
import dev.holdfast.errors.WaitCancelledException;
import dev.holdfast.errors.WaitLimitException;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.ReleaseRequest;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import io.grpc.Status;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Tests retries of detached operations against a fake node. */
class DetachedRepeatsTest {
  private static final Object BROKEN = Status.UNAVAILABLE.asRuntimeException();

  private FakeNode node;
  private Client client;

  @BeforeEach
  void start() throws IOException {
    node = new FakeNode();
    Config config = new Config();
    config.endpoints.add(node.url());
    client = new Client(config);
  }

  @AfterEach
  void stop() {
    client.close();
    node.close();
  }

  private void answer(Method<?, ?> method, Object... answers) {
    Deque<Object> left = new ArrayDeque<>(List.of(answers));
    node.on(method, r -> left.size() > 1 ? left.poll() : left.peek());
  }

  private static AcquireResponse outcome(Outcome outcome) {
    return AcquireResponse.newBuilder().setOutcome(outcome).setGrant(Grant.newBuilder().setId(7)).build();
  }

  private List<AcquireRequest> acquires() {
    return node.asked.stream().map(r -> (AcquireRequest) r).toList();
  }

  /** HF-4.12: the server cancels a wait when its connection breaks. */
  @Test
  void aWaitOutlivesItsConnection() {
    answer(Method.ACQUIRE, BROKEN, outcome(Outcome.OUTCOME_CANCELLED), outcome(Outcome.OUTCOME_GRANTED));
    AcquireOptions options = AcquireOptions.defaults().waitLimit(Duration.ofMinutes(1));
    assertEquals(7, client.acquireDetached(client.lock("a").with(options)).grant().id());
    List<AcquireRequest> asked = acquires();
    assertEquals(3, asked.size(), "the first, its retry and another request");
    assertEquals(asked.get(0).getNonce(), asked.get(1).getNonce());
    assertNotEquals(asked.get(0).getNonce(), asked.get(2).getNonce());
    assertEquals(60, asked.get(1).getWait().getSeconds());
    assertTrue(asked.get(2).getWait().getSeconds() < 60, "only the rest of the wait is left");
  }

  @Test
  void aWaitEndsAtItsLimit() {
    answer(Method.ACQUIRE, outcome(Outcome.OUTCOME_WAIT_LIMIT_REACHED));
    AcquireOptions options = AcquireOptions.defaults().waitLimit(Duration.ofSeconds(1));
    assertThrows(WaitLimitException.class, () -> client.acquireDetached(client.lock("a").with(options)));
    answer(Method.ACQUIRE, outcome(Outcome.OUTCOME_CANCELLED)); // for every resubmission
    assertThrows(WaitLimitException.class, () -> client.acquireDetached(client.lock("a").with(options)));
  }

  @Test
  void aNonceOfTheCallerIsOneRequest() {
    answer(Method.ACQUIRE, outcome(Outcome.OUTCOME_CANCELLED));
    AcquireOptions options = AcquireOptions.defaults().nonce("n-1");
    assertThrows(WaitCancelledException.class, () -> client.acquireDetached(client.lock("a").with(options)));
    assertEquals("n-1", acquires().get(0).getNonce());
    assertEquals(1, node.asked.size());
  }

  /** HF-7.1. NOT_HOLDER on a retry counts as success, because the first attempt may have released the grant. */
  @Test
  void aReleaseCountsOnce() {
    Object gone = FakeNode.refusal(ErrorReason.ERROR_REASON_NOT_HOLDER, "");
    answer(Method.RELEASE, BROKEN, ReleaseResponse.newBuilder().setDepth(1).build());
    assertEquals(1, client.releaseDetached("7-9"));
    List<ReleaseRequest> asked = node.asked.stream().map(r -> (ReleaseRequest) r).toList();
    assertEquals(asked.get(0), asked.get(1), "with the same request id");
    answer(Method.RELEASE, BROKEN, gone);
    assertEquals(0, client.releaseDetached("7-9"));
    answer(Method.RELEASE, gone);
    assertThrows(NotHolderException.class, () -> client.releaseDetached("7-9"));
  }
}
