package dev.holdfast.info;

import java.util.List;

/**
 * The chain of blockers behind a waiting request.
 *
 * @param waiting whether the request is waiting
 * @param waiter the request
 * @param steps up to 64 direct and transitive blockers
 * @param stamp the log position of the read
 */
public record Explanation(boolean waiting, WaiterInfo waiter, List<WaitStep> steps, Stamp stamp) {}
