package dev.holdfast.internal.transport;

import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.AdminProto.RevokeGrantRequest;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.session.Fakes;
import java.time.Duration;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests what a call reports when it times out (HF-11.7, unknown outcomes). */
class RetryingCallTest {
  /** Delays the next attempt beyond the timeout. */
  private static final Failure THROTTLED = Failure.of(Reason.RATE_LIMITED.exception(
      new HoldfastException.Details().retryAfter(Duration.ofMinutes(1))));

  private final Fakes.VirtualTime time = new Fakes.VirtualTime();
  private final Fakes.FakeRpcClient server = new Fakes.FakeRpcClient(time);

  private RetryingCall<?, ?> revoke() {
    return RetryingCall.start(server, time, CallKind.ADMIN, Method.REVOKE_GRANT,
        RevokeGrantRequest.getDefaultInstance(), "revoke", 10 * SECOND);
  }

  private Reason reasonAtTimeout(RetryingCall<?, ?> call) {
    time.advance(10 * SECOND);
    Throwable error = assertThrows(CompletionException.class, () -> call.outcome().getNow(null)).getCause();
    return ((HoldfastException) error).reason();
  }

  @ParameterizedTest
  @CsvSource({"OUTCOME_UNKNOWN,true,OUTCOME_UNKNOWN", "UNAVAILABLE,true,OUTCOME_UNKNOWN",
      "INTERNAL,true,OUTCOME_UNKNOWN", "UNAVAILABLE,false,UNAVAILABLE", "NO_QUORUM,true,UNAVAILABLE",
      "NOT_LEADER,true,UNAVAILABLE", "SHUTTING_DOWN,true,UNAVAILABLE", "CIRCUIT_OPEN,true,UNAVAILABLE"})
  void laterAttemptsDoNotHideAnUnknownOutcome(Reason first, boolean sent, Reason reported) {
    RetryingCall<?, ?> call = revoke();
    Failure failure = Failure.of(first, "first attempt");
    server.fail(Method.REVOKE_GRANT, sent ? failure : failure.asUnsent());
    time.advance(SECOND);
    server.fail(Method.REVOKE_GRANT, THROTTLED);
    assertEquals(reported, reasonAtTimeout(call));
  }

  @Test
  void attemptInFlightHasUnknownOutcome() {
    RetryingCall<?, ?> call = revoke();
    server.fail(Method.REVOKE_GRANT, Failure.of(Reason.NO_QUORUM, "first attempt"));
    assertEquals(Reason.OUTCOME_UNKNOWN, reasonAtTimeout(call));
  }

  @Test
  void readHasNoOutcomeToReport() {
    assertEquals(Reason.UNAVAILABLE, reasonAtTimeout(RetryingCall.start(server, time, CallKind.READ, Method.GET_LOCK,
        GetLockRequest.getDefaultInstance(), "get", SECOND)));
  }
}
