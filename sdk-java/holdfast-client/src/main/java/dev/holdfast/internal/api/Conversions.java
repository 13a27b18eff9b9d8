package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Mode;
import dev.holdfast.internal.session.Hold;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** Converts all claims of a handle, with one {@link ConvertCall} after another. */
final class Conversions {
  private Conversions() {}

  /**
   * Returns the claims not in the given mode. An upgrade during another conversion includes all claims, because
   * that conversion may be about to weaken one.
   */
  static List<Claim> claimsToConvert(Hold hold, Mode mode) {
    hold.session.lock();
    try {
      if (hold.converting && mode == Mode.EXCLUSIVE) {
        return hold.claims;
      }
      hold.pinModes(hold.claims.stream().filter(c -> c.mode() == mode).toList());
      return hold.claims.stream().filter(c -> c.mode() != mode).toList();
    } finally {
      hold.session.unlock();
    }
  }

  /** Upgrades the remaining claims in sequence, stopping on failure or cancellation. */
  static void upgradeNext(HandleImpl handle, Iterator<Claim> rest, ConvertOptions options,
      CompletableFuture<Void> out) {
    if (!rest.hasNext()) {
      out.complete(null);
      return;
    }
    CompletableFuture<Void> conversion = handle.convertAsync(rest.next().name(), Mode.EXCLUSIVE, options);
    out.whenComplete((v, e) -> conversion.cancel(false)); // no effect if already complete
    conversion.whenComplete((v, e) -> {
      if (e == null) {
        upgradeNext(handle, rest, options, out);
      } else {
        out.completeExceptionally(e);
      }
    });
  }
}
