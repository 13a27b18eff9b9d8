package dev.holdfast.internal;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.Fakes.World;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import io.grpc.ManagedChannel;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** HF-11.7: tests that the client backs off from a slow server instead of flooding it with retries and reconnects. */
class SlowServiceTest {
  private static final long SECOND = Fakes.SECOND;

  private static long seconds(Slowness slow, CallKind kind) {
    return slow.attempt(kind).timeout() / SECOND;
  }

  /** Times out successive attempts and returns their timeouts in seconds. */
  private static List<Long> runOut(Slowness slow, CallKind kind, int attempts) {
    List<Long> took = new ArrayList<>();
    for (int i = 0; i < attempts; i++) {
      Slowness.Time time = slow.attempt(kind);
      took.add(time.timeout() / SECOND);
      slow.late(time);
    }
    return took;
  }

  @Test
  void attemptsGetLongerWhileTheyRunOutOfTime() {
    Slowness slow = new Slowness();
    assertEquals(List.of(3L, 6L, 12L, 12L), runOut(slow, CallKind.BATCH, 4));
    slow.answered(slow.attempt(CallKind.BATCH), 12 * SECOND / 16); // exactly at the threshold
    assertEquals(12, seconds(slow, CallKind.BATCH));
    slow.answered(slow.attempt(CallKind.BATCH), 12 * SECOND / 16 - 1);
    assertEquals(6, seconds(slow, CallKind.BATCH));
    slow.answered(slow.attempt(CallKind.BATCH), 1);
    slow.answered(slow.attempt(CallKind.BATCH), 1);
    assertEquals(3, seconds(slow, CallKind.BATCH));
  }

  /** Growing early avoids a retry storm from clients that would all time out together. */
  @Test
  void attemptsGetLongerBeforeTheyRunOutOfTime() {
    Slowness slow = new Slowness();
    slow.answered(slow.attempt(CallKind.BATCH), 3 * SECOND / 4); // exactly at the threshold
    assertEquals(3, seconds(slow, CallKind.BATCH));
    slow.answered(slow.attempt(CallKind.BATCH), 3 * SECOND / 4 + 1);
    assertEquals(6, seconds(slow, CallKind.BATCH));
    slow.answered(slow.attempt(CallKind.BATCH), SECOND);
    assertEquals(6, seconds(slow, CallKind.BATCH));
    slow.answered(slow.attempt(CallKind.BATCH), 2 * SECOND);
    assertEquals(12, seconds(slow, CallKind.BATCH));
  }

  @Test
  void waitsSayNothing() {
    Slowness slow = new Slowness();
    slow.answered(slow.attempt(CallKind.WAIT), 60 * SECOND);
    assertEquals(3, seconds(slow, CallKind.BATCH));
  }

  @Test
  void attemptsBesideEachOtherCountOnce() {
    Slowness slow = new Slowness();
    Slowness.Time first = slow.attempt(CallKind.BATCH);
    Slowness.Time second = slow.attempt(CallKind.READ);
    slow.late(first);
    slow.late(second);
    assertEquals(6, seconds(slow, CallKind.BATCH));
    slow.answered(second, 1); // started at the previous level, so ignored
    assertEquals(6, seconds(slow, CallKind.BATCH));
  }

  /** Without its cap, a read could spend the whole call timeout on one frozen node. */
  @Test
  void noAttemptGetsMoreThanItMay() {
    assertEquals(List.of(3L, 5L, 5L), runOut(new Slowness(), CallKind.renewal(5 * SECOND), 3));
    assertEquals(List.of(2L, 2L, 2L), runOut(new Slowness(), CallKind.renewal(2 * SECOND), 3));
    assertEquals(List.of(30L, 30L), runOut(new Slowness(), CallKind.ADMIN, 2));
    assertEquals(List.of(3L, 5L, 5L), runOut(new Slowness(), CallKind.READ, 3));
    assertEquals(List.of(5L, 10L, 20L, 20L), runOut(new Slowness(), CallKind.STREAM, 4));
  }

  @Test
  void renewalsLeaveTimeForOthers() {
    for (long ttl : new long[] {6, 30, 3600}) {
      World w = new World(0, 0, ttl);
      w.time.pass(ttl * SECOND / 2);
      CallKind kind = w.service.pending.stream().filter(p -> p.method() == Method.RENEW_SESSION)
          .findFirst().orElseThrow().kind();
      assertEquals(Math.min(3 * SECOND, ttl * SECOND / 6), kind.timeout());
      assertEquals(ttl * SECOND / 6, kind.longest());
    }
  }

  @Test
  void connectionsAreGivenUpLessAndLessOften() {
    Node node = new Node(Endpoint.parse("127.0.0.1:1"), null, new Config());
    ManagedChannel channel = node.channel(false, 0);
    List<Long> given = new ArrayList<>();
    for (long second = 0; second < 100; second++) {
      node.failed(false, second * SECOND);
      if (node.channel(false, second * SECOND) != channel) {
        given.add(second);
        channel = node.channel(false, second * SECOND);
      }
      node.failed(false, second * SECOND + SECOND - 1);
      assertEquals(channel, node.channel(false, second * SECOND));
    }
    assertEquals(List.of(0L, 1L, 3L, 7L, 15L, 31L, 61L, 91L), given);
    node.answered();
    for (long second = 100; second < 104; second++) {
      node.failed(false, second * SECOND);
      if (node.channel(false, second * SECOND) != channel) {
        given.add(second);
        channel = node.channel(false, second * SECOND);
      }
    }
    assertEquals(List.of(100L, 101L, 103L), given.subList(8, given.size()));
    node.close();
  }

  /** Slow batches must not also replace the connection that carries renewals. */
  @Test
  void connectionsAreGivenUpByKind() {
    Node node = new Node(Endpoint.parse("127.0.0.1:1"), null, new Config());
    ManagedChannel control = node.channel(true, 0);
    ManagedChannel data = node.channel(false, 0);
    node.failed(false, SECOND);
    assertEquals(control, node.channel(true, SECOND));
    assertNotEquals(data, node.channel(false, SECOND));
    node.failed(true, SECOND);
    assertNotEquals(control, node.channel(true, SECOND));
    node.close();
  }

  /** Makes one attempt with a base timeout of 50 ms, and returns its duration. */
  private static long once(Client client, BlockingQueue<List<Failure>> ended) throws InterruptedException {
    long begun = System.nanoTime();
    client.core().transport.once(new CallKind(false, true, 50 * Fakes.MS, 150 * Fakes.MS), Method.GET_LOCK,
        GetLockRequest.getDefaultInstance(), (answer, failure) ->
            ended.add(failure == null ? List.of() : List.of(failure)));
    List<Failure> failures = ended.poll(20, TimeUnit.SECONDS);
    long took = System.nanoTime() - begun;
    ended.add(failures);
    return took;
  }

  @Test
  void attemptsAtANodeThatHangs() throws IOException, InterruptedException {
    Config config = new Config();
    try (FakeNode node = new FakeNode()) {
      node.on(Method.GET_LOCK, r -> FakeNode.SILENCE);
      config.endpoints.add(node.url());
      Client client = new Client(config);
      BlockingQueue<List<Failure>> ended = new LinkedBlockingQueue<>();
      for (long least : new long[] {50, 100, 150, 150}) {
        assertTrue(once(client, ended) >= least * Fakes.MS);
        assertTrue(ended.take().get(0).unreached());
      }
      CallKind patient = new CallKind(false, true, 60 * SECOND, 240 * SECOND);
      assertEquals(240, seconds(client.core().transport.slowness, patient));
      client.core().transport.once(patient, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
          (answer, failure) -> ended.add(List.of())).cancel(); // cancellation must not affect the timeout
      ended.take();
      assertEquals(240, seconds(client.core().transport.slowness, patient));
      node.on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
      for (long left : new long[] {120, 60}) {
        BlockingQueue<Calls.Answer<GetLockResponse>> answers = new LinkedBlockingQueue<>();
        client.core().transport.once(patient, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
            (answer, failure) -> {
              assertNull(failure);
              answers.add(answer);
            });
        answers.take();
        assertEquals(left, seconds(client.core().transport.slowness, patient));
      }
      client.close();
    }
  }
}
