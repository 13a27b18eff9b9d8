package dev.holdfast.internal;

import static dev.holdfast.internal.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.WatchLocksRequest;
import dev.holdfast.internal.gen.LockProto.WatchLocksResponse;
import dev.holdfast.internal.gen.SessionProto.EventsRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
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
class StreamingTest {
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
    transport.stream(method, request, new Calls.Reader<>() {
      @Override
      public void message(A message, Runnable more) {
        messages.add(more);
      }

      @Override
      public void end(Failure failure) {
        ended.complete(failure);
      }
    });
  }

  @Test
  void silenceCountsOnlyWhileTheNextMessageIsAskedFor() throws Exception {
    WatchLocksResponse event = WatchLocksResponse.getDefaultInstance();
    server.on(Method.WATCH_LOCKS, r -> List.of(event, event));
    read(Method.WATCH_LOCKS, WatchLocksRequest.getDefaultInstance());
    Runnable more = messages.poll(20, TimeUnit.SECONDS);
    time.pass(10 * transport.streamSilence);
    assertTrue(time.waiting() > 0, "it is not given up");
    more.run();
    more = messages.poll(20, TimeUnit.SECONDS);
    time.pass(10 * transport.streamSilence + SECOND);
    more.run();
    time.pass(transport.streamSilence - 1);
    assertTrue(time.waiting() > 0, "the silence begins when a message is asked for");
    assertTrue(node.trusted(time.now()));
    time.pass(1);
    assertTrue(ended.get(20, TimeUnit.SECONDS).unreached());
    assertFalse(node.trusted(time.now()));
  }

  /** A node under memory pressure closes idle connections. */
  @Test
  void eventsKeepTheConnectionOfRenewalsInUse() throws Exception {
    server.on(Method.EVENTS, r -> List.of(EventsResponse.getDefaultInstance()));
    read(Method.EVENTS, EventsRequest.getDefaultInstance());
    Runnable more = messages.poll(20, TimeUnit.SECONDS);
    ManagedChannel control = node.channel(true, time.now());
    ManagedChannel data = node.channel(false, time.now());
    assertEquals(ConnectivityState.READY, control.getState(false));
    assertEquals(ConnectivityState.IDLE, data.getState(false));
    more.run();
    time.pass(transport.streamSilence);
    assertTrue(ended.get(20, TimeUnit.SECONDS).unreached());
    assertTrue(control.isShutdown());
    assertFalse(data.isShutdown());
  }

  @Test
  void eventsWithoutAQuorumGiveTheirOwnConnectionUp() throws Exception {
    server.on(Method.EVENTS, r -> FakeNode.refusal(ErrorReason.ERROR_REASON_NO_QUORUM, ""));
    ManagedChannel control = node.channel(true, time.now());
    ManagedChannel data = node.channel(false, time.now());
    read(Method.EVENTS, EventsRequest.getDefaultInstance());
    ended.get(20, TimeUnit.SECONDS);
    assertTrue(control.isShutdown());
    assertFalse(data.isShutdown());
  }
}
