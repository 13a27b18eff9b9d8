package dev.holdfast.info;

import java.time.Duration;

/**
 * A position in the replicated log and the cluster time at that position.
 *
 * @param index index of the log entry
 * @param offset position of the command within the entry
 * @param time cluster time, which is an elapsed duration rather than a date
 */
public record Stamp(long index, int offset, Duration time) {}
