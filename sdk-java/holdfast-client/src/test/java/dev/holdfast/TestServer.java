package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.PatientPlatform;
import dev.holdfast.testing.Server;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.function.Executable;

/** Shared test fixtures: a server, its clients, unique lock names and a polling helper. */
public final class TestServer {
  /** A wait that no passing test reaches. */
  public static final Duration HANG_LIMIT = Duration.ofMinutes(2);
  public static final Duration TTL = Duration.ofHours(1);
  public static final DetachedOptions DETACHED = DetachedOptions.defaults().ttl(TTL);

  private static final AtomicInteger NAMES = new AtomicInteger();

  private TestServer() {}

  /** Lazily starts one node for all tests in this JVM. */
  private static final class Shared {
    static final Server SERVER = Server.start(1, binary());
  }

  public static String url() {
    return Shared.SERVER.url();
  }

  /** Returns options with which a slow machine changes no result: a stopped clock, and a {@link PatientPlatform}. */
  public static Config config(String endpoint) {
    Config config = new Config();
    config.endpoints.add(endpoint);
    config.ttl = TTL;
    config.callTimeout = HANG_LIMIT;
    config.clock = () -> 0;
    config.platform = new PatientPlatform();
    return config;
  }

  /** Returns a builder with those options, for the shared server. */
  public static Holdfast.Builder builder() {
    return Builders.of(config(url()));
  }

  public static HoldfastClient connect() {
    return builder().build();
  }

  /** Returns a builder for end-to-end tests, with the real clock and attempt timeouts. */
  public static Holdfast.Builder realTime(String... endpoints) {
    return Holdfast.builder().endpoints(endpoints).ttl(TTL).callTimeout(HANG_LIMIT);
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

  /** Polls until a condition is true, and fails at the hang limit. */
  public static void eventually(String description, BooleanSupplier condition) {
    long until = System.nanoTime() + HANG_LIMIT.toNanos();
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
