package dev.holdfast.info;

import java.time.Duration;

/**
 * Summarizes wait or hold times. Percentiles have a relative error of at most 2%.
 *
 * @param count the number of durations; if it is zero, so are the other fields
 * @param total the sum
 * @param p50 the median
 * @param p90 the 90th percentile
 * @param p99 the 99th percentile
 * @param max the longest duration
 */
public record DurationStats(
    long count,
    Duration total,
    Duration p50,
    Duration p90,
    Duration p99,
    Duration max) {}
