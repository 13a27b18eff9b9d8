package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastLock;
import dev.holdfast.LockView;
import dev.holdfast.Mode;
import dev.holdfast.errors.DeadlockVictimException;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.WaitLimitException;
import dev.holdfast.internal.common.Labels;
import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.session.Hold;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReadWriteLock;

/** Implements {@link LockView} with a stack of handles per thread, stored in {@link ClientCore#viewLocks}. */
final class LockViewImpl implements LockView {
  private final ClientCore core;
  private final LockImpl lock;

  /** An open handle and the view that acquired it. */
  record Locked(LockViewImpl view, TrackedHandle handle) {}

  LockViewImpl(ClientCore core, LockImpl lock) {
    this.core = core;
    this.lock = lock;
  }

  /** A shared and an exclusive view of the same lock. */
  record ReadWrite(LockView readLock, LockView writeLock) implements ReadWriteLock {
    ReadWrite(HoldfastLock lock) {
      this(lock.shared().asLock(), lock.exclusive().asLock());
    }
  }

  /** Returns the thread's open view handles for each lock, most recent first. */
  private Map<List<Claim>, Deque<Locked>> locked() {
    return core.viewLocks.get(); // while it is empty, a pool thread does not retain a closed client
  }

  /** Returns the thread's latest entry from this view or, failing that, from another view of the same lock. */
  private Optional<Locked> last() {
    Deque<Locked> stack = locked().get(lock.claims());
    if (stack == null) {
      return Optional.empty();
    }
    for (Locked locked : stack) {
      if (locked.view == this) {
        return Optional.of(locked);
      }
    }
    return Optional.of(stack.peek());
  }

  /** Returns the thread's owner, or the child that its views have already opened under the same parent. */
  private OwnerImpl owner() {
    return lock.options().parent().map(core::parent)
        .flatMap(parent -> locked().values().stream().flatMap(Deque::stream)
            .map(locked -> locked.handle.handle.owner()).filter(owner -> owner.parent == parent).findAny())
        .orElseGet(() -> core.threadState().viewOwner);
  }

  /** Throws if the thread has lost an overlapping view. It expects re-entry, and a new grant would hide the loss. */
  private void checkNotLost() {
    for (Deque<Locked> stack : locked().values()) {
      for (Locked locked : stack) {
        HandleImpl handle = locked.handle.handle;
        if (handle.hold.overlaps(lock.claims()) && handle.notHeldError() instanceof LostException lost) {
          throw Await.withCallerStack(lost); // HF-11.3
        }
      }
    }
  }

  private void acquire(AcquireOptions options, boolean interruptible) {
    checkNotLost();
    Locked locked = new Locked(this, Acquisition.ofView(lock, options, owner()).await(interruptible));
    locked().computeIfAbsent(lock.claims(), claims -> new ArrayDeque<>(1)).push(locked);
  }

  @Override
  public void lock() {
    acquire(lock.options(), false);
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    try {
      acquire(lock.options(), true);
    } catch (HoldfastException e) {
      throw interrupted(e);
    }
  }

  private static InterruptedException interrupted(HoldfastException e) {
    if (e.reason() != Reason.CANCELLED || !Thread.interrupted()) {
      throw e; // failed for a reason other than interruption
    }
    InterruptedException i = new InterruptedException(e.getMessage());
    i.initCause(e);
    return i;
  }

  @Override
  public boolean tryLock() {
    try {
      acquire(lock.options().waitLimit(Duration.ZERO), false);
      return true;
    } catch (WaitLimitException e) {
      return false;
    }
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    if (time <= 0) {
      if (Thread.interrupted()) {
        throw new InterruptedException();
      }
      return tryLock();
    }
    try {
      Duration limit = Duration.ofNanos(Math.min(unit.toNanos(time), AcquireCall.MAX_WAIT.toNanos()));
      acquire(lock.options().waitLimit(limit), true);
      return true;
    } catch (WaitLimitException | DeadlockVictimException e) {
      return false;
    } catch (HoldfastException e) {
      throw interrupted(e);
    }
  }

  @Override
  public void unlock() {
    Locked last = last().orElseThrow(
        () -> new IllegalMonitorStateException(Labels.of(lock.claims()) + " is not held by this thread"));
    locked().computeIfPresent(lock.claims(), (claims, stack) -> {
      stack.remove(last);
      return stack.isEmpty() ? null : stack;
    });
    last.handle.close();
    downgrade(last.handle.handle.hold);
  }

  /** Admits other readers if the thread has only shared views left of a grant that it took exclusively. */
  private void downgrade(Hold hold) {
    if (locked().isEmpty() || lock.claims().stream().noneMatch(claim -> claim.mode() == Mode.EXCLUSIVE)) {
      return;
    }
    List<HandleImpl> readers = locked().entrySet().stream()
        .filter(entry -> entry.getKey().stream().allMatch(claim -> Mode.SHARED.covers(claim.mode())))
        .flatMap(entry -> entry.getValue().stream()).map(locked -> locked.handle.handle)
        .filter(handle -> handle.hold == hold && !handle.isReleased()).toList();
    for (Claim claim : hold.claims) {
      if (readers.isEmpty() || claim.mode() != Mode.EXCLUSIVE) {
        continue;
      }
      try {
        core.awaitUninterruptibly(ConvertCall.downgrade(core, readers.get(0), claim.name(), readers.size()),
            "downgrade " + claim.name(), core.config.callTimeout);
      } catch (HoldfastException e) {
        // An exception here would make the usual pair of finally blocks skip the unlock of the read lock.
        Log.async(System.Logger.Level.WARNING, "cannot downgrade " + claim.name() + "; it may stay exclusive", e);
      }
    }
  }

  @Override
  public Optional<Handle> handle() {
    return last().map(Locked::handle);
  }

  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("distributed locks do not support conditions");
  }
}
