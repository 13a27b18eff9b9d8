package dev.holdfast.internal;

import static dev.holdfast.internal.Fakes.MS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.Claim;
import dev.holdfast.Mode;
import dev.holdfast.internal.Fakes.World;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.LockProto.Lock;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.SessionEventKind;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import java.util.Comparator;
import java.util.List;
import java.util.function.IntFunction;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests that the cost of an operation does not grow with the number of holds. */
class ManyTest {
  private static final Claim SCHEMA = new Claim("schema", Mode.SHARED);

  private final World w = new World();

  private static Claim row(int i) {
    return new Claim("row/" + i, Mode.EXCLUSIVE);
  }

  private static Grant.Builder leased(long leaseMs) {
    return Grant.newBuilder().setDeadlines(Deadlines.newBuilder().setLeaseMs(leaseMs));
  }

  private List<Hold> hold(int many, IntFunction<Grant.Builder> grant) {
    return IntStream.range(0, many).mapToObj(i -> w.hold(grant.apply(i).setId(i + 1))).toList();
  }

  private static void giveBack(Hold hold) {
    while (!hold.gone) {
      hold.dropUse();
    }
  }

  /** HF-11.5. */
  @Test
  void ownerReentersAnyOfManyGrantsWithoutLookingAtTheOthers() {
    List<Hold> holds = hold(100,
        i -> Grant.newBuilder().addClaims(Convert.claimOut(SCHEMA)).addClaims(Convert.claimOut(row(i))));
    for (int i = 0; i < 100; i++) {
      assertSame(holds.get(i), w.line.reenter(List.of(SCHEMA, row(i))));
      assertEquals(List.of(holds.get(i)), w.line.holds.candidates(List.of(SCHEMA, row(i))));
    }
    holds.get(99).update(Grant.newBuilder().addClaims(Convert.claimOut(SCHEMA)).build(),
        Stamp.newBuilder().setIndex(11).build());
    assertNull(w.line.reenter(List.of(row(99))), "it was dropped");
    for (Hold h : holds) {
      assertSame(h, w.line.reenter(List.of(SCHEMA)), "the lowest id that is left");
      giveBack(h);
    }
    assertTrue(w.line.holdsNothing());
    assertEquals(List.of(), w.line.holds.candidates(List.of(row(99))));
  }

  /** HF-11.2. */
  @Test
  void eachOfManyLeasesIsLostAtItsOwnTimeWhateverBecameOfTheOthers() {
    List<Hold> holds = hold(300, i -> leased(3000 + i * 7 % 300 * 10));
    for (int i = 0; i < 300; i += 3) {
      holds.get(i).update(leased(holds.get(i).leaseMs + 1005).build(), Stamp.getDefaultInstance());
      giveBack(holds.get(i + 1));
    }
    int before = w.time.reads;
    for (Hold h : holds.stream().filter(h -> !h.gone).sorted(Comparator.comparingLong(h -> h.leaseMs)).toList()) {
      w.time.pass(h.usable() - MS - w.time.now());
      assertNull(h.lost);
      w.time.pass(2 * MS);
      assertNotNull(h.lost);
    }
    assertEquals(200, w.losses.size());
    assertTrue(w.time.reads - before < 10 * 200, w.time.reads - before + " looks at the clock");
    assertTrue(w.session.timed.isEmpty());
  }

  @Test
  void eachLeaseIsLookedAtOnceWhenTheEventsBeginAnewUnlessItIsReleasedBefore() {
    List<Hold> holds = hold(30, i -> leased(9000));
    w.event(EventsResponse.newBuilder().setKind(SessionEventKind.SESSION_EVENT_KIND_STATE)
        .setStamp(Stamp.newBuilder().setIndex(20)));
    giveBack(holds.get(15));
    int reads = 0;
    Lock.Builder crowded = Lock.newBuilder().setHoldersTotal(1); // the holder list is incomplete
    for (; w.service.called(Method.GET_LOCK) && reads < 100; reads++) {
      w.service.answer(Method.GET_LOCK, GetLockResponse.newBuilder().setLock(crowded).build());
    }
    assertEquals(29, reads);
  }
}
