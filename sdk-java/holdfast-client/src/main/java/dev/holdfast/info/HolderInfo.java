package dev.holdfast.info;

import dev.holdfast.Mode;
import java.time.Duration;
import java.util.List;

/**
 * A grant on one name.
 *
 * @param sessionId session of the owner
 * @param owner owner key
 * @param mode mode held on this name
 * @param implied whether this is an intention mode implied by claims on descendants
 * @param grant the grant
 * @param metadata metadata of the grant
 * @param sessionMetadata metadata of the session
 * @param age time since it was granted
 * @param parentGrantIds IDs of the grants in which this grant is nested, in ascending order (HF-5.4)
 * @param principal the principal that owns the session; empty if authentication is disabled
 */
public record HolderInfo(
    long sessionId,
    String owner,
    Mode mode,
    boolean implied,
    GrantInfo grant,
    String metadata,
    String sessionMetadata,
    Duration age,
    List<Long> parentGrantIds,
    String principal) {}
