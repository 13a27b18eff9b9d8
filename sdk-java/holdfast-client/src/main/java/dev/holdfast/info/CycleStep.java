package dev.holdfast.info;

import dev.holdfast.Claim;
import java.io.Serializable;

/**
 * One owner in a deadlock cycle. Each step waits for the next, and the last waits for the first.
 *
 * @param sessionId session of the owner
 * @param owner owner key
 * @param requestId the waiting request
 * @param claim the claim that is blocked
 * @serial exclude
 */
public record CycleStep(long sessionId, String owner, long requestId, Claim claim) implements Serializable {}
