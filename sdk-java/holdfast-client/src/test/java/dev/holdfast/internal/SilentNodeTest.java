package dev.holdfast.internal;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.internal.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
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
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** HF-11.7: tests probing of unresponsive nodes. Time is virtual, except for gRPC deadlines. */
class SilentNodeTest {
  private static final AcquireRequest ACQUIRE = AcquireRequest.newBuilder().setNonce("n").build();
  private static final GetLockRequest GET = GetLockRequest.getDefaultInstance();

  private final SharedTime time = new SharedTime();
  private FakeNode one;
  private FakeNode two;
  private Transport transport;

  /** Thread-safe virtual time, for use from gRPC threads. */
  private static final class SharedTime implements Timers, Clock {
    private final Fakes.VirtualTime time = new Fakes.VirtualTime();
    private final ReentrantLock lock = new ReentrantLock();

    private <T> T locked(Supplier<T> what) {
      lock.lock();
      try {
        return what.get();
      } finally {
        lock.unlock();
      }
    }

    private void run(Runnable what) {
      locked(() -> {
        what.run();
        return null;
      });
    }

    @Override
    public long now() {
      return locked(time::now);
    }

    @Override
    public void soon(Runnable task) {
      after(0, task);
    }

    @Override
    public Cancellable after(long nanos, Runnable task) {
      Cancellable timer = locked(() -> time.after(nanos, task));
      return () -> run(timer::cancel);
    }

    void pass(long nanos) {
      run(() -> time.pass(nanos));
    }
  }

  @BeforeEach
  void start() throws IOException {
    one = new FakeNode().on(Method.ACQUIRE, r -> FakeNode.SILENCE).on(Method.GET_LOCK, r -> FakeNode.SILENCE);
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
  private <Q, A> CompletableFuture<Failure> once(CallKind kind, Method<Q, A> method, Q request) {
    CompletableFuture<Failure> ended = new CompletableFuture<>();
    transport.once(kind, method, request, (answer, failure) -> ended.complete(failure));
    return ended;
  }

  private static <T> T soon(CompletableFuture<T> f) throws Exception {
    return f.get(15, TimeUnit.SECONDS);
  }

  private void awaitAsked(int times) {
    eventually("the first node is asked " + times + " times", () -> one.asked.size() == times);
  }

  /** Returns the first node's next probe time, which changes as soon as a probe starts. */
  private long nextCheck() {
    return transport.node(Endpoint.parse(one.url())).checkAt.get();
  }

  @Test
  void aDetachedAcquireGoesOnElsewhereWithItsNonce() throws Exception {
    connect(one.url(), two.url());
    var call = Retrying.begin(transport, time, CallKind.WAIT, Method.ACQUIRE, ACQUIRE, "a", 0);
    awaitAsked(1);
    time.pass(SECOND);
    eventually("it is cut", call::repeated);
    eventually("it is answered", () -> {
      time.pass(50 * Fakes.MS);
      return call.outcome().isDone();
    });
    assertEquals(List.of(ACQUIRE), two.asked);
    assertEquals(0, transport.slowness.attempt(CallKind.BATCH).level());
  }

  /** The handshake never completes, and another attempt replaces the connection that the probe is using. */
  @Test
  void anOperatorGetsPastANodeThatStandsStill() throws Exception {
    try (ServerSocket frozen = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      String url = "http://127.0.0.1:" + frozen.getLocalPort();
      connect(url, two.url());
      CompletableFuture<Failure> call = once(CallKind.ADMIN, Method.GET_LOCK, GET);
      time.pass(SECOND);
      transport.node(Endpoint.parse(url)).failed(true, time.now());
      assertTrue(soon(call).retryable() && soon(call).unreached());
      assertEquals(0, transport.slowness.attempt(CallKind.BATCH).level());
      assertNull(soon(once(CallKind.ADMIN, Method.GET_LOCK, GET)));
    }
  }

  /** gRPC itself has no handshake timeout. */
  @Test
  void aHandshakeThatStallsEndsAnAttemptWithoutALimit() throws Exception {
    try (ServerSocket frozen = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      Node node = only(frozen);
      ManagedChannel stalled = node.channel(false, time.now());
      CompletableFuture<Failure> wait = once(CallKind.WAIT, Method.ACQUIRE, ACQUIRE);
      time.pass(CallKind.ATTEMPT_MOST - SECOND);
      assertSame(stalled, node.channel(false, time.now())); // the node may just be slow
      time.pass(SECOND);
      assertTrue(soon(wait).retryable() && soon(wait).unreached());
      assertNotSame(stalled, node.channel(false, time.now()));
    }
  }

  @Test
  void aHandshakeThatStallsIsGivenUpThoughItsCallerHasLeft() throws Exception {
    try (ServerSocket frozen = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      Node node = only(frozen);
      ManagedChannel stalled = node.channel(false, time.now());
      transport.once(CallKind.READ, Method.GET_LOCK, GET, (answer, failure) -> { }).cancel();
      time.pass(CallKind.ATTEMPT);
      assertNotSame(stalled, node.channel(false, time.now()));
    }
  }

  @Test
  void whatIsGivenUpWhileItWaitsForTheConnectionIsNotSent() throws Exception {
    var sent = new CopyOnWriteArrayList<AcquireRequest>();
    var plain = Method.ACQUIRE.descriptor();
    var noted = plain.toBuilder().setRequestMarshaller(new MethodDescriptor.Marshaller<AcquireRequest>() {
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
      only(frozen);
      CompletableFuture<Failure> ended = new CompletableFuture<>();
      transport.once(CallKind.WAIT, new Method<>(noted, Method.ACQUIRE.cluster()), ACQUIRE,
          (answer, failure) -> ended.complete(failure)).cancel();
      frozen.accept().close(); // ends the wait for the connection
      soon(ended);
      assertEquals(List.of(), sent);
    }
  }

  private Node only(ServerSocket socket) {
    String url = "http://127.0.0.1:" + socket.getLocalPort();
    connect(url);
    return transport.node(Endpoint.parse(url));
  }

  @Test
  void aCallerWhoLeavesHasTheNodeChecked() throws Exception {
    connect(one.url(), two.url());
    Cancellable call = transport.once(CallKind.READ, Method.GET_LOCK, GET, (answer, failure) -> { });
    awaitAsked(1);
    call.cancel();
    eventually("the check fails", () -> transport.lastError() != null);
    assertNull(soon(once(CallKind.READ, Method.GET_LOCK, GET)));
    assertEquals(List.of(GET), two.asked);
  }

  @Test
  void longWaitsAtAHealthyNodeAreNotCutAndCostACheckEveryTenSeconds() {
    one.on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
    connect(one.url(), two.url());
    var waits = List.of(once(CallKind.WAIT, Method.ACQUIRE, ACQUIRE), once(CallKind.WAIT, Method.ACQUIRE, ACQUIRE));
    awaitAsked(2);
    long first = time.now() + SECOND;
    for (int second = 0; second < 35; second++) {
      time.pass(SECOND);
      int checks = 1 + second / 10;
      assertEquals(first + checks * 10 * SECOND, nextCheck());
      awaitAsked(2 + checks);
    }
    assertTrue(waits.stream().noneMatch(CompletableFuture::isDone));
    assertTrue(two.asked.isEmpty());
  }

  @Test
  void aCheckThatFailsInTimeCutsNothing() throws Exception {
    one.on(Method.GET_LOCK, r -> Status.UNAVAILABLE.asRuntimeException());
    connect(one.url(), two.url());
    CompletableFuture<Failure> wait = once(CallKind.WAIT, Method.ACQUIRE, ACQUIRE);
    awaitAsked(1);
    time.pass(SECOND);
    eventually("the check fails", () -> transport.lastError() != null);
    assertNull(soon(once(CallKind.READ, Method.GET_LOCK, GET)));
    assertFalse(wait.isDone());
  }

  @Test
  void theOnlyEndpointIsNotChecked() {
    connect(one.url());
    Cancellable wait = transport.once(CallKind.WAIT, Method.ACQUIRE, ACQUIRE, (answer, failure) -> { });
    awaitAsked(1);
    time.pass(5 * SECOND);
    wait.cancel();
    assertEquals(Long.MIN_VALUE, nextCheck());
  }

  @Test
  void anAttemptThatWasAnsweredLeadsToNoCheck() throws Exception {
    one.on(Method.ACQUIRE, r -> AcquireResponse.getDefaultInstance());
    connect(one.url(), two.url());
    CompletableFuture<Failure> ended = new CompletableFuture<>();
    Cancellable wait = transport.once(CallKind.WAIT, Method.ACQUIRE, ACQUIRE, (answer, f) -> ended.complete(f));
    assertNull(soon(ended));
    time.pass(5 * SECOND);
    wait.cancel();
    assertEquals(Long.MIN_VALUE, nextCheck());
  }

  @Test
  void closingChecksNothing() {
    try (Client client = new Client(config(one.url(), two.url()))) {
      transport = client.core().transport;
      client.getLockAsync("a");
      awaitAsked(1);
    }
    assertEquals(Long.MIN_VALUE, nextCheck());
  }
}
