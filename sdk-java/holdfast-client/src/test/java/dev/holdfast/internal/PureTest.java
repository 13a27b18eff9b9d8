package dev.holdfast.internal;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.Any;
import dev.holdfast.AcquireOptions;
import dev.holdfast.DeadlockAction;
import dev.holdfast.Holdfast;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.InternalException;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.InvalidTtlException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.NoQuorumException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.TypesProto;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.protobuf.StatusProto;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.time.Duration;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests options, endpoints, modes and backoff, none of which needs a server. */
class PureTest {
  /** HF-11.10. */
  @ParameterizedTest
  @EnumSource(value = ErrorsProto.ErrorReason.class, mode = EnumSource.Mode.EXCLUDE,
      names = {"ERROR_REASON_UNSPECIFIED", "UNRECOGNIZED"})
  void everyReasonHasItsException(ErrorsProto.ErrorReason told) {
    Failure failure = Convert.failureIn(ErrorsProto.Error.newBuilder().setReason(told)
        .setMessage("m").setHint("h").setField("f").setLimit("l").build());
    HoldfastException e = failure.error();
    assertEquals("ERROR_REASON_" + e.reason().name(), told.name());
    assertEquals(e.reason().name().replace("_", ""),
        e.getClass().getSimpleName().replace("Exception", "").toUpperCase());
    assertEquals("m (hint: h)", e.getMessage());
    assertEquals("f l h", e.field() + " " + e.limit() + " " + e.hint());
  }

  @ParameterizedTest
  @EnumSource(value = TypesProto.Outcome.class, mode = EnumSource.Mode.EXCLUDE, names = {
      "OUTCOME_UNSPECIFIED", "UNRECOGNIZED", "OUTCOME_GRANTED", "OUTCOME_QUEUED"})
  void everyOutcomeHasItsReason(TypesProto.Outcome outcome) {
    assertTrue(Convert.outcomeIn(outcome) != Reason.INTERNAL, outcome.name());
  }

  @Test
  void reasonsAreDistinctClasses() {
    Set<Class<?>> classes = Arrays.stream(Reason.values())
        .map(r -> r.exception("").getClass()).collect(Collectors.toSet());
    assertEquals(Reason.values().length, classes.size());
    Set<Reason> unavailable = Arrays.stream(Reason.values())
        .filter(r -> r.exception("") instanceof UnavailableException).collect(Collectors.toSet());
    assertEquals(EnumSet.of(Reason.UNAVAILABLE, Reason.NOT_LEADER, Reason.NO_QUORUM,
        Reason.OUTCOME_UNKNOWN, Reason.SHUTTING_DOWN, Reason.CIRCUIT_OPEN), unavailable);
  }

  @Test
  void detailOfTheServerComesBeforeTheCode() {
    StatusRuntimeException told = StatusProto.toStatusRuntimeException(
        com.google.rpc.Status.newBuilder().setCode(Status.Code.UNAVAILABLE.value())
            .addDetails(Any.pack(ErrorsProto.Error.newBuilder()
                .setReason(ErrorsProto.ErrorReason.ERROR_REASON_NO_QUORUM).build())).build());
    Failure failure = CallErrors.of(told.getStatus(), told.getTrailers(), Fakes.NODE);
    assertInstanceOf(NoQuorumException.class, failure.error());
    assertFalse(failure.unreached());
    Failure bare = CallErrors.of(Status.UNAVAILABLE, new Metadata(), Fakes.NODE);
    assertTrue(bare.unreached() && bare.retryable());
    Failure other = CallErrors.of(Status.UNIMPLEMENTED, new Metadata(), Fakes.NODE);
    assertInstanceOf(InternalException.class, other.error());
    assertFalse(other.retryable());
  }

  @Test
  void exceptionsAreThrownWithTheStackOfTheirCaller() {
    HoldfastException held = Reason.HELD.exception(new Details().message("m").hint("h"));
    RuntimeException here = Await.here(held);
    assertEquals(held.getClass(), here.getClass());
    assertEquals("m (hint: h)", here.getMessage());
    assertSame(held, here.getCause());
    LostException lost = new LostException("a", 3, LostReason.REVOKED, "why");
    LostException again = (LostException) Await.here(lost);
    assertEquals("a (token 3) was lost: revoked: why", again.getMessage());
    assertEquals(LostReason.REVOKED, again.lostReason());
  }

  @Test
  void exceptionsSurviveSerialization() throws Exception {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    try (ObjectOutputStream out = new ObjectOutputStream(bytes)) {
      out.writeObject(Reason.HELD.exception("m"));
    }
    try (ObjectInputStream in =
        new ObjectInputStream(new ByteArrayInputStream(bytes.toByteArray()))) {
      HoldfastException e = (HoldfastException) in.readObject();
      assertEquals("m HELD []", e.getMessage() + " " + e.reason() + " " + e.blockers());
    }
  }

  /** HF-11.7: full jitter from 50 ms to 2 s, unless the server's retry-after hint is longer. */
  @Test
  void backoff() {
    assertEquals("[50, 100, 200, 400, 800, 1600, 2000, 2000]", Arrays.toString(
        IntStream.rangeClosed(1, 8).mapToLong(n -> Backoff.ceiling(n) / 1_000_000).toArray()));
    assertTrue(IntStream.range(0, 1000).allMatch(i -> Backoff.after(3) < 200_000_000));
    assertTrue(IntStream.range(0, 1000).anyMatch(i -> Backoff.after(3) < 50_000_000));
    Failure told = Failure.of(Reason.RATE_LIMITED.exception(
        new Details().retryAfter(Duration.ofSeconds(3))));
    assertEquals(3_000_000_000L, Backoff.after(1, told));
  }

  @ParameterizedTest
  @CsvSource({"127.0.0.1:7480,http://127.0.0.1:7480", "http://n1:7480/,http://n1:7480",
      "https://n1,https://n1:443", "http://[::1]:80,http://[::1]:80", "HTTP://n1,http://n1:80"})
  void endpoints(String text, String base) {
    assertEquals(base, Endpoint.parse(text).toString());
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "ftp://n1", "http://", "http://n1/path", "http://n1?q=1",
      "http://u:p@n1", "http://n1:0", "n1:99999999", "a b"})
  void noEndpoints(String text) {
    assertThrows(InvalidArgumentException.class, () -> Endpoint.parse(text));
  }

  @Test
  void optionsAreCheckedBeforeAnybodyIsAsked() {
    assertThrows(InvalidArgumentException.class, () -> Holdfast.builder().build());
    assertThrows(InvalidArgumentException.class, () -> Holdfast.connect("ftp://n1"));
    assertThrows(InvalidTtlException.class,
        () -> Holdfast.builder().endpoint("n1:1").ttl(Duration.ZERO).build());
    assertThrows(InvalidArgumentException.class, () -> Holdfast.builder().endpoint("n1:1")
        .ttl(Duration.ofSeconds(10)).safetyMargin(Duration.ofSeconds(5)).build());
  }

  @Test
  void optionsAreImmutable() {
    AcquireOptions one = AcquireOptions.defaults().priority(3).waitLimit(Duration.ofSeconds(-1));
    AcquireOptions two = one.lease(Duration.ofSeconds(1)).maxHold(Duration.ofSeconds(2))
        .lockDelay(Duration.ofSeconds(3)).onDeadlock(DeadlockAction.RELEASE_OWNER)
        .reentrant(false).metadata("m");
    assertEquals(Duration.ZERO, two.waitLimit().orElseThrow());
    assertTrue(one.lease().isEmpty() && one.reentrant());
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

  /** HF-11.2: without uptime, a wall clock jump may mean a suspend of any length. */
  @Test
  void clockLeapsIfItMayHaveSlept() {
    AtomicLong mono = new AtomicLong(5);
    AtomicLong wall = new AtomicLong(1000);
    SystemClock clock = new SystemClock(mono::get, wall::get, OptionalLong::empty);
    mono.addAndGet(2_000_000_000L);
    wall.addAndGet(2900);
    assertEquals(2_000_000_000L, clock.now());
    wall.addAndGet(-5000); // a backward step becomes the new baseline
    mono.addAndGet(2_000_000_000L);
    assertEquals(4_000_000_000L, clock.now());
    wall.addAndGet(1100);
    assertEquals(4_000_000_000L + SystemClock.LEAP, clock.now());
    assertEquals(4_000_000_000L + SystemClock.LEAP, clock.now());
  }

  /** HF-11.2. */
  @Test
  void clockCountsSleep() {
    AtomicLong mono = new AtomicLong(5);
    AtomicLong wall = new AtomicLong(1000);
    AtomicLong up = new AtomicLong(100_000_000_000L);
    SystemClock clock = new SystemClock(mono::get, wall::get, () -> OptionalLong.of(up.get()));
    wall.addAndGet(60_000); // a wall clock adjustment
    assertEquals(0, clock.now());
    wall.addAndGet(10_000); // a suspend
    up.addAndGet(10_000_000_000L);
    assertEquals(10_000_000_000L, clock.now());
    up.addAndGet(5_000_000_000L); // a suspend that the wall clock missed
    mono.addAndGet(1_100_000_000L);
    up.addAndGet(1_100_000_000L);
    wall.addAndGet(1100);
    assertEquals(16_100_000_000L, clock.now());
  }

  @Test
  void systemClockRuns() {
    Clock clock = new SystemClock();
    long a = clock.now();
    long b = clock.now();
    assertTrue(a >= 0 && b >= a);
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
