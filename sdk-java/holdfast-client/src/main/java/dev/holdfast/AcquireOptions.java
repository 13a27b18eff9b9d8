package dev.holdfast;

import java.time.Duration;
import java.util.Objects;
import java.util.Optional;

/** Options for an acquire. Immutable and thread-safe; each setter returns a copy. */
public final class AcquireOptions {
  private static final AcquireOptions DEFAULTS = new AcquireOptions(new Values());
  private static final AcquireOptions CACHED = DEFAULTS.with(c -> c.cached = true);

  private final Values values;

  private AcquireOptions(Values values) {
    this.values = values;
  }

  /** The option values. They are never modified after publication. */
  private static final class Values implements Cloneable {
    Duration waitLimit;
    int priority;
    Duration lease;
    Duration maxHold;
    Duration minHold;
    boolean notifyContention;
    boolean cached;
    Declaration declaration;
    Duration lockDelay = Duration.ZERO;
    DeadlockAction onDeadlock = DeadlockAction.ABORT_WAIT;
    boolean transferable;
    String metadata = "";
    Owner owner;
    Handle parent;

    @Override
    public Values clone() {
      try {
        return (Values) super.clone();
      } catch (CloneNotSupportedException e) {
        throw new AssertionError(e);
      }
    }
  }

  private AcquireOptions with(java.util.function.Consumer<Values> change) {
    Values changed = values.clone();
    change.accept(changed);
    return new AcquireOptions(changed);
  }

  /** {@return the default options} */
  public static AcquireOptions defaults() {
    return DEFAULTS;
  }

  /**
   * Limits the time spent in the wait queue. By default an acquire waits until it is cancelled.
   *
   * @param limit up to 24 h; zero fails immediately if the lock is held
   * @return a copy with the option set
   */
  public AcquireOptions waitLimit(Duration limit) {
    Objects.requireNonNull(limit, "limit");
    return with(c -> c.waitLimit = limit.isNegative() ? Duration.ZERO : limit);
  }

  /**
   * Sets the priority in the wait queue. Higher priorities are granted first.
   *
   * @param priority -100 to 100 (default: 0)
   * @return a copy with the option set
   */
  public AcquireOptions priority(int priority) {
    return with(c -> c.priority = priority);
  }

  /**
   * Adds a lease: the grant expires after this duration unless {@link Handle#renew} is called, even while the
   * session is alive. Renew from the working thread, so that a worker that hangs loses the lock.
   *
   * @param lease 100 ms to 30 d
   * @return a copy with the option set
   */
  public AcquireOptions lease(Duration lease) {
    Objects.requireNonNull(lease, "lease");
    return with(c -> c.lease = lease);
  }

  /**
   * Sets the maximum hold time, after which the grant expires regardless of renewals.
   *
   * @param maxHold 100 ms to 30 d
   * @return a copy with the option set
   */
  public AcquireOptions maxHold(Duration maxHold) {
    Objects.requireNonNull(maxHold, "maxHold");
    return with(c -> c.maxHold = maxHold);
  }

  /**
   * Keeps the lock taken until this long after it was granted, even if it is released or its holder dies sooner
   * (HF-11.26). A release does not wait for that. Use it with {@link Lockable#tryAcquire} so that a short scheduled
   * job runs only once although its hosts' clocks differ. Re-entry ignores the option.
   *
   * @param minHold up to 30 d (default: zero)
   * @return a copy with the option set
   */
  public AcquireOptions minHold(Duration minHold) {
    Objects.requireNonNull(minHold, "minHold");
    return with(c -> c.minHold = minHold);
  }

  /**
   * Completes {@link Handle#releaseRequested} when another owner waits for the lock (HF-11.27). Re-entry ignores the
   * option.
   *
   * @param notify whether to enable the option (default: false)
   * @return a copy with the option set
   */
  public AcquireOptions notifyContention(boolean notify) {
    return with(c -> c.notifyContention = notify);
  }

  /**
   * Keeps the grant after its release, for up to 1 s after it was requested, and gives it to this client's next
   * acquire of the same claims and metadata without a request. The server recalls it as soon as anyone else wants the
   * lock (HF-32.11).
   *
   * <p>This has two costs. Uses of one grant have the same fencing token, so it fences other processes but not earlier
   * uses in this one. And if the process crashes or pauses, a lock that it has just released stays blocked for up to
   * the session's TTL.
   *
   * <p>The option has no effect on an acquire that is nested in another lock, or that has an owner, a priority, a
   * lease, a maximum or minimum hold, a lock delay, permits, a declaration or {@link #notifyContention(boolean)}
   * (HF-32.10).
   *
   * @param cached whether to enable the option (default: false)
   * @return a copy with the option set
   */
  public AcquireOptions cached(boolean cached) {
    if (this == DEFAULTS || this == CACHED) { // a detached acquire recognizes the defaults by identity
      return cached ? CACHED : DEFAULTS;
    }
    return cached == values.cached ? this : with(c -> c.cached = cached);
  }

  /**
   * Makes the acquire part of a declared job, on whichever thread it runs (HF-11.28).
   *
   * @param declaration the job's declaration (default: that of the parent or the calling thread)
   * @return a copy with the option set
   */
  public AcquireOptions declaration(Declaration declaration) {
    Objects.requireNonNull(declaration, "declaration");
    return with(c -> c.declaration = declaration);
  }

  /**
   * Blocks conflicting acquires for this duration after an unclean end, such as a crash or an expired lease. The
   * delay allows the previous holder to notice the loss and stop.
   *
   * @param lockDelay up to 60 s (default: zero)
   * @return a copy with the option set
   */
  public AcquireOptions lockDelay(Duration lockDelay) {
    Objects.requireNonNull(lockDelay, "lockDelay");
    return with(c -> c.lockDelay = lockDelay);
  }

  /**
   * Sets the action to take if this request is chosen as a deadlock victim (HF-8.4).
   *
   * @param action the action (default: {@link DeadlockAction#ABORT_WAIT})
   * @return a copy with the option set
   */
  public AcquireOptions onDeadlock(DeadlockAction action) {
    Objects.requireNonNull(action, "action");
    return with(c -> c.onDeadlock = action);
  }

  /**
   * Makes the acquire independent of the calling thread, so that its handle can be given to another task (HF-11.5).
   *
   * <p>It has a new owner and waits like an unrelated caller, even for a lock of the calling thread. The thread's
   * later acquires wait for it instead of failing with {@code SELF_DEADLOCK}, and {@link HoldfastClient#run} does not
   * release it. It cannot be combined with {@link #owner(Owner)} or {@link #parent(Handle)}.
   *
   * @return a copy with the option set
   */
  public AcquireOptions transferable() {
    return with(c -> c.transferable = true);
  }

  /**
   * Attaches text to the grant, which is visible to any client that reads the lock.
   *
   * @param metadata at most 4 KiB
   * @return a copy with the option set
   */
  public AcquireOptions metadata(String metadata) {
    Objects.requireNonNull(metadata, "metadata");
    return with(c -> c.metadata = metadata);
  }

  /**
   * Sets an explicit owner. All acquires that name it share its locks, on whichever thread they run (HF-11.5).
   *
   * @param owner an owner of the same client (default: a new owner)
   * @return a copy with the option set
   */
  public AcquireOptions owner(Owner owner) {
    Objects.requireNonNull(owner, "owner");
    return with(c -> c.owner = owner);
  }

  /**
   * Enters a held lock, for a task that works under it on another thread (HF-11.5).
   *
   * <p>The acquire does not wait for the parent, for handles that the parent's owner acquired before it, or for their
   * parents. It waits for everyone else, including other children of the same parent. Released handles are ignored.
   * If a parent is lost before the grant, the acquire throws {@link dev.holdfast.errors.LostException}. If a parent
   * covers the whole request, the child inherits its token and is lost with it.
   *
   * <p>The child does not enclose the thread's later acquires. To nest further, pass its handle to this method, or
   * its {@link Handle#owner} to {@link #owner(Owner)}.
   *
   * <p>The acquire throws {@link dev.holdfast.errors.InvalidArgumentException} if it also has an explicit owner, or if
   * the parent belongs to another client.
   *
   * @param parent the enclosing handle (default: none)
   * @return a copy with the option set
   */
  public AcquireOptions parent(Handle parent) {
    Objects.requireNonNull(parent, "parent");
    return with(c -> c.parent = parent);
  }

  /** {@return the wait limit, or empty to wait until cancelled} */
  public Optional<Duration> waitLimit() {
    return Optional.ofNullable(values.waitLimit);
  }

  /** {@return the priority in the wait queue} */
  public int priority() {
    return values.priority;
  }

  /** {@return the lease duration, if set} */
  public Optional<Duration> lease() {
    return Optional.ofNullable(values.lease);
  }

  /** {@return the maximum hold time, if set} */
  public Optional<Duration> maxHold() {
    return Optional.ofNullable(values.maxHold);
  }

  /** {@return the minimum hold time, if set} */
  public Optional<Duration> minHold() {
    return Optional.ofNullable(values.minHold);
  }

  /** {@return whether a waiter causes a release request} */
  public boolean notifyContention() {
    return values.notifyContention;
  }

  /** {@return whether the grant may be kept for the client's next acquire} */
  public boolean cached() {
    return values.cached;
  }

  /** {@return the explicit declaration, if set} */
  public Optional<Declaration> declaration() {
    return Optional.ofNullable(values.declaration);
  }

  /** {@return the lock delay, or zero for none} */
  public Duration lockDelay() {
    return values.lockDelay;
  }

  /** {@return the action to take if the request is a deadlock victim} */
  public DeadlockAction onDeadlock() {
    return values.onDeadlock;
  }

  /** {@return whether the acquire is independent of the calling thread} */
  public boolean isTransferable() {
    return values.transferable;
  }

  /** {@return the grant's metadata, or an empty string} */
  public String metadata() {
    return values.metadata;
  }

  /** {@return the explicit owner, if set} */
  public Optional<Owner> owner() {
    return Optional.ofNullable(values.owner);
  }

  /** {@return the handle in which the acquire is nested, if set} */
  public Optional<Handle> parent() {
    return Optional.ofNullable(values.parent);
  }
}
