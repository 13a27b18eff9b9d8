package dev.holdfast;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static dev.holdfast.internal.session.Fakes.MS;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.ExecuteRequest;
import dev.holdfast.internal.gen.LockProto.ExecuteResponse;
import dev.holdfast.internal.gen.LockProto.Operation;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.SessionProto.CloseSessionRequest;
import dev.holdfast.internal.gen.SessionProto.OpenSessionResponse;
import dev.holdfast.internal.gen.SessionProto.RenewSessionResponse;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.transport.FakeNode;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.simulation.Simulator;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.parallel.Isolated;

/** HF-11.37: what happens to a lock once its handle is collected. {@link GarbageTest} uses the real collector. */
@Isolated("reads the shared log")
class CollectedHandleTest {
  private static final long HALF_TTL = 15 * SECOND;
  private static final long POLL_INTERVAL = 500 * MS;

  @RegisterExtension final Simulator sim = new Simulator();
  @AutoClose private final Warnings warnings = new Warnings();
  private final FakeNode node = sim.node().on(Method.EVENTS, r -> List.of())
      .on(Method.OPEN_SESSION, r -> OpenSessionResponse.newBuilder().setSessionId(7).setStamp(stamp())
          .setTtl(ProtoConv.toProto(Duration.ofSeconds(30))).setDeadlines(deadlines()).build())
      .on(Method.RENEW_SESSION,
          r -> RenewSessionResponse.newBuilder().setStamp(stamp()).setDeadlines(deadlines()).build())
      .on(Method.EXECUTE, r -> ExecuteResponse.newBuilder().setDeadlines(deadlines())
          .addAllResults(((ExecuteRequest) r).getOperationsList().stream().map(this::apply).toList()).build());
  private final HoldfastClient client = new ClientImpl(sim.config(node));
  private final String name = name();
  private final HoldfastLock lock = client.lock(name);
  private final List<Long> releasedAt = new ArrayList<>();

  private Stamp stamp() {
    return Stamp.newBuilder().setIndex(node.requests.size()).setTimeMs(1000 + sim.now() / MS).build();
  }

  private Deadlines deadlines() {
    return Deadlines.newBuilder().setSessionMs(stamp().getTimeMs() + 30_000).build();
  }

  /** Grants every acquire. */
  private OperationResult apply(Operation operation) {
    if (operation.hasRelease()) {
      releasedAt.add(sim.now());
      return OperationResult.newBuilder().setRelease(ReleaseResponse.newBuilder().setStamp(stamp())).build();
    }
    AcquireRequest acquire = operation.getAcquire();
    return OperationResult.newBuilder().setAcquire(AcquireResponse.newBuilder().setOutcome(Outcome.OUTCOME_GRANTED)
        .setStamp(stamp()).setGrant(Grant.newBuilder().setId(1).setToken(1).setDepth(1).setCached(acquire.getCached())
            .addAllClaims(acquire.getClaimsList()))).build();
  }

  /** Collects all handles, and lets the client find out. */
  private void collect() {
    sim.settle();
    sim.simulation.collectAll();
    sim.advance(POLL_INTERVAL);
  }

  private void assertWarning(String... parts) {
    sim.outside(() -> eventually("the warning is logged", () -> warnings.ofCollected(name).isPresent()));
    String warning = warnings.ofCollected(name).orElseThrow();
    assertTrue(Stream.of(parts).allMatch(warning::contains), warning);
  }

  private void assertReleasedAt(long nanos) {
    sim.advance(4 * HALF_TTL);
    assertEquals(List.of(nanos), releasedAt);
  }

  @Test
  void futureThatNothingHasReadIsReleasedAtOnce() {
    lock.acquireAsync();
    collect();
    assertWarning("CollectedHandleTest.futureThatNothingHasRead", "released now");
    assertReleasedAt(POLL_INTERVAL);
  }

  @Test
  void futureWhoseReaderGaveUpIsReleasedAfterATtlWithoutBeingCollected() {
    CompletableFuture<Handle> late = lock.acquireAsync();
    assertThrows(TimeoutException.class, () -> late.get(0, TimeUnit.SECONDS));
    assertReleasedAt(2 * HALF_TTL);
    assertTrue(late.isCancelled());
  }

  @Test
  void lockIsKeptForHalfATtlAndItsLockDelay() {
    lock.acquire(AcquireOptions.defaults().lockDelay(Duration.ofSeconds(2)));
    collect();
    assertWarning("CollectedHandleTest.lockIsKeptForHalfATtl", "released in 17 s");
    assertReleasedAt(POLL_INTERVAL + HALF_TTL + 2 * SECOND);
  }

  @Test
  void lockIsKeptForTheTimeThatItPromised() {
    long promised = lock.acquire().remaining().toNanos();
    assertTrue(promised > POLL_INTERVAL + HALF_TTL);
    collect();
    assertReleasedAt(promised);
  }

  @Test
  void lockWhoseLossIsObservedIsKept() {
    CompletionStage<LostReason> lost = lock.acquire().lost();
    collect();
    sim.advance(4 * HALF_TTL);
    assertEquals(List.of(), releasedAt);
    assertFalse(lost.toCompletableFuture().isDone());
  }

  @Test
  void lockSurvivesCloseButDoesNotDelayIt() {
    lock.acquireAsync().thenApply(Handle::token).join();
    collect();
    client.close();
    assertEquals(POLL_INTERVAL, sim.now());
    assertEquals(List.of(), releasedAt);
    assertTrue(node.requests.stream().noneMatch(CloseSessionRequest.class::isInstance));
  }

  @Test
  void useOfACachedGrantIsReported() {
    HoldfastLock cached = lock.with(AcquireOptions.defaults().cached(true));
    cached.acquire().close();
    cached.acquire();
    collect();
    assertWarning("from the cache", "released in 15 s");
  }
}
