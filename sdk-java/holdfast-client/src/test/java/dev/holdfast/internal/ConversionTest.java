package dev.holdfast.internal;

import static dev.holdfast.internal.Fakes.MS;
import static dev.holdfast.internal.Fakes.error;
import static dev.holdfast.internal.Fakes.granted;
import static dev.holdfast.internal.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Mode;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.internal.Fakes.World;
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
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Tests how conversions of one grant interleave with cancellation and re-entry. */
class ConversionTest {
  private static final AcquireOptions NONE = AcquireOptions.defaults();

  private final World w = new World();
  private final Deque<Runnable> untold = new ArrayDeque<>(); // submitted to the executor but not yet run
  private final Core core = w.core(untold::add);
  private final Hold hold = w.hold(grant(Mode.SHARED));
  private final HandleImpl handle = new HandleImpl(core, hold, new OwnerImpl(core));
  private final OwnerImpl another = new OwnerImpl(core); // skips local re-entry; the fake server ignores owners
  private final List<Mode> converted = new ArrayList<>();
  private final Map<Long, Integer> held = new HashMap<>(Map.of(1L, 1)); // server-side depth by grant ID
  private long index = 2;

  @AfterEach
  void close() {
    core.close();
  }

  private static Grant.Builder grant(Mode mode) {
    return Grant.newBuilder().setId(1).setToken(1).addClaims(Convert.claimOut(new Claim("a", mode)));
  }

  /** Responds to the oldest batch. Conversions are granted immediately, so cancels are always too late. */
  private void answer() {
    slowly().run();
  }

  /** Executes the oldest batch, and returns an action that delivers the response. */
  private Runnable slowly() {
    return w.service.slowly(r -> results(r.getOperationsList().stream().map(this::answer).toList()));
  }

  private OperationResult answer(Operation o) {
    Stamp.Builder stamp = Stamp.newBuilder().setIndex(++index).setTimeMs(1000);
    if (o.hasAcquire()) { // re-enters grant 1 if it is exclusive, and otherwise gets grant 2
      boolean covered = held.containsKey(1L) && converted.get(converted.size() - 1) == Mode.EXCLUSIVE;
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
          .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(converted.get(converted.size() - 1)))).build();
    }
    converted.add(Convert.modeIn(o.getConvert().getMode()));
    return OperationResult.newBuilder().setConvert(ConvertResponse.newBuilder().setStamp(stamp)
        .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Convert.modeIn(o.getConvert().getMode())))).build();
  }

  /** Runs timers, batches and callbacks until none is left. */
  private void settle() {
    w.time.settle();
    while (w.service.called(Method.EXECUTE) || !untold.isEmpty()) {
      if (untold.isEmpty()) {
        answer();
      } else {
        untold.poll().run();
        w.time.settle();
      }
    }
  }

  private CompletableFuture<Void> raise() {
    CompletableFuture<Void> raise = handle.convertAsync("a", Mode.EXCLUSIVE, NONE);
    w.time.settle();
    return raise;
  }

  private void assertConverted(Mode... modes) {
    assertEquals(List.of(modes), converted);
    assertEquals(modes[modes.length - 1], handle.claims().get(0).mode());
  }

  @Test
  void upgradeAfterARaiseThatIsBeingUndone() {
    raise().cancel(true);
    answer();
    assertEquals(Mode.EXCLUSIVE, handle.claims().get(0).mode());
    CompletableFuture<Void> again = handle.upgradeAsync(NONE);
    assertFalse(again.isDone());
    settle();
    again.join();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED, Mode.EXCLUSIVE);
  }

  /** The cancellation comes after the grant but before the future completes. */
  @Test
  void upgradeAfterARaiseThatWasNotTold() {
    CompletableFuture<Void> raise = raise();
    answer();
    assertTrue(raise.cancel(true));
    CompletableFuture<Void> again = handle.upgradeAsync(NONE);
    assertFalse(again.isDone());
    settle();
    again.join();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED, Mode.EXCLUSIVE);
  }

  @Test
  void aRaiseThatWasNotToldIsUndone() {
    CompletableFuture<Void> raise = raise();
    answer();
    raise.cancel(true);
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
  }

  /** The caller sees an error, so an upgrade that the first attempt applied must be reverted. */
  @Test
  void aRaiseThatIsRefusedAfterALostAnswerIsUndone() {
    CompletableFuture<Void> raise = raise();
    converted.add(Mode.EXCLUSIVE);
    w.service.fail(Method.EXECUTE, Failure.of(Reason.OUTCOME_UNKNOWN, "?"));
    w.time.pass(100 * MS);
    w.service.fail(Method.EXECUTE, Failure.of(Reason.PERMISSION_DENIED, "not this way"));
    untold.poll().run();
    assertTrue(raise.isCompletedExceptionally());
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
  }

  /** After STALE_REQUEST the next conversion may have started, and an undo could revert it. */
  @Test
  void aRaiseThatIsToldAfterItsTurnIsKept() {
    w.event(EventsResponse.newBuilder()); // starts the stream
    CompletableFuture<Void> raise = raise();
    w.service.batch(r -> results(OperationResult.newBuilder().setConvert(ConvertResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_QUEUED).setStamp(Stamp.newBuilder().setIndex(3))).build()));
    raise.cancel(true);
    w.time.settle();
    w.service.batch(r -> results(error(
        ErrorsProto.Error.newBuilder().setReason(ErrorReason.ERROR_REASON_STALE_REQUEST))));
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_OUTCOME)
        .setRequestId(2).setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant(Mode.EXCLUSIVE))
        .setStamp(Stamp.newBuilder().setIndex(4)));
    assertFalse(w.service.called(Method.EXECUTE));
    assertEquals(Mode.EXCLUSIVE, handle.claims().get(0).mode());
  }

  @Test
  void whatOthersRelyOnIsNotUndone() {
    CompletableFuture<Void> raise = raise();
    answer();
    assertTrue(handle.upgradeAsync(NONE).isDone());
    raise.cancel(true);
    settle();
    assertConverted(Mode.EXCLUSIVE);
  }

  @Test
  void whatWasReenteredIsNotUndone() {
    CompletableFuture<Void> raise = raise();
    answer();
    assertNotNull(w.line.reenter(List.of(new Claim("a", Mode.EXCLUSIVE))));
    raise.cancel(true);
    settle();
    assertConverted(Mode.EXCLUSIVE);
  }

  @Test
  void whatWasReenteredForLessIsUndone() {
    CompletableFuture<Void> raise = raise();
    answer();
    assertNotNull(w.line.reenter(List.of(new Claim("a", Mode.SHARED))));
    raise.cancel(true);
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
  }

  /** Starts another acquire that the fake server attributes to the same owner. */
  private Acquire acquire() {
    Acquire acquire = Acquire.begin(core, another, List.of(new Claim("a", Mode.EXCLUSIVE)), NONE);
    w.time.pass(10 * MS); // makes the first batch overdue, so that a second is sent
    return acquire;
  }

  private static long grantOf(Acquire acquire) {
    assertTrue(acquire.outcome().isDone());
    return acquire.outcome().join().id;
  }

  /** Cancels a granted upgrade and leaves the batch that reverts it in flight. */
  private void undoing() {
    raise().cancel(true);
    answer();
    assertConverted(Mode.EXCLUSIVE);
  }

  private void answerTheLast() {
    w.service.pending.addFirst(w.service.pending.removeLast());
    answer();
  }

  @Test
  void acquireWhileAnUpgradeIsUndone() {
    undoing();
    Acquire inner = acquire();
    answerTheLast();
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
    assertEquals(2, grantOf(inner));
    assertEquals(Map.of(1L, 1, 2L, 1), held);
  }

  @Test
  void acquireThatIsAnsweredAfterAnUpgradeWasUndone() {
    undoing();
    Acquire inner = acquire();
    w.service.pending.addFirst(w.service.pending.removeLast());
    Runnable reentered = slowly();
    answer();
    reentered.run();
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.SHARED);
    assertEquals(2, grantOf(inner));
    assertEquals(Map.of(1L, 1, 2L, 1), held);
  }

  /** The downgrade must still be tracked after the hold's last handle is released. */
  @Test
  void releaseWhileAnUpgradeIsUndone() {
    undoing();
    Acquire.begin(core, another, List.of(new Claim("a", Mode.EXCLUSIVE)), NONE);
    handle.releaseAsync();
    w.time.pass(10 * MS);
    answerTheLast();
    settle();
    assertEquals(Map.of(2L, 1), held);
  }

  @Test
  void acquireWhileTheLockIsLowered() {
    raise();
    settle();
    handle.downgradeAsync();
    w.time.settle();
    Acquire inner = acquire();
    answerTheLast();
    settle();
    assertEquals(2, grantOf(inner));
  }

  @Test
  void acquireThatIsLeftBeforeItIsAskedAnew() {
    undoing();
    Acquire inner = acquire();
    answerTheLast();
    assertFalse(inner.outcome().isDone());
    inner.leave(Reason.CANCELLED.exception("gone"));
    assertTrue(inner.outcome().isCompletedExceptionally());
    settle();
    assertEquals(Map.of(1L, 1), held);
  }

  @Test
  void upgradeThatSomebodyReliesOnIsKept() {
    CompletableFuture<Void> raise = raise();
    Runnable raised = slowly();
    Acquire inner = acquire();
    answer();
    assertEquals(1, grantOf(inner));
    raise.cancel(true);
    raised.run();
    settle();
    assertConverted(Mode.EXCLUSIVE);
  }

  /** The undo is queued behind another conversion when the re-entry happens. */
  @Test
  void upgradeThatSomebodyReliesOnBeforeItsUndoingBeginsIsKept() {
    CompletableFuture<Void> raise = raise();
    answer();
    hold.claims = List.of(new Claim("a", Mode.EXCLUSIVE), new Claim("b", Mode.SHARED));
    handle.convertAsync("b", Mode.EXCLUSIVE, NONE);
    w.time.settle();
    raise.cancel(true);
    Acquire inner = acquire();
    answerTheLast();
    assertEquals(1, grantOf(inner));
    settle();
    assertConverted(Mode.EXCLUSIVE, Mode.EXCLUSIVE);
  }

  private Conversion begin(Mode mode) {
    return Conversion.begin(core, handle, "a", mode, NONE);
  }

  /** The second conversion is aborted just as it receives the slot. The third must start, and the fourth must wait. */
  @Test
  void theTurnIsPassedOnOnce() {
    begin(Mode.SHARED);
    Conversion second = begin(Mode.SHARED);
    begin(Mode.SHARED);
    w.session.lock();
    hold.nextConversion();
    second.leave(Reason.CANCELLED.exception("gone"));
    w.session.unlock();
    begin(Mode.SHARED);
    w.time.pass(10 * MS);
    assertEquals(2, w.service.batches.stream().flatMap(b -> b.getOperationsList().stream())
        .filter(Operation::hasConvert).count());
  }

  @Test
  void timeOutBeforeItWasSentIsNoCancellation() {
    w.submit("b");
    Conversion conversion = begin(Mode.EXCLUSIVE);
    conversion.leave(Reason.UNAVAILABLE.exception("no answer in time"));
    assertEquals(UnavailableException.class,
        assertThrows(ExecutionException.class, conversion.outcome()::get).getCause().getClass());
  }

  private CompletableFuture<Void> convertToIx() {
    CompletableFuture<Void> conversion = handle.convertAsync("a", Mode.INTENTION_EXCLUSIVE, NONE);
    w.time.settle();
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
    answer();
    abort.accept(conversion);
    assertTrue(conversion.isDone() && !conversion.isCompletedExceptionally());
    settle();
    assertConverted(Mode.SHARED_INTENTION_EXCLUSIVE, Mode.INTENTION_EXCLUSIVE);
  }

  @Test
  void cancelWhileLoweringFromSixReportsSuccess() {
    assertSucceedsOnceSixIsGranted(conversion -> assertFalse(conversion.cancel(true)));
  }

  @Test
  void timeoutWhileLoweringFromSixReportsSuccess() {
    assertSucceedsOnceSixIsGranted(conversion -> conversion.completeExceptionally(new TimeoutException()));
  }

  @Test
  void interruptWhileLoweringFromSixReportsSuccess() {
    Conversion conversion = begin(Mode.INTENTION_EXCLUSIVE);
    w.time.settle();
    answer();
    assertFalse(conversion.outcome().isDone());
    conversion.leave(Reason.CANCELLED.exception("interrupted"));
    assertTrue(conversion.outcome().isDone() && !conversion.outcome().isCompletedExceptionally());
    settle();
    assertConverted(Mode.SHARED_INTENTION_EXCLUSIVE, Mode.INTENTION_EXCLUSIVE);
  }
}
