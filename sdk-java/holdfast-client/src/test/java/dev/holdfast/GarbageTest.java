package dev.holdfast;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static dev.holdfast.TestServer.url;
import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.holdfast.internal.api.ClientImpl;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

/** HF-11.37: the client keeps nothing reachable that the program has dropped. Only the real collector can tell. */
@Tag("e2e")
@Isolated("forces garbage collection and reads the shared log")
class GarbageTest {
  /** A full collection stops all threads, including those that drop references and report collected handles. */
  private static final Duration BETWEEN_COLLECTIONS = Duration.ofSeconds(1);

  @AutoClose private final Warnings warnings = new Warnings();
  @AutoClose("closeNow") private final HoldfastClient client = TestServer.realTime(url()).build();

  private static void collectUntil(String description, BooleanSupplier condition) {
    AtomicLong due = new AtomicLong(System.nanoTime());
    eventually(description, () -> {
      if (System.nanoTime() - due.get() >= 0) {
        System.gc();
        due.set(System.nanoTime() + BETWEEN_COLLECTIONS.toNanos());
      }
      return condition.getAsBoolean();
    });
  }

  @Test
  void droppedHandlesAreCollected() throws Exception {
    String name = name();
    dropAHit(client.lock(name + "/hit").with(AcquireOptions.defaults().cached(true).transferable()));
    client.lock(name + "/dropped").acquire();
    client.lock(name + "/unread").acquireAsync();
    CompletableFuture<Long> token = client.lock(name + "/stage").acquireAsync().thenApply(Handle::token);
    Thread ended = new Thread(client.lock(name + "/view").asLock()::lock);
    ended.start();
    ended.join();
    for (String kind : List.of("hit", "dropped", "unread", "stage", "view")) {
      collectUntil(kind + " is collected", () -> warnings.ofCollected(name + "/" + kind).isPresent());
    }
    assertEquals(token.join(), client.getLock(name + "/stage").holders().get(0).grant().token());
  }

  private static void dropAHit(HoldfastLock cached) {
    long previous = 0;
    for (Handle use = cached.acquire(); use.token() != previous; use = cached.acquire()) {
      previous = use.token();
      use.close(); // a slow machine can turn a hit into a miss
    }
  }

  @Test
  void runDoesNotRetainReleasedHandles() throws Exception {
    client.run(() -> {
      WeakReference<Owner> released = released(client.lock(name()).acquire());
      collectUntil("handle is garbage collected", () -> released.get() == null);
      return null;
    });
  }

  /** Closes a handle, and returns a reference that lasts as long as the client's record of it. */
  private static WeakReference<Owner> released(Handle handle) {
    handle.close();
    return new WeakReference<>(handle.owner());
  }

  @Test
  void handOverHandLockingDoesNotRetainReleasedHandles() {
    Handle first = client.lock(name()).acquire();
    Handle second = client.lock(name()).acquire();
    WeakReference<Owner> released = released(first);
    first = client.lock(name()).acquire();
    second.close();
    collectUntil("handle is garbage collected", () -> released.get() == null);
    first.close();
  }

  @Test
  void shutdownHookDoesNotRetainClosedClient() {
    WeakReference<?> core = closedCore();
    collectUntil("client is garbage collected", () -> core.get() == null);
  }

  private static WeakReference<?> closedCore() {
    try (ClientImpl closed = (ClientImpl) TestServer.realTime(url()).build()) {
      closed.lock(name()).acquire().close();
      return new WeakReference<>(closed.core());
    }
  }
}
