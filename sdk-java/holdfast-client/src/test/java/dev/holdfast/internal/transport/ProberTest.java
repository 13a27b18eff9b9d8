package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.session.Fakes;
import io.grpc.ManagedChannel;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** HF-11.7: tests probing of unresponsive nodes. Time is virtual, except for gRPC deadlines. */
class ProberTest {
  private static final AcquireRequest ACQUIRE = AcquireRequest.newBuilder().setNonce("n").build();
  private static final GetLockRequest GET = GetLockRequest.getDefaultInstance();

  private final SharedTime time = new SharedTime();
  private FakeNode one;
  private FakeNode two;
  private Transport transport;

  @BeforeEach
  void start() throws IOException {
    one = new FakeNode().on(Method.ACQUIRE, r -> FakeNode.NO_RESPONSE).on(Method.GET_LOCK, r -> FakeNode.NO_RESPONSE);
    two = new FakeNode().on(Method.ACQUIRE, r -> AcquireResponse.getDefaultInstance())
        .on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
  }

  @AfterEach
  void stop() {
    transport.close();
    one.close();
    two.close();
  }

  private Config config(String... endpoints) {
    Config config = new Config();
    config.endpoints.addAll(List.of(endpoints));
    config.clock = time;
    return config;
  }

  private void connect(String... endpoints) {
    transport = new Transport(config(endpoints), time);
  }

  /** Starts one attempt. The future yields its failure, or null on success. */
  private <Q, A> CompletableFuture<Failure> attempt(CallKind kind, Method<Q, A> method, Q request) {
    CompletableFuture<Failure> ended = new CompletableFuture<>();
    transport.attempt(kind, method, request, (response, failure) -> ended.complete(failure));
    return ended;
  }

  private static <T> T await(CompletableFuture<T> f) throws Exception {
    return f.get(15, TimeUnit.SECONDS);
  }

  private void awaitRequests(int times) {
    eventually("first node has received " + times + " requests", () -> one.requests.size() == times);
  }

  /** Returns the first node's next probe time, which changes as soon as a probe starts. */
  private long nextProbeAt() {
    return transport.node(Endpoint.parse(one.url())).nextProbeAt.get();
  }

  @Test
  void detachedAcquireFailsOverWithSameNonce() throws Exception {
    connect(one.url(), two.url());
    var call = RetryingCall.start(transport, time, CallKind.WAIT, Method.ACQUIRE, ACQUIRE, "a", 0);
    awaitRequests(1);
    time.advance(SECOND);
    eventually("first attempt is aborted", call::mayHaveTakenEffect);
    eventually("retry completes", () -> {
      time.advance(50 * Fakes.MS);
      return call.outcome().isDone();
    });
    assertEquals(List.of(ACQUIRE), two.requests);
    assertEquals(0, transport.adaptiveTimeout.budget(CallKind.BATCH).level());
  }

  /** The handshake never completes, and another attempt replaces the connection that the probe is using. */
  @Test
  void adminCallFailsOverFromFrozenNode() throws Exception {
    try (ServerSocket frozen = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      String url = "http://127.0.0.1:" + frozen.getLocalPort();
      connect(url, two.url());
      CompletableFuture<Failure> call = attempt(CallKind.ADMIN, Method.GET_LOCK, GET);
      time.advance(SECOND);
      transport.node(Endpoint.parse(url)).onFailure(true, time.now());
      assertTrue(await(call).retryable() && await(call).networkError());
      assertEquals(0, transport.adaptiveTimeout.budget(CallKind.BATCH).level());
      assertNull(await(attempt(CallKind.ADMIN, Method.GET_LOCK, GET)));
    }
  }

  /** gRPC itself has no handshake timeout. */
  @Test
  void stalledHandshakeFailsUnboundedAttempt() throws Exception {
    try (ServerSocket frozen = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      Node node = connectOnlyTo(frozen);
      ManagedChannel stalled = node.channel(false, time.now());
      CompletableFuture<Failure> wait = attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE);
      time.advance(CallKind.MAX_ATTEMPT_TIMEOUT - SECOND);
      assertSame(stalled, node.channel(false, time.now())); // the node may just be slow
      time.advance(SECOND);
      assertTrue(await(wait).retryable() && await(wait).networkError());
      assertNotSame(stalled, node.channel(false, time.now()));
    }
  }

  @Test
  void stalledConnectionIsReplacedAfterCancel() throws Exception {
    try (ServerSocket frozen = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      Node node = connectOnlyTo(frozen);
      ManagedChannel stalled = node.channel(false, time.now());
      transport.attempt(CallKind.READ, Method.GET_LOCK, GET, (response, failure) -> { }).cancel();
      time.advance(CallKind.ATTEMPT_TIMEOUT);
      assertNotSame(stalled, node.channel(false, time.now()));
    }
  }

  @Test
  void requestCancelledWhileConnectingIsNotSent() throws Exception {
    var sent = new CopyOnWriteArrayList<AcquireRequest>();
    var plain = Method.ACQUIRE.descriptor();
    var recording = plain.toBuilder().setRequestMarshaller(new MethodDescriptor.Marshaller<AcquireRequest>() {
      @Override
      public InputStream stream(AcquireRequest request) {
        sent.add(request);
        return plain.streamRequest(request);
      }

      @Override
      public AcquireRequest parse(InputStream bytes) {
        return plain.parseRequest(bytes);
      }
    }).build();
    try (ServerSocket frozen = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      connectOnlyTo(frozen);
      CompletableFuture<Failure> ended = new CompletableFuture<>();
      transport.attempt(CallKind.WAIT, new Method<>(recording, Method.ACQUIRE.cluster()), ACQUIRE,
          (response, failure) -> ended.complete(failure)).cancel();
      frozen.accept().close(); // ends the wait for the connection
      await(ended);
      assertEquals(List.of(), sent);
    }
  }

  private Node connectOnlyTo(ServerSocket socket) {
    String url = "http://127.0.0.1:" + socket.getLocalPort();
    connect(url);
    return transport.node(Endpoint.parse(url));
  }

  @Test
  void cancelledAttemptTriggersProbe() throws Exception {
    connect(one.url(), two.url());
    Cancellable call = transport.attempt(CallKind.READ, Method.GET_LOCK, GET, (response, failure) -> { });
    awaitRequests(1);
    call.cancel();
    eventually("probe fails", () -> transport.lastError() != null);
    assertNull(await(attempt(CallKind.READ, Method.GET_LOCK, GET)));
    assertEquals(List.of(GET), two.requests);
  }

  @Test
  void healthyNodeIsProbedEveryTenSecondsWithoutAbortingWaits() {
    one.on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
    connect(one.url(), two.url());
    var waits =
        List.of(attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE), attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE));
    awaitRequests(2);
    long first = time.now() + SECOND;
    for (int second = 0; second < 35; second++) {
      time.advance(SECOND);
      int probes = 1 + second / 10;
      assertEquals(first + probes * 10 * SECOND, nextProbeAt());
      awaitRequests(2 + probes);
    }
    assertTrue(waits.stream().noneMatch(CompletableFuture::isDone));
    assertTrue(two.requests.isEmpty());
  }

  @Test
  void promptProbeFailureDoesNotAbortWaits() throws Exception {
    one.on(Method.GET_LOCK, r -> Status.UNAVAILABLE.asRuntimeException());
    connect(one.url(), two.url());
    CompletableFuture<Failure> wait = attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE);
    awaitRequests(1);
    time.advance(SECOND);
    eventually("probe fails", () -> transport.lastError() != null);
    assertNull(await(attempt(CallKind.READ, Method.GET_LOCK, GET)));
    assertFalse(wait.isDone());
  }

  @Test
  void singleEndpointIsNotProbed() {
    connect(one.url());
    Cancellable wait = transport.attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE, (response, failure) -> { });
    awaitRequests(1);
    time.advance(5 * SECOND);
    wait.cancel();
    assertEquals(Long.MIN_VALUE, nextProbeAt());
  }

  @Test
  void completedAttemptTriggersNoProbe() throws Exception {
    one.on(Method.ACQUIRE, r -> AcquireResponse.getDefaultInstance());
    connect(one.url(), two.url());
    CompletableFuture<Failure> ended = new CompletableFuture<>();
    Cancellable wait = transport.attempt(CallKind.WAIT, Method.ACQUIRE, ACQUIRE, (response, f) -> ended.complete(f));
    assertNull(await(ended));
    time.advance(5 * SECOND);
    wait.cancel();
    assertEquals(Long.MIN_VALUE, nextProbeAt());
  }

  @Test
  void closeTriggersNoProbe() {
    try (ClientImpl client = new ClientImpl(config(one.url(), two.url()))) {
      transport = client.core().router.seed;
      client.getLockAsync("a");
      awaitRequests(1);
    }
    assertEquals(Long.MIN_VALUE, nextProbeAt());
  }
}
