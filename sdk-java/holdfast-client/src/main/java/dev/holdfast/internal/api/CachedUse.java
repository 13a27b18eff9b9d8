package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.cache.CacheKey;
import dev.holdfast.internal.cache.CachedGrant;
import dev.holdfast.internal.session.Hold;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Session;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;

/**
 * Ties a use of a cached grant to its owner, and to the requests that are made under it. Mutable fields are guarded by
 * the session lock.
 *
 * <p>The owner of the outermost use borrows the grant's owner key, so it re-enters the grant as it would an ordinary
 * one. It returns the key with its last handle. Any request for that owner retires the grant first, so the server
 * never sees one key on behalf of two uses (HF-32.11).
 *
 * <p>An inner use is a re-entry that the server does not know of (HF-32.14). For example, a thread holds use U of
 * grant G, and enters it again as V. It then starts a task with U as its parent, which has to wait for V. Before that
 * request is sent, V is registered as a grant under G, which is what an uncached re-entry would have been.
 */
final class CachedUse {
  /** The result of {@link #prepareRequest} if there is nothing to wait for. */
  static final CompletableFuture<Void> READY = CompletableFuture.completedFuture(null);

  final Hold hold;
  private final CachedGrant grant;
  private final OwnerImpl owner;
  private final CachedUse outermost;
  private List<CachedUse> innerUses = List.of(); // outermost use only: the unreleased ones, oldest first
  private CompletableFuture<Void> registered; // outermost use only: null until a request lists the grant
  private volatile Hold registration; // inner use only: null until it is registered

  private CachedUse(Hold hold, OwnerImpl owner, CachedUse outermost) {
    this.hold = hold;
    this.owner = owner;
    this.outermost = outermost == null ? this : outermost;
    grant = (CachedGrant) hold.observer;
  }

  /** Starts the outermost use of a grant, for a new owner that no other thread knows yet. */
  static void start(Hold hold, OwnerImpl owner, Thread blocked) {
    hold.acquiredBy = blocked;
    owner.borrow(hold.ownerState);
    owner.use = new CachedUse(hold, owner, null);
  }

  /** Starts an inner use for a new owner and returns its hold, or returns null if the server has to decide. */
  static Hold enter(Nesting nesting, CacheKey key, OwnerImpl owner) {
    List<HandleImpl> parents = nesting.parents();
    CachedUse entered = parents.isEmpty() ? null : parents.getFirst().use;
    if (entered == null || !parents.containsAll(nesting.enclosing())) {
      return null;
    }
    Hold hold = entered.hold;
    hold.session.lock();
    try {
      for (HandleImpl parent : parents) {
        if (parent.hold != hold || parent.isReleased()) {
          return null;
        }
      }
      if (!entered.grant.tryEnter(key, parents.size())) {
        return null;
      }
      CachedUse outermost = entered.outermost;
      if (outermost.innerUses.isEmpty()) {
        outermost.innerUses = new ArrayList<>(1);
      }
      owner.use = new CachedUse(hold, owner, outermost);
      outermost.innerUses.add(owner.use);
      return hold;
    } finally {
      hold.session.unlock();
    }
  }

  boolean isInner() {
    return outermost != this;
  }

  /** Returns the grants that a request lists for this use. */
  Stream<Hold> grants() {
    return Stream.concat(Stream.ofNullable(registration), Stream.of(hold));
  }

  /** Prevents further reuse. The caller must hold the lock, and know that the use is unreleased. */
  void retire() {
    grant.retire();
  }

  /** Drops the reference of one handle, and returns the release to submit or null. The caller must hold the lock. */
  Op release() {
    Op unregister = null;
    if (isInner()) {
      outermost.innerUses.remove(this);
      owner.use = null;
      unregister = registration == null ? null : registration.releaseHandle();
    } else if (!grant.isRetired() && hold.handleCount - innerUses.size() == 1) {
      owner.use = null;
      owner.borrow(null);
    }
    Op release = grant.endUse();
    if (unregister != null && release != null) {
      hold.session.batcher.submit(unregister);
    }
    return release != null ? release : unregister;
  }

  /**
   * Retires the cached grants that a request is about to list, or whose owner it has. Returns a future that completes
   * when their inner uses are registered.
   */
  static CompletableFuture<Void> prepareRequest(OwnerImpl owner, Nesting nesting, Session session) {
    if (!nesting.isEmpty() && nesting.handles().anyMatch(handle -> isReference(handle, session))) {
      return CompletableFuture.failedFuture(Reason.INVALID_ARGUMENT.exception(new Details()
          .message("parents: a reference to a cached grant may name an earlier use").field("parents", "no cached grant")
          .hint("pass the handle to AcquireOptions.parent, or acquire the lock without the cached option")));
    }
    if (owner.use == null && (nesting.isEmpty() || nesting.handles().allMatch(handle -> handle.use == null))) {
      return READY;
    }
    owner.core.sessionLock.lock();
    try {
      Stream<CachedUse> listed = nesting.handles().filter(handle -> !handle.isReleased()).map(handle -> handle.use);
      return Stream.concat(Stream.of(owner.use), listed).filter(Objects::nonNull).map(use -> use.outermost).distinct()
          .map(CachedUse::retireAndRegister).reduce(CompletableFuture::allOf).orElse(READY);
    } finally {
      owner.core.sessionLock.unlock();
    }
  }

  private CompletableFuture<Void> retireAndRegister() {
    retire(); // which also prevents further inner uses
    if (registered == null || registered.isCompletedExceptionally()) {
      registered = READY;
      for (CachedUse inner : List.copyOf(innerUses)) {
        registered = registered.thenCompose(previous -> inner.register());
      }
    }
    return registered;
  }

  private CompletableFuture<Void> register() {
    hold.session.lock();
    try {
      if (registration != null || !outermost.innerUses.contains(this) || hold.lost != null) {
        return READY;
      }
      List<Hold> parents = Stream.concat(Stream.of(hold),
          outermost.innerUses.stream().map(earlier -> earlier.registration).filter(Objects::nonNull)).toList();
      Op op = Op.acquire(owner.state(hold.session), hold.claims, AcquireOptions.defaults(), Duration.ZERO,
          new Op.Outer(parents, List.of()));
      hold.session.batcher.submit(op);
      return op.done.thenRun(() -> onRegistered(op));
    } finally {
      hold.session.unlock();
    }
  }

  private void onRegistered(Op op) {
    hold.session.lock();
    try {
      boolean released = !outermost.innerUses.contains(this);
      if (op.error != null && !released) {
        throw op.error;
      } else if (op.error == null && !released) {
        registration = op.hold;
        registration.observer = this::onRegistrationLost;
        if (registration.lost != null) {
          onRegistrationLost();
        }
      } else if (op.error == null && op.hold.isOpen()) {
        hold.session.batcher.submit(op.hold.releaseHandle());
      }
    } finally {
      hold.session.unlock();
    }
  }

  private boolean onRegistrationLost() {
    hold.loseAndRelease(registration.lost.lostReason(), "a re-entry of it was lost");
    return false; // the loss of the cached grant is counted
  }

  /** Reports whether a handle refers to a cached grant of the session by a grant reference (HF-32.11). */
  private static boolean isReference(HandleImpl handle, Session session) {
    Hold hold = handle.hold;
    return hold.isBorrowed() && hold.session.id == session.id && !handle.isReleased() && session.isCached(hold.id);
  }
}
