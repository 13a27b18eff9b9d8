package dev.holdfast.internal;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.ReentrantLock;

/**
 * An acquire in progress: tries local re-entry, waits for a session, then submits an {@link Op} to the batcher.
 * Aborting cancels the wait, and a grant that races with the cancellation is released (HF-7.5). Thread-safe.
 */
final class Acquire implements Waiting<Hold> {
  /** The server's maximum wait. An acquire without a wait limit is resubmitted after this time. */
  static final Duration WAIT_MOST = Duration.ofHours(24);
  /** The server's request size limit. */
  private static final int REQUEST_BYTES_MOST = 256 << 10;

  private final Core core;
  private final OwnerImpl owner;
  private final List<Claim> claims;
  private final AcquireOptions options;
  private final CompletableFuture<Hold> outcome = new CompletableFuture<>();
  private final ReentrantLock lock = new ReentrantLock(); // taken before the session lock
  private Waiting<Session> opening;
  private Op op;
  private HoldfastException left; // null while the caller is waiting

  private Acquire(Core core, OwnerImpl owner, List<Claim> claims, AcquireOptions options) {
    this.core = core;
    this.owner = owner;
    this.claims = claims;
    this.options = options;
  }

  /** Starts an acquire. It completes immediately if the owner already holds a covering grant. */
  static Acquire begin(Core core, OwnerImpl owner, List<Claim> claims, AcquireOptions options) {
    Acquire acquire = new Acquire(core, owner, claims, options);
    check(claims, options);
    if (!acquire.reentered()) {
      acquire.submit();
    }
    return acquire;
  }

  /** Rejects requests that cannot be sent intact. The server validates everything else. */
  static void check(List<Claim> claims, AcquireOptions options) {
    if (claims.isEmpty()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("claims: a lock needs at least one name").field("claims", "at least 1"));
    }
    for (Claim c : claims) {
      if (c.name().codePoints().anyMatch(p -> Character.getType(p) == Character.SURROGATE)) {
        throw Reason.INVALID_NAME.exception(new Details() // protobuf would substitute "?" and lock a different name
            .message("name: it has half of a surrogate pair").field("name", "valid Unicode")
            .hint("use Holdfast.escapeSegment to turn any string into one segment of a name"));
      }
    }
    if (Op.sizeMost(claims, options.metadata()) > REQUEST_BYTES_MOST) {
      throw Reason.INVALID_ARGUMENT.exception(new Details() // a proxy's rejection could look retryable
          .message("claims and metadata: so much cannot be sent").field("claims and metadata", "256 KiB"));
    }
  }

  static Duration wireWait(AcquireOptions options) {
    return options.waitLimit().orElse(WAIT_MOST);
  }

  /** Returns the client-side timeout, which ends a limited wait even if no node responds. Null means no timeout. */
  static Duration patience(Core core, AcquireOptions options) {
    return options.waitLimit().map(d -> d.compareTo(WAIT_MOST) > 0
        ? d : d.plus(core.config.callTimeout)).orElse(null); // the server rejects longer limits
  }

  private boolean reentered() {
    if (options.lease().isPresent()) {
      return false;
    }
    core.lock.lock();
    Line line;
    try {
      line = owner.line();
    } finally {
      core.lock.unlock();
    }
    Hold hold = line == null ? null : line.reenter(claims);
    return hold != null && outcome.complete(hold);
  }

  private void submit() {
    core.clusterCheck.guard(outcome, this::submitInSession);
  }

  private void submitInSession() {
    Session live = core.live();
    if (live != null) {
      submit(live);
      return;
    }
    Waiting<Session> wait = core.session();
    lock.lock();
    try {
      opening = wait;
    } finally {
      lock.unlock();
    }
    wait.outcome().whenComplete((session, e) -> {
      if (e != null) {
        outcome.completeExceptionally(e);
      } else {
        submit(session);
      }
    });
  }

  private void submit(Session session) {
    core.lock.lock();
    Line line;
    try {
      line = owner.line(session);
    } finally {
      core.lock.unlock();
    }
    Op made = Op.acquire(line, claims, options, wireWait(options), owner.parents(session, claims));
    lock.lock();
    try {
      if (left != null) {
        return;
      }
      op = made;
      session.batcher.submit(made);
    } catch (HoldfastException e) {
      outcome.completeExceptionally(e);
      return;
    } finally {
      lock.unlock();
    }
    made.done.whenComplete((done, e) -> ended(made));
  }

  private void ended(Op made) {
    if (made.anewAfter != null) {
      askAnew(made, made.anewAfter);
    } else if (made.error == null) {
      outcome.complete(made.hold);
    } else if (made.error.reason() == Reason.WAIT_LIMIT_REACHED && options.waitLimit().isEmpty()) {
      // Only the server's maximum wait has elapsed; the caller set no limit.
      askAnew(made, CompletableFuture.completedFuture(null));
    } else {
      outcome.completeExceptionally(made.error);
    }
  }

  /** Resubmits with a new request ID once {@code when} completes, unless the call was aborted. */
  private void askAnew(Op made, CompletableFuture<Void> when) {
    lock.lock();
    try {
      op = null;
      if (left != null) {
        outcome.completeExceptionally(left);
        return;
      }
    } finally {
      lock.unlock();
    }
    when.whenComplete((v, e) -> submit(made.line.session));
  }

  @Override
  public CompletableFuture<Hold> outcome() {
    return outcome;
  }

  @Override
  public void leave(HoldfastException why) {
    Op asked;
    lock.lock();
    try {
      left = why;
      asked = op;
    } finally {
      lock.unlock();
    }
    HoldfastException told = why;
    if (asked == null) {
      if (opening != null) {
        opening.leave(why);
      }
    } else {
      Session session = asked.line.session;
      session.lock();
      try {
        if (asked.settled) {
          return; // the outcome arrived first and takes precedence
        }
        told = explained(asked, why);
        session.batcher.abandon(asked, told);
      } finally {
        session.unlock();
      }
    }
    outcome.completeExceptionally(told);
  }

  /** Adds the last known blockers, or the last transport failure, to an error. */
  static HoldfastException explained(Op asked, HoldfastException why) {
    Details details = why.details();
    if (asked.waiting) {
      String message = details.message();
      Outcomes.describe(asked, details, "");
      details.message(message);
    } else if (asked.failure != null && details.reason() == Reason.UNAVAILABLE) {
      details.cause(asked.failure);
    }
    return why.reason().exception(details);
  }
}
