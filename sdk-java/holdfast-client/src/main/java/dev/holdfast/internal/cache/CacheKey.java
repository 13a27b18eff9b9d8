package dev.holdfast.internal.cache;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Mode;
import java.util.List;

/** What two acquires must have in common to use the same grant (HF-32.8). */
public record CacheKey(List<Claim> claims, String metadata) {
  /** Returns the key of an acquire, or null if its claims or options make it an ordinary one. */
  public static CacheKey of(List<Claim> claims, AcquireOptions o) {
    if (!o.cached() || o.owner().isPresent() || o.priority() != 0 || o.notifyContention() || o.lease().isPresent()
        || o.maxHold().isPresent() || o.minHold().isPresent() && !o.minHold().get().isZero()
        || !o.lockDelay().isZero() || o.declaration().isPresent()) {
      return null;
    }
    for (Claim claim : claims) {
      if (claim.take() > 0) {
        return null;
      }
    }
    return new CacheKey(claims, o.metadata());
  }

  boolean isExclusive() {
    return claims.stream().allMatch(claim -> claim.mode() == Mode.EXCLUSIVE);
  }
}
