package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;

import dev.holdfast.LostReason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.session.Fakes;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.session.Hold;
import java.util.concurrent.CompletableFuture;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.parallel.Isolated;

/** Tests that a blocking log handler cannot stall the client. */
@Isolated("blocks the shared log thread")
class BlockedLogHandlerTest {
  /** Asserts that the work finishes while a handler is blocked, and that the message is logged afterwards. */
  private static void assertNotBlocked(String message, Executable work) throws Exception {
    CompletableFuture<Void> resume = new CompletableFuture<>();
    CompletableFuture<Void> logged = new CompletableFuture<>();
    Handler blocking = new Handler() {
      @Override
      public void publish(LogRecord r) {
        resume.join();
        if (r.getMessage().contains(message)) {
          logged.complete(null);
        }
      }

      @Override
      public void flush() {}

      @Override
      public void close() {}
    };
    Logger logger = Logger.getLogger("dev.holdfast");
    logger.addHandler(blocking);
    try {
      assertTimeoutPreemptively(HANG_LIMIT, work);
      resume.complete(null);
      logged.get();
    } finally {
      resume.complete(null);
      logger.removeHandler(blocking);
    }
  }

  @Test
  void blockedHandlerDoesNotDelayLoss() throws Exception {
    SessionFixture env = new SessionFixture();
    Hold.Listeners listeners = env.hold().addListeners();
    assertNotBlocked("session 7 is lost", () -> env.time.advance(30 * SECOND));
    assertEquals(LostReason.EXPIRED, listeners.loss.getNow(null));
  }

  @Test
  void blockedHandlerDoesNotDelayCalls() throws Exception {
    Config config = new Config();
    config.endpoints.add("127.0.0.1:1");
    Transport transport = new Transport(config, new Fakes.VirtualTime());
    assertNotBlocked("circuit breaker", () -> {
      for (int i = 0; i < Breaker.FAILURE_THRESHOLD; i++) {
        transport.pick(false, false).report(Verdict.FAILURE);
      }
    });
  }
}
