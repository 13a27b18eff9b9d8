package dev.holdfast.internal.session;

import static dev.holdfast.internal.session.Fakes.MS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Claim;
import dev.holdfast.Mode;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.LockProto.Lock;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.SessionEventKind;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.transport.Method;
import java.util.Comparator;
import java.util.List;
import java.util.function.IntFunction;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests that the cost of an operation does not grow with the number of holds. */
class ManyHoldsTest {
  private static final Claim SCHEMA = new Claim("schema", Mode.SHARED);

  private final SessionFixture env = new SessionFixture();

  private static Claim row(int i) {
    return new Claim("row/" + i, Mode.EXCLUSIVE);
  }

  private static Grant.Builder leased(long leaseMs) {
    return Grant.newBuilder().setDeadlines(Deadlines.newBuilder().setLeaseMs(leaseMs));
  }

  private List<Hold> hold(int count, IntFunction<Grant.Builder> grant) {
    return IntStream.range(0, count).mapToObj(i -> env.hold(grant.apply(i).setId(i + 1))).toList();
  }

  private static void releaseAll(Hold hold) {
    while (!hold.released) {
      hold.releaseHandle();
    }
  }

  /** HF-11.5. */
  @Test
  void reentryExaminesOnlyMatchingHolds() {
    List<Hold> holds = hold(100,
        i -> Grant.newBuilder().addClaims(ProtoConv.toProto(SCHEMA)).addClaims(ProtoConv.toProto(row(i))));
    for (int i = 0; i < 100; i++) {
      assertSame(holds.get(i), env.ownerState.reenter(List.of(SCHEMA, row(i))));
      assertEquals(List.of(holds.get(i)), env.ownerState.holds.candidates(List.of(SCHEMA, row(i))));
    }
    holds.get(99).update(Grant.newBuilder().addClaims(ProtoConv.toProto(SCHEMA)).build(),
        Stamp.newBuilder().setIndex(11).build());
    assertNull(env.ownerState.reenter(List.of(row(99))), "the claim was dropped");
    for (Hold h : holds) {
      assertSame(h, env.ownerState.reenter(List.of(SCHEMA)), "the oldest remaining hold");
      releaseAll(h);
    }
    assertTrue(env.ownerState.holdsNothing());
    assertEquals(List.of(), env.ownerState.holds.candidates(List.of(row(99))));
  }

  /** HF-11.2. */
  @Test
  void leasesExpireIndependently() {
    List<Hold> holds = hold(300, i -> leased(3000 + i * 7 % 300 * 10));
    for (int i = 0; i < 300; i += 3) {
      holds.get(i).update(leased(holds.get(i).leaseMs + 1005).build(), Stamp.getDefaultInstance());
      releaseAll(holds.get(i + 1));
    }
    int before = env.time.reads;
    for (Hold h : holds.stream().filter(h -> !h.released).sorted(Comparator.comparingLong(h -> h.leaseMs)).toList()) {
      env.time.advance(h.validUntil() - MS - env.time.now());
      assertNull(h.lost);
      env.time.advance(2 * MS);
      assertNotNull(h.lost);
    }
    assertEquals(200, env.losses.size());
    assertTrue(env.time.reads - before < 10 * 200, env.time.reads - before + " clock reads");
    assertTrue(env.session.timedHolds.isEmpty());
  }

  @Test
  void streamRestartVerifiesEachHeldLeaseOnce() {
    List<Hold> holds = hold(30, i -> leased(9000));
    env.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setStamp(Stamp.newBuilder().setIndex(20)));
    releaseAll(holds.get(15));
    int reads = 0;
    Lock.Builder truncated = Lock.newBuilder().setHoldersTotal(1); // the holder list is incomplete
    for (; env.server.hasPending(Method.GET_LOCK) && reads < 100; reads++) {
      env.server.respond(Method.GET_LOCK, GetLockResponse.newBuilder().setLock(truncated).build());
    }
    assertEquals(29, reads);
  }
}
