package dev.holdfast.internal.api;

import static dev.holdfast.internal.session.Fakes.MS;
import static dev.holdfast.internal.session.Fakes.granted;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Handle;
import dev.holdfast.Mode;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.CancelResponse;
import dev.holdfast.internal.gen.LockProto.Operation;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.transport.Method;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests re-entry of held, lost and abandoned grants. */
class ReentryTest {
  private final SessionFixture env = new SessionFixture();
  private final ClientCore core = env.core(Runnable::run);
  private final AcquireOptions options = AcquireOptions.defaults().owner(new OwnerImpl(core));

  private CompletableFuture<Handle> acquire(AcquireOptions opts, Mode mode, String... names) {
    List<Claim> claims = List.of(names).stream().map(name -> new Claim(name, mode)).toList();
    CompletableFuture<Handle> acquiring = new LockImpl(core, claims, false, opts).acquireAsync(opts);
    env.time.runDue();
    return acquiring;
  }

  private static OperationResult grant(long id, long leaseMs, Mode mode, String... names) {
    Grant.Builder grant = Grant.newBuilder().setId(id).setToken(id)
        .setDeadlines(Deadlines.newBuilder().setLeaseMs(leaseMs));
    List.of(names).forEach(name -> grant.addClaims(ProtoConv.toProto(new Claim(name, mode))));
    return granted(grant, id);
  }

  /** Returns the operations of the batch in flight. */
  private List<Operation> pendingBatch() {
    env.time.runDue();
    assertTrue(env.server.hasPending(Method.EXECUTE));
    return env.server.batches.getLast().getOperationsList();
  }

  /** A downgrade would admit other owners while the outer handle still relies on its mode. */
  @Test
  void innerHandleDoesNotDowngrade() {
    CompletableFuture<Handle> acquiring = acquire(options, Mode.EXCLUSIVE, "a", "b");
    env.server.respondToBatch(r -> results(grant(1, 0, Mode.EXCLUSIVE, "a", "b")));
    Handle outer = acquiring.join();
    Handle inner = acquire(options, Mode.EXCLUSIVE, "a", "b").join();
    inner.downgrade();
    assertTrue(inner.convertAsync("a", Mode.INTENTION_SHARED, ConvertOptions.defaults()).isDone());
    assertTrue(inner.dropAsync("b").isDone());
    env.time.runDue();
    assertFalse(env.server.hasPending(Method.EXECUTE));
    assertEquals(List.of(new Claim("a", Mode.EXCLUSIVE), new Claim("b", Mode.EXCLUSIVE)), inner.claims());
    inner.releaseAsync().join();
    outer.dropAsync("b");
    assertTrue(pendingBatch().get(0).getConvert().getDrop());
  }

  /** The outer handle must keep S. */
  @Test
  void innerConversionFromSToIxRequestsSix() {
    CompletableFuture<Handle> acquiring = acquire(options, Mode.SHARED, "a");
    env.server.respondToBatch(r -> results(grant(1, 0, Mode.SHARED, "a")));
    acquiring.join();
    Handle inner = acquire(options, Mode.SHARED, "a").join();
    inner.convertAsync("a", Mode.INTENTION_EXCLUSIVE, ConvertOptions.defaults());
    assertEquals(Mode.SHARED_INTENTION_EXCLUSIVE, ProtoConv.toMode(pendingBatch().get(0).getConvert().getMode()));
  }

  /** The server still considers the grant held, and re-enters it shortly before it expires. */
  @Test
  void acquireAfterLocalExpiryGetsNewGrant() {
    acquire(options, Mode.EXCLUSIVE, "other");
    env.server.respondToBatch(r -> results(grant(1, 0, Mode.EXCLUSIVE, "other")));
    CompletableFuture<Handle> first = acquire(options.lease(Duration.ofMillis(500)), Mode.EXCLUSIVE, "a");
    env.server.respondToBatch(r -> results(grant(2, 1500, Mode.EXCLUSIVE, "a")));
    env.time.advance(446 * MS); // 500 ms x 0.99 - 50 ms
    assertFalse(first.join().isHeld());

    CompletableFuture<Handle> again = acquire(options, Mode.EXCLUSIVE, "a");
    env.server.respondToBatch(r -> results(reentered(2, Deadlines.newBuilder().setLeaseMs(1500))));
    assertFalse(again.isDone());
    List<Operation> requests = pendingBatch();
    assertEquals(List.of(2L, 2L), requests.subList(0, 2).stream().map(o -> o.getRelease().getGrantId()).toList());
    assertTrue(requests.get(2).hasAcquire());
    env.server.respondToBatch(r -> results(released(1), released(0), grant(3, 0, Mode.EXCLUSIVE, "a")));
    assertTrue(again.join().isHeld());
    assertEquals(3, again.join().grantId());
  }

  /** The acquire overtakes the release of the abandoned grant. */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void deadlinesOfAbandonedGrantAreNotInherited(boolean maxHold) {
    Duration second = Duration.ofSeconds(1);
    Deadlines.Builder deadlines =
        maxHold ? Deadlines.newBuilder().setMaxHoldMs(2000) : Deadlines.newBuilder().setLeaseMs(2000);
    acquire(maxHold ? options.maxHold(second) : options.lease(second), Mode.EXCLUSIVE, "a").cancel(false);
    final CompletableFuture<Handle> again = acquire(options, Mode.EXCLUSIVE, "a");
    env.time.advance(10 * MS); // sends the acquire and the cancel as a second batch
    Grant.Builder first = Grant.newBuilder().setId(1).setToken(1).setDepth(1).setDeadlines(deadlines);
    env.server.respondToBatch(r -> results(granted(first, 1)));
    env.server.respondToBatch(r -> results(OperationResult.newBuilder().setCancel(CancelResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(first)).build(), reentered(1, deadlines)));
    assertFalse(again.isDone());
    env.time.advance(10 * MS);
    while (env.server.hasPending(Method.EXECUTE)) {
      env.server.respondToBatch(r -> results(r.getOperationsList().stream()
          .map(o -> o.hasRelease() ? released(0) : grant(2, 0, Mode.EXCLUSIVE, "a")).toList()));
    }
    assertEquals(List.of(1L, 1L), env.server.batches.stream().flatMap(b -> b.getOperationsList().stream())
        .filter(Operation::hasRelease).map(o -> o.getRelease().getGrantId()).toList());
    env.time.advance(second.toNanos());
    assertEquals(2, again.getNow(null).grantId());
    assertTrue(again.join().isHeld());
  }

  /** The server has extended the lease to at least the requested duration. */
  @Test
  void reentryWithOwnLeaseIsKept() {
    CompletableFuture<Handle> acquiring = acquire(options.lease(Duration.ofSeconds(5)), Mode.EXCLUSIVE, "a");
    env.server.respondToBatch(r -> results(reentered(1, Deadlines.newBuilder().setLeaseMs(6000))));
    assertTrue(acquiring.isDone());
    assertTrue(acquiring.join().isHeld());
  }

  private static OperationResult reentered(long id, Deadlines.Builder deadlines) {
    return granted(Grant.newBuilder().setId(id).setToken(id).setDepth(2).setDeadlines(deadlines)
        .addClaims(ProtoConv.toProto(new Claim("a", Mode.EXCLUSIVE))), id);
  }

  private static OperationResult released(int depth) {
    return OperationResult.newBuilder().setRelease(ReleaseResponse.newBuilder().setDepth(depth)).build();
  }
}
