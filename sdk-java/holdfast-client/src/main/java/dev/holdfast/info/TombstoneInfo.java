package dev.holdfast.info;

import dev.holdfast.Mode;
import java.time.Duration;

/**
 * A lock-delay tombstone, which blocks conflicting acquires after a grant ends uncleanly.
 *
 * @param grantId the ID of the ended grant
 * @param mode the mode of the ended grant
 * @param expiresIn the remaining lock delay
 */
public record TombstoneInfo(long grantId, Mode mode, Duration expiresIn) {}
