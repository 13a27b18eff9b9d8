package dev.holdfast.internal.cache;

import java.util.LinkedHashMap;
import java.util.SequencedMap;

/** The keys whose acquires are ordinary for a while, because caching has not paid off (HF-32.13). Not thread-safe. */
final class CoolingOff {
  private static final long MIN_PERIOD = 100_000_000L;
  private static final long MAX_PERIOD = 30_000_000_000L;
  private static final int MAX_KEYS = 1024;

  private record Period(long start, long length) {}

  private final SequencedMap<CacheKey, Period> periods = new LinkedHashMap<>(); // in the order of their start

  boolean contains(CacheKey key, long now) {
    Period period = periods.isEmpty() ? null : periods.get(key);
    return period != null && now - period.start < period.length;
  }

  /** Starts a period that is twice as long as the key's last one, unless that is still running. */
  void start(CacheKey key, long now) {
    if (contains(key, now)) {
      return;
    }
    Period last = periods.get(key);
    periods.putLast(key, new Period(now, last == null ? MIN_PERIOD : Math.min(MAX_PERIOD, 2 * last.length)));
    if (periods.size() > MAX_KEYS) {
      periods.pollFirstEntry();
    }
  }

  void reset(CacheKey key) {
    if (!periods.isEmpty()) {
      periods.remove(key);
    }
  }
}
