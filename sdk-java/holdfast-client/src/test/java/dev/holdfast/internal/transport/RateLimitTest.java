package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.internal.session.Fakes.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.session.Fakes;
import dev.holdfast.simulation.Simulator;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Tests that a call that times out while rate limited reports the rate limit as its cause. */
class RateLimitTest {
  @RegisterExtension final Simulator sim = new Simulator();

  /** The transport's last error is not enough, because any successful call clears it. */
  @Test
  void timeoutIsCausedByLastRateLimit() {
    Fakes.VirtualTime time = new Fakes.VirtualTime();
    Fakes.FakeRpcClient server = new Fakes.FakeRpcClient(time);
    var call = RetryingCall.start(server, time, CallKind.READ, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
        "get a", SECOND);
    Failure rejection = Failure.of(Reason.RATE_LIMITED, "too many");
    server.fail(Method.GET_LOCK, rejection);
    time.advance(SECOND);
    Throwable timeout = assertThrows(CompletionException.class, () -> call.outcome().getNow(null)).getCause();
    assertSame(rejection.error(), timeout.getCause());
  }

  /** Session opening and releases take their cause from the transport. */
  @Test
  void rateLimitIsRecordedWithoutSwitchingNode() throws Exception {
    try (FakeNode one = sim.node(); FakeNode two = sim.node()) {
      one.on(Method.GET_LOCK, r -> FakeNode.rejection(ErrorReason.ERROR_REASON_RATE_LIMITED, ""));
      Config config = sim.config(one, two);
      try (ClientImpl client = new ClientImpl(config)) {
        Transport transport = client.core().router.seed;
        for (int i = 0; i < 2; i++) {
          CompletableFuture<Failure> ended = new CompletableFuture<>();
          transport.attempt(CallKind.WAIT, Method.GET_LOCK, GetLockRequest.getDefaultInstance(),
              (response, failure) -> ended.complete(failure));
          assertEquals(Reason.RATE_LIMITED, ended.get().reason());
          assertReason(Reason.RATE_LIMITED, transport.lastError());
        }
        assertTrue(two.requests.isEmpty());
      }
    }
  }
}
