package dev.holdfast.internal.transport;

import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import io.grpc.ManagedChannel;
import io.grpc.MethodDescriptor;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** HF-11.7: a node accepts connections but never completes the handshake. Only gRPC's deadlines are in real time. */
@Tag("e2e")
class StalledHandshakeTest {
  private static final AcquireRequest ACQUIRE = AcquireRequest.newBuilder().setNonce("n").build();
  private static final GetLockRequest GET = GetLockRequest.getDefaultInstance();

  private final SharedTime time = new SharedTime();
  private FakeNode two;
  private Transport transport;

  @BeforeEach
  void start() throws IOException {
    two = new SocketNode().on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
  }

  @AfterEach
  void stop() {
    transport.close();
    two.close();
  }

  private void connect(String... endpoints) {
    Config config = new Config();
    config.endpoints.addAll(List.of(endpoints));
    config.clock = time;
    transport = new Transport(config, time);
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
}
