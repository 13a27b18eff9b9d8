package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.testing.Server;
import java.nio.file.Path;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.function.Executable;

/** Shared test fixtures: a server, unique lock names and a polling helper. */
public final class TestServer {
  private static final AtomicInteger NAMES = new AtomicInteger();

  private TestServer() {}

  /** Lazily starts one node for all tests in this JVM. */
  private static final class Shared {
    static final Server SERVER = Server.start(1, binary());
  }

  public static String url() {
    return Shared.SERVER.url();
  }

  /** A lock name that no other test uses. */
  public static String name() {
    return "test/" + NAMES.incrementAndGet();
  }

  /** Returns $HOLDFAST_BIN, or the repository's bin/holdfast. */
  public static Path binary() {
    String supplied = System.getenv("HOLDFAST_BIN");
    return supplied != null ? Path.of(supplied) : repository().resolve("bin/holdfast");
  }

  /** Returns the repository root. Tests run in sdk-java/holdfast-client. */
  public static Path repository() {
    return Path.of("").toAbsolutePath().getParent().getParent();
  }

  /** Asserts that a call fails for the given reason. */
  public static HoldfastException assertFails(Reason reason, Executable call) {
    return assertReason(reason, assertThrows(HoldfastException.class, call));
  }

  public static HoldfastException assertReason(Reason reason, Throwable thrown) {
    HoldfastException e = assertInstanceOf(HoldfastException.class, thrown);
    assertEquals(reason, e.reason(), e::toString);
    return e;
  }

  /** Polls until a condition is true, and fails after 20 s. */
  public static void eventually(String description, BooleanSupplier condition) {
    long until = System.nanoTime() + TimeUnit.SECONDS.toNanos(20);
    while (!condition.getAsBoolean()) {
      if (System.nanoTime() > until) {
        throw new AssertionError("timed out waiting until: " + description);
      }
      Thread.onSpinWait();
      try {
        TimeUnit.MILLISECONDS.sleep(5);
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
    }
  }
}
