package dev.holdfast.internal;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastLock;
import dev.holdfast.LockView;
import dev.holdfast.Mode;
import dev.holdfast.errors.HeldException;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** Implements {@link HoldfastLock}: chooses the owner, starts an {@link Acquire} and wraps the result in a handle. */
record LockImpl(Core core, List<Claim> claims, AcquireOptions options) implements HoldfastLock {
  @Override
  public HoldfastLock mode(Mode mode) {
    List<Claim> changed = claims.stream().map(c -> new Claim(c.name(), mode)).toList();
    return new LockImpl(core, changed, options);
  }

  @Override
  public HoldfastLock with(AcquireOptions changed) {
    return new LockImpl(core, claims, Objects.requireNonNull(changed, "options"));
  }

  @Override
  public Handle acquire(AcquireOptions o) {
    ThreadScope thread = core.threadScope();
    if (o.owner().isPresent() || o.parent().isPresent() || !o.reentrant()) {
      return acquire(o, core.thread(), true);
    }
    OwnerImpl owner = thread.ownerOfHandle(claims);
    int depth = ThreadScope.forkJoinDepth();
    thread.checkSuspendedTasks(claims, depth);
    HandleImpl handle = acquire(o, owner, true);
    handle.hold.forkJoinDepth = Math.min(handle.hold.forkJoinDepth, depth);
    return handle;
  }

  /** Blocks until the lock is granted. The owner is {@code implicit} unless the options choose another. */
  HandleImpl acquire(AcquireOptions o, OwnerImpl implicit, boolean interruptible) {
    OwnerImpl caller = o.owner().map(core::owner).orElse(implicit);
    OwnerImpl owner = ownerFor(caller, o);
    String label = Labels.of(claims);
    if (interruptible && Thread.currentThread().isInterrupted()) {
      throw Reason.CANCELLED.exception(label + ": the thread was interrupted");
    }
    Telemetry.Acquiring told = core.telemetry.acquiring(claims);
    try {
      Run run = run(caller);
      Acquire acquire = begin(owner, run, o);
      Duration patience = Acquire.patience(core, o);
      Hold hold = interruptible ? core.await(acquire, label, patience)
          : core.awaitUninterruptibly(acquire, label, patience);
      HandleImpl handle = handle(hold, owner, run);
      told.granted(hold.token);
      return handle;
    } catch (HoldfastException e) {
      told.refused(e.reason());
      throw e;
    }
  }

  /** Applies the reentrant and parent options (HF-11.5). */
  private OwnerImpl ownerFor(OwnerImpl caller, AcquireOptions o) {
    if (!o.reentrant()) {
      return caller.isolated();
    }
    if (o.parent().isEmpty()) {
      return caller;
    }
    if (o.owner().isPresent()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("parent: cannot be combined with an explicit owner").field("parent", "either parent or owner"));
    }
    HandleImpl parent = core.parent(o.parent().get());
    if (caller.parent == parent) {
      return caller; // a view has already opened this child scope on this thread
    }
    if (parent.owner().root != caller && parent.isHeld()) {
      caller.hasOuterParent = true;
    }
    return OwnerImpl.childOf(parent);
  }

  /** Returns the owner's innermost run, or null. */
  private Run run(OwnerImpl owner) {
    core.lock.lock();
    try {
      return owner.runs.peekLast();
    } finally {
      core.lock.unlock();
    }
  }

  private Acquire begin(OwnerImpl owner, Run run, AcquireOptions o) {
    Acquire acquire = Acquire.begin(core, owner, claims, o);
    if (run != null) {
      run.add(acquire);
    }
    return acquire;
  }

  private HandleImpl handle(Hold hold, OwnerImpl owner, Run run) {
    HandleImpl handle = new HandleImpl(core, hold, owner);
    if (run != null) {
      run.add(handle);
    }
    return handle;
  }

  @Override
  public Optional<Handle> tryAcquire() {
    try {
      return Optional.of(acquire(options.waitLimit(Duration.ZERO)));
    } catch (HeldException e) {
      return Optional.empty();
    }
  }

  @Override
  public CompletableFuture<Handle> acquireAsync(AcquireOptions o) {
    Telemetry.Acquiring told = core.telemetry.acquiring(claims);
    try {
      OwnerImpl caller = o.owner().map(core::owner).orElseGet(() -> new OwnerImpl(core));
      OwnerImpl owner = ownerFor(caller, o);
      Run run = run(caller);
      Acquire acquire = core.tracked(begin(owner, run, o));
      String label = Labels.of(claims);
      Handling handling = new Handling(acquire, owner, run);
      acquire.outcome().whenComplete((hold, e) -> {
        if (e == null) {
          told.granted(hold.token);
        } else {
          told.refused(e instanceof HoldfastException h ? h.reason() : Reason.INTERNAL);
        }
      });
      Duration patience = Acquire.patience(core, o);
      if (patience != null && !handling.outcome().isDone()) {
        Cancellable bound = core.timers.after(Await.nanos(patience), () -> handling.leave(
            Reason.UNAVAILABLE.exception(label + ": no answer in time")));
        handling.outcome().whenComplete((v, e) -> bound.cancel());
      }
      return core.expose(handling, label, Handle::releaseAsync);
    } catch (HoldfastException e) {
      told.refused(e.reason());
      return CompletableFuture.failedFuture(e);
    }
  }

  /** Maps the result of an asynchronous acquire to a handle. */
  private final class Handling implements Waiting<Handle> {
    private final Acquire acquire;
    private final CompletableFuture<Handle> outcome = new CompletableFuture<>();

    Handling(Acquire acquire, OwnerImpl owner, Run run) {
      this.acquire = acquire;
      acquire.outcome().whenComplete((hold, e) -> {
        if (e == null) {
          outcome.complete(handle(hold, owner, run));
        } else {
          outcome.completeExceptionally(e);
        }
      });
    }

    @Override
    public CompletableFuture<Handle> outcome() {
      return outcome;
    }

    @Override
    public void leave(HoldfastException why) {
      acquire.leave(why);
    }
  }

  @Override
  public CompletableFuture<Optional<Handle>> tryAcquireAsync() {
    CompletableFuture<Handle> acquiring = acquireAsync(options.waitLimit(Duration.ZERO));
    CompletableFuture<Optional<Handle>> out = new CompletableFuture<>();
    acquiring.whenComplete((handle, e) -> {
      if (e instanceof HeldException) {
        out.complete(Optional.empty());
      } else if (e != null) {
        out.completeExceptionally(e);
      } else if (!out.complete(Optional.of(handle))) {
        handle.releaseAsync();
      }
    });
    out.whenComplete((handle, e) -> acquiring.cancel(false)); // no effect if already complete
    return out;
  }

  @Override
  public LockView asLock() {
    return new View(core, this);
  }
}
