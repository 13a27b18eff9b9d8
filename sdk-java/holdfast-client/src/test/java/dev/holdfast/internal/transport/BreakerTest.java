package dev.holdfast.internal.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Vectors;
import dev.holdfast.internal.session.Fakes;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** HF-11.8: runs the cross-language vectors in conformance/vectors/breaker.json. */
class BreakerTest {
  private static final JsonObject VECTORS = Vectors.read("breaker.json");

  /** Classifies a vector's outcome as the SDK would. */
  private static Verdict verdict(String outcome) {
    Failure failure = switch (outcome) {
      case "granted", "held", "queued" -> null;
      case "transport_error", "unavailable" -> call(Status.UNAVAILABLE);
      case "attempt_timeout" -> call(Status.DEADLINE_EXCEEDED);
      case "unknown" -> call(Status.UNKNOWN);
      case "caller_cancelled" -> call(Status.CANCELLED);
      case "older_epoch" -> Failure.of(Reason.FORKED, "");
      case "not_found" -> Failure.of(Reason.SESSION_NOT_FOUND, "");
      case "failed_precondition" -> Failure.of(Reason.NOT_HOLDER, "");
      case "out_of_range" -> Failure.of(Reason.COMPACTED, "");
      default -> Failure.of(Reason.valueOf(outcome.toUpperCase(Locale.ROOT)), "");
    };
    return Verdict.of(failure, outcome.equals("caller_cancelled"));
  }

  private static Failure call(Status status) {
    return CallErrors.of(status, new Metadata(), Fakes.NODE);
  }

  @Test
  void settings() {
    JsonObject settings = VECTORS.getAsJsonObject("settings");
    assertEquals(Breaker.FAILURE_THRESHOLD, settings.get("consecutive_failures").getAsInt());
    assertEquals(Breaker.OPEN_DURATION.toMillis(), settings.get("open_ms").getAsLong());
  }

  @TestFactory
  Stream<DynamicTest> outcomes() {
    return VECTORS.getAsJsonObject("outcomes").entrySet().stream().map(e ->
        DynamicTest.dynamicTest(e.getKey(), () -> assertEquals(
            e.getValue().getAsString().toUpperCase(Locale.ROOT), verdict(e.getKey()).name())));
  }

  @TestFactory
  Stream<DynamicTest> cases() {
    return VECTORS.getAsJsonArray("cases").asList().stream().map(JsonElement::getAsJsonObject)
        .map(c -> DynamicTest.dynamicTest(c.get("name").getAsString(), () -> run(c)));
  }

  private static void run(JsonObject vector) {
    AtomicLong now = new AtomicLong();
    Breaker breaker = new Breaker(now::get, (from, to) -> { });
    Map<String, Breaker.Permit> attempts = new HashMap<>();
    for (JsonElement element : vector.getAsJsonArray("steps")) {
      JsonObject step = element.getAsJsonObject();
      now.set(step.get("at_ms").getAsLong() * 1_000_000);
      int times = step.has("times") ? step.get("times").getAsInt() : 1;
      for (int i = 0; i < times; i++) {
        step(step, breaker, attempts);
      }
      assertEquals(step.get("state").getAsString(), breaker.state(), step::toString);
    }
  }

  private static void step(JsonObject step, Breaker breaker,
      Map<String, Breaker.Permit> attempts) {
    if (step.has("done")) {
      attempts.get(step.get("done").getAsString())
          .report(verdict(step.get("outcome").getAsString()));
      return;
    }
    Breaker.Permit attempt = breaker.allow();
    assertEquals(step.get("allowed").getAsBoolean(), attempt != null, step::toString);
    if (attempt == null) {
      return;
    }
    if (step.has("allow")) {
      attempts.put(step.get("allow").getAsString(), attempt);
    } else {
      attempt.report(verdict(step.get("call").getAsString()));
    }
  }
}
