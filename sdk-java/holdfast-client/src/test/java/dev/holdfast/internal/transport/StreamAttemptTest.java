package dev.holdfast.internal.transport;

import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.WatchLocksRequest;
import dev.holdfast.internal.gen.LockProto.WatchLocksResponse;
import dev.holdfast.internal.gen.SessionProto.EventsRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.session.Fakes;
import io.grpc.ConnectivityState;
import io.grpc.ManagedChannel;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Tests streams against a fake node on virtual time. */
class StreamAttemptTest {
  private final Fakes.VirtualTime time = new Fakes.VirtualTime();
  private final BlockingQueue<Runnable> messages = new LinkedBlockingQueue<>(); // each message's requestNext action
  private final CompletableFuture<Failure> ended = new CompletableFuture<>();
  private FakeNode server;
  private Transport transport;
  private Node node;

  @BeforeEach
  void start() throws IOException {
    server = new FakeNode();
    Config config = new Config();
    config.endpoints.add(server.url());
    config.clock = time;
    transport = new Transport(config, time);
    node = transport.node(Endpoint.parse(server.url()));
  }

  @AfterEach
  void stop() {
    transport.close();
    server.close();
  }

  private <Q, A> void read(Method<Q, A> method, Q request) {
    transport.stream(method, request, new RpcClient.StreamListener<>() {
      @Override
      public void onMessage(A message, Runnable requestNext) {
        messages.add(requestNext);
      }

      @Override
      public void onEnd(Failure failure) {
        ended.complete(failure);
      }
    });
  }

  @Test
  void idleTimeoutRunsOnlyWhileMessageIsRequested() throws Exception {
    WatchLocksResponse event = WatchLocksResponse.getDefaultInstance();
    server.on(Method.WATCH_LOCKS, r -> List.of(event, event));
    read(Method.WATCH_LOCKS, WatchLocksRequest.getDefaultInstance());
    Runnable requestNext = messages.poll(20, TimeUnit.SECONDS);
    time.advance(10 * transport.streamIdleTimeout);
    assertTrue(time.timerCount() > 0, "stream is still open");
    requestNext.run();
    requestNext = messages.poll(20, TimeUnit.SECONDS);
    time.advance(10 * transport.streamIdleTimeout + SECOND);
    requestNext.run();
    time.advance(transport.streamIdleTimeout - 1);
    assertTrue(time.timerCount() > 0, "idle time counts from the request");
    assertTrue(node.isEligible(time.now()));
    time.advance(1);
    assertTrue(ended.get(20, TimeUnit.SECONDS).networkError());
    assertFalse(node.isEligible(time.now()));
  }

  /** A node under memory pressure closes idle connections. */
  @Test
  void eventsUseControlConnection() throws Exception {
    server.on(Method.EVENTS, r -> List.of(EventsResponse.getDefaultInstance()));
    read(Method.EVENTS, EventsRequest.getDefaultInstance());
    Runnable requestNext = messages.poll(20, TimeUnit.SECONDS);
    ManagedChannel control = node.channel(true, time.now());
    ManagedChannel data = node.channel(false, time.now());
    assertEquals(ConnectivityState.READY, control.getState(false));
    assertEquals(ConnectivityState.IDLE, data.getState(false));
    requestNext.run();
    time.advance(transport.streamIdleTimeout);
    assertTrue(ended.get(20, TimeUnit.SECONDS).networkError());
    assertTrue(control.isShutdown());
    assertFalse(data.isShutdown());
  }

  @Test
  void noQuorumRedialsOnlyControlConnection() throws Exception {
    server.on(Method.EVENTS, r -> FakeNode.rejection(ErrorReason.ERROR_REASON_NO_QUORUM, ""));
    ManagedChannel control = node.channel(true, time.now());
    ManagedChannel data = node.channel(false, time.now());
    read(Method.EVENTS, EventsRequest.getDefaultInstance());
    ended.get(20, TimeUnit.SECONDS);
    assertTrue(control.isShutdown());
    assertFalse(data.isShutdown());
  }
}
