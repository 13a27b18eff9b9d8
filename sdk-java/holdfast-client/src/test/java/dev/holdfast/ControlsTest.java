package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.Freeze;
import dev.holdfast.info.ReleaseRequest;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;

/** Tests operator controls, permit counts and declaration scopes against a real server. */
class ControlsTest {
  private static final AcquireOptions HOURLY = AcquireOptions.defaults().minHold(Duration.ofHours(1));

  @Test
  void operatorDrainsAndReopensPrefix() throws Exception {
    try (HoldfastClient client = TestServer.builder().namespace("controls").build()) {
      Admin admin = client.admin();
      HoldfastLock lock = client.lock("jobs/report");
      Handle handle = lock.acquire(HOURLY);
      admin.freeze("jobs", "migration");
      assertEquals(List.of("migration"), admin.freezes().stream().map(Freeze::reason).toList());
      admin.requestRelease(handle.ref(), "drain", Duration.ofMinutes(90));
      ReleaseRequest request = handle.releaseRequested().toCompletableFuture().get();
      assertEquals("drain", request.reason());
      assertEquals(1, request.revokeIn().orElseThrow().toHours());
      handle.release();
      admin.thaw("jobs");
      assertTrue(lock.tryAcquire().isEmpty());
      admin.clearTombstone(handle.name(), handle.grantId());
      assertTrue(lock.tryAcquire().isPresent());
    }
  }

  @Test
  void futureCancelledAfterItsGrantWaivesMinimumHold() throws Exception {
    BlockingQueue<Runnable> callbacks = new LinkedBlockingQueue<>();
    try (HoldfastClient client = TestServer.builder().executor(callbacks::add).build()) {
      HoldfastLock lock = client.lock(name());
      CompletableFuture<Handle> acquiring = lock.acquireAsync(HOURLY);
      Runnable delivery = callbacks.take();
      assertTrue(acquiring.cancel(false));
      delivery.run();
      assertTrue(lock.acquire(AcquireOptions.defaults().waitLimit(HANG_LIMIT)).isHeld());
    }
  }

  @Test
  void rejectsInvalidPermitCounts() {
    try (HoldfastClient client = TestServer.connect()) {
      assertThrows(InvalidArgumentException.class, () -> client.semaphore("pool", HoldfastClient.POLICY_PERMITS, 0));
      assertThrows(InvalidArgumentException.class, () -> client.semaphore("pool", -1));
    }
  }

  @Test
  void outerDeclarationAppliesUntilItsTaskEnds() {
    try (HoldfastClient client = TestServer.connect()) {
      HoldfastLock inner = client.lock(name());
      assertFails(Reason.DECLARATION_VIOLATED,
          () -> client.declare(client.lock(name())).run(() -> client.declare(inner).run(inner::acquire)));
      assertTrue(inner.acquire().isHeld());
    }
  }
}
