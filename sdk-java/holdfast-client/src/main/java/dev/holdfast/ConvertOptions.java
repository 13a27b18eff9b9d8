package dev.holdfast;

import java.time.Duration;
import java.util.Optional;

/** Options for an upgrade or another conversion. Immutable and thread-safe; each setter returns a copy. */
public final class ConvertOptions {
  private static final ConvertOptions DEFAULTS = new ConvertOptions(AcquireOptions.defaults());

  private final AcquireOptions values;

  private ConvertOptions(AcquireOptions values) {
    this.values = values;
  }

  /** {@return the default options} */
  public static ConvertOptions defaults() {
    return DEFAULTS;
  }

  /**
   * Limits the time spent in the wait queue. By default a conversion waits until it is cancelled.
   *
   * @param limit up to 24 h; zero fails immediately if the new mode conflicts with another holder
   * @return a copy with the option set
   */
  public ConvertOptions waitLimit(Duration limit) {
    return new ConvertOptions(values.waitLimit(limit));
  }

  /**
   * Sets the priority in the wait queue. Higher priorities are granted first.
   *
   * @param priority -100 to 100 (default: 0)
   * @return a copy with the option set
   */
  public ConvertOptions priority(int priority) {
    return new ConvertOptions(values.priority(priority));
  }

  /**
   * Sets the action to take if this request is chosen as a deadlock victim (HF-8.4).
   *
   * @param action the action (default: {@link DeadlockAction#ABORT_WAIT})
   * @return a copy with the option set
   */
  public ConvertOptions onDeadlock(DeadlockAction action) {
    return new ConvertOptions(values.onDeadlock(action));
  }

  /**
   * Lets a {@linkplain AcquireOptions#parent(Handle) child} convert an enclosing handle without waiting for itself.
   *
   * @param parent the child's own handle (default: none)
   * @return a copy with the option set
   */
  public ConvertOptions parent(Handle parent) {
    return new ConvertOptions(values.parent(parent));
  }

  /** {@return the wait limit, or empty to wait until cancelled} */
  public Optional<Duration> waitLimit() {
    return values.waitLimit();
  }

  /** {@return the priority in the wait queue} */
  public int priority() {
    return values.priority();
  }

  /** {@return the action to take if the request is a deadlock victim} */
  public DeadlockAction onDeadlock() {
    return values.onDeadlock();
  }

  /** {@return the handle under which the conversion is made, if set} */
  public Optional<Handle> parent() {
    return values.parent();
  }
}
