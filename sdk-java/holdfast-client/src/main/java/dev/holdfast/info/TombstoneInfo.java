package dev.holdfast.info;

import dev.holdfast.Mode;
import java.time.Duration;

/**
 * What an unclean end left on a name.
 *
 * @param grantId the grant that left it
 * @param mode the mode it shuts out others with
 * @param expiresIn time left
 */
public record TombstoneInfo(long grantId, Mode mode, Duration expiresIn) {}
