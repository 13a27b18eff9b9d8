package dev.holdfast;

import java.io.Serializable;
import java.util.List;
import java.util.Objects;

/**
 * A lock name and the mode in which it is requested or held.
 *
 * @param name the name, such as {@code orders/42}
 * @param mode the mode, which is {@link Mode#INTENTION_EXCLUSIVE} for a semaphore
 * @param permits for a semaphore, the total number of permits; otherwise 0
 * @param take for a semaphore, the number of permits that is requested or held; otherwise 0
 * @param numbered whether the permits are numbered (HF-27.10)
 * @param slots for numbered permits, the slots that a request prefers, or those that a grant holds in ascending order
 * @serial exclude
 */
public record Claim(String name, Mode mode, int permits, int take, boolean numbered, List<Integer> slots)
    implements Serializable {
  /** Replaces, in a claim, blocker or deadlock step, a name that the caller may not read (HF-15.8). */
  public static final String REDACTED_NAME = "$redacted";

  /**
   * Creates a claim. The name and the mode must not be null.
   *
   * @param name the name
   * @param mode the mode
   * @param permits the total number of permits, or 0
   * @param take the number of permits to take, or 0
   * @param numbered whether the permits are numbered
   * @param slots the preferred or held slots
   */
  public Claim {
    Objects.requireNonNull(name, "name");
    Objects.requireNonNull(mode, "mode");
    slots = List.copyOf(slots);
  }

  /**
   * Creates a claim whose permits are not numbered.
   *
   * @param name the name
   * @param mode the mode
   * @param permits the total number of permits, or 0
   * @param take the number of permits to take, or 0
   */
  public Claim(String name, Mode mode, int permits, int take) {
    this(name, mode, permits, take, false, List.of());
  }

  /**
   * Creates a claim that takes no permits.
   *
   * @param name the name
   * @param mode the mode
   */
  public Claim(String name, Mode mode) {
    this(name, mode, 0, 0);
  }
}
