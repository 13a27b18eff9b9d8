package dev.holdfast.internal.api;

import static dev.holdfast.internal.session.Fakes.MS;
import static dev.holdfast.internal.session.Fakes.error;
import static dev.holdfast.internal.session.Fakes.granted;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Mode;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.internal.api.Telemetry.AcquireSpan;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.CancelResponse;
import dev.holdfast.internal.gen.LockProto.ConvertResponse;
import dev.holdfast.internal.gen.LockProto.Operation;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.SessionEventKind;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;

/** Tests how conversions of one grant interleave with cancellation and re-entry. */
class ConvertCallTest {
  private static final ConvertOptions NONE = ConvertOptions.defaults();

  private final SessionFixture env = new SessionFixture();
  private final Deque<Runnable> callbacks = new ArrayDeque<>(); // submitted to the executor but not yet run
  private final ClientCore core = env.core(callbacks::add);
  private final Hold hold = env.hold(grant(Mode.SHARED));
  private final HandleImpl handle = new HandleImpl(core, hold, new OwnerImpl(core), Nesting.NONE, null);
  private final OwnerImpl another = new OwnerImpl(core); // skips local re-entry; the fake server ignores owners
  private final List<Mode> converted = new ArrayList<>();
  private final Map<Long, Integer> held = new HashMap<>(Map.of(1L, 1)); // server-side depth by grant ID
  private long index = 2;

  private static Grant.Builder grant(Mode mode) {
    return Grant.newBuilder().setId(1).setToken(1).addClaims(ProtoConv.toProto(new Claim("a", mode)));
  }

  /** Responds to the oldest batch. Conversions are granted immediately, so cancels are always too late. */
  private void respond() {
    prepareResponse().run();
  }

  /** Executes the oldest batch, and returns an action that delivers the response. */
  private Runnable prepareResponse() {
    return env.server.prepareBatch(r -> results(r.getOperationsList().stream().map(this::respond).toList()));
  }

  private OperationResult respond(Operation o) {
    Stamp.Builder stamp = Stamp.newBuilder().setIndex(++index).setTimeMs(1000);
    if (o.hasAcquire()) { // re-enters grant 1 if it is exclusive, and otherwise gets grant 2
      boolean covered = held.containsKey(1L) && converted.getLast() == Mode.EXCLUSIVE;
      long id = covered ? 1 : 2;
      held.merge(id, 1, Integer::sum);
      return granted(grant(Mode.EXCLUSIVE).setId(id), index);
    }
    if (o.hasRelease()) {
      held.computeIfPresent(o.getRelease().getGrantId(), (id, depth) -> depth == 1 ? null : depth - 1);
      return OperationResult.newBuilder().setRelease(ReleaseResponse.newBuilder().setStamp(stamp)).build();
    }
    if (o.hasCancel()) {
      return OperationResult.newBuilder().setCancel(CancelResponse.newBuilder().setStamp(stamp)
          .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(converted.getLast()))).build();
    }
    converted.add(ProtoConv.toMode(o.getConvert().getMode()));
    return OperationResult.newBuilder().setConvert(ConvertResponse.newBuilder().setStamp(stamp)
        .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(ProtoConv.toMode(o.getConvert().getMode())))).build();
  }

  /** Runs timers, batches and callbacks until none is left. */
  private void settle() {
    env.time.runDue();
    while (env.server.hasPending(Method.EXECUTE) || !callbacks.isEmpty()) {
      if (callbacks.isEmpty()) {
        respond();
      } else {
        callbacks.poll().run();
        env.time.runDue();
      }
    }
  }

  private CompletableFuture<Void> upgrade() {
    CompletableFuture<Void> upgrade = handle.convertAsync("a", Mode.EXCLUSIVE, NONE);
    env.time.runDue();
    return upgrade;
  }

  private void assertConverted(Mode... modes) {
    assertEquals(List.of(modes), converted);
    assertEquals(modes[modes.length - 1], handle.claims().get(0).mode());
  }

  @Test
  void upgradeWaitsForPendingUndo() {
    upgrade().cancel(true);
    respond();
    assertEquals(Mode.EXCLUSIVE, handle.claims().get(0).mode());
    CompletableFuture<Void> again = handle.upgradeAsync(NONE);
    assertFalse(again.isDone());
    settle();
    again.join();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED, Mode.EXCLUSIVE);
  }

  /** The cancellation comes after the grant but before the future completes. */
  @Test
  void upgradeWaitsForUndoOfUnreportedUpgrade() {
    CompletableFuture<Void> upgrade = upgrade();
    respond();
    assertTrue(upgrade.cancel(true));
    CompletableFuture<Void> again = handle.upgradeAsync(NONE);
    assertFalse(again.isDone());
    settle();
    again.join();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED, Mode.EXCLUSIVE);
  }

  @Test
  void upgradeCancelledBeforeCompletionIsUndone() {
    CompletableFuture<Void> upgrade = upgrade();
    respond();
    upgrade.cancel(true);
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
  }

  /** The caller sees an error, so an upgrade that the first attempt applied must be reverted. */
  @Test
  void upgradeRejectedAfterLostResponseIsUndone() {
    CompletableFuture<Void> upgrade = upgrade();
    converted.add(Mode.EXCLUSIVE);
    env.server.fail(Method.EXECUTE, Failure.of(Reason.OUTCOME_UNKNOWN, "?"));
    env.time.advance(100 * MS);
    env.server.fail(Method.EXECUTE, Failure.of(Reason.PERMISSION_DENIED, "rejected by proxy"));
    callbacks.poll().run();
    assertTrue(upgrade.isCompletedExceptionally());
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
  }

  /** After STALE_REQUEST the next conversion may have started, and an undo could revert it. */
  @Test
  void upgradeReportedAfterSlotReleaseIsKept() {
    env.event(EventsResponse.newBuilder()); // starts the stream
    CompletableFuture<Void> upgrade = upgrade();
    env.server.respondToBatch(r -> results(OperationResult.newBuilder().setConvert(ConvertResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_QUEUED).setStamp(Stamp.newBuilder().setIndex(3))).build()));
    upgrade.cancel(true);
    env.time.runDue();
    env.server.respondToBatch(r -> results(error(
        ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_STALE_REQUEST))));
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_OUTCOME)
        .setRequestId(2).setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Mode.EXCLUSIVE))
        .setStamp(Stamp.newBuilder().setIndex(4)));
    assertFalse(env.server.hasPending(Method.EXECUTE));
    assertEquals(Mode.EXCLUSIVE, handle.claims().get(0).mode());
  }

  @Test
  void upgradeObservedByAnotherCallerIsKept() {
    CompletableFuture<Void> upgrade = upgrade();
    respond();
    assertTrue(handle.upgradeAsync(NONE).isDone());
    upgrade.cancel(true);
    settle();
    assertConverted(Mode.EXCLUSIVE);
  }

  @Test
  void reenteredUpgradeIsKept() {
    CompletableFuture<Void> upgrade = upgrade();
    respond();
    assertNotNull(env.ownerState.reenter(List.of(new Claim("a", Mode.EXCLUSIVE))));
    upgrade.cancel(true);
    settle();
    assertConverted(Mode.EXCLUSIVE);
  }

  @Test
  void upgradeReenteredInWeakerModeIsUndone() {
    CompletableFuture<Void> upgrade = upgrade();
    respond();
    assertNotNull(env.ownerState.reenter(List.of(new Claim("a", Mode.SHARED))));
    upgrade.cancel(true);
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
  }

  /** Starts another acquire that the fake server attributes to the same owner. */
  private AcquireCall acquire() {
    AcquireCall acquire = AcquireCall.start(core, another, Nesting.NONE, List.of(new Claim("a", Mode.EXCLUSIVE)),
        AcquireOptions.defaults(),
        AcquireSpan.NONE.trace(), null);
    env.time.advance(10 * MS); // makes the first batch overdue, so that a second is sent
    return acquire;
  }

  private static long grantOf(AcquireCall acquire) {
    assertTrue(acquire.outcome().isDone());
    return acquire.outcome().join().id;
  }

  /** Cancels a granted upgrade and leaves the batch that reverts it in flight. */
  private void startUndo() {
    upgrade().cancel(true);
    respond();
    assertConverted(Mode.EXCLUSIVE);
  }

  private void respondToNewest() {
    env.server.pending.addFirst(env.server.pending.removeLast());
    respond();
  }

  @Test
  void acquireDuringUndoIsResubmitted() {
    startUndo();
    AcquireCall inner = acquire();
    respondToNewest();
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
    assertEquals(2, grantOf(inner));
    assertEquals(Map.of(1L, 1, 2L, 1), held);
  }

  @Test
  void acquireWithResponseAfterUndoIsResubmitted() {
    startUndo();
    AcquireCall inner = acquire();
    env.server.pending.addFirst(env.server.pending.removeLast());
    Runnable reentered = prepareResponse();
    respond();
    reentered.run();
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
    assertEquals(2, grantOf(inner));
    assertEquals(Map.of(1L, 1, 2L, 1), held);
  }

  /** The downgrade must still be tracked after the hold's last handle is released. */
  @Test
  void acquireDuringUndoAndReleaseIsResubmitted() {
    startUndo();
    AcquireCall.start(core, another, Nesting.NONE, List.of(new Claim("a", Mode.EXCLUSIVE)), AcquireOptions.defaults(),
        AcquireSpan.NONE.trace(), null);
    handle.releaseAsync();
    env.time.advance(10 * MS);
    respondToNewest();
    settle();
    assertEquals(Map.of(2L, 1), held);
  }

  @Test
  void acquireDuringDowngradeIsResubmitted() {
    upgrade();
    settle();
    handle.convertAsync("a", Mode.SHARED, NONE);
    env.time.runDue();
    AcquireCall inner = acquire();
    respondToNewest();
    settle();
    assertEquals(2, grantOf(inner));
  }

  @Test
  void acquireCanBeAbortedBeforeResubmission() {
    startUndo();
    AcquireCall inner = acquire();
    respondToNewest();
    assertFalse(inner.outcome().isDone());
    inner.abort(Reason.CANCELLED.exception("cancelled"));
    assertTrue(inner.outcome().isCompletedExceptionally());
    settle();
    assertEquals(Map.of(1L, 1), held);
  }

  @Test
  void upgradeReenteredOnServerIsKept() {
    CompletableFuture<Void> upgrade = upgrade();
    Runnable upgraded = prepareResponse();
    AcquireCall inner = acquire();
    respond();
    assertEquals(1, grantOf(inner));
    upgrade.cancel(true);
    upgraded.run();
    settle();
    assertConverted(Mode.EXCLUSIVE);
  }

  /** The undo is queued behind another conversion when the re-entry happens. */
  @Test
  void reentryCancelsQueuedUndo() {
    CompletableFuture<Void> upgrade = upgrade();
    respond();
    hold.claims = List.of(new Claim("a", Mode.EXCLUSIVE), new Claim("b", Mode.SHARED));
    handle.convertAsync("b", Mode.EXCLUSIVE, NONE);
    env.time.runDue();
    upgrade.cancel(true);
    AcquireCall inner = acquire();
    respondToNewest();
    assertEquals(1, grantOf(inner));
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.EXCLUSIVE);
  }

  private ConvertCall start(Mode mode) {
    return ConvertCall.start(core, handle, "a", mode, NONE, new ThreadHandles());
  }

  /** The second conversion is aborted just as it receives the slot. The third must start, and the fourth must wait. */
  @Test
  void conversionSlotIsPassedOnOnce() {
    start(Mode.SHARED);
    ConvertCall second = start(Mode.SHARED);
    start(Mode.SHARED);
    env.session.lock();
    hold.nextConversion();
    second.abort(Reason.CANCELLED.exception("cancelled"));
    env.session.unlock();
    start(Mode.SHARED);
    env.time.advance(10 * MS);
    assertEquals(2, env.server.batches.stream().flatMap(b -> b.getOperationsList().stream())
        .filter(Operation::hasConvert).count());
  }

  @Test
  void timeoutBeforeSendReportsUnavailable() {
    env.submit("b");
    ConvertCall conversion = start(Mode.EXCLUSIVE);
    conversion.abort(Reason.UNAVAILABLE.exception("timed out"));
    assertEquals(UnavailableException.class,
        assertThrows(ExecutionException.class, conversion.outcome()::get).getCause().getClass());
  }

  private CompletableFuture<Void> convertToIx() {
    CompletableFuture<Void> conversion = handle.convertAsync("a", Mode.INTENTION_EXCLUSIVE, NONE);
    env.time.runDue();
    return conversion;
  }

  @Test
  void cancelledConversionToIxNeverGivesUpS() {
    assertTrue(convertToIx().cancel(true));
    settle();
    assertConverted(Mode.SHARED_INTENTION_EXCLUSIVE, Mode.SHARED);
  }

  private void assertSucceedsOnceSixIsGranted(Consumer<CompletableFuture<Void>> abort) {
    CompletableFuture<Void> conversion = convertToIx();
    respond();
    abort.accept(conversion);
    assertTrue(conversion.isDone() && !conversion.isCompletedExceptionally());
    settle();
    assertConverted(Mode.SHARED_INTENTION_EXCLUSIVE, Mode.INTENTION_EXCLUSIVE);
  }

  @Test
  void cancelDuringDowngradeFromSixReportsSuccess() {
    assertSucceedsOnceSixIsGranted(conversion -> assertFalse(conversion.cancel(true)));
  }

  @Test
  void timeoutDuringDowngradeFromSixReportsSuccess() {
    assertSucceedsOnceSixIsGranted(conversion -> conversion.completeExceptionally(new TimeoutException()));
  }

  @Test
  void interruptDuringDowngradeFromSixReportsSuccess() {
    ConvertCall conversion = start(Mode.INTENTION_EXCLUSIVE);
    env.time.runDue();
    respond();
    assertFalse(conversion.outcome().isDone());
    conversion.abort(Reason.CANCELLED.exception("interrupted"));
    assertTrue(conversion.outcome().isDone() && !conversion.outcome().isCompletedExceptionally());
    settle();
    assertConverted(Mode.SHARED_INTENTION_EXCLUSIVE, Mode.INTENTION_EXCLUSIVE);
  }
}
