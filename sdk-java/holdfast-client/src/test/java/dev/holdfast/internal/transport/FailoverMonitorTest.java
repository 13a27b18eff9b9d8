package dev.holdfast.internal.transport;

import static dev.holdfast.internal.session.Fakes.MS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.ClusterProto.AwaitLeaderResponse;
import dev.holdfast.internal.gen.SessionProto.EventsRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import dev.holdfast.simulation.Simulator;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** HF-11.7: a node freezes at 0 ms of virtual time, and the witness reports its own election at 850 ms. */
class FailoverMonitorTest {
  @RegisterExtension final Simulator sim = new Simulator();
  private final CompletableFuture<AwaitLeaderResponse> election = new CompletableFuture<>();
  private final List<Long> abortedAt = new ArrayList<>();
  private FakeNode frozen;
  private FakeNode witness;
  private Transport transport;
  private FailoverMonitor monitor;

  private static ClusterRef ref(long term, String leader) {
    return ClusterRef.newBuilder().setClusterId("c").setTerm(term).setLeader(leader).build();
  }

  @BeforeEach
  void start() {
    frozen = sim.node().on(Method.AWAIT_LEADER, r -> FakeNode.NO_RESPONSE)
        .on(Method.EVENTS, r -> FakeNode.NO_RESPONSE);
    witness = sim.node().on(Method.AWAIT_LEADER, r -> election);
    Config config = sim.config(frozen, witness);
    transport = new Transport(config, sim.simulation.newTimers());
    monitor = transport.monitor(node(frozen));
    monitor.observe(ref(1, ""));
  }

  @AfterEach
  void stop() {
    transport.close();
    frozen.close();
    witness.close();
  }

  private Node node(FakeNode fake) {
    return transport.node(Endpoint.parse(fake.url()));
  }

  private void advanceTo(long ms) {
    sim.advance(ms * MS - sim.now());
  }

  private void track(boolean prompt) {
    monitor.track(new Object(), prompt, () -> abortedAt.add(sim.now() / MS), () -> true);
  }

  private void elect() {
    advanceTo(850);
    assertFalse(witness.requests.isEmpty(), "the witness is polled");
    election.complete(AwaitLeaderResponse.newBuilder().setCluster(ref(2, "")).build());
    sim.settle();
  }

  private void assertAbortedAt(long ms) {
    elect();
    advanceTo(2000);
    assertEquals(List.of(ms), abortedAt);
  }

  /** Opens the event stream of a session with a queued request. The future yields how it ended. */
  private CompletableFuture<Failure> openEvents() {
    CompletableFuture<Failure> ended = new CompletableFuture<>();
    transport.stream(Method.EVENTS, EventsRequest.getDefaultInstance(), new RpcClient.StreamListener<>() {
      @Override
      public void onMessage(EventsResponse message, Runnable requestNext) {
        requestNext.run();
      }

      @Override
      public void onEnd(Failure failure) {
        ended.complete(failure);
      }
    });
    assertFalse(frozen.requests.isEmpty(), "the stream is open");
    return ended;
  }

  @Test
  void oldCallLeavesDeposedLeaderAtElection() {
    track(true);
    assertAbortedAt(850);
    assertEquals(List.of(), frozen.requests);
  }

  @Test
  void youngCallGetsRestOfGrace() {
    advanceTo(400);
    track(true);
    assertAbortedAt(900);
  }

  @Test
  void followerGetsFullGrace() {
    monitor.observe(ref(1, "http://127.0.0.1:1"));
    track(true);
    assertAbortedAt(1350);
  }

  @Test
  void slowLeaderGetsFullGrace() {
    transport.adaptiveTimeout.onTimeout(transport.adaptiveTimeout.budget(CallKind.BATCH));
    track(true);
    assertAbortedAt(1350);
  }

  @Test
  void throttlingLeaderGetsFullGrace() {
    track(true);
    advanceTo(300);
    transport.throttle().extend(Duration.ofMillis(1));
    assertAbortedAt(1350);
  }

  @Test
  void longCallGetsFullGrace() {
    track(false);
    assertAbortedAt(1350);
  }

  @Test
  void waiterLeavesDeposedLeaderAtElection() throws Exception {
    CompletableFuture<Failure> ended = openEvents();
    elect();
    assertTrue(ended.isDone());
    assertSame(node(witness), transport.pick(true, false).node());
    assertTrue(node(frozen).reachable, "a move is no failure of the node");
  }

  @Test
  void waiterStaysAtFollower() {
    monitor.observe(ref(1, "http://127.0.0.1:1"));
    openEvents();
    elect();
    assertSame(node(frozen), transport.pick(true, false).node());
    assertSame(node(frozen), transport.events.get().node());
  }

  @Test
  void leadershipTransferAbortsNothing() {
    track(false);
    elect();
    monitor.observe(ref(2, witness.url()));
    advanceTo(2000);
    assertEquals(List.of(), abortedAt);
  }
}
