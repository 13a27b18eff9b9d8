package dev.holdfast;

import static dev.holdfast.Garbage.collectUntil;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static dev.holdfast.TestServer.url;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.StreamHandler;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.parallel.Isolated;

/** HF-11.37, HF-11.38: no lock is kept that nobody can release. */
@Timeout(60)
@Isolated("forces garbage collection and reads the shared log")
class AbandonmentTest {
  private final HoldfastClient client = Holdfast.builder().endpoint(url()).ttl(Duration.ofHours(1))
      .closeTimeout(Duration.ofHours(1)).build();
  private final String name = name();
  private final HoldfastLock lock = client.lock(name);
  private final Logger logger = Logger.getLogger("dev.holdfast");
  private final List<String> logged = new CopyOnWriteArrayList<>();
  private final Handler recorder = new StreamHandler() {
    @Override
    public void publish(LogRecord r) {
      logged.add(r.getMessage());
    }
  };

  @BeforeEach
  void record() {
    logger.addHandler(recorder);
  }

  @AfterEach
  void close() {
    logger.removeHandler(recorder);
    client.closeNow();
  }

  private boolean isHeld(String lockName) {
    return client.getLock(lockName).holdersTotal() > 0;
  }

  private void awaitWaiters(int count) {
    eventually(count + " requests are queued", () -> client.getLock(name).waitersTotal() == count);
  }

  /** Waits for a grant without receiving its handle. */
  private static void awaitUnread(CompletableFuture<Handle> acquiring) {
    eventually("the acquire ends", acquiring::isDone);
    assertFalse(acquiring.isCompletedExceptionally(), acquiring::toString);
  }

  /** Returns the warning for a lock that is already granted. */
  private String collect(String lockName) {
    String prefix = "the handle of " + lockName + ",";
    collectUntil(lockName + " is collected", () -> logged.stream().anyMatch(message -> message.startsWith(prefix)));
    return logged.stream().filter(message -> message.startsWith(prefix)).findAny().orElseThrow();
  }

  @Test
  void timeoutOnAStageThatHasNotRunReleasesTheGrant() throws Exception {
    BlockingQueue<Runnable> busyPool = new LinkedBlockingQueue<>();
    CompletableFuture<Handle> acquiring = lock.acquireAsync();
    CompletableFuture<Void> work = acquiring.thenAcceptAsync(Handle::close, busyPool::add);
    busyPool.take();
    work.orTimeout(1, TimeUnit.MILLISECONDS);
    eventually("the lock is released", () -> !isHeld(name));
    assertThrows(CancellationException.class, acquiring::join);
  }

  @Test
  void timeoutKeepsAGrantThatTheProgramHasReceived() throws Exception {
    CompletableFuture<Handle> received = new CompletableFuture<>();
    CompletableFuture<Object> work = lock.acquireAsync().thenCompose(handle -> {
      received.complete(handle);
      return new CompletableFuture<>();
    });
    Handle handle = received.get();
    work.completeExceptionally(new TimeoutException());
    assertTrue(handle.isHeld());
  }

  @Test
  void futureThatNothingHasReadIsReleasedWhenCollected() {
    awaitUnread(lock.acquireAsync());
    String warning = collect(name);
    assertTrue(warning.contains("futureThatNothingHasRead") && warning.contains("released now"), warning);
    eventually("the lock is released", () -> !isHeld(name));
  }

  @Test
  void droppedHandleKeepsItsLockButDoesNotDelayClose() {
    CompletableFuture<Long> kept = lock.acquireAsync().thenApply(Handle::token);
    kept.join();
    collect(name);
    assertEquals(kept.join(), client.getLock(name).holders().get(0).grant().token());
    client.close();
  }

  @Test
  void droppedUseOfACachedGrantIsCollected() {
    HoldfastLock cached = lock.with(AcquireOptions.defaults().cached(true));
    dropAHit(cached);
    String warning = collect(name);
    assertTrue(warning.contains("from the cache") && warning.contains("released in"), warning);
  }

  private static void dropAHit(HoldfastLock cached) {
    long previous = 0;
    for (Handle use = cached.acquire(); use.token() != previous; use = cached.acquire()) {
      previous = use.token();
      use.close(); // a slow machine can turn a hit into a miss
    }
  }

  @Test
  void droppedHandleKeepsTheTimeThatItPromised() {
    long promised = lock.acquire().remaining().toSeconds();
    long kept = Long.parseLong(collect(name).replaceAll(".*released in (\\d+) s.*", "$1"));
    assertTrue(kept > promised - 60, kept + " of " + promised + " s");
  }

  @Test
  void droppedLocksEndWithinTheTtlUnlessTheirLossIsObserved() throws Exception {
    try (HoldfastClient brief = Holdfast.builder().endpoint(url()).ttl(Duration.ofSeconds(5)).build()) {
      brief.lock(name + "/observed").acquire().lost();
      brief.lock(name + "/dropped").acquire();
      Thread ended = new Thread(brief.lock(name + "/view").asLock()::lock);
      ended.start();
      ended.join();
      Handle blocker = client.lock(name + "/late").acquire();
      CompletableFuture<Handle> late = brief.lock(name + "/late").acquireAsync();
      assertThrows(TimeoutException.class, () -> late.get(1, TimeUnit.MILLISECONDS));
      blocker.close();
      assertTrue(collect(name + "/dropped").contains("AbandonmentTest.droppedLocksEnd"));
      collectUntil("three locks are released", () ->
          late.isCancelled() && !isHeld(name + "/dropped") && !isHeld(name + "/view") && !isHeld(name + "/late"));
      assertTrue(isHeld(name + "/observed"));
      brief.closeNow();
    }
  }

  @Test
  void asyncBlockHoldsItsLockUntilTheWorkEndsDespiteATimeout() throws Exception {
    CompletableFuture<Void> started = new CompletableFuture<>();
    CompletableFuture<String> work = new CompletableFuture<>();
    CompletableFuture<String> block = lock.withLockAsync(handle -> {
      assertFails(Reason.SELF_DEADLOCK, lock::acquire);
      client.reentrantLock(name).acquire().close();
      started.complete(null);
      return work;
    });
    CompletableFuture.anyOf(started, block).get();
    assertThrows(ExecutionException.class, block.orTimeout(1, TimeUnit.MILLISECONDS)::get);
    CompletableFuture<Object> impatient = lock.withLockAsync(handle -> new CompletableFuture<>());
    awaitWaiters(1);
    impatient.thenRun(() -> { }).orTimeout(1, TimeUnit.MILLISECONDS);
    awaitWaiters(0);
    assertTrue(isHeld(name));
    work.complete("late");
    assertEquals("next", lock.withLockAsync(handle -> CompletableFuture.completedFuture("next")).get());
    assertFalse(isHeld(name));
  }

  @Test
  void asyncBlockReportsALoss() {
    CompletableFuture<LostReason> block = lock.withLockAsync(handle -> {
      client.admin().revokeGrant(handle.ref(), "");
      return handle.lost();
    });
    assertReason(Reason.LOST, assertThrows(ExecutionException.class, block::get).getCause());
  }

  @Test
  void closingOrResigningWithdrawsCampaigns() throws Exception {
    Handle leader = client.election(name).campaign("first");
    Election resigning = client.election(name);
    FutureTask<Handle> blocked = BlockingTest.spawn(() -> resigning.campaign("resigning"));
    Election closing = client.election(name);
    CompletableFuture<Handle> pending = closing.campaignAsync("closing");
    awaitWaiters(2);
    resigning.resign();
    closing.close();
    assertReason(Reason.CANCELLED, assertThrows(ExecutionException.class, blocked::get).getCause());
    assertTrue(pending.isCancelled());
    assertFails(Reason.CLOSED, () -> closing.campaign("again"));
    leader.close();
    assertTrue(resigning.campaign("again").isHeld());
  }

  @Test
  void grantThatRacesWithResigningIsReleased() {
    Election election = client.election(name);
    for (int i = 0; i < 30; i++) {
      election.campaignAsync("racing");
      for (int reads = 0; reads < i % 3; reads++) {
        election.leader();
      }
      election.resign();
    }
    assertTrue(lock.acquire(Duration.ofSeconds(20)).isHeld());
  }
}
