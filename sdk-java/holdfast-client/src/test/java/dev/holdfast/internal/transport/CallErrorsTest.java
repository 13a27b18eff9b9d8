package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.assertReason;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.Any;
import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.info.Blocker;
import dev.holdfast.info.CycleStep;
import dev.holdfast.internal.api.Await;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.TypesProto;
import dev.holdfast.internal.session.Fakes;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.protobuf.StatusProto;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.time.Duration;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests the mapping from server errors to exceptions. */
class CallErrorsTest {
  /** HF-11.10. */
  @ParameterizedTest
  @EnumSource(value = ErrorsProto.ErrorReason.class, mode = EnumSource.Mode.EXCLUDE,
      names = {"ERROR_REASON_UNSPECIFIED", "UNRECOGNIZED"})
  void everyReasonIsMapped(ErrorsProto.ErrorReason received) {
    Failure failure = CallErrors.fromProto(ErrorsProto.Error.newBuilder().setReason(received)
        .setMessage("m").setHint("h").setField("f").setLimit("l").build());
    HoldfastException e = failure.error();
    assertEquals("ERROR_REASON_" + e.reason().name(), received.name());
    assertEquals("m (hint: h)", e.getMessage());
    assertEquals("f l h", e.field() + " " + e.limit() + " " + e.hint());
  }

  @ParameterizedTest
  @EnumSource(value = TypesProto.Outcome.class, mode = EnumSource.Mode.EXCLUDE, names = {
      "OUTCOME_UNSPECIFIED", "UNRECOGNIZED", "OUTCOME_GRANTED", "OUTCOME_QUEUED"})
  void everyOutcomeHasItsReason(TypesProto.Outcome outcome) {
    assertTrue(ProtoConv.toReason(outcome) != Reason.INTERNAL, outcome.name());
  }

  @Test
  void transientReasonsAreUnavailable() {
    Set<Reason> unavailable = Arrays.stream(Reason.values())
        .filter(r -> r.exception("") instanceof UnavailableException).collect(Collectors.toSet());
    assertEquals(EnumSet.of(Reason.UNAVAILABLE, Reason.NOT_LEADER, Reason.NO_QUORUM,
        Reason.OUTCOME_UNKNOWN, Reason.SHUTTING_DOWN, Reason.CIRCUIT_OPEN, Reason.WRONG_CLUSTER,
        Reason.NAMESPACE_UNAVAILABLE, Reason.SUSPENDED), unavailable);
  }

  @Test
  void errorDetailOverridesStatusCode() {
    StatusRuntimeException received = StatusProto.toStatusRuntimeException(
        com.google.rpc.Status.newBuilder().setCode(Status.Code.UNAVAILABLE.value())
            .addDetails(Any.pack(ErrorsProto.Error.newBuilder()
                .setReason(ErrorsProto.ErrorReason.ERROR_REASON_NO_QUORUM).build())).build());
    Failure failure = CallErrors.of(received.getStatus(), received.getTrailers(), Fakes.NODE);
    assertReason(Reason.NO_QUORUM, failure.error());
    assertFalse(failure.networkError());
    Failure bare = CallErrors.of(Status.UNAVAILABLE, new Metadata(), Fakes.NODE);
    assertTrue(bare.networkError() && bare.retryable());
    Failure other = CallErrors.of(Status.UNIMPLEMENTED, new Metadata(), Fakes.NODE);
    assertReason(Reason.INTERNAL, other.error());
    assertFalse(other.retryable());
  }

  @Test
  void exceptionsAreThrownWithTheStackOfTheirCaller() {
    HoldfastException held = Reason.HELD.exception(new Details().message("m").hint("h"));
    RuntimeException rethrown = Await.withCallerStack(held);
    assertEquals(held.getClass(), rethrown.getClass());
    assertEquals("m (hint: h)", rethrown.getMessage());
    assertSame(held, rethrown.getCause());
    LostException lost = new LostException("a", 3, LostReason.REVOKED, "why");
    LostException again = (LostException) Await.withCallerStack(lost);
    assertEquals("a (token 3) was lost: revoked: why", again.getMessage());
    assertEquals(LostReason.REVOKED, again.lostReason());
  }

  @Test
  void exceptionsSurviveSerialization() throws Exception {
    Blocker blocker = new Blocker(Blocker.Kind.HOLDER, "a", Mode.SHARED, 1, "o", 2, 3, "", Duration.ZERO);
    CycleStep step = new CycleStep(1, "o", 3, new Claim("a", Mode.SHARED));
    for (Reason reason : Reason.values()) {
      HoldfastException e = copy(reason.exception(
          new Details().message("m").hint("h").blockers(1, List.of(blocker), 1).cycle(List.of(step))));
      assertEquals(List.of(reason, "h", List.of(blocker), List.of(step)),
          List.of(e.reason(), e.hint(), e.blockers(), e.cycle()));
    }
    Status refused = Status.UNAVAILABLE.withCause(new IOException("refused"));
    assertEquals("refused",
        copy(CallErrors.of(refused, new Metadata(), Fakes.NODE).error()).getCause().getCause().getMessage());
  }

  private static HoldfastException copy(HoldfastException e) throws Exception {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    try (ObjectOutputStream out = new ObjectOutputStream(bytes)) {
      out.writeObject(e);
    }
    try (ObjectInputStream in = new ObjectInputStream(new ByteArrayInputStream(bytes.toByteArray()))) {
      return (HoldfastException) in.readObject();
    }
  }
}
