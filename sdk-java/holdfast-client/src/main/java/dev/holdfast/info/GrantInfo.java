package dev.holdfast.info;

import dev.holdfast.Claim;
import java.time.Duration;
import java.util.List;

/**
 * The server's view of a grant.
 *
 * @param id the grant ID, which does not change on conversion
 * @param token the fencing token
 * @param claims names and modes
 * @param depth the re-entry depth
 * @param expiresIn time until the earliest deadline, or zero if unknown
 * @param cached whether the grant is marked as cached, so that its client may be keeping it between uses (HF-32.1)
 */
public record GrantInfo(long id, long token, List<Claim> claims, int depth, Duration expiresIn, boolean cached) {}
