package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.info.Explanation;
import dev.holdfast.info.LockEvent;
import dev.holdfast.info.LockInfo;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Tests listings, explanations, watches and elections against a real server. */
class ReadsTest {
  private static HoldfastClient client;
  private static HoldfastClient other;

  @BeforeAll
  static void open() {
    client = TestServer.connect();
    other = TestServer.connect();
  }

  @AfterAll
  static void close() {
    client.closeNow();
    other.close();
  }

  @Test
  void listsAndExplainsLocks() throws Exception {
    String name = name();
    Handle handle = client.lock(name + "/a").acquire();
    try (Handle second = client.lock(name + "/b").acquire()) {
      assertEquals(List.of(name, name + "/a", name + "/b"),
          client.listLocks(name).map(LockInfo::name).toList());
      assertEquals(3, client.listLocks(name, 1, true).count());
      second.check();
    }
    assertTrue(client.listSessions().anyMatch(s -> s.id() == client.sessionId()));
    FutureTask<Handle> waiting = BlockingTest.spawn(() -> other.lock(name + "/a").acquireAsync().join());
    eventually("request is queued", () -> client.getLock(name + "/a").waitersTotal() == 1);
    Explanation explanation = client.explainLock(name + "/a");
    assertTrue(explanation.waiting());
    assertEquals(handle.grantId(), explanation.steps().get(0).blocker().grantId());
    Explanation same =
        client.explainRequest(explanation.waiter().sessionId(), explanation.waiter().requestId());
    assertEquals(explanation.steps().get(0).blocker(), same.steps().get(0).blocker());
    handle.release();
    waiting.get().release();
  }

  @Test
  void watchDeliversEventsAndResumes() {
    String name = name();
    try (var events = client.watch(name)) {
      assertEquals(LockEvent.Kind.PROGRESS, events.next().kind());
      client.lock(name).acquire().release();
      List<String> kinds = new ArrayList<>();
      String cursor = "";
      while (kinds.size() < 2) {
        var event = events.next(HANG_LIMIT).orElseThrow();
        if (event.kind() != LockEvent.Kind.PROGRESS) {
          kinds.add(event.kind().name());
          cursor = kinds.size() == 1 ? event.cursor() : cursor;
        }
      }
      assertEquals(List.of("GRANTED", "RELEASED"), kinds);
      assertTrue(events.next(Duration.ZERO).isEmpty());
      try (var resumed = client.watch(name, cursor)) {
        for (var event : resumed) {
          if (event.kind() == LockEvent.Kind.RELEASED) {
            break;
          }
        }
      }
    }
    assertFails(Reason.INVALID_NAME, () -> {
      try (var events = client.watch("a//b")) {
        events.next();
      }
    });
  }

  @Test
  void campaignIsNotReentrant() {
    Election election = client.election(name(), AcquireOptions.defaults().waitLimit(Duration.ZERO));
    Handle lead = election.campaign("one");
    assertFails(Reason.HELD, () -> election.campaign("two"));
    lead.release();
  }
}
