package dev.holdfast.info;

import java.time.Instant;

/**
 * Describes one point of a time series.
 *
 * @param startTime the start of the interval
 * @param endTime the end of the interval
 * @param activity what happened during the interval
 */
public record StatsInterval(
    Instant startTime,
    Instant endTime,
    LockActivity activity) {}
