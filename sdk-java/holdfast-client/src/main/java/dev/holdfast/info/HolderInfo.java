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
 * @param implied whether it is implied by claims further down
 * @param grant the grant
 * @param metadata its metadata
 * @param sessionMetadata metadata of the session
 * @param age time since it was granted
 * @param parentGrantIds IDs of the grants in which this grant is nested, in ascending order (HF-5.4)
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
    List<Long> parentGrantIds) {}
