package dev.holdfast.internal.cache;

import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Handle;
import dev.holdfast.TestServer;
import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** HF-32.12: callers of a busy key wait locally. */
class LocalQueueTest extends CacheFixture {
  private List<CompletableFuture<Handle>> queue(int count) {
    return IntStream.range(0, count).mapToObj(i -> lock.acquireAsync(BACKGROUND)).toList();
  }

  private static void assertFailure(Reason reason, CompletableFuture<?> future) {
    assertReason(reason, assertThrows(CompletionException.class, future::join).getCause());
  }

  /** Starts a thread, and returns once it waits for its acquire, as opposed to one of the client's mutexes. */
  private static Thread startWaiting(Runnable task) {
    Thread thread = Thread.ofPlatform().daemon().start(task);
    eventually("the thread waits", () -> LockSupport.getBlocker(thread) instanceof Object blocker
        && blocker.getClass().getEnclosingClass() != ReentrantLock.class);
    return thread;
  }

  @ParameterizedTest
  @EnumSource
  void waitersGetTheSameGrantInOrder(Flavor flavor) throws InterruptedException {
    Handle first = lock.acquire();
    List<String> uses = new CopyOnWriteArrayList<>();
    List<Thread> threads = IntStream.range(0, 3).mapToObj(i -> startWaiting(() -> {
      Use use = flavor.acquire(lock);
      uses.add(i + " " + use.handle().token());
      use.release().run();
    })).toList();
    assertEquals(0, operator.getLock(name).waitersTotal());
    first.close();
    for (Thread thread : threads) {
      thread.join();
    }
    assertEquals(IntStream.range(0, 3).mapToObj(i -> i + " " + first.token()).toList(), uses);
    assertEquals(3, count("cache.hits"));
  }

  @Test
  void nobodyPassesAWaiterAfterOneMillisecond() {
    Handle first = lock.acquire(BACKGROUND);
    CompletableFuture<Handle> waiting = queue(1).getFirst();
    advance(Duration.ofMillis(1));
    first.close();
    CompletableFuture<Handle> later = queue(1).getFirst();
    Handle second = waiting.join();
    assertFalse(later.isDone());
    second.close();
    assertEquals(first.token(), later.join().token());
  }

  @Test
  void cancelledAndInterruptedWaitersLeave() {
    Handle first = lock.acquire(BACKGROUND);
    CompletableFuture<Handle> blocked = new CompletableFuture<>();
    Thread thread = startWaiting(() -> blocked.completeAsync(lock::acquire, Runnable::run));
    List<CompletableFuture<Handle>> waiters = queue(2);
    thread.interrupt();
    assertFailure(Reason.CANCELLED, blocked);
    waiters.getFirst().cancel(false);
    first.close();
    assertEquals(first.token(), waiters.getLast().join().token());
  }

  @Test
  void onlyTheFirstWaiterReplacesARetiredGrant() {
    Handle first = lock.acquire(BACKGROUND);
    List<CompletableFuture<Handle>> waiters = queue(2);
    first.renew();
    first.close();
    Handle second = waiters.getFirst().join();
    assertTrue(second.token() > first.token());
    second.close();
    assertEquals(second.token(), waiters.getLast().join().token());
  }

  @Test
  void waitersGoToTheServerAfterOneSecond() {
    Handle first = lock.acquire(BACKGROUND);
    List<CompletableFuture<Handle>> waiters = queue(2);
    advance(Duration.ofSeconds(1));
    awaitWaiters(2);
    first.close();
    CompletableFuture.allOf(waiters.stream().map(w -> w.thenAccept(Handle::close)).toArray(CompletableFuture[]::new))
        .join();
    assertEquals(0, count("cache.hits"));
  }

  @Test
  void serverDecidesTheOutcomeOfALimitedWait() {
    Handle first = lock.acquire(BACKGROUND);
    CompletableFuture<Handle> limited = lock.acquireAsync(BACKGROUND.waitLimit(Duration.ofMillis(20)));
    advance(Duration.ofMillis(20));
    assertFailure(Reason.WAIT_LIMIT_REACHED, limited);
    assertEquals(Optional.empty(), lock.with(BACKGROUND).tryAcquire());
    first.close();
  }

  @Test
  void recallSendsAllWaitersBehindTheRemoteRequest() {
    Handle first = lock.acquire(BACKGROUND);
    List<CompletableFuture<Handle>> waiters = queue(2);
    CompletableFuture<Handle> remote = other.lock(name).acquireAsync();
    eventually("the grant is recalled", () -> count("cache.recalls") == 1);
    first.close();
    remote.join().check();
    awaitWaiters(waiters.size());
  }

  /** HF-11.40: the age of the request that was sent does not count against the waiters behind it. */
  @Test
  void recentWaiterOutlivesASessionThatHeldNothing() {
    Handle remote = operator.lock(name).acquire();
    CompletableFuture<Handle> sent = queue(1).getFirst();
    awaitWaiters(1);
    advance(TTL.multipliedBy(3).dividedBy(4));
    CompletableFuture<Handle> recent = queue(1).getFirst();
    advance(TTL.dividedBy(4));
    cycle(client.lock(TestServer.name())); // discovers the expiry
    assertFailure(Reason.SESSION_EXPIRED, sent);
    remote.close();
    recent.join().check();
  }

  @Test
  void waitersFailWithTheirSession() {
    Handle first = lock.acquire(BACKGROUND);
    List<CompletableFuture<Handle>> waiters = queue(2);
    operator.admin().revokeSession(first.sessionId(), "");
    waiters.forEach(waiter -> assertFailure(Reason.SESSION_EXPIRED, waiter));
  }
}
