package dev.holdfast.info;

import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * A deadlock that the server resolved.
 *
 * @param cycle the cycle
 * @param victim the aborted request, or empty if reordering a wait queue broke the cycle
 * @param stamp the log position of the resolution
 * @param age time since the resolution
 */
public record Deadlock(
    List<CycleStep> cycle,
    Optional<CycleStep> victim,
    Stamp stamp,
    Duration age) {}
