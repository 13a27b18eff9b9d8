package dev.holdfast.internal.api;

import static dev.holdfast.TestServer.assertReason;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.session.Fakes;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.OwnerState;
import dev.holdfast.simulation.Simulator;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Tests the cleanup and retry rules of runs. */
class RunnerTest {
  @RegisterExtension final Simulator sim = new Simulator();
  private final ClientCore core = new ClientCore(sim.config(sim.node()));

  @AfterEach
  void close() {
    core.close(0, true);
  }

  @Test
  void handleAddedAfterEndIsRefused() {
    RunScope run = new RunScope();
    run.end();
    HandleImpl handle = new HandleImpl(core, new SessionFixture().hold(), new OwnerImpl(core), Nesting.NONE, null);
    assertFalse(run.add(handle));
  }

  /** The run cannot release the outer lock, so a retry would deadlock again. */
  @Test
  void runIsNotRetriedWhileOuterLockIsHeld() throws Exception {
    SessionFixture env = new SessionFixture();
    OwnerState ownerState = core.threadState().owner.state(env.session);
    Op outside =
        Op.acquire(ownerState, List.of(new Claim("a", Mode.EXCLUSIVE)), AcquireOptions.defaults(), Duration.ZERO);
    env.session.batcher.submit(outside);
    env.time.runDue();
    env.server.respondToBatch(r -> Fakes.results(Fakes.granted(Grant.newBuilder().setId(1).setToken(1), 2)));
    AtomicInteger attempts = new AtomicInteger();
    Callable<Integer> victimTwice = () -> {
      if (attempts.incrementAndGet() <= 2) {
        throw Reason.DEADLOCK_VICTIM.exception("injected");
      }
      return attempts.get();
    };
    assertThrows(DeadlockVictimException.class, () -> new Runner(core).run(victimTwice));
    assertEquals(1, attempts.get());
    new HandleImpl(core, outside.hold, core.threadState().owner, Nesting.NONE, null).releaseAsync();
    assertEquals(3, new Runner(core).run(victimTwice));
  }

  /** HF-11.7. The second attempt throws a loss from outside that attempt, which must not be retried. */
  @Test
  void runRetriesOnlyItsOwnVictimLoss() throws Exception {
    AtomicInteger attempts = new AtomicInteger();
    Hold hold = new SessionFixture().hold();
    assertThrows(LostException.class, () -> new Runner(core).run(() -> {
      if (attempts.incrementAndGet() == 1) {
        OwnerImpl owner = core.threadState().owner;
        owner.runs.getLast().add(new HandleImpl(core, hold, owner, Nesting.NONE, Thread.currentThread()));
        hold.session.lock();
        hold.lose(LostReason.VICTIM, "injected");
        hold.session.unlock();
      }
      throw hold.lost;
    }));
    assertEquals(2, attempts.get());
  }

  /** Closing discards the timer that would start the next attempt. */
  @Test
  void closeFailsRunInBackoff() {
    CompletableFuture<Object> run = new Runner(core).runAsync(
        owner -> CompletableFuture.failedFuture(Reason.DEADLOCK_VICTIM.exception("injected")));
    core.close(0, true);
    assertReason(Reason.CLOSED, assertThrows(ExecutionException.class,
        () -> run.get()).getCause());
  }
}
