package dev.holdfast;

import java.time.Duration;
import java.util.Objects;
import java.util.Optional;

/**
 * The options of an acquire or a conversion. Immutable: each method returns changed options.
 *
 * <p>A conversion takes note of the wait limit, the priority, the deadlock action and the parent.
 */
public final class AcquireOptions {
  private static final AcquireOptions DEFAULTS = new AcquireOptions(new Values());

  private final Values v;

  private AcquireOptions(Values v) {
    this.v = v;
  }

  /** What the options are; written only before anybody else sees it. */
  private static final class Values implements Cloneable {
    Duration waitLimit;
    int priority;
    Duration lease;
    Duration maxHold;
    Duration lockDelay = Duration.ZERO;
    DeadlockAction onDeadlock = DeadlockAction.ABORT_WAIT;
    boolean reentrant = true;
    String metadata = "";
    Owner owner;
    Handle parent;
    Duration detachedTtl;
    String nonce = "";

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
    Values changed = v.clone();
    change.accept(changed);
    return new AcquireOptions(changed);
  }

  /**
   * Options with nothing set.
   *
   * @return the defaults
   */
  public static AcquireOptions defaults() {
    return DEFAULTS;
  }

  /**
   * Bounds the wait in the queue, up to 24 h; zero means: try once. Without it an acquire waits until it
   * is cancelled.
   *
   * @param limit how long to wait at most
   * @return the changed options
   */
  public AcquireOptions waitLimit(Duration limit) {
    Objects.requireNonNull(limit, "limit");
    return with(c -> c.waitLimit = limit.isNegative() ? Duration.ZERO : limit);
  }

  /**
   * Orders waiters.
   *
   * @param priority -100 to 100, higher goes first; 0 unless given
   * @return the changed options
   */
  public AcquireOptions priority(int priority) {
    return with(c -> c.priority = priority);
  }

  /**
   * Makes a timed lock: the grant ends this long after it was given unless {@link Handle#renew} is called,
   * whatever the session does. Renew it from the work itself, and a worker that hangs loses the lock.
   *
   * @param lease 100 ms to 30 d
   * @return the changed options
   */
  public AcquireOptions lease(Duration lease) {
    Objects.requireNonNull(lease, "lease");
    return with(c -> c.lease = lease);
  }

  /**
   * Ends the grant after this long, whatever is renewed.
   *
   * @param maxHold 100 ms to 30 d
   * @return the changed options
   */
  public AcquireOptions maxHold(Duration maxHold) {
    Objects.requireNonNull(maxHold, "maxHold");
    return with(c -> c.maxHold = maxHold);
  }

  /**
   * Keeps the names shut for this long if the grant ends uncleanly (the program died, the lease passed):
   * time for a holder that does not know yet to find out.
   *
   * @param lockDelay up to 60 s; zero unless given
   * @return the changed options
   */
  public AcquireOptions lockDelay(Duration lockDelay) {
    Objects.requireNonNull(lockDelay, "lockDelay");
    return with(c -> c.lockDelay = lockDelay);
  }

  /**
   * Says what else ends if this request is the victim of a deadlock.
   *
   * @param action {@link DeadlockAction#ABORT_WAIT} unless given
   * @return the changed options
   */
  public AcquireOptions onDeadlock(DeadlockAction action) {
    Objects.requireNonNull(action, "action");
    return with(c -> c.onDeadlock = action);
  }

  /**
   * With {@code false}, the acquire has a new owner and no parent, and waits like an unrelated caller, even for a lock
   * of the calling thread. Later acquires of the thread do not re-enter it. This overrides {@link #owner(Owner)} and
   * {@link #parent(Handle)} (HF-11.5).
   *
   * @param reentrant true unless given
   * @return the changed options
   */
  public AcquireOptions reentrant(boolean reentrant) {
    return with(c -> c.reentrant = reentrant);
  }

  /**
   * Shown to those who look at the lock.
   *
   * @param metadata at most 4 KiB
   * @return the changed options
   */
  public AcquireOptions metadata(String metadata) {
    Objects.requireNonNull(metadata, "metadata");
    return with(c -> c.metadata = metadata);
  }

  /**
   * Sets an explicit owner. All acquires that name it share its locks, on whichever thread they run (HF-11.5).
   *
   * @param owner an owner of the same client; the calling thread, or for asynchronous calls a new owner,
   *     unless given
   * @return the changed options
   */
  public AcquireOptions owner(Owner owner) {
    Objects.requireNonNull(owner, "owner");
    return with(c -> c.owner = owner);
  }

  /**
   * Opens a new child scope of a handle, for a task that works under that lock on another thread (HF-11.5).
   *
   * <p>The acquire does not wait for the parent, for handles that the parent's owner acquired before it, or for their
   * parents. It waits for everyone else, including other children of the same parent. Released and lost handles are
   * ignored. If a parent covers the whole request, the child inherits its token and is lost with it.
   *
   * <p>The child does not belong to the calling thread. To nest further, pass the child's handle to this method, or
   * its {@link Handle#owner} to {@link #owner(Owner)}.
   *
   * <p>A child that converts an enclosing handle passes its own handle here, so that it does not wait for itself.
   *
   * <p>The acquire throws {@link dev.holdfast.errors.InvalidArgumentException} if it also has an explicit owner, if it
   * is detached, or if the parent belongs to another client.
   *
   * @param parent the enclosing handle (default: none)
   * @return the changed options
   */
  public AcquireOptions parent(Handle parent) {
    Objects.requireNonNull(parent, "parent");
    return with(c -> c.parent = parent);
  }

  /**
   * For {@link HoldfastClient#acquireDetached}: how long the grant lives unless it is renewed.
   *
   * @param ttl 1 s to 24 h; 30 s unless given
   * @return the changed options
   */
  public AcquireOptions detachedTtl(Duration ttl) {
    Objects.requireNonNull(ttl, "ttl");
    return with(c -> c.detachedTtl = ttl);
  }

  /**
   * For {@link HoldfastClient#acquireDetached}: another acquire with the same nonce is the same request, even from
   * another process.
   *
   * @param nonce at most 128 bytes; one of its own for each acquire unless given
   * @return the changed options
   */
  public AcquireOptions nonce(String nonce) {
    Objects.requireNonNull(nonce, "nonce");
    return with(c -> c.nonce = nonce);
  }

  /**
   * The wait limit.
   *
   * @return empty to wait until cancelled
   */
  public Optional<Duration> waitLimit() {
    return Optional.ofNullable(v.waitLimit);
  }

  /**
   * The priority.
   *
   * @return 0 unless given
   */
  public int priority() {
    return v.priority;
  }

  /**
   * The lease.
   *
   * @return empty if the lock is not timed
   */
  public Optional<Duration> lease() {
    return Optional.ofNullable(v.lease);
  }

  /**
   * The longest hold.
   *
   * @return empty if there is none
   */
  public Optional<Duration> maxHold() {
    return Optional.ofNullable(v.maxHold);
  }

  /**
   * The lock delay.
   *
   * @return zero unless given
   */
  public Duration lockDelay() {
    return v.lockDelay;
  }

  /**
   * What else ends with a victim of a deadlock.
   *
   * @return the action
   */
  public DeadlockAction onDeadlock() {
    return v.onDeadlock;
  }

  /**
   * Whether the owner may re-enter.
   *
   * @return true unless given
   */
  public boolean reentrant() {
    return v.reentrant;
  }

  /**
   * What is shown to those who look.
   *
   * @return empty unless given
   */
  public String metadata() {
    return v.metadata;
  }

  /**
   * For whom the lock is acquired.
   *
   * @return empty unless given
   */
  public Optional<Owner> owner() {
    return Optional.ofNullable(v.owner);
  }

  /**
   * The handle in which the acquire is nested.
   *
   * @return empty unless given
   */
  public Optional<Handle> parent() {
    return Optional.ofNullable(v.parent);
  }

  /**
   * How long a detached grant lives unless it is renewed.
   *
   * @return empty unless given
   */
  public Optional<Duration> detachedTtl() {
    return Optional.ofNullable(v.detachedTtl);
  }

  /**
   * What makes detached acquires the same request.
   *
   * @return empty unless given
   */
  public String nonce() {
    return v.nonce;
  }
}
