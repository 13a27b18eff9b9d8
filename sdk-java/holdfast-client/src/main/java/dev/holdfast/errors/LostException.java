package dev.holdfast.errors;

import dev.holdfast.LostReason;

/** The lock was lost. A loss is permanent: the client never reacquires a lock automatically (HF-11.3). */
public class LostException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /** Why the lock was lost. */
  private final LostReason lostReason;
  /** The lock's name. */
  private final String name;
  /** The lock's fencing token. */
  private final long token;
  /** Additional information about the loss. */
  private final String detail;

  /**
   * Creates an exception.
   *
   * @param name the first name of the lock
   * @param token the fencing token
   * @param lostReason why the lock was lost
   * @param detail the operator's reason or the client's diagnosis; may be empty
   */
  public LostException(String name, long token, LostReason lostReason, String detail) {
    super(new Details().reason(Reason.LOST).message(name + " (token " + token + ") was lost: " + lostReason
        + (detail.isEmpty() ? "" : ": " + detail)));
    this.lostReason = lostReason;
    this.name = name;
    this.token = token;
    this.detail = detail;
  }

  LostException(Details details) {
    super(details);
    this.lostReason = LostReason.EXPIRED;
    this.name = "";
    this.token = 0;
    this.detail = "";
  }

  /** {@return why the lock was lost} */
  public LostReason lostReason() {
    return lostReason;
  }

  /** {@return the name of the lock} */
  public String name() {
    return name;
  }

  /** {@return the fencing token of the lost grant} */
  public long token() {
    return token;
  }

  /** {@return the operator's reason, the client's diagnosis, or an empty string} */
  public String detail() {
    return detail;
  }
}
