package dev.holdfast.errors;

import dev.holdfast.info.Blocker;
import dev.holdfast.info.CycleStep;
import dev.holdfast.info.EndReason;
import java.io.Serializable;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;

/**
 * A failed call. {@link #reason} says why, and subclasses group the reasons that callers usually handle:
 * {@link WaitLimitException}, {@link DeadlockVictimException}, {@link LostException}, {@link UnavailableException} and
 * {@link InvalidArgumentException}. All are serializable with their details.
 */
public class HoldfastException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  /** The reason and the details of the failure. */
  private final Details details;

  /**
   * Creates an exception. Use {@link Reason#exception(Details)} to get the subclass that matches the reason.
   *
   * @param details the details of the failure
   */
  @SuppressWarnings("this-escape") // initCause is conditional so that callers can still set a cause later
  public HoldfastException(Details details) {
    super(formatMessage(details));
    if (details.cause != null) {
      initCause(details.cause);
    }
    this.details = details.copy();
  }

  private static String formatMessage(Details d) {
    String text = d.message.isEmpty() ? d.reason.name().toLowerCase(Locale.ROOT) : d.message;
    return d.hint.isEmpty() ? text : text + " (hint: " + d.hint + ")";
  }

  /** {@return a copy of the details, from which another exception can be built} */
  public final Details details() {
    return details.copy();
  }

  /** {@return the machine-readable reason} */
  public final Reason reason() {
    return details.reason;
  }

  /** {@return a suggested remedy, or an empty string} */
  public final String hint() {
    return details.hint;
  }

  /** {@return the path of the invalid field, or an empty string} */
  public final String field() {
    return details.field;
  }

  /** {@return a description of the limit that was exceeded, or an empty string} */
  public final String limit() {
    return details.limit;
  }

  /** {@return the retry delay that the server suggested, or zero} */
  public final Duration retryAfter() {
    return details.retryAfter;
  }

  /** {@return why the session or grant ended, or empty if it has not ended} */
  public final Optional<EndReason> ended() {
    return Optional.ofNullable(details.ended);
  }

  /** {@return the last known position in the wait queue, or 0 if the request did not wait} */
  public final int position() {
    return details.position;
  }

  /** {@return up to 16 of the request's last known blockers} */
  public final List<Blocker> blockers() {
    return details.blockers;
  }

  /** {@return the total number of blockers} */
  public final int blockersTotal() {
    return details.blockersTotal;
  }

  /** {@return the cycle of a {@link DeadlockVictimException}, in which each step waits for the next} */
  public final List<CycleStep> cycle() {
    return details.cycle;
  }

  /** A mutable builder for the details of a failure. Not thread-safe. */
  @SuppressWarnings("serial") // the lists are immutable copies, which are serializable
  public static final class Details implements Serializable {
    private static final long serialVersionUID = 1L;

    /** The machine-readable reason. */
    private Reason reason = Reason.INTERNAL;
    /** The message without the hint. */
    private String message = "";
    /** A suggested remedy. */
    private String hint = "";
    /** The path of the invalid field. */
    private String field = "";
    /** The limit that was exceeded. */
    private String limit = "";
    /** The suggested retry delay. */
    private Duration retryAfter = Duration.ZERO;
    /** Why the session or grant ended, or null. */
    private EndReason ended;
    /** The position in the wait queue. */
    private int position;
    /** The first blockers. */
    private List<Blocker> blockers = List.of();
    /** The total number of blockers. */
    private int blockersTotal;
    /** The deadlock cycle. */
    private List<CycleStep> cycle = List.of();
    /** The underlying exception, or null. */
    private Throwable cause;

    /** Creates empty details with the reason {@link Reason#INTERNAL}. */
    public Details() {}

    private Details copy() {
      Details d = new Details();
      d.reason = reason;
      d.message = message;
      d.hint = hint;
      d.field = field;
      d.limit = limit;
      d.retryAfter = retryAfter;
      d.ended = ended;
      d.position = position;
      d.blockers = blockers;
      d.blockersTotal = blockersTotal;
      d.cycle = cycle;
      d.cause = cause;
      return d;
    }

    /** {@return the reason} */
    public Reason reason() {
      return reason;
    }

    /** {@return the message without the hint} */
    public String message() {
      return message;
    }

    /**
     * Sets the reason.
     *
     * @param reason the machine-readable reason
     * @return this builder
     */
    public Details reason(Reason reason) {
      this.reason = Objects.requireNonNull(reason);
      return this;
    }

    /**
     * Sets the message.
     *
     * @param message a description that starts in lower case
     * @return this builder
     */
    public Details message(String message) {
      this.message = Objects.requireNonNull(message);
      return this;
    }

    /**
     * Sets the hint.
     *
     * @param hint a suggested remedy
     * @return this builder
     */
    public Details hint(String hint) {
      this.hint = Objects.requireNonNull(hint);
      return this;
    }

    /**
     * Sets the invalid field.
     *
     * @param field the field's path
     * @param limit a description of the limit that was exceeded
     * @return this builder
     */
    public Details field(String field, String limit) {
      this.field = Objects.requireNonNull(field);
      this.limit = Objects.requireNonNull(limit);
      return this;
    }

    /**
     * Sets the suggested retry delay.
     *
     * @param retryAfter the delay
     * @return this builder
     */
    public Details retryAfter(Duration retryAfter) {
      this.retryAfter = Objects.requireNonNull(retryAfter);
      return this;
    }

    /**
     * Sets why the session or grant ended.
     *
     * @param ended the reason, or null if it has not ended
     * @return this builder
     */
    public Details ended(EndReason ended) {
      this.ended = ended;
      return this;
    }

    /**
     * Sets the request's blockers.
     *
     * @param position the position in the wait queue
     * @param blockers the first blockers
     * @param total the total number of blockers
     * @return this builder
     */
    public Details blockers(int position, List<Blocker> blockers, int total) {
      this.position = position;
      this.blockers = List.copyOf(blockers);
      this.blockersTotal = total;
      return this;
    }

    /**
     * Sets the deadlock.
     *
     * @param cycle the steps of the deadlock cycle
     * @return this builder
     */
    public Details cycle(List<CycleStep> cycle) {
      this.cycle = List.copyOf(cycle);
      return this;
    }

    /**
     * Sets the cause.
     *
     * @param cause the underlying exception, or null
     * @return this builder
     */
    public Details cause(Throwable cause) {
      this.cause = cause;
      return this;
    }
  }
}
