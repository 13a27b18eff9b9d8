package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** HF-11.37, HF-11.38: no lock is kept that nobody can release. */
class AbandonmentTest {
  private final HoldfastClient client = TestServer.connect();
  private final String name = name();
  private final HoldfastLock lock = client.lock(name);

  @AfterEach
  void close() {
    client.closeNow();
  }

  private boolean isHeld(String lockName) {
    return client.getLock(lockName).holdersTotal() > 0;
  }

  private void awaitWaiters(int count) {
    eventually(count + " requests are queued", () -> client.getLock(name).waitersTotal() == count);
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
    assertTrue(lock.acquire(HANG_LIMIT).isHeld());
  }
}
