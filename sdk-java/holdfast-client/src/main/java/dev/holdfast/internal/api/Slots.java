package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.util.List;

/** Checks the slots of numbered permits (HF-27.10). */
final class Slots {
  /** The most slots that a claim can take or prefer. */
  static final int MAX_PER_CLAIM = 64;

  private Slots() {}

  /** Returns an error if a grant lacks the slots that its request asked for, and otherwise null. */
  static HoldfastException verify(List<Claim> requested, List<Claim> granted) {
    for (Claim wanted : requested) {
      if (!wanted.numbered()) {
        continue;
      }
      List<Integer> slots = granted.stream().filter(claim -> claim.name().equals(wanted.name()))
          .flatMap(claim -> claim.slots().stream()).toList();
      if (slots.isEmpty()) {
        return Reason.INTERNAL.exception(new Details().hint("upgrade the cluster")
            .message(wanted.name() + ": the server does not support numbered permits, so the grant was released"));
      }
      if (wanted.permits() > 0 && slots.getLast() >= wanted.permits()) {
        return Reason.PERMITS_MISMATCH.exception(wanted.name() + ": the slots " + slots + " are not all below "
            + wanted.permits() + ", so the grant was released");
      }
    }
    return null;
  }
}
