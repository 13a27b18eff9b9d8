package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.WaitLimitException;
import dev.holdfast.info.Explanation;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Tests the future-based API against a real server. */
class AsyncTest {
  private static HoldfastClient client;

  @BeforeAll
  static void open() {
    client = TestServer.connect();
  }

  @AfterAll
  static void close() {
    client.closeNow();
  }

  private static <T> T await(CompletableFuture<T> f) throws Exception {
    return f.get();
  }

  private static Throwable failure(CompletableFuture<?> f) {
    return assertThrows(ExecutionException.class, () -> await(f)).getCause();
  }

  @Test
  void holdAndRelease() throws Exception {
    String name = name();
    Handle handle = await(client.lock(name).acquireAsync());
    assertTrue(handle.isHeld());
    assertTrue(await(client.lock(name).tryAcquireAsync()).isEmpty(), "another owner");
    CompletableFuture<Handle> waiting = client.lock(name).acquireAsync(HANG_LIMIT);
    eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
    assertFalse(waiting.isDone());
    await(handle.releaseAsync());
    await(await(waiting).releaseAsync());
    await(handle.releaseAsync());
    assertEquals(0, await(client.getLockAsync(name)).holdersTotal());
    assertReason(Reason.INVALID_NAME, failure(client.getLockAsync("a//b")));
  }

  @Test
  void listsAndExplainsLocks() throws Exception {
    String name = name();
    List<CompletableFuture<Handle>> held =
        IntStream.range(0, 110).mapToObj(i -> client.lock(name + "/" + i).acquireAsync()).toList();
    Handle first = await(held.get(0));
    CompletableFuture<Handle> waiting = client.lock(first.name()).acquireAsync();
    eventually("request is queued", () -> client.getLock(first.name()).waitersTotal() == 1);
    Explanation explanation = client.explainLock(first.name());
    assertEquals(first.grantId(), explanation.steps().get(0).blocker().grantId());
    Explanation same =
        client.explainRequest(explanation.waiter().sessionId(), explanation.waiter().requestId());
    assertEquals(explanation.steps().get(0).blocker(), same.steps().get(0).blocker());
    waiting.cancel(true);
    for (CompletableFuture<Handle> h : held) {
      await(h);
    }
    assertEquals(111, client.listLocks(name).count(), "110 locks and their parent, on two pages");
    assertTrue(client.listSessions().anyMatch(s -> s.id() == first.sessionId()));
    for (CompletableFuture<Handle> h : held) {
      await(await(h).releaseAsync());
    }
    assertFalse(client.explainLock(first.name()).waiting());
    assertFails(Reason.INVALID_NAME, () -> client.explainLock("a//b"));
  }

  @Test
  void ownersAreExplicit() throws Exception {
    String name = name();
    Owner owner = client.newOwner();
    AcquireOptions own = AcquireOptions.defaults().owner(owner);
    Handle one = await(client.lock(name).acquireAsync(own));
    Handle two = await(client.lock(name).acquireAsync(own));
    assertEquals(one.grantId(), two.grantId());
    assertEquals(owner, two.owner());
    one.release();
    two.release();
  }

  @Test
  void waitLimit() throws Exception {
    String name = name();
    try (Handle handle = await(client.lock(name).acquireAsync())) {
      assertInstanceOf(WaitLimitException.class,
          failure(client.lock(name).acquireAsync(Duration.ofMillis(50))));
      handle.check();
    }
  }

  /** Covers cancel, orTimeout and external completion. */
  @Test
  void completingFutureCancelsWait() throws Exception {
    String name = name();
    try (Handle handle = await(client.lock(name).acquireAsync())) {
      CompletableFuture<Handle> cancelled = client.lock(name).acquireAsync();
      CompletableFuture<Handle> late =
          client.lock(name).acquireAsync().orTimeout(100, TimeUnit.MILLISECONDS);
      CompletableFuture<Handle> completed = client.lock(name).acquireAsync();
      eventually("all requests are queued", () -> client.getLock(name).waitersTotal() >= 2);
      cancelled.cancel(true);
      completed.completeExceptionally(new IllegalStateException());
      assertThrows(CancellationException.class, cancelled::join);
      assertInstanceOf(java.util.concurrent.TimeoutException.class, failure(late));
      eventually("queue is empty", () -> client.getLock(name).waitersTotal() == 0);
      handle.check();
    }
  }

  /** HF-7.5. */
  @Test
  void cancelledAcquiresLeakNoGrant() {
    String name = name();
    for (int i = 0; i < 200; i++) {
      CompletableFuture<Handle> f = client.lock(name).acquireAsync();
      if (i % 2 == 0) {
        Thread.onSpinWait();
      } else {
        CompletableFuture.anyOf(f, CompletableFuture.runAsync(Thread::yield)).join();
      }
      f.cancel(true);
      if (!f.isCancelled()) {
        f.join().release();
      }
    }
    eventually("lock is free", () -> client.getLock(name).holdersTotal() == 0
        && client.getLock(name).waitersTotal() == 0);
  }

  @Test
  void convertAndRenew() throws Exception {
    String name = name();
    Handle one = await(client.lock(name).shared().acquireAsync(
        AcquireOptions.defaults().lease(TestServer.TTL)));
    Handle two = await(client.lock(name).shared().acquireAsync());
    ConvertOptions none = ConvertOptions.defaults();
    CompletableFuture<Void> first = one.convertAsync(name, Mode.EXCLUSIVE, none);
    CompletableFuture<Void> next = one.convertAsync(name, Mode.SHARED, none);
    eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
    assertFalse(next.isDone(), "conversions of one grant are serialized");
    two.release();
    await(first);
    await(next);
    assertEquals(Mode.SHARED, one.claims().get(0).mode());
    await(one.renewAsync(RenewOptions.defaults()));
    await(one.releaseAsync());
  }

  @Test
  void upgradeAndDowngradeSeveral() throws Exception {
    String name = name();
    ConvertOptions none = ConvertOptions.defaults();
    Lockable shared = client.lockAll(client.lock(name + "/a").shared(), client.lock(name + "/b").shared());
    Handle both = await(shared.acquireAsync());
    Handle other = await(client.lock(name + "/b").shared().acquireAsync());
    CompletableFuture<Void> upgrade = both.upgradeAsync(none);
    eventually("second upgrade is queued", () -> client.getLock(name + "/b").waitersTotal() == 1);
    upgrade.cancel(true);
    eventually("queue is empty", () -> client.getLock(name + "/b").waitersTotal() == 0);
    other.release();
    await(both.upgradeAsync(none));
    assertTrue(both.claims().stream().allMatch(c -> c.mode() == Mode.EXCLUSIVE));
    both.downgrade();
    assertTrue(both.claims().stream().allMatch(c -> c.mode() == Mode.SHARED));
    both.release();
    assertInstanceOf(HoldfastException.class, failure(both.upgradeAsync(none)), "handle is released");
  }

  @Test
  void dropOneOfSeveral() throws Exception {
    String name = name();
    Handle both = await(client.lockAll(name + "/a", name + "/b").acquireAsync());
    await(both.dropAsync(name + "/a"));
    assertEquals(List.of(name + "/b"), both.claims().stream().map(Claim::name).toList());
    assertEquals(0, client.getLock(name + "/a").holdersTotal());
    assertInstanceOf(InvalidArgumentException.class, failure(both.dropAsync(name + "/b")),
        "the last claim cannot be dropped");
    await(both.releaseAsync());
  }

  /** HF-11.9. */
  @Test
  void cancelledUpgradeIsUndone() throws Exception {
    String name = name();
    Handle one = await(client.lock(name).shared().acquireAsync());
    for (int i = 0; i < 20; i++) {
      Handle two = await(client.lock(name).shared().acquireAsync());
      CompletableFuture<Void> upgrade =
          one.convertAsync(name, Mode.EXCLUSIVE, ConvertOptions.defaults());
      two.releaseAsync();
      upgrade.cancel(true);
      try {
        upgrade.join();
        one.downgrade();
      } catch (CancellationException e) {
        eventually("upgrade is undone", () -> one.claims().get(0).mode() == Mode.SHARED
            && client.getLock(name).waitersTotal() == 0
            && client.getLock(name).holders().stream().allMatch(h -> h.mode() == Mode.SHARED));
      }
    }
    await(one.releaseAsync());
  }

  @Test
  void endingADerivedStageCancelsTheAcquire() throws Exception {
    String name = name();
    HoldfastLock lock = client.lock(name);
    try (Handle held = await(lock.acquireAsync())) {
      List<CompletableFuture<Void>> chains = Stream.of(lock.acquireAsync(), lock.acquireAsync(),
          client.election(name).campaignAsync("")).map(f -> f.thenApply(h -> h).thenAccept(Handle::close)).toList();
      eventually("requests are queued", () -> client.getLock(held.name()).waitersTotal() == 3);
      chains.get(0).orTimeout(1, TimeUnit.MILLISECONDS);
      chains.get(1).completeOnTimeout(null, 1, TimeUnit.MILLISECONDS);
      chains.get(2).cancel(false);
      eventually("queue is empty", () -> client.getLock(name).waitersTotal() == 0);
    }
  }

  @Test
  void runRetriesVictimAndReleasesLocks() throws Exception {
    String name = name();
    AtomicInteger runs = new AtomicInteger();
    String done = await(client.runAsync(owner -> client.lock(name)
        .acquireAsync(AcquireOptions.defaults().owner(owner)).thenApply(h -> {
          if (runs.incrementAndGet() < 3) {
            throw (DeadlockVictimException) Reason.DEADLOCK_VICTIM.exception("injected");
          }
          return "done";
        })));
    assertEquals("done", done);
    assertEquals(0, client.getLock(name).holdersTotal());
    assertInstanceOf(IllegalStateException.class, failure(client.runAsync(owner -> {
      throw new IllegalStateException();
    })));
  }

  @Test
  void runCancelsPendingAcquires() throws Exception {
    String name = name();
    Handle handle = await(client.lock(name).acquireAsync());
    List<CompletableFuture<Handle>> waiting = new ArrayList<>();
    assertEquals("done", await(client.runAsync(owner -> {
      waiting.add(client.lock(name).acquireAsync(AcquireOptions.defaults().owner(owner)));
      return CompletableFuture.completedFuture("done");
    })));
    assertReason(Reason.CANCELLED, failure(waiting.get(0)));
    await(handle.releaseAsync());
    eventually("lock is free", () -> client.getLock(name).holdersTotal() == 0);
  }

  @Test
  void campaign() throws Exception {
    String name = name();
    Election election = client.election(name);
    Handle lead = await(election.campaignAsync("one"));
    CompletableFuture<Handle> second = election.campaignAsync("two");
    eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
    second.cancel(true);
    eventually("queue is empty", () -> client.getLock(name).waitersTotal() == 0);
    assertEquals("one", await(election.leaderAsync()).orElseThrow().value());
    assertEquals(lead.token(), await(election.leaderAsync()).orElseThrow().token());
    await(election.resignAsync());
    await(election.resignAsync());
    assertEquals(Optional.empty(), await(election.leaderAsync()));
    // Resigning must work from within the campaign's completion callback.
    await(election.campaignAsync("three").thenCompose(h -> election.resignAsync()));
    assertEquals(Optional.empty(), await(election.leaderAsync()));
  }

  @Test
  void futuresCompleteOnConfiguredExecutor() throws Exception {
    try (HoldfastClient own = TestServer.builder()
        .executor(task -> new Thread(task, "mine").start()).build()) {
      String thread = await(own.lock(name()).acquireAsync().thenApply(h -> {
        h.releaseAsync();
        return Thread.currentThread().getName();
      }));
      assertTrue(thread.equals("mine") || thread.equals(Thread.currentThread().getName()), thread);
    }
  }
}
