package dev.holdfast;

import static dev.holdfast.TestServer.DETACHED;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.info.DetachedGrant;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Tests pools and numbered permits against a real server. */
class PoolTest {
  private final HoldfastClient client = TestServer.connect();
  private final HoldfastClient other = TestServer.connect();
  private final String name = name();

  @AfterEach
  void close() {
    client.closeNow();
    other.closeNow();
  }

  @Test
  void handsOutEachItemOnce() throws Exception {
    List<String> items = new ArrayList<>(List.of("a", "b"));
    Pool<String> pool = client.pool(name, items).with(AcquireOptions.defaults().transferable());
    items.clear();
    Pool.Item<String> first = pool.acquire();
    Pool.Item<String> second = pool.tryAcquireAsync().get().orElseThrow();
    assertEquals(List.of("a", "b"), List.of(first.value(), second.value()));
    assertEquals(List.of(1), second.handle().slots());
    assertTrue(pool.tryAcquire().isEmpty());
    assertTrue(pool.tryAcquireAsync().get().isEmpty());
    assertFails(Reason.WAIT_LIMIT_REACHED, () -> pool.acquire(Duration.ofMillis(10)));

    CompletableFuture<Pool.Item<String>> waiting = other.pool(name, List.of("a", "b")).acquireAsync();
    eventually("request is queued", () -> client.getLock(name).waitersTotal() == 1);
    second.close();
    try (Pool.Item<String> next = waiting.get()) {
      assertEquals("b", next.value());
      assertTrue(next.handle().token() > second.handle().token());
    }
    first.close();
  }

  @Test
  void prefersTheItemThatItHeldLast() throws Exception {
    Pool<String> pool = client.pool(name, List.of("a", "b", "c"));
    try (Handle lowest = other.numberedSemaphore(name, 3).acquire(); Pool.Item<String> item = pool.acquire()) {
      assertEquals(List.of(0), lowest.slots());
      assertEquals("b", item.value());
    }
    assertEquals("b", pool.with(AcquireOptions.defaults().priority(1))
        .withItemAsync((item, handle) -> CompletableFuture.completedFuture(item)).get());
    assertEquals(0, client.getLock(name).holdersTotal());
  }

  @Test
  void numberedPermitsCombineWithOtherLocksAndDetach() {
    try (Handle both = client.lockAll(client.lock(name()), client.numberedSemaphore(name, 5, 2, List.of(4))).acquire();
        Handle plain = other.semaphore(name, 5).acquire()) {
      assertEquals(List.of(0, 4), both.slots());
      assertEquals(List.of(), plain.slots());
      DetachedGrant detached = other.acquireDetached(other.numberedSemaphore(name, 5), DETACHED);
      assertEquals(List.of(1), detached.grant().claims().get(0).slots());
      other.releaseDetached(detached.ref());
    }
  }

  @Test
  void refusesBadInput() {
    assertEquals("items", assertFails(Reason.INVALID_ARGUMENT, () -> client.pool(name, List.of())).field());
    assertEquals("items", assertFails(Reason.INVALID_ARGUMENT, () -> client.pool(name, List.of(1, 2, 1))).field());
    assertFails(Reason.INVALID_ARGUMENT, () -> client.numberedSemaphore(name, 2, 1, List.of(-1)));
    assertFails(Reason.INVALID_ARGUMENT, () -> client.numberedSemaphore(name, 100, 65, List.of()).acquire());
    try (Pool.Item<Integer> item = other.pool(name, List.of(7)).acquire()) {
      assertFails(Reason.PERMITS_MISMATCH, () -> client.pool(name, List.of(item.value(), 8)).acquire());
    }
  }
}
