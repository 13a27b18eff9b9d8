package dev.holdfast;

import java.time.Duration;

/**
 * Options for {@link HoldfastClient#stats(String, StatsOptions)}. Instances are immutable and thread-safe.
 *
 * @param window how far to look back, from 10 seconds to 1 hour
 * @param limit the maximum length of each top list, from 1 to 100
 * @param series whether to include a time series
 * @param stale whether to read the node's local state, which may lag but needs no quorum
 */
public record StatsOptions(Duration window, int limit, boolean series, boolean stale) {
  /** {@return a linearizable read of the last 5 minutes, with 10 entries per list and no time series} */
  public static StatsOptions defaults() {
    return new StatsOptions(Duration.ofMinutes(5), 10, false, false);
  }

  /**
   * Sets how far to look back, from 10 seconds to 1 hour.
   *
   * @param window the new value
   * @return a modified copy
   */
  public StatsOptions window(Duration window) {
    return new StatsOptions(window, limit, series, stale);
  }

  /**
   * Sets the maximum length of each top list, from 1 to 100.
   *
   * @param limit the new value
   * @return a modified copy
   */
  public StatsOptions limit(int limit) {
    return new StatsOptions(window, limit, series, stale);
  }

  /**
   * Sets whether to include a time series.
   *
   * @param series the new value
   * @return a modified copy
   */
  public StatsOptions series(boolean series) {
    return new StatsOptions(window, limit, series, stale);
  }

  /**
   * Sets whether to read the node's local state, which may lag but needs no quorum.
   *
   * @param stale the new value
   * @return a modified copy
   */
  public StatsOptions stale(boolean stale) {
    return new StatsOptions(window, limit, series, stale);
  }
}
