package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.info.LockEvent;
import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.LockProto.Lock;
import dev.holdfast.internal.gen.LockProto.LockEventKind;
import dev.holdfast.internal.gen.LockProto.WatchLocksRequest;
import dev.holdfast.internal.gen.LockProto.WatchLocksResponse;
import dev.holdfast.internal.gen.SessionProto.EventsRequest;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import dev.holdfast.simulation.Simulator;
import io.grpc.Status;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Tests routing, breakers and reconnection against fake nodes. */
class TransportTest {
  @RegisterExtension final Simulator sim = new Simulator();
  private FakeNode one;
  private FakeNode two;
  private final List<ClientImpl> clients = new ArrayList<>();

  @BeforeEach
  void start() {
    one = sim.node();
    two = sim.node();
  }

  @AfterEach
  void stop() {
    clients.forEach(ClientImpl::close);
    one.close();
    two.close();
  }

  private ClientImpl client(FakeNode... nodes) {
    return client(sim.config(nodes));
  }

  private ClientImpl client(Config config) {
    ClientImpl c = new ClientImpl(config);
    clients.add(c);
    return c;
  }

  private static ClusterRef cluster(int epoch, String leader) {
    return ClusterRef.newBuilder().setClusterId("c").setEpoch(epoch).setLeader(leader).build();
  }

  private static GetLockResponse lock(String name, ClusterRef cluster) {
    return GetLockResponse.newBuilder().setLock(Lock.newBuilder().setName(name))
        .setCluster(cluster).build();
  }

  /** Makes one attempt and returns its failure, or null on success. */
  private static Failure attempt(ClientImpl client) throws InterruptedException {
    BlockingQueue<List<Failure>> ended = new LinkedBlockingQueue<>();
    client.core().router.seed.attempt(CallKind.READ, Method.GET_LOCK,
        GetLockRequest.getDefaultInstance(), (response, failure) -> {
          List<Failure> failures = new ArrayList<>();
          failures.add(failure);
          ended.add(failures);
        });
    return ended.take().get(0);
  }

  /** Makes one attempt on a specific node, bypassing its breaker. */
  private static Failure attemptAt(Transport transport, FakeNode node) throws InterruptedException {
    BlockingQueue<Optional<Failure>> ended = new LinkedBlockingQueue<>();
    transport.attemptAt(transport.node(Endpoint.parse(node.url())), CallKind.READ, Method.GET_LOCK,
        GetLockRequest.getDefaultInstance(),
        (response, failure) -> ended.add(Optional.ofNullable(failure)));
    return ended.take().orElse(null);
  }

  /** HF-11.7. Later calls go directly to the leader. */
  @Test
  void notLeaderRedirectIsFollowed() throws Exception {
    one.on(Method.GET_LOCK,
        r -> FakeNode.rejection(ErrorReason.ERROR_REASON_NOT_LEADER, two.url()));
    two.on(Method.GET_LOCK, r -> lock("two", cluster(1, "")));
    ClientImpl c = client(one);
    c.getLock("x");
    int before = one.requests.size();
    assertNull(attempt(c));
    assertEquals(before, one.requests.size());
    assertTrue(two.requests.size() >= 2);
  }

  @Test
  void leaderHintIsFollowedUnlessDisabled() {
    one.on(Method.GET_LOCK, r -> lock("one", cluster(1, two.url())));
    two.on(Method.GET_LOCK, r -> lock("two", cluster(1, "")));
    ClientImpl c = client(one, two);
    assertEquals("one", c.getLock("x").name());
    assertEquals("two", c.getLock("x").name());
    ClientImpl singleEndpoint = client(one);
    assertEquals("one", singleEndpoint.getLock("x").name());
    sim.settle(); // the unconfigured leader is probed
    assertEquals("one", singleEndpoint.getLock("x").name()); // its hint is now adopted
    assertEquals("two", singleEndpoint.getLock("x").name());
    Config pinned = sim.config(one);
    pinned.followLeader = false;
    ClientImpl s = client(pinned);
    assertEquals("one", s.getLock("x").name());
    assertEquals("one", s.getLock("x").name());
  }

  /** HF-11.7: behind a load balancer, the leader's address may be unreachable. */
  @Test
  void unknownLeaderAddressIsProbedBeforeUse() throws Exception {
    one.on(Method.GET_LOCK, r -> lock("one", cluster(1, two.url())));
    two.on(Method.GET_LOCK, r -> FakeNode.NO_RESPONSE);
    ClientImpl c = client(one);
    assertNull(attempt(c));
    sim.advanceUntil("leader is probed", () -> !two.requests.isEmpty());
    for (int i = 0; i < 10; i++) {
      assertNull(attempt(c));
    }
    assertEquals(11, one.requests.size());
    assertTrue(((GetLockRequest) two.requests.get(0)).getStale());
  }

  /** HF-11.7: the DNS name may also resolve to nodes on the majority side of a partition. */
  @Test
  void noQuorumTriggersRedial() throws Exception {
    one.on(Method.GET_LOCK, r -> FakeNode.rejection(ErrorReason.ERROR_REASON_NO_QUORUM, ""));
    ClientImpl c = client(one);
    Node node = c.core().router.seed.node(Endpoint.parse(one.url()));
    var channel = node.channel(false, 0);
    assertEquals(Reason.NO_QUORUM, attempt(c).reason());
    assertTrue(channel.isShutdown());
    assertEquals(Reason.NO_QUORUM, attempt(c).reason());
  }

  /** Two nodes redirect to each other. */
  @Test
  void redirectsAreBounded() throws Exception {
    one.on(Method.GET_LOCK,
        r -> FakeNode.rejection(ErrorReason.ERROR_REASON_NOT_LEADER, two.url()));
    two.on(Method.GET_LOCK,
        r -> FakeNode.rejection(ErrorReason.ERROR_REASON_NOT_LEADER, one.url()));
    assertEquals(Reason.NOT_LEADER, attempt(client(one)).reason());
    assertEquals(4, one.requests.size() + two.requests.size());
  }

  /** HF-11.7. */
  @Test
  void olderEpochAndOtherClusterAreRejected() throws Exception {
    one.on(Method.GET_LOCK, r -> lock("one", cluster(2, "")));
    two.on(Method.GET_LOCK, r -> lock("two", cluster(1, "")));
    ClientImpl c = client(one, two);
    assertEquals("one", c.getLock("x").name());
    one.close();
    List<Failure> seen = new ArrayList<>();
    while (seen.isEmpty() || seen.getLast().networkError()) {
      seen.add(attempt(c));
    }
    assertTrue(seen.get(0).networkError());
    assertEquals(Reason.FORKED, seen.getLast().reason());
    two.on(Method.GET_LOCK, r -> lock("two", cluster(3, "").toBuilder().setClusterId("d").build()));
    one.restart();
    assertEquals("one", c.getLock("x").name());
  }

  /** HF-11.8. */
  @Test
  void breakerOpensAfterFiveFailures() throws Exception {
    one.on(Method.GET_LOCK, r -> FakeNode.rejection(ErrorReason.ERROR_REASON_NO_QUORUM, ""));
    ClientImpl c = client(one);
    for (int i = 0; i < 5; i++) {
      assertReason(Reason.NO_QUORUM, attempt(c).error());
    }
    Failure open = attempt(c);
    assertEquals(Reason.CIRCUIT_OPEN, open.reason());
    assertReason(Reason.NO_QUORUM, open.error().getCause());
    assertEquals(5, one.requests.size());
    one.on(Method.GET_LOCK, r -> lock("one", cluster(1, "")));
    assertEquals("one", c.getLock("x").name()); // retries until the breaker is half-open
    assertTrue(sim.now() > Breaker.OPEN_DURATION.toNanos());
    // Calls that bypass the breaker, such as renewals, are not counted.
    assertEquals("closed", c.core().router.seed.pick(true, false).node().breaker.state());
    assertNull(c.core().router.seed.pick(true, false).permit());
  }

  @Test
  void rejectionsDoNotOpenBreaker() {
    one.on(Method.GET_LOCK, r -> FakeNode.rejection(ErrorReason.ERROR_REASON_INVALID_NAME, ""));
    ClientImpl c = client(one);
    for (int i = 0; i < 10; i++) {
      assertFails(Reason.INVALID_NAME, () -> c.getLock("a//b"));
    }
    assertEquals(10, one.requests.size());
  }

  @Test
  void callFailsOverFromHungNode() {
    one.on(Method.GET_LOCK, r -> FakeNode.NO_RESPONSE);
    two.on(Method.GET_LOCK, r -> lock("two", cluster(1, "")));
    assertEquals("two", client(one, two).getLock("x").name());
  }

  @Test
  void plainGrpcErrorsAreMapped() {
    assertFails(Reason.INTERNAL, () -> client(one).getLock("x"));
    one.on(Method.GET_LOCK, r -> Status.UNAUTHENTICATED.asRuntimeException());
    assertFails(Reason.UNAUTHENTICATED,
        () -> client(one).getLock("x"));
  }

  /** Opens an event stream and returns a future that completes when it ends. */
  private CompletableFuture<Failure> listen(Transport transport) throws Exception {
    one.on(Method.EVENTS, r -> List.of(EventsResponse.getDefaultInstance()));
    CompletableFuture<EventsResponse> started = new CompletableFuture<>();
    CompletableFuture<Failure> ended = new CompletableFuture<>();
    transport.stream(Method.EVENTS, EventsRequest.getDefaultInstance(), new RpcClient.StreamListener<>() {
      @Override
      public void onMessage(EventsResponse e, Runnable requestNext) {
        started.complete(e);
        requestNext.run();
      }

      @Override
      public void onEnd(Failure failure) {
        ended.complete(failure);
      }
    });
    started.get();
    return ended;
  }

  /** Makes a successful call to a node, and reports whether the event stream was moved as a result. */
  private static boolean relocates(Transport transport, FakeNode node, FakeNode leader) throws InterruptedException {
    Node known = transport.node(Endpoint.parse(node.url()));
    long before = known.nextRelocationAt;
    node.on(Method.GET_LOCK, r -> lock("a", cluster(1, leader.url())));
    assertNull(attemptAt(transport, node));
    transport.relocateEventStream();
    return known.nextRelocationAt != before;
  }

  /** HF-11.7: at most every 10 s, since the leader may reject streams. */
  @Test
  void eventStreamMovesToResponsiveLeader() throws Exception {
    Transport transport = client(one, two).core().router.seed;
    final CompletableFuture<Failure> ended = listen(transport);
    assertFalse(relocates(transport, one, two)); // the leader has not yet proved reachable
    assertFalse(relocates(transport, two, one));
    assertTrue(relocates(transport, two, two));
    ended.get();

    assertFalse(relocates(transport, one, one));
    listen(transport);
    assertFalse(relocates(transport, two, two));
    sim.advance(10 * SECOND);
    assertTrue(relocates(transport, two, two));
  }

  @Test
  void eventStreamLeavesFailedNode() throws Exception {
    Transport transport = client(one, two).core().router.seed;
    final CompletableFuture<Failure> ended = listen(transport);
    one.on(Method.GET_LOCK, r -> Status.UNAVAILABLE.asRuntimeException());
    assertEquals(Reason.UNAVAILABLE, attemptAt(transport, one).reason());
    assertTrue(relocates(transport, two, one));
    ended.get();
  }

  private static WatchLocksResponse event(LockEventKind kind, String cursor) {
    return WatchLocksResponse.newBuilder().setKind(kind).setCursor(cursor)
        .setCluster(cluster(1, "")).build();
  }

  private List<String> requestedCursors() {
    return one.requests.stream().filter(r -> r instanceof WatchLocksRequest)
        .map(r -> ((WatchLocksRequest) r).getCursor()).toList();
  }

  @Test
  void silentStreamIsResumed() {
    one.on(Method.WATCH_LOCKS, r -> List.of(event(LockEventKind.LOCK_EVENT_KIND_PROGRESS, "p")));
    try (var events = client(one).watch("x")) {
      assertEquals("p", events.next().cursor());
      assertEquals("p", events.next().cursor());
      assertEquals(20, sim.now() / SECOND);
      assertEquals(List.of("", "p"), requestedCursors());
    }
  }

  /** HF-9.3. */
  @Test
  void watchReportsCompactionOnceAndResumes() {
    one.on(Method.WATCH_LOCKS, r -> ((WatchLocksRequest) r).getCursor().isEmpty()
        ? List.of(event(LockEventKind.LOCK_EVENT_KIND_PROGRESS, "p"))
        : FakeNode.rejection(ErrorReason.ERROR_REASON_COMPACTED, ""));
    try (var events = client(one).watch("x", "old")) {
      assertFails(Reason.COMPACTED, events::next);
      assertEquals(LockEvent.Kind.PROGRESS, events.next(HANG_LIMIT).orElseThrow()
          .kind());
    }
  }

  @Test
  void cancelledCallsDoNotOpenBreaker() throws Exception {
    one.on(Method.GET_LOCK, r -> FakeNode.NO_RESPONSE);
    ClientImpl c = client(one);
    for (int i = 0; i < 8; i++) {
      var call = c.getLockAsync("x");
      int requests = i + 1;
      sim.advanceUntil("request arrives", () -> one.requests.size() == requests);
      call.cancel(true);
    }
    one.on(Method.GET_LOCK, r -> lock("one", cluster(1, "")));
    assertFalse(c.getLock("x").name().isEmpty());
  }

  @Test
  void unreachableNodeFailsCallsAtTheCallTimeoutAndDoesNotDelayClose() {
    one.close();
    ClientImpl c = client(one);
    String message = assertThrows(UnavailableException.class, () -> c.lock("a").acquire()).getMessage();
    assertEquals(10 * SECOND, sim.now());
    assertTrue(message.startsWith("timed out opening a session: " + one.url() + ": "), message);
    assertThrows(UnavailableException.class, () -> c.getLock("a"));
    c.close();
    assertEquals(20 * SECOND, sim.now());
  }
}
