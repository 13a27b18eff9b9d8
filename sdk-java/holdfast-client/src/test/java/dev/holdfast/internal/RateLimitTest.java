package dev.holdfast.internal;

import static dev.holdfast.internal.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.RateLimitedException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** Tests that a call that times out while rate limited reports the rate limit as its cause. */
class RateLimitTest {
  /** The transport's last error is not enough, because any successful call clears it. */
  @Test
  void aCallKeepsItsLastRefusalAsTheCause() {
    Fakes.VirtualTime time = new Fakes.VirtualTime();
    Fakes.Service service = new Fakes.Service(time);
    var call = Retrying.begin(service, time, CallKind.READ, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
        "get a", SECOND);
    Failure refusal = Failure.of(Reason.RATE_LIMITED, "too many");
    service.fail(Method.GET_LOCK, refusal);
    time.pass(SECOND);
    Throwable late = assertThrows(CompletionException.class, () -> call.outcome().getNow(null)).getCause();
    assertSame(refusal.error(), late.getCause());
  }

  /** Session opening and releases take their cause from the transport. */
  @Test
  void theTransportKeepsTheRefusalAndTheNode() throws Exception {
    try (FakeNode one = new FakeNode(); FakeNode two = new FakeNode()) {
      one.on(Method.GET_LOCK, r -> FakeNode.refusal(ErrorReason.ERROR_REASON_RATE_LIMITED, ""));
      Config config = new Config();
      config.endpoints.addAll(List.of(one.url(), two.url()));
      try (Client client = new Client(config)) {
        Transport transport = client.core().transport;
        for (int i = 0; i < 2; i++) {
          CompletableFuture<Failure> ended = new CompletableFuture<>();
          transport.once(CallKind.WAIT, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
              (answer, failure) -> ended.complete(failure));
          assertEquals(Reason.RATE_LIMITED, ended.get(20, TimeUnit.SECONDS).reason());
          assertInstanceOf(RateLimitedException.class, transport.lastError());
        }
        assertTrue(two.asked.isEmpty());
      }
    }
  }
}
