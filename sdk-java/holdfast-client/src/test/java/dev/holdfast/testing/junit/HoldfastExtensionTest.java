package dev.holdfast.testing.junit;

import static dev.holdfast.TestServer.binary;
import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.LostReason;
import dev.holdfast.TestServer;
import dev.holdfast.errors.WaitLimitException;
import dev.holdfast.info.LockInfo;
import dev.holdfast.testing.Hold;
import dev.holdfast.testing.Link;
import dev.holdfast.testing.Server;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Tests the extension, and with it the controls of the test server. */
@Tag("e2e")
class HoldfastExtensionTest {
  private static final List<Server> STARTED = new CopyOnWriteArrayList<>();

  @RegisterExtension
  static final HoldfastExtension HOLDFAST = new HoldfastExtension(() -> {
    Server server = Server.start(1, binary());
    STARTED.add(server);
    return server;
  });

  @AfterAll
  static void allServersHaveStopped() {
    STARTED.forEach(server -> assertFalse(ProcessHandle.of(server.pids().get(0)).isPresent()));
  }

  @Test
  void holdBlocksLockUntilReleased(Server server, HoldfastClient client) {
    String name = "a&b=é";
    server.hold(name, false, "elsewhere");
    try (Hold hold = server.hold(name, true, "")) {
      assertTrue(client.lock(name).tryAcquire().isEmpty());
      server.hold(name, true, "").release();
      String message = assertThrows(IllegalStateException.class, () -> server.hold(name)).getMessage();
      assertTrue(message.contains("not free"), message);
      hold.release();
    }
    assertTrue(client.lock(name).tryAcquire().isPresent());
  }

  @Test
  void advanceEndsLeasesAndWaitsButNotSession(Server server, HoldfastClient client) throws Exception {
    Handle kept = client.lock("kept").acquire();
    Handle leased = client.lock("leased").acquire(AcquireOptions.defaults().lease(Duration.ofMinutes(10)));
    server.hold("busy");
    CompletableFuture<Handle> waiting =
        client.lock("busy").acquireAsync(AcquireOptions.defaults().waitLimit(Duration.ofMinutes(15)));
    eventually("the acquire waits", () -> !client.getLock("busy").waiters().isEmpty());
    server.advance(Duration.ofMinutes(15));
    assertEquals(LostReason.EXPIRED, leased.lost().toCompletableFuture().get());
    assertInstanceOf(WaitLimitException.class,
        assertThrows(ExecutionException.class, () -> waiting.get()).getCause());
    kept.renew();
    assertThrows(IllegalStateException.class, () -> server.advance(Duration.ofSeconds(-1)));
  }

  @Test
  void cutStopsCallsAndRenewalsUntilRestored(Server server, Link link) throws Exception {
    try (HoldfastClient client = TestServer.realTime(link.url()).build()) {
      Handle handle = client.lock("a").acquire();
      link.cut();
      CompletableFuture<LockInfo> read = client.getLockAsync("a");
      server.advance(TestServer.TTL);
      server.hold("a");
      assertEquals(LostReason.EXPIRED, handle.lost().toCompletableFuture().get()); // long before its own deadline
      link.restore();
      assertNotEquals(handle.grantId(), read.get().holders().get(0).grant().id());
      client.lock("b").acquire().release();
    }
  }

  @RepeatedTest(2)
  void eachTestHasItsOwnServer(Server server, Link link, HoldfastClient client) throws Exception {
    Handle handle = client.lock("a").tryAcquire().orElseThrow();
    link.cut();
    server.advance(Duration.ofSeconds(30));
    assertEquals(LostReason.EXPIRED, handle.lost().toCompletableFuture().get());
    server.hold("a");
  }

  @Nested
  @TestInstance(TestInstance.Lifecycle.PER_CLASS)
  class WithBeforeAll {
    private Server shared;

    @BeforeAll
    void start(Server server) {
      shared = server;
    }

    @RepeatedTest(2)
    void testsShareServer(Server server) {
      assertSame(shared, server);
      server.hold("a", true, "");
    }
  }
}
