package dev.holdfast.internal.transport;

import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.WatchLocksRequest;
import dev.holdfast.internal.gen.LockProto.WatchLocksResponse;
import dev.holdfast.internal.gen.SessionProto.EventsRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.simulation.Simulator;
import io.grpc.ManagedChannel;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Tests streams against a fake node on virtual time. */
class StreamAttemptTest {
  @RegisterExtension final Simulator sim = new Simulator();
  private final BlockingQueue<Runnable> messages = new LinkedBlockingQueue<>(); // each message's requestNext action
  private final CompletableFuture<Failure> ended = new CompletableFuture<>();
  private FakeNode server;
  private Transport transport;
  private Node node;

  @BeforeEach
  void start() {
    server = sim.node();
    Config config = sim.config(server);
    transport = new Transport(config, sim.simulation.newTimers());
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
    Runnable requestNext = messages.take();
    sim.advance(10 * StreamAttempt.IDLE_TIMEOUT);
    assertFalse(ended.isDone(), "stream is still open");
    requestNext.run();
    requestNext = messages.take();
    sim.advance(10 * StreamAttempt.IDLE_TIMEOUT + SECOND);
    requestNext.run();
    sim.advance(StreamAttempt.IDLE_TIMEOUT - 1);
    assertFalse(ended.isDone(), "idle time counts from the request");
    assertTrue(node.isEligible(sim.now()));
    sim.advance(1);
    assertTrue(ended.isDone());
    assertTrue(ended.get().networkError());
    assertFalse(node.isEligible(sim.now()));
  }

  /** A node under memory pressure closes idle connections. */
  @Test
  void eventsUseControlConnection() throws Exception {
    server.on(Method.EVENTS, r -> List.of(EventsResponse.getDefaultInstance()));
    read(Method.EVENTS, EventsRequest.getDefaultInstance());
    Runnable requestNext = messages.take();
    ManagedChannel control = node.channel(true, sim.now());
    ManagedChannel data = node.channel(false, sim.now());
    requestNext.run();
    data.shutdownNow();
    sim.settle();
    assertFalse(ended.isDone());
    sim.advance(StreamAttempt.IDLE_TIMEOUT);
    assertTrue(ended.get().networkError());
    assertTrue(control.isShutdown());
    assertSame(data, node.channel(false, sim.now()));
  }

  @Test
  void noQuorumRedialsOnlyControlConnection() throws Exception {
    server.on(Method.EVENTS, r -> FakeNode.rejection(ErrorReason.ERROR_REASON_NO_QUORUM, ""));
    ManagedChannel control = node.channel(true, sim.now());
    ManagedChannel data = node.channel(false, sim.now());
    read(Method.EVENTS, EventsRequest.getDefaultInstance());
    ended.get();
    assertTrue(control.isShutdown());
    assertFalse(data.isShutdown());
  }
}
