package dev.holdfast.info;

import java.time.Duration;

/**
 * Describes one of the longest holders or worst blockers (HF-19.5).
 *
 * @param name the lock name
 * @param principal the session's principal; empty if authentication is disabled
 * @param sessionId the holder's session
 * @param sessionMetadata the first 256 bytes of the session's metadata
 * @param owner the owner key within the session
 * @param grantId the ID of the grant
 * @param metadata the first 256 bytes of the grant's metadata
 * @param holding whether the grant is still held
 * @param held how long the grant was held, which may exceed the window
 * @param blockedRequests for a blocker, how many times a request waited for it
 * @param blockedTime for a blocker, the total time for which requests waited for it
 */
public record HolderStats(
    String name,
    String principal,
    long sessionId,
    String sessionMetadata,
    String owner,
    long grantId,
    String metadata,
    boolean holding,
    Duration held,
    long blockedRequests,
    Duration blockedTime) {}
