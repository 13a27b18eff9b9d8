package dev.holdfast.errors;

import dev.holdfast.info.Blocker;
import dev.holdfast.info.CycleStep;
import dev.holdfast.info.EndReason;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;

/**
 * A failed call.
 *
 * <pre>
 * HoldfastException
 *   UnavailableException             not now, maybe later or elsewhere
 *     NotLeaderException, NoQuorumException, OutcomeUnknownException, ShuttingDownException,
 *     CircuitOpenException
 *   HeldException, WaitLimitException, WaitCancelledException, DeadlockVictimException, RevokedException
 *   LostException, ReleasedException, ClosedException, ForkedException
 *   SessionExpiredException, SessionNotFoundException, NotHolderException, ConversionWaitingException
 *   QueueFullException, QuotaExceededException, RateLimitedException, FrozenException
 *   InvalidArgumentException
 *     InvalidNameException, InvalidModeException, InvalidTtlException
 *   PermissionDeniedException, UnauthenticatedException
 *   CompactedException, StaleRequestException, RequestIdReusedException, InternalException
 * </pre>
 */
public class HoldfastException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  private final transient Details details;
  /** Why. */
  private final Reason reason;

  /**
   * Made by the client, and by tests of programs that use it; see {@link Reason#exception(Details)}.
   *
   * @param details what is known
   */
  @SuppressWarnings("this-escape") // to Throwable; without a cause here, one may be given later
  public HoldfastException(Details details) {
    super(text(details));
    if (details.cause != null) {
      initCause(details.cause);
    }
    this.details = details.copy();
    this.reason = details.reason;
  }

  private static String text(Details d) {
    String text = d.message.isEmpty() ? d.reason.name().toLowerCase(Locale.ROOT) : d.message;
    return d.hint.isEmpty() ? text : text + " (hint: " + d.hint + ")";
  }

  /** After deserialization only text and reason are left. */
  private Details known() {
    return details == null ? new Details().reason(reason) : details;
  }

  /**
   * What is known, to make another exception of.
   *
   * @return a copy
   */
  public final Details details() {
    return known().copy();
  }

  /**
   * Why, for programs.
   *
   * @return the reason
   */
  public final Reason reason() {
    return reason;
  }

  /**
   * What to try, for people.
   *
   * @return may be empty
   */
  public final String hint() {
    return known().hint;
  }

  /**
   * The field at fault, with the reasons that begin with INVALID.
   *
   * @return may be empty
   */
  public final String field() {
    return known().field;
  }

  /**
   * The limit that was passed, in words.
   *
   * @return may be empty
   */
  public final String limit() {
    return known().limit;
  }

  /**
   * How long to wait before trying again.
   *
   * @return zero if the server did not say
   */
  public final Duration retryAfter() {
    return known().retryAfter;
  }

  /**
   * Why the session or grant ended.
   *
   * @return empty if it did not
   */
  public final Optional<EndReason> ended() {
    return Optional.ofNullable(known().ended);
  }

  /**
   * The place in the queue when last heard of.
   *
   * @return 0 if it did not wait
   */
  public final int position() {
    return known().position;
  }

  /**
   * Who was in the way when last heard of.
   *
   * @return the first 16
   */
  public final List<Blocker> blockers() {
    return known().blockers;
  }

  /**
   * How many were in the way.
   *
   * @return their number
   */
  public final int blockersTotal() {
    return known().blockersTotal;
  }

  /**
   * The deadlock, with {@link DeadlockVictimException}.
   *
   * @return each waits for the next one, the last for the first
   */
  public final List<CycleStep> cycle() {
    return known().cycle;
  }

  /** What is known about a failure. Each method changes it and returns it. */
  public static final class Details {
    private Reason reason = Reason.INTERNAL;
    private String message = "";
    private String hint = "";
    private String field = "";
    private String limit = "";
    private Duration retryAfter = Duration.ZERO;
    private EndReason ended;
    private int position;
    private List<Blocker> blockers = List.of();
    private int blockersTotal;
    private List<CycleStep> cycle = List.of();
    private Throwable cause;

    /** Nothing is known yet. */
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

    /**
     * The reason.
     *
     * @return why
     */
    public Reason reason() {
      return reason;
    }

    /**
     * The message without the hint.
     *
     * @return what and which
     */
    public String message() {
      return message;
    }

    /**
     * Sets the reason.
     *
     * @param reason why
     * @return this
     */
    public Details reason(Reason reason) {
      this.reason = Objects.requireNonNull(reason);
      return this;
    }

    /**
     * Sets the message.
     *
     * @param message what and which, in lower case
     * @return this
     */
    public Details message(String message) {
      this.message = Objects.requireNonNull(message);
      return this;
    }

    /**
     * Sets the hint.
     *
     * @param hint what to try
     * @return this
     */
    public Details hint(String hint) {
      this.hint = Objects.requireNonNull(hint);
      return this;
    }

    /**
     * Sets the field at fault.
     *
     * @param field its path
     * @param limit the limit that was passed, in words
     * @return this
     */
    public Details field(String field, String limit) {
      this.field = Objects.requireNonNull(field);
      this.limit = Objects.requireNonNull(limit);
      return this;
    }

    /**
     * Sets how long to wait.
     *
     * @param retryAfter how long
     * @return this
     */
    public Details retryAfter(Duration retryAfter) {
      this.retryAfter = Objects.requireNonNull(retryAfter);
      return this;
    }

    /**
     * Sets why something ended.
     *
     * @param ended why; null if it did not
     * @return this
     */
    public Details ended(EndReason ended) {
      this.ended = ended;
      return this;
    }

    /**
     * Sets who is in the way.
     *
     * @param position place in the queue
     * @param blockers the first of those in the way
     * @param total how many there are
     * @return this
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
     * @param cycle its steps
     * @return this
     */
    public Details cycle(List<CycleStep> cycle) {
      this.cycle = List.copyOf(cycle);
      return this;
    }

    /**
     * Sets what lies beneath.
     *
     * @param cause may be null
     * @return this
     */
    public Details cause(Throwable cause) {
      this.cause = cause;
      return this;
    }
  }
}
