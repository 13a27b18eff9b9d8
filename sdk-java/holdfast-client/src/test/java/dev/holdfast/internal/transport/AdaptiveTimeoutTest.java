package dev.holdfast.internal.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.session.Fakes;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.simulation.Simulator;
import io.grpc.ManagedChannel;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** HF-11.7: tests that the client backs off from a slow server instead of flooding it with retries and reconnects. */
class AdaptiveTimeoutTest {
  private static final long SECOND = Fakes.SECOND;

  @RegisterExtension final Simulator sim = new Simulator();

  private static long seconds(AdaptiveTimeout adaptive, CallKind kind) {
    return adaptive.budget(kind).timeout() / SECOND;
  }

  /** Times out successive attempts and returns their timeouts in seconds. */
  private static List<Long> timeOut(AdaptiveTimeout adaptive, CallKind kind, int attempts) {
    List<Long> elapsed = new ArrayList<>();
    for (int i = 0; i < attempts; i++) {
      AdaptiveTimeout.Budget time = adaptive.budget(kind);
      elapsed.add(time.timeout() / SECOND);
      adaptive.onTimeout(time);
    }
    return elapsed;
  }

  @Test
  void timeoutGrowsOnExpiryAndShrinksOnFastResponse() {
    AdaptiveTimeout adaptive = new AdaptiveTimeout();
    assertEquals(List.of(3L, 6L, 12L, 12L), timeOut(adaptive, CallKind.BATCH, 4));
    adaptive.onResponse(adaptive.budget(CallKind.BATCH), 12 * SECOND / 16); // exactly at the threshold
    assertEquals(12, seconds(adaptive, CallKind.BATCH));
    adaptive.onResponse(adaptive.budget(CallKind.BATCH), 12 * SECOND / 16 - 1);
    assertEquals(6, seconds(adaptive, CallKind.BATCH));
    adaptive.onResponse(adaptive.budget(CallKind.BATCH), 1);
    adaptive.onResponse(adaptive.budget(CallKind.BATCH), 1);
    assertEquals(3, seconds(adaptive, CallKind.BATCH));
  }

  /** Growing early avoids a retry storm from clients that would all time out together. */
  @Test
  void timeoutGrowsOnSlowResponse() {
    AdaptiveTimeout adaptive = new AdaptiveTimeout();
    adaptive.onResponse(adaptive.budget(CallKind.BATCH), 3 * SECOND / 4); // exactly at the threshold
    assertEquals(3, seconds(adaptive, CallKind.BATCH));
    adaptive.onResponse(adaptive.budget(CallKind.BATCH), 3 * SECOND / 4 + 1);
    assertEquals(6, seconds(adaptive, CallKind.BATCH));
    adaptive.onResponse(adaptive.budget(CallKind.BATCH), SECOND);
    assertEquals(6, seconds(adaptive, CallKind.BATCH));
    adaptive.onResponse(adaptive.budget(CallKind.BATCH), 2 * SECOND);
    assertEquals(12, seconds(adaptive, CallKind.BATCH));
  }

  @Test
  void lockWaitsDoNotAffectTimeout() {
    AdaptiveTimeout adaptive = new AdaptiveTimeout();
    adaptive.onResponse(adaptive.budget(CallKind.WAIT), 60 * SECOND);
    assertEquals(3, seconds(adaptive, CallKind.BATCH));
  }

  @Test
  void concurrentAttemptsCountOnce() {
    AdaptiveTimeout adaptive = new AdaptiveTimeout();
    AdaptiveTimeout.Budget first = adaptive.budget(CallKind.BATCH);
    AdaptiveTimeout.Budget second = adaptive.budget(CallKind.READ);
    adaptive.onTimeout(first);
    adaptive.onTimeout(second);
    assertEquals(6, seconds(adaptive, CallKind.BATCH));
    adaptive.onResponse(second, 1); // started at the previous level, so ignored
    assertEquals(6, seconds(adaptive, CallKind.BATCH));
  }

  /** Without its cap, a read could spend the whole call timeout on one frozen node. */
  @Test
  void timeoutIsCappedPerCallKind() {
    assertEquals(List.of(3L, 5L, 5L), timeOut(new AdaptiveTimeout(), CallKind.renewal(5 * SECOND), 3));
    assertEquals(List.of(2L, 2L, 2L), timeOut(new AdaptiveTimeout(), CallKind.renewal(2 * SECOND), 3));
    assertEquals(List.of(30L, 30L), timeOut(new AdaptiveTimeout(), CallKind.ADMIN, 2));
    assertEquals(List.of(3L, 5L, 5L), timeOut(new AdaptiveTimeout(), CallKind.READ, 3));
    assertEquals(List.of(5L, 10L, 20L, 20L), timeOut(new AdaptiveTimeout(), CallKind.STREAM, 4));
  }

  @Test
  void renewalTimeoutIsCappedAtSixthOfTtl() {
    for (long ttl : new long[] {6, 30, 3600}) {
      SessionFixture env = new SessionFixture(0, 0, ttl);
      env.time.advance(ttl * SECOND / 2);
      CallKind kind = env.server.pending.stream().filter(p -> p.method() == Method.RENEW_SESSION)
          .findFirst().orElseThrow().kind();
      assertEquals(Math.min(3 * SECOND, ttl * SECOND / 6), kind.timeout());
      assertEquals(ttl * SECOND / 6, kind.maxTimeout());
    }
  }

  @Test
  void redialsBackOffExponentially() {
    Node node = new Transport(sim.config(), null).node(Endpoint.parse("127.0.0.1:1"));
    ManagedChannel channel = node.channel(false, 0);
    List<Long> redials = new ArrayList<>();
    for (long second = 0; second < 100; second++) {
      node.onFailure(false, second * SECOND);
      if (node.channel(false, second * SECOND) != channel) {
        redials.add(second);
        channel = node.channel(false, second * SECOND);
      }
      node.onFailure(false, second * SECOND + SECOND - 1);
      assertEquals(channel, node.channel(false, second * SECOND));
    }
    assertEquals(List.of(0L, 1L, 3L, 7L, 15L, 31L, 61L, 91L), redials);
    node.onResponse();
    for (long second = 100; second < 104; second++) {
      node.onFailure(false, second * SECOND);
      if (node.channel(false, second * SECOND) != channel) {
        redials.add(second);
        channel = node.channel(false, second * SECOND);
      }
    }
    assertEquals(List.of(100L, 101L, 103L), redials.subList(8, redials.size()));
    node.close();
  }

  /** Slow batches must not also replace the connection that carries renewals. */
  @Test
  void controlAndDataConnectionsRedialIndependently() {
    Node node = new Transport(sim.config(), null).node(Endpoint.parse("127.0.0.1:1"));
    ManagedChannel control = node.channel(true, 0);
    ManagedChannel data = node.channel(false, 0);
    node.onFailure(false, SECOND);
    assertEquals(control, node.channel(true, SECOND));
    assertNotEquals(data, node.channel(false, SECOND));
    node.onFailure(true, SECOND);
    assertNotEquals(control, node.channel(true, SECOND));
    node.close();
  }

  /** Makes one attempt with a base timeout of 50 ms, and returns its duration. */
  private long attempt(ClientImpl client, BlockingQueue<List<Failure>> ended) throws InterruptedException {
    long startedAt = sim.now();
    client.core().router.seed.attempt(new CallKind(false, true, 50 * Fakes.MS, 150 * Fakes.MS), Method.GET_LOCK,
        GetLockRequest.getDefaultInstance(), (response, failure) ->
            ended.add(failure == null ? List.of() : List.of(failure)));
    List<Failure> failures = ended.take();
    long elapsed = sim.now() - startedAt;
    ended.add(failures);
    return elapsed;
  }

  /** HF-11.7. */
  @Test
  void connectionSurvivesTwoTimeouts() throws IOException, InterruptedException {
    try (FakeNode fake = sim.node()) {
      Config config = sim.config(fake, sim.node());
      try (ClientImpl client = new ClientImpl(config)) {
        Transport transport = client.core().router.seed;
        Node node = transport.node(Endpoint.parse(fake.url()));
        ManagedChannel channel = node.channel(false, config.clock.now());
        List<Boolean> kept = new ArrayList<>();
        for (boolean responds : new boolean[] {true, false, false, true, false, false, false}) {
          fake.on(Method.GET_LOCK, r -> responds ? GetLockResponse.getDefaultInstance() : FakeNode.NO_RESPONSE);
          long timeout = responds ? 20 * SECOND : 50 * Fakes.MS;
          BlockingQueue<Boolean> succeeded = new LinkedBlockingQueue<>();
          transport.attemptAt(node, new CallKind(false, true, timeout, timeout), Method.GET_LOCK,
              GetLockRequest.getDefaultInstance(), (response, failure) -> succeeded.add(failure == null));
          assertEquals(responds, succeeded.take());
          kept.add(node.channel(false, config.clock.now()) == channel);
        }
        assertEquals(List.of(true, true, true, true, true, true, false), kept);
      }
    }
  }

  @Test
  void timeoutAdaptsToHungNodeAndRecovers() throws IOException, InterruptedException {
    try (FakeNode node = sim.node()) {
      node.on(Method.GET_LOCK, r -> FakeNode.NO_RESPONSE);
      ClientImpl client = new ClientImpl(sim.config(node));
      BlockingQueue<List<Failure>> ended = new LinkedBlockingQueue<>();
      for (long expected : new long[] {50, 100, 150, 150}) {
        assertEquals(expected * Fakes.MS, attempt(client, ended));
        assertTrue(ended.take().get(0).networkError());
      }
      CallKind longCall = new CallKind(false, true, 60 * SECOND, 240 * SECOND);
      assertEquals(240, seconds(client.core().router.seed.adaptiveTimeout, longCall));
      client.core().router.seed.attempt(longCall, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
          (response, failure) -> ended.add(List.of())).cancel(); // cancellation must not affect the timeout
      ended.take();
      assertEquals(240, seconds(client.core().router.seed.adaptiveTimeout, longCall));
      node.on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
      for (long expected : new long[] {120, 60}) {
        BlockingQueue<RpcClient.Response<GetLockResponse>> responses = new LinkedBlockingQueue<>();
        client.core().router.seed.attempt(longCall, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
            (response, failure) -> {
              assertNull(failure);
              responses.add(response);
            });
        responses.take();
        assertEquals(expected, seconds(client.core().router.seed.adaptiveTimeout, longCall));
      }
      client.close();
    }
  }
}
