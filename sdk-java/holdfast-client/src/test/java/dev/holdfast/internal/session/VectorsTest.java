package dev.holdfast.internal.session;

import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.internal.common.Vectors.number;
import static dev.holdfast.internal.common.Vectors.text;
import static dev.holdfast.internal.session.Fakes.MS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.protobuf.Any;
import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.Mode;
import dev.holdfast.TestServer;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.internal.api.AcquireCall;
import dev.holdfast.internal.common.Vectors;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.CallErrors;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Verdict;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.protobuf.StatusProto;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Random;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Runs the cross-language test vectors. BreakerTest runs those for the circuit breaker. */
class VectorsTest {
  private final Random random = new Random(1);

  /** Asserts that 2,000 samples stay within the bounds and come within 5% of each. */
  private static void assertRange(LongSupplier draw, long minMs, long maxMs) {
    long[] samples = LongStream.generate(draw).limit(2000).sorted().toArray();
    long slack = (maxMs - minMs) * MS / 20;
    assertTrue(samples[0] >= minMs * MS && samples[0] <= minMs * MS + slack, samples[0] + " ns");
    long high = samples[samples.length - 1];
    assertTrue(high <= maxMs * MS && high >= maxMs * MS - slack, high + " ns");
  }

  private static Stream<DynamicTest> cases(String file,
      Consumer<JsonObject> check) {
    return Vectors.list(file, "cases").stream().map(c ->
        DynamicTest.dynamicTest(c.toString(), () -> check.accept(c)));
  }

  /** HF-11.7. */
  @TestFactory
  Stream<DynamicTest> backoff() {
    return cases("backoff.json", c -> {
      Failure failure = Failure.of(Reason.RATE_LIMITED.exception(
          new Details().retryAfter(Duration.ofMillis(number(c, "retry_after_ms")))));
      assertRange(() -> Backoff.after(random, (int) number(c, "failures"), failure), number(c, "min_ms"),
          number(c, "max_ms"));
    });
  }

  /** HF-11.1, HF-11.3. */
  @TestFactory
  Stream<DynamicTest> renewal() {
    return cases("renewal.json", c -> {
      SessionFixture env = new SessionFixture(0, 0, number(c, "ttl_ms") / 1000);
      assertRange(() -> env.session.untilRenewal((int) number(c, "failures")), number(c, "min_ms"),
          number(c, "max_ms"));
      env.time.advance(number(c, "risk_ms") * MS - 1);
      assertFalse(env.session.atRisk);
      env.time.advance(MS);
      assertTrue(env.session.atRisk);
    });
  }

  /** HF-2.9, HF-11.2. */
  @TestFactory
  Stream<DynamicTest> localDeadline() {
    return cases("usable.json", c -> {
      List<JsonObject> anchors = c.getAsJsonArray("anchors").asList().stream()
          .map(JsonElement::getAsJsonObject).toList();
      SessionFixture env = new SessionFixture(number(c, "trip_ms") * MS, number(c, "safety_margin_ms") * MS);
      Session s = env.session;
      // Start late enough that the fixture's initial anchor is irrelevant.
      long start = env.time.now() + 10_000_000 * MS;
      for (JsonObject a : anchors) {
        s.updateAnchor(start + number(a, "sent_ms") * MS, s.rtt,
            Stamp.newBuilder().setTimeMs(number(a, "time_ms")).build(),
            Deadlines.getDefaultInstance());
      }
      s.deadlineMs = number(c, "session_ms");
      Hold h = new Hold(Op.release(env.ownerState, 1, ""), Grant.newBuilder().setId(1).build(), 1);
      h.leaseMs = number(c, "lease_ms");
      h.maxHoldMs = number(c, "max_hold_ms");
      assertEquals(number(c, "usable_ms"), (h.validUntil() - start) / (double) MS, 1.0);
    });
  }

  /** HF-11.10, HF-11.7, HF-11.8. */
  @TestFactory
  Stream<DynamicTest> errors() {
    return cases("errors.json", c -> {
      Status status = Status.fromCode(
          Status.Code.valueOf(c.get("code").getAsString().toUpperCase(Locale.ROOT)));
      Metadata trailers = new Metadata();
      if (c.has("reason")) {
        StatusRuntimeException received = StatusProto.toStatusRuntimeException(
            com.google.rpc.Status.newBuilder().setCode(status.getCode().value())
                .addDetails(Any.pack(ErrorsProto.Error.newBuilder()
                    .setReason(ErrorReason.valueOf("ERROR_REASON_" + text(c, "reason"))).build()))
                .build());
        trailers = received.getTrailers();
      }
      Failure failure = CallErrors.of(status, trailers, Fakes.NODE);
      assertEquals(text(c, "sdk"), failure.reason().name());
      assertEquals(c.get("unavailable").getAsBoolean(),
          failure.error() instanceof UnavailableException);
      assertEquals(c.get("retry").getAsBoolean(), failure.retryable());
      assertEquals(text(c, "breaker").toUpperCase(Locale.ROOT),
          Verdict.of(failure, false).name());
    });
  }

  private static String expandText(JsonObject c) {
    int times = c.has("repeat") ? c.get("repeat").getAsInt() : 1;
    return text(c, "text").repeat(times) + text(c, "tail");
  }

  /** HF-1.1, HF-1.2: the client leaves name validation to the server. */
  @Test
  void names() {
    try (HoldfastClient client =
        TestServer.builder().namespace("names").build()) {
      for (JsonObject c : Vectors.list("names.json", "names")) {
        String name = expandText(c);
        if (c.get("valid").getAsBoolean()) {
          client.lock(name).tryAcquire().ifPresent(Handle::release);
        } else {
          assertFails(Reason.INVALID_NAME, () -> client.lock(name).tryAcquire());
        }
      }
    }
    for (JsonObject c : Vectors.list("names.json", "namespaces")) {
      try (HoldfastClient client =
          TestServer.builder().namespace(expandText(c)).build()) {
        if (c.get("valid").getAsBoolean()) {
          assertTrue(client.sessionId() > 0);
        } else {
          assertThrows(InvalidArgumentException.class, client::sessionId, c::toString);
        }
      }
    }
  }

  /** HF-1.5. */
  @TestFactory
  Stream<DynamicTest> escape() {
    return cases("escape.json",
        c -> assertEquals(Vectors.text(c, "segment"), Holdfast.escapeSegment(Vectors.text(c, "text"))));
  }

  @Test
  void unpairedSurrogateIsRejectedWithHintAndCanBeEscaped() {
    assertEquals("%ED%B0%80a%ED%A0%BD", Holdfast.escapeSegment("\udc00a\ud83d"));
    assertTrue(assertFails(Reason.INVALID_NAME,
        () -> AcquireCall.validate(List.of(new Claim("\ud83d", Mode.EXCLUSIVE)), AcquireOptions.defaults()))
        .getMessage().contains("escapeSegment"));
  }
}
