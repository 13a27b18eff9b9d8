package dev.holdfast.internal.transport;

import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.simulation.Simulator;
import io.grpc.Status;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** HF-11.7: tests probing of unresponsive nodes. */
class ProberTest {
  private static final AcquireRequest ACQUIRE = AcquireRequest.newBuilder().setNonce("n").build();
  private static final GetLockRequest GET = GetLockRequest.getDefaultInstance();

  @RegisterExtension final Simulator sim = new Simulator();
  private final Timers timers = sim.simulation.newTimers();
  private FakeNode one;
  private FakeNode two;
  private Transport transport;

  @BeforeEach
  void start() {
    one = sim.node().on(Method.ACQUIRE, r -> FakeNode.NO_RESPONSE).on(Method.GET_LOCK, r -> FakeNode.NO_RESPONSE);
    two = sim.node().on(Method.ACQUIRE, r -> AcquireResponse.getDefaultInstance())
        .on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
  }

  @AfterEach
  void stop() {
    transport.close();
    one.close();
    two.close();
  }

  private void connect(FakeNode... endpoints) {
    transport = new Transport(sim.config(endpoints), timers);
  }

  /** Starts one attempt. The future yields its failure, or null on success. */
  private <Q, A> CompletableFuture<Failure> attempt(CallKind kind, Method<Q, A> method, Q request) {
    CompletableFuture<Failure> ended = new CompletableFuture<>();
    transport.attempt(kind, method, request, (response, failure) -> ended.complete(failure));
    return ended;
  }

  private static <T> T await(CompletableFuture<T> f) throws Exception {
    return f.get();
  }

  private void assertRequests(int times) {
    sim.settle();
    assertEquals(times, one.requests.size());
  }

  /** Returns the first node's next probe time, which changes as soon as a probe starts. */
  private long nextProbeAt() {
    return transport.node(Endpoint.parse(one.url())).nextProbeAt.get();
  }

  @Test
  void detachedAcquireFailsOverWithSameNonce() throws Exception {
    connect(one, two);
    var call = RetryingCall.start(transport, timers, CallKind.WAIT, Method.ACQUIRE, ACQUIRE, "a", 0);
    assertRequests(1);
    sim.advance(SECOND);
    sim.advanceUntil("first attempt is aborted", call::mayHaveTakenEffect);
    call.outcome().get();
    assertEquals(List.of(ACQUIRE), two.requests.stream().filter(AcquireRequest.class::isInstance).toList());
    assertEquals(0, transport.adaptiveTimeout.budget(CallKind.BATCH).level());
  }

  @Test
  void cancelledAttemptTriggersProbe() throws Exception {
    connect(one, two);
    Cancellable call = transport.attempt(CallKind.READ, Method.GET_LOCK, GET, (response, failure) -> { });
    assertRequests(1);
    call.cancel();
    sim.advanceUntil("probe fails", () -> transport.lastError() != null);
    assertNull(await(attempt(CallKind.READ, Method.GET_LOCK, GET)));
    assertEquals(List.of(GET), two.requests);
  }

  @Test
  void healthyNodeIsProbedEveryTenSecondsWithoutAbortingWaits() {
    one.on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
    connect(one, two);
    var waits =
        List.of(attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE), attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE));
    assertRequests(2);
    long first = sim.now() + SECOND;
    for (int second = 0; second < 35; second++) {
      sim.advance(SECOND);
      int probes = 1 + second / 10;
      assertEquals(first + probes * 10 * SECOND, nextProbeAt());
      assertRequests(2 + probes);
    }
    assertTrue(waits.stream().noneMatch(CompletableFuture::isDone));
    assertTrue(two.requests.isEmpty());
  }

  @Test
  void promptProbeFailureDoesNotAbortWaits() throws Exception {
    one.on(Method.GET_LOCK, r -> Status.UNAVAILABLE.asRuntimeException());
    connect(one, two);
    CompletableFuture<Failure> wait = attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE);
    assertRequests(1);
    sim.advance(SECOND);
    sim.advanceUntil("probe fails", () -> transport.lastError() != null);
    assertNull(await(attempt(CallKind.READ, Method.GET_LOCK, GET)));
    assertFalse(wait.isDone());
  }

  @Test
  void singleEndpointIsNotProbed() {
    connect(one);
    Cancellable wait = transport.attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE, (response, failure) -> { });
    assertRequests(1);
    sim.advance(5 * SECOND);
    wait.cancel();
    assertEquals(Long.MIN_VALUE, nextProbeAt());
  }

  @Test
  void completedAttemptTriggersNoProbe() throws Exception {
    one.on(Method.ACQUIRE, r -> AcquireResponse.getDefaultInstance());
    connect(one, two);
    CompletableFuture<Failure> ended = new CompletableFuture<>();
    Cancellable wait = transport.attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE, (response, f) -> ended.complete(f));
    assertNull(await(ended));
    sim.advance(5 * SECOND);
    wait.cancel();
    assertEquals(Long.MIN_VALUE, nextProbeAt());
  }

  @Test
  void closeTriggersNoProbe() {
    try (ClientImpl client = new ClientImpl(sim.config(one, two))) {
      transport = client.core().router.seed;
      client.getLockAsync("a");
      assertRequests(1);
    }
    assertEquals(Long.MIN_VALUE, nextProbeAt());
  }
}
