package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.testing.Server;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

/** Tests failover and resource cleanup against a real three-node cluster. */
@Tag("e2e")
@Isolated("counts all threads and sockets of the JVM")
class ClusterTest {
  private Server cluster;

  @BeforeEach
  void start() {
    cluster = Server.start(3, TestServer.binary());
  }

  @AfterEach
  void stop() {
    cluster.close();
  }

  private HoldfastClient connect() {
    return TestServer.realTime(cluster.urls().toArray(new String[0])).build();
  }

  /** Sends SIGKILL to a node. */
  private void kill(String url) {
    ProcessHandle.of(cluster.pids().get(cluster.urls().indexOf(url))).orElseThrow().destroyForcibly();
  }

  private String leaderOf(HoldfastClient c) {
    String leader = c.admin().status().leaderId();
    return cluster.urls().stream().filter(url -> c.admin().status(url).nodeId().equals(leader)).findFirst()
        .orElseThrow();
  }

  @Test
  void locksAndWaitsSurviveLeaderCrash() throws Exception {
    try (HoldfastClient c = connect(); HoldfastClient other = connect()) {
      Handle held = c.lock("a").acquire();
      FutureTask<Long> waiting = BlockingTest.spawn(() -> {
        try (Handle h = other.lock("a").acquire()) {
          return h.token();
        }
      });
      eventually("request is queued", () -> c.getLock("a").waitersTotal() == 1);
      kill(leaderOf(c));
      for (int i = 0; i < 20; i++) {
        try (Handle h = c.lock("b/" + i).acquire()) {
          h.check();
        }
      }
      held.check();
      assertEquals(held.token(), c.getLock("a").holders().get(0).grant().token());
      assertEquals(1, c.getLock("a").waitersTotal());
      held.release();
      assertTrue(waiting.get() > held.token());
    }
  }

  @Test
  void clientDiscoversLeaderThroughFollower() {
    try (HoldfastClient c = connect()) {
      String leader = leaderOf(c);
      String follower = cluster.urls().stream().filter(u -> !u.equals(leader)).findFirst().get();
      try (HoldfastClient one = TestServer.realTime(follower).build()) {
        try (Handle h = one.lock("x").acquire()) {
          h.check();
        }
        kill(follower); // the client's only configured endpoint
        try (Handle h = one.lock("x").acquire(HANG_LIMIT)) {
          h.check();
        }
      }
      try (Handle h = c.lock("x").acquire()) {
        h.check();
      }
    }
  }

  @Test
  void failoverNeitherDuplicatesNorLeaksGrants() throws Exception {
    try (HoldfastClient c = connect()) {
      Set<Long> tokens = new HashSet<>();
      ConcurrentLinkedQueue<Long> seen = new ConcurrentLinkedQueue<>();
      List<FutureTask<Boolean>> loops = new ArrayList<>();
      String leader = leaderOf(c);
      for (int i = 0; i < 32; i++) {
        String name = "n/" + i % 8;
        loops.add(BlockingTest.spawn(() -> {
          for (int round = 0; round < 10; round++) {
            try (Handle h = c.lock(name).acquire()) {
              h.check();
              seen.add(h.token());
            }
          }
          return true;
        }));
      }
      eventually("the loops run", () -> seen.size() > 20);
      kill(leader);
      for (FutureTask<Boolean> loop : loops) {
        assertTrue(loop.get());
      }
      tokens.addAll(seen);
      assertEquals(320, tokens.size());
      assertEquals(List.of(), c.listLocks("n").toList());
    }
  }

  /** Returns the names of all SDK and gRPC threads in this JVM. */
  private static List<String> threads() {
    return Thread.getAllStackTraces().keySet().stream().map(Thread::getName)
        .filter(n -> n.startsWith("holdfast-") && !n.equals("holdfast-testing") || n.startsWith("grpc-")).toList();
  }

  /** Counts this process's open sockets. */
  private static long sockets() {
    try (Stream<Path> open = Files.list(Path.of("/proc/self/fd"))) {
      return open.filter(fd -> {
        try {
          return Files.readSymbolicLink(fd).toString().startsWith("socket:");
        } catch (IOException e) {
          return false; // closed since the directory was listed
        }
      }).count();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** HF-11.9. */
  @Test
  void closeLeaksNoThreadsOrSockets() {
    eventually("the clients of other tests have ended", () -> threads().isEmpty());
    long before = sockets();
    for (int i = 0; i < 3; i++) {
      try (HoldfastClient c = connect(); var events = c.watch("")) {
        events.next();
        Handle handle = c.lock("a" + i).acquireAsync().join();
        CompletableFuture<Handle> waiting = c.lock("a" + i).acquireAsync();
        handle.lost().thenAccept(reason -> { });
        assertTrue(sockets() > before);
        if (i == 0) {
          c.closeNow();
        } else if (i == 1) {
          c.close(Duration.ZERO);
        } else {
          handle.release();
          waiting.join().release();
        }
      }
    }
    eventually("client threads have ended", () -> threads().isEmpty());
    eventually("client connections are closed", () -> sockets() <= before);
  }
}
