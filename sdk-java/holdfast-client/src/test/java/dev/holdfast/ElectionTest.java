package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.info.Leader;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Tests {@code lead}, observers, {@code proclaim} and {@code candidates} against a real server. */
class ElectionTest {
  private final HoldfastClient client = TestServer.connect();
  private final HoldfastClient other = TestServer.connect();
  private final String name = name();
  private final Election election = client.election(name);
  private final BlockingQueue<Handle> terms = new LinkedBlockingQueue<>();
  private final AtomicInteger stoppedWhileHeld = new AtomicInteger();

  @AfterEach
  void close() {
    client.closeNow();
    other.closeNow();
  }

  private void serve(Handle term) throws InterruptedException {
    terms.add(term);
    try {
      Thread.sleep(Long.MAX_VALUE);
    } finally {
      stoppedWhileHeld.addAndGet(term.isHeld() && other.election(name).leader().isPresent() ? 1 : 0);
    }
  }

  private Handle nextTerm() throws InterruptedException {
    return terms.take();
  }

  private static Leader next(Watch<Leader> leaders) {
    return leaders.next(HANG_LIMIT).orElseThrow();
  }

  @Test
  void leadCampaignsAgainAfterALossUntilClosed() throws Exception {
    CompletableFuture<Void> leading = election.leadAsync("one", this::serve);
    Handle first = nextTerm();
    election.resign();
    assertTrue(first.isHeld(), "resign does not affect lead");
    other.admin().revokeGrant(first.ref(), "test");
    assertTrue(nextTerm().token() > first.token());
    election.close();
    assertEquals(1, stoppedWhileHeld.get());
    assertTrue(election.leader().isEmpty());
    leading.get();
    assertFails(Reason.CLOSED, () -> election.lead("late", this::serve));
  }

  @Test
  void leadResignsWhenTheTaskEnds() throws Exception {
    election.lead("one", term -> {
      assertFails(Reason.SELF_DEADLOCK, () -> client.lock(name).acquire());
      try (Handle inner = client.reentrantLock(name).acquire()) {
        assertEquals(term.token(), inner.token());
      }
    });
    IOException failure = new IOException("disk full");
    assertSame(failure, assertThrows(IOException.class, () -> election.lead("one", term -> {
      throw failure;
    })));
    assertTrue(election.leader().isEmpty());
  }

  @Test
  void interruptStopsTheTaskBeforeResigning() {
    Thread caller = Thread.currentThread();
    assertFails(Reason.CANCELLED, () -> election.lead("one", term -> {
      caller.interrupt();
      serve(term);
    }));
    assertTrue(Thread.interrupted());
    assertEquals(1, stoppedWhileHeld.get());
    assertTrue(election.leader().isEmpty());
  }

  @Test
  void closingTheClientEndsLeadersAndCandidates() throws Exception {
    CompletableFuture<Void> leading = election.leadAsync("one", this::serve);
    nextTerm();
    CompletableFuture<Void> waiting = election.leadAsync("two", this::serve);
    eventually("the candidate waits", () -> election.candidates().size() == 1);
    client.close();
    assertEquals(1, stoppedWhileHeld.get());
    assertReason(Reason.CLOSED, assertThrows(ExecutionException.class, leading::get).getCause());
    assertReason(Reason.CLOSED, assertThrows(ExecutionException.class, waiting::get).getCause());
    assertTrue(other.election(name).leader().isEmpty());
  }

  @Test
  void leadReturnsPermanentErrors() {
    assertFails(Reason.INVALID_NAME, () -> client.election("a//b").lead("one", this::serve));
    try (Election rival = other.election(name)) {
      rival.campaign("rival");
      Election impatient = client.election(name, AcquireOptions.defaults().waitLimit(Duration.ofMillis(10)));
      assertFails(Reason.WAIT_LIMIT_REACHED, () -> impatient.lead("one", this::serve));
    }
  }

  @Test
  void observerSeesVacanciesButNotInAHandover() throws Exception {
    Election rival = other.election(name);
    try (Watch<Leader> leaders = rival.observe()) {
      election.campaign("one");
      assertFalse(next(leaders).vacant());
      CompletableFuture<Handle> second = rival.campaignAsync("two");
      eventually("the rival waits", () -> election.candidates().equals(List.of("two")));
      election.resign();
      assertEquals("two", next(leaders).value());
      other.admin().revokeGrant(second.get().ref(), "test");
      Leader vacancy = next(leaders);
      assertTrue(vacancy.vacant());
      assertEquals(new Leader("", 0, 0), vacancy);
      election.campaign("three");
      assertEquals("three", next(leaders).value());
    }
  }

  @Test
  void proclaimChangesTheValueAndKeepsTheToken() throws Exception {
    assertFails(Reason.NOT_HOLDER, () -> election.proclaim("early"));
    try (Watch<Leader> leaders = other.election(name).observe()) {
      Handle won = election.campaign("starting");
      assertEquals("starting", next(leaders).value());
      election.proclaim("ready");
      assertEquals(new Leader("ready", won.token(), won.sessionId()), next(leaders));
      assertFails(Reason.INVALID_ARGUMENT, () -> election.proclaim("x".repeat(5000)));
    }
    election.resign();
    assertFails(Reason.NOT_HOLDER, () -> election.proclaim("late"));
    election.lead("starting", term -> {
      election.proclaimAsync("").get();
      assertEquals(new Leader("", term.token(), term.sessionId()), election.leader().orElseThrow());
    });
  }

  @Test
  void candidatesAreListedInQueueOrder() throws Exception {
    election.campaign("leader");
    election.campaignAsync("first");
    other.lock(name + "/child").acquireAsync();
    other.election(name, AcquireOptions.defaults().priority(1)).campaignAsync("urgent");
    eventually("all are queued", () -> client.getLock(name).waitersTotal() == 3);
    assertEquals(List.of("urgent", "first"), election.candidatesAsync().get());
  }
}
