package dev.holdfast.internal.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.session.Fakes;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests the concurrency limit of HF-11.12. */
class LimiterTest {
  private final Fakes.VirtualTime time = new Fakes.VirtualTime();
  private final Fakes.FakeRpcClient server = new Fakes.FakeRpcClient(time);

  private List<RetryingCall<GetLockRequest, GetLockResponse>> read(int n) {
    return IntStream.range(0, n).mapToObj(i -> RetryingCall.start(server, time, CallKind.READ, Method.GET_LOCK,
        GetLockRequest.newBuilder().setName("a/" + i).build(), "get", 0)).toList();
  }

  @Test
  void responseOrFailureReleasesPermit() {
    read(2 * Limiter.MAX_CONCURRENT);
    server.respond(Method.GET_LOCK, GetLockResponse.getDefaultInstance());
    server.fail(Method.GET_LOCK, Failure.of(Reason.UNAVAILABLE, "no"));
    time.advance(Fakes.SECOND); // the retry queues behind the waiting calls
    assertEquals(List.of("a/100", "a/101"),
        server.requests.stream().skip(Limiter.MAX_CONCURRENT).map(r -> ((GetLockRequest) r).getName()).toList());
  }

  @Test
  void abortedCallReleasesPermitOnce() {
    read(3 * Limiter.MAX_CONCURRENT).forEach(call -> call.abort(Reason.CANCELLED.exception("cancelled")));
    time.runDue();
    assertEquals(Limiter.MAX_CONCURRENT, server.requests.size());
    read(2 * Limiter.MAX_CONCURRENT);
    server.fail(Method.GET_LOCK, Failure.of(Reason.CANCELLED, "late completion of an aborted call"));
    assertEquals(2 * Limiter.MAX_CONCURRENT, server.requests.size());
  }

  @Test
  void readsAndDetachedCallsHaveSeparateLimiters() {
    Transport transport = new Transport(new Config(), time);
    assertNotNull(transport.limiter(CallKind.READ));
    assertNotNull(transport.limiter(CallKind.DETACHED));
    assertNotSame(transport.limiter(CallKind.READ), transport.limiter(CallKind.DETACHED));
    assertNull(transport.limiter(CallKind.OPEN));
    assertNull(transport.limiter(CallKind.CLOSE));
  }
}
