package dev.holdfast.internal;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.ClosedException;
import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.Fakes.World;
import dev.holdfast.internal.gen.TypesProto.Grant;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Tests the cleanup and retry rules of runs. */
class RunTest {
  private final Core core = core();

  private static Core core() {
    Config config = new Config();
    config.endpoints.add("127.0.0.1:1");
    return new Core(config);
  }

  @AfterEach
  void close() {
    core.close();
  }

  @Test
  void whatComesAfterTheEndIsReleased() {
    Run run = new Run();
    run.end();
    HandleImpl handle = new HandleImpl(core, new World().hold(), new OwnerImpl(core));
    run.add(handle);
    assertFalse(handle.isHeld());
  }

  /** The run cannot release the outer lock, so a retry would deadlock again. */
  @Test
  void aRunIsNotRepeatedWhileItsOwnerHoldsSomethingFromOutside() throws Exception {
    World w = new World();
    Line line = core.thread().line(w.session);
    Op outside = Op.acquire(line, List.of(new Claim("a", Mode.EXCLUSIVE)), AcquireOptions.defaults(), Duration.ZERO);
    w.session.batcher.submit(outside);
    w.time.settle();
    w.service.batch(r -> Fakes.results(Fakes.granted(Grant.newBuilder().setId(1).setToken(1), 2)));
    AtomicInteger attempts = new AtomicInteger();
    Callable<Integer> victimTwice = () -> {
      if (attempts.incrementAndGet() <= 2) {
        throw Reason.DEADLOCK_VICTIM.exception("planted");
      }
      return attempts.get();
    };
    assertThrows(DeadlockVictimException.class, () -> new Runs(core).run(victimTwice));
    assertEquals(1, attempts.get());
    new HandleImpl(core, outside.hold, core.thread()).releaseAsync();
    assertEquals(3, new Runs(core).run(victimTwice));
  }

  /** HF-11.7. The second attempt throws a loss from outside that attempt, which must not be retried. */
  @Test
  void aRunBeginsAnewForALossAsAVictim() throws Exception {
    AtomicInteger attempts = new AtomicInteger();
    Hold hold = new World().hold();
    assertThrows(LostException.class, () -> new Runs(core).run(() -> {
      if (attempts.incrementAndGet() == 1) {
        core.thread().runs.getLast().add(new HandleImpl(core, hold, core.thread()));
        hold.session.lock();
        hold.lose(LostReason.VICTIM, "planted");
        hold.session.unlock();
      }
      throw hold.lost;
    }));
    assertEquals(2, attempts.get());
  }

  /** Closing discards the timer that would start the next attempt. */
  @Test
  void aRunThatPausesHearsOfTheEndOfItsClient() {
    CompletableFuture<Object> run = new Runs(core).runAsync(
        owner -> CompletableFuture.failedFuture(Reason.DEADLOCK_VICTIM.exception("planted")));
    core.close();
    assertEquals(ClosedException.class, assertThrows(ExecutionException.class,
        () -> run.get(20, TimeUnit.SECONDS)).getCause().getClass());
  }
}
