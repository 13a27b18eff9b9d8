package dev.holdfast.internal;

import static dev.holdfast.internal.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;

import dev.holdfast.LostReason;
import dev.holdfast.internal.Fakes.World;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Tests that a blocking log handler cannot stall the client. */
class LogTest {
  /** Asserts that the work finishes while a handler is blocked, and that the message is logged afterwards. */
  private static void assertNotHeldUp(String message, Executable work) throws Exception {
    CompletableFuture<Void> goesOn = new CompletableFuture<>();
    CompletableFuture<Void> logged = new CompletableFuture<>();
    Handler blocking = new Handler() {
      @Override
      public void publish(LogRecord r) {
        goesOn.join();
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
      assertTimeoutPreemptively(Duration.ofSeconds(10), work);
      goesOn.complete(null);
      logged.get(20, TimeUnit.SECONDS);
    } finally {
      goesOn.complete(null);
      logger.removeHandler(blocking);
    }
  }

  @Test
  void aHandlerThatBlocksDoesNotHoldUpTheLoss() throws Exception {
    World w = new World();
    Hold.Watcher watcher = w.hold().watch();
    assertNotHeldUp("session 7 is lost", () -> w.time.pass(30 * SECOND));
    assertEquals(LostReason.EXPIRED, watcher.loss.getNow(null));
  }

  @Test
  void aHandlerThatBlocksDoesNotHoldUpCalls() throws Exception {
    Config config = new Config();
    config.endpoints.add("127.0.0.1:1");
    Transport transport = new Transport(config, new Fakes.VirtualTime());
    assertNotHeldUp("circuit breaker", () -> {
      for (int i = 0; i < Breaker.FAILURES; i++) {
        transport.pick(false).report(Verdict.FAILURE);
      }
    });
  }
}
