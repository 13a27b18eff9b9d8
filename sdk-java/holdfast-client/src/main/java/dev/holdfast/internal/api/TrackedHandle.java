package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Handle;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.Owner;
import dev.holdfast.RenewOptions;
import dev.holdfast.info.ReleaseRequest;
import java.lang.ref.Reference;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Consumer;

/**
 * The handle that the program receives. The client refers only to the {@link HandleImpl} behind it, so the garbage
 * collector can tell when the program has dropped it; see {@link Abandonment}. Thread-safe.
 */
final class TrackedHandle implements Handle {
  final HandleImpl handle;
  final Delivery delivery;

  TrackedHandle(HandleImpl handle, Delivery delivery) {
    this.handle = handle;
    this.delivery = delivery;
  }

  private HandleImpl use() {
    delivery.expose();
    if (handle.thread != Thread.currentThread() && handle.blockThread != Thread.currentThread()) {
      handle.shared = true;
    }
    return handle;
  }

  /** Keeps this object reachable during a call, which may be the program's last use of it. */
  private void call(Consumer<HandleImpl> method) {
    try {
      method.accept(use());
    } finally {
      Reference.reachabilityFence(this);
    }
  }

  @Override
  public CompletionStage<LostReason> lost() {
    handle.observed = true;
    return use().lost();
  }

  @Override
  public void onAtRisk(Runnable listener) {
    handle.observed = true;
    use().onAtRisk(listener);
  }

  @Override
  public List<Claim> claims() {
    return use().claims();
  }

  @Override
  public long token() {
    return use().token();
  }

  @Override
  public long grantId() {
    return use().grantId();
  }

  @Override
  public long sessionId() {
    return use().sessionId();
  }

  @Override
  public Owner owner() {
    return use().owner();
  }

  @Override
  public void check() {
    use().check();
  }

  @Override
  public boolean isHeld() {
    return use().isHeld();
  }

  @Override
  public Duration remaining() {
    try {
      Duration remaining = use().remaining();
      handle.promisedUntil = handle.owner().core.config.clock.now() + remaining.toNanos();
      return remaining;
    } finally {
      Reference.reachabilityFence(this);
    }
  }

  @Override
  public Optional<LostReason> lostReason() {
    return use().lostReason();
  }

  @Override
  public boolean isAtRisk() {
    return use().isAtRisk();
  }

  @Override
  public CompletionStage<ReleaseRequest> releaseRequested() {
    return use().releaseRequested();
  }

  @Override
  public Optional<ReleaseRequest> releaseRequest() {
    return use().releaseRequest();
  }

  @Override
  public void release() {
    call(HandleImpl::release);
  }

  @Override
  public CompletableFuture<Void> releaseAsync() {
    try {
      return use().releaseAsync();
    } finally {
      Reference.reachabilityFence(this);
    }
  }

  @Override
  public void close() {
    call(HandleImpl::close);
  }

  @Override
  public void renew(RenewOptions options) {
    call(inner -> inner.renew(options));
  }

  @Override
  public CompletableFuture<Void> renewAsync(RenewOptions options) {
    return use().renewAsync(options);
  }

  @Override
  public void upgrade(ConvertOptions options) {
    call(inner -> inner.upgrade(options));
  }

  @Override
  public CompletableFuture<Void> upgradeAsync(ConvertOptions options) {
    return use().upgradeAsync(options);
  }

  @Override
  public void downgrade() {
    call(HandleImpl::downgrade);
  }

  @Override
  public void convert(String name, Mode mode, ConvertOptions options) {
    call(inner -> inner.convert(name, mode, options));
  }

  @Override
  public CompletableFuture<Void> convertAsync(String name, Mode mode, ConvertOptions options) {
    return use().convertAsync(name, mode, options);
  }

  @Override
  public void drop(String name) {
    call(inner -> inner.drop(name));
  }

  @Override
  public CompletableFuture<Void> dropAsync(String name) {
    return use().dropAsync(name);
  }

  @Override
  public String toString() {
    return use().toString();
  }
}
