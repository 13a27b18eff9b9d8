package dev.holdfast.info;

import java.time.Duration;

/**
 * The state of one session.
 *
 * @param id the session ID
 * @param namespace the namespace
 * @param metadata the client-supplied metadata
 * @param ttl the time to live
 * @param expiresIn time left until its deadline
 * @param age time since it was opened
 * @param grants the number of grants held
 * @param waiting the number of waiting requests
 * @param implicit whether the session was created for a single detached grant
 * @param principal the principal that owns the session; empty if authentication is disabled
 */
public record SessionInfo(
    long id,
    String namespace,
    String metadata,
    Duration ttl,
    Duration expiresIn,
    Duration age,
    int grants,
    int waiting,
    boolean implicit,
    String principal) {}
