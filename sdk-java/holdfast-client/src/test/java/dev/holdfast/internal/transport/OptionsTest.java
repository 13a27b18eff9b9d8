package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.DeadlockAction;
import dev.holdfast.Holdfast;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests options, modes and backoff, none of which needs a server. */
class OptionsTest {
  private final Random random = new Random(1);

  /** HF-11.7: full jitter from 50 ms to 2 s, unless the server's retry-after hint is longer. */
  @Test
  void backoff() {
    assertEquals("[50, 100, 200, 400, 800, 1600, 2000, 2000]", Arrays.toString(
        IntStream.rangeClosed(1, 8).mapToLong(n -> Backoff.ceiling(n) / 1_000_000).toArray()));
    assertTrue(IntStream.range(0, 1000).allMatch(i -> Backoff.after(random, 3) < 200_000_000));
    assertTrue(IntStream.range(0, 1000).anyMatch(i -> Backoff.after(random, 3) < 50_000_000));
    Failure rateLimited = Failure.of(Reason.RATE_LIMITED.exception(
        new Details().retryAfter(Duration.ofSeconds(3))));
    long delay = Backoff.after(random, 1, rateLimited);
    assertTrue(delay >= 3_000_000_000L && delay <= 3_750_000_000L);
  }

  @Test
  void builderValidatesOptions() {
    assertThrows(InvalidArgumentException.class, () -> Holdfast.builder().build());
    assertThrows(InvalidArgumentException.class, () -> Holdfast.connect("ftp://n1"));
    assertFails(Reason.INVALID_TTL,
        () -> Holdfast.builder().endpoint("n1:1").ttl(Duration.ZERO).build());
    assertThrows(InvalidArgumentException.class, () -> Holdfast.builder().endpoint("n1:1")
        .ttl(Duration.ofSeconds(10)).safetyMargin(Duration.ofSeconds(5)).build());
  }

  @Test
  void optionsAreImmutable() {
    AcquireOptions one = AcquireOptions.defaults().priority(3).waitLimit(Duration.ofSeconds(-1));
    AcquireOptions two = one.lease(Duration.ofSeconds(1)).maxHold(Duration.ofSeconds(2))
        .lockDelay(Duration.ofSeconds(3)).onDeadlock(DeadlockAction.RELEASE_OWNER)
        .transferable().metadata("m");
    assertEquals(Duration.ZERO, two.waitLimit().orElseThrow());
    assertTrue(one.lease().isEmpty() && !one.isTransferable());
    assertEquals(3, two.priority());
    assertEquals(0, AcquireOptions.defaults().priority());
  }

  @Test
  void modesCover() {
    String table = Arrays.stream(Mode.values()).map(m -> m.letters() + ":"
        + Arrays.stream(Mode.values()).filter(m::covers).map(Mode::letters)
            .collect(Collectors.joining(","))).collect(Collectors.joining(" "));
    assertEquals("X:X,S,IS,IX,SIX S:S,IS IS:IS IX:IS,IX SIX:S,IS,IX,SIX", table);
    assertEquals("shared-intention-exclusive", Mode.SHARED_INTENTION_EXCLUSIVE.toString());
  }

  /** HF-11.11. */
  @Test
  void tlsOptionsRejectPlaintextEndpoints() {
    for (String plaintext : List.of("127.0.0.1:1", "http://127.0.0.1:1")) {
      for (Holdfast.Builder b : List.of(Holdfast.builder().trustManagers(), Holdfast.builder().keyManagers())) {
        b.endpoint("https://127.0.0.1:1").build().close();
        assertEquals("endpoints", assertThrows(InvalidArgumentException.class, b.endpoint(plaintext)::build).field());
      }
    }
  }
}
