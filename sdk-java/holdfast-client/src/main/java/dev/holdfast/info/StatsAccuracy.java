package dev.holdfast.info;

/** Says how much of a name's activity the node has kept (HF-19.4). */
public enum StatsAccuracy {
  /** Counts, totals and maxima are exact, even if they are zero. */
  EXACT,
  /** The name was tracked for only part of the period. */
  LOWER_BOUND,
  /** The name was not tracked, so the figures are unknown. */
  UNTRACKED
}
