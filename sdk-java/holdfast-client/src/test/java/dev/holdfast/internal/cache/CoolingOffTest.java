package dev.holdfast.internal.cache;

import static dev.holdfast.internal.session.Fakes.MS;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;

/** HF-32.13: how long a key cools off, and how many keys are remembered. */
class CoolingOffTest {
  private final CoolingOff coolingOff = new CoolingOff();

  private static CacheKey key(int i) {
    return new CacheKey(List.of(), Integer.toString(i));
  }

  @Test
  void periodDoublesUpTo30SecondsAndAHitResetsIt() {
    long now = 0;
    for (long ms : new long[] {100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 30_000, 30_000}) {
      coolingOff.start(key(1), now);
      now += ms * MS;
      coolingOff.start(key(1), now - 1); // ignored
      assertTrue(coolingOff.contains(key(1), now - 1), ms + " ms");
      assertFalse(coolingOff.contains(key(1), now), ms + " ms");
    }
    coolingOff.reset(key(1));
    coolingOff.start(key(1), now);
    assertFalse(coolingOff.contains(key(1), now + 100 * MS));
  }

  @Test
  void forgetsTheKeyThatStartedFirst() {
    for (int i = 0; i <= 1024; i++) {
      coolingOff.start(key(i), 0);
    }
    assertFalse(coolingOff.contains(key(0), 0));
    assertTrue(coolingOff.contains(key(1), 0) && coolingOff.contains(key(1024), 0));
  }
}
