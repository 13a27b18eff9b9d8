package dev.holdfast.internal;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests the concurrency limit of HF-11.12. */
class TurnsTest {
  private final Fakes.VirtualTime time = new Fakes.VirtualTime();
  private final Fakes.Service service = new Fakes.Service(time);

  private List<Retrying<GetLockRequest, GetLockResponse>> read(int n) {
    return IntStream.range(0, n).mapToObj(i -> Retrying.begin(service, time, CallKind.READ, Method.GET_LOCK,
        GetLockRequest.newBuilder().setName("a/" + i).build(), "get", 0)).toList();
  }

  @Test
  void anAnswerOrAFailureLetsTheNextBegin() {
    read(2 * Turns.AT_ONCE);
    service.answer(Method.GET_LOCK, GetLockResponse.getDefaultInstance());
    service.fail(Method.GET_LOCK, Failure.of(Reason.UNAVAILABLE, "no"));
    time.pass(Fakes.SECOND); // the retry queues behind the waiting calls
    assertEquals(List.of("a/100", "a/101"),
        service.requests.stream().skip(Turns.AT_ONCE).map(r -> ((GetLockRequest) r).getName()).toList());
  }

  @Test
  void callersWhoLeaveGiveTheirTurnsBackOnce() {
    read(3 * Turns.AT_ONCE).forEach(call -> call.leave(Reason.CANCELLED.exception("gone")));
    time.settle();
    assertEquals(Turns.AT_ONCE, service.requests.size());
    read(2 * Turns.AT_ONCE);
    service.fail(Method.GET_LOCK, Failure.of(Reason.CANCELLED, "the late end of one that has left"));
    assertEquals(2 * Turns.AT_ONCE, service.requests.size());
  }

  @Test
  void detachedGrantsHaveTheirOwnAndSessionsNeedNone() {
    Transport transport = new Transport(new Config(), time);
    assertNotNull(transport.turns(CallKind.READ));
    assertNotNull(transport.turns(CallKind.DETACHED));
    assertNotSame(transport.turns(CallKind.READ), transport.turns(CallKind.DETACHED));
    assertNull(transport.turns(CallKind.OPEN));
    assertNull(transport.turns(CallKind.CLOSE));
  }
}
