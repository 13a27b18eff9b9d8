package dev.holdfast;

import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static dev.holdfast.TestServer.url;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.info.HolderInfo;
import dev.holdfast.internal.common.ProcessMetadata;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests partition groups against a real server. */
@Tag("e2e")
class GroupTest {
  private final HoldfastClient client = TestServer.realTime(url()).build();
  private final HoldfastClient other = TestServer.realTime(url()).build();
  private final String name = name();
  private final Map<Integer, Owned> working = new ConcurrentHashMap<>();
  private final AtomicInteger starts = new AtomicInteger();
  private final AtomicInteger overlaps = new AtomicInteger();

  private record Owned(String member, Handle handle) {}

  @AfterEach
  void close() {
    client.closeNow();
    other.closeNow();
  }

  /** Returns a task that lingers after its interrupt, so that an early release would cause an overlap. */
  private Group.Task task(String member) {
    return (partition, handle) -> {
      starts.incrementAndGet();
      overlaps.addAndGet(working.put(partition, new Owned(member, handle)) == null ? 0 : 1);
      try {
        Thread.sleep(Long.MAX_VALUE);
      } finally {
        Thread.sleep(50);
        working.remove(partition);
      }
    };
  }

  private void awaitShare(String member, int share) {
    eventually(member + " has " + share + " partitions",
        () -> working.values().stream().filter(owned -> owned.member.equals(member)).count() == share);
  }

  @Test
  void membersShareThePartitionsWithOnlyNecessaryMoves() throws Exception {
    Group first = client.group(name, 7, "a");
    CompletableFuture<Void> running = first.runAsync(task("a"));
    awaitShare("a", 7);
    assertEquals("a", other.getLock(name + "/parts/6").holders().get(0).metadata());
    other.group(name, 7, "b").runAsync(task("b"));
    awaitShare("b", 3);
    awaitShare("a", 4);
    assertEquals(10, starts.get());
    first.close();
    running.get();
    awaitShare("b", 7);
    assertEquals(14, starts.get());
    assertEquals(0, overlaps.get());
    assertFails(Reason.CLOSED, () -> first.run(task("a")));
  }

  @Test
  void recoversFromLossesAndReleaseRequests() {
    client.group(name, 2, "a").runAsync(task("a"));
    awaitShare("a", 2);
    other.admin().revokeGrant(working.get(0).handle.ref(), "test");
    other.admin().requestRelease(working.get(1).handle.ref(), "test", Duration.ZERO);
    eventually("both partitions start again", () -> starts.get() == 4 && working.size() == 2);
    HolderInfo permit = other.getLock(name + "/members").holders().get(0);
    other.admin().revokeGrant(permit.grant().id() + "-" + permit.sessionId(), "test");
    eventually("the member joins again", () -> starts.get() == 6 && working.size() == 2);
    assertEquals(0, overlaps.get());
  }

  @Test
  void outlastsAFreeze() {
    client.group(name, 1, "a").runAsync(task("a"));
    awaitShare("a", 1);
    other.admin().freeze(name + "/parts", "test");
    other.admin().revokeGrant(working.get(0).handle.ref(), "test");
    awaitShare("a", 0);
    assertFails(Reason.SUSPENDED, () -> other.lock(name + "/parts/0").acquire(Duration.ofMillis(300)));
    other.admin().thaw(name + "/parts");
    awaitShare("a", 1);
  }

  @Test
  void failingTaskEndsTheMemberAndReturningOneKeepsItsPartition() {
    IOException failure = new IOException("disk full");
    CompletableFuture<Handle> returned = new CompletableFuture<>();
    assertSame(failure, assertThrows(IOException.class, () -> client.group(name, 3).run((partition, handle) -> {
      if (partition == 0) {
        assertTrue(returned.complete(handle), "the task runs once");
      } else if (partition == 1) {
        task("a").run(partition, handle);
      } else {
        awaitShare("a", 1);
        assertTrue(other.lock(returned.get().name()).tryAcquire().isEmpty());
        throw failure;
      }
    })));
    assertEquals(Map.of(), working);
    assertEquals(0, other.listLocks(name).count());
  }

  @Test
  void closingTheClientStopsTheTasksFirst() {
    CompletableFuture<Void> running = client.group(name, 3).runAsync(task("a"));
    awaitShare("a", 3);
    assertEquals(ProcessMetadata.describe(), other.getLock(name + "/members").holders().get(0).metadata());
    client.close();
    assertEquals(Map.of(), working);
    assertEquals(0, other.listLocks(name).count());
    assertReason(Reason.CLOSED, assertThrows(ExecutionException.class, running::get).getCause());
  }

  @Test
  void surplusMemberStandsByAndAMismatchFails() {
    CompletableFuture<Void> first = client.group(name, 1, "a").runAsync(task("a"));
    awaitShare("a", 1);
    assertFails(Reason.PERMITS_MISMATCH, () -> other.group(name, 2).run(task("b")));
    other.group(name, 1, "b").runAsync(task("b"));
    eventually("the member waits", () -> other.getLock(name + "/members").waitersTotal() == 1);
    first.cancel(false);
    awaitShare("b", 1);
    assertEquals(0, overlaps.get());
  }

  @Test
  void refusesBadInput() {
    assertFails(Reason.INVALID_ARGUMENT, () -> client.group(name, 0));
    assertFails(Reason.INVALID_ARGUMENT, () -> client.group(name, Group.MAX_PARTITIONS + 1));
    assertFails(Reason.INVALID_NAME, () -> client.group("", 1).run(task("a")));
  }
}
