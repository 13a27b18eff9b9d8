package dev.holdfast.internal.session;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static dev.holdfast.internal.session.Fakes.granted;
import static dev.holdfast.internal.session.Fakes.queued;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Mode;
import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

/** HF-11.5: a long wait for a lock of the same client logs a warning. */
@Isolated("reads the shared log")
class WarningTest {
  private final SessionFixture env = new SessionFixture();
  private Thread blocked;

  private Op submit(String name, Mode mode, AcquireOptions options, List<Hold> parents) {
    Op op = Op.acquire(env.session.newOwnerState(), List.of(new Claim(name, mode)), options, Duration.ofHours(1),
        new Op.Outer(parents, List.of()));
    op.blocked = blocked;
    env.session.batcher.submit(op);
    env.time.runDue();
    return op;
  }

  private void queue(String name, Mode mode, AcquireOptions options, Hold... parents) {
    submit(name, mode, options, List.of(parents));
    env.server.respondToBatch(r -> results(queued(5)));
  }

  /** Returns the warnings about waits that are logged while time advances. */
  private List<String> warningsDuring(long nanos) {
    List<String> messages = new CopyOnWriteArrayList<>();
    Handler handler = new Handler() {
      @Override
      public void publish(LogRecord r) {
        messages.add(r.getMessage());
      }

      @Override
      public void flush() {}

      @Override
      public void close() {}
    };
    Logger logger = Logger.getLogger("dev.holdfast");
    logger.addHandler(handler);
    try {
      env.time.advance(nanos);
      Log.async(System.Logger.Level.WARNING, "end", null);
      eventually("the log is written", () -> messages.contains("end"));
    } finally {
      logger.removeHandler(handler);
    }
    return messages.stream().filter(m -> m.contains("has waited")).map(m -> m.substring(0, m.indexOf(" ("))).toList();
  }

  @Test
  void warnsAboutABackgroundAcquireThatBlocksItsHoldersThread() {
    AcquireOptions background = AcquireOptions.defaults().transferable();
    blocked = Thread.currentThread();
    submit("orders", Mode.EXCLUSIVE, background, List.of());
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(1).setToken(1), 2)));
    blocked = new Thread();
    queue("orders/1", Mode.EXCLUSIVE, background);
    blocked = Thread.currentThread();
    queue("orders/2", Mode.EXCLUSIVE, background);
    assertEquals(List.of("orders/2 has waited for 3 s while this client holds orders"), warningsDuring(4 * SECOND));
  }

  @Test
  void warnsOnceForEachBlocker() {
    AcquireOptions defaults = AcquireOptions.defaults();
    Op holder = submit("orders", Mode.SHARED, defaults, List.of());
    env.server.respondToBatch(r -> results(granted(Grant.newBuilder().setId(1).setToken(1), 2)));
    queue("other", Mode.EXCLUSIVE, defaults);
    queue("orders/shared", Mode.SHARED, defaults);
    queue("orders/background", Mode.EXCLUSIVE, defaults.transferable());
    queue("orders/child", Mode.EXCLUSIVE, defaults, holder.hold);
    assertEquals(List.of(), warningsDuring(SECOND));
    queue("orders/1", Mode.EXCLUSIVE, defaults);
    queue("orders/1", Mode.EXCLUSIVE, defaults);
    assertEquals(List.of(), warningsDuring(3 * SECOND - 1));
    assertEquals(List.of("orders/1 has waited for 3 s while this client holds orders"), warningsDuring(SECOND));
  }
}
