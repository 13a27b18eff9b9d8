package dev.holdfast.internal.api;

import dev.holdfast.Watch;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.LockEvent;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.WatchLocksRequest;
import dev.holdfast.internal.gen.LockProto.WatchLocksResponse;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RpcClient;
import dev.holdfast.internal.transport.Transport;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Iterator;
import java.util.NoSuchElementException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Implements a lock watch that resumes from its cursor after failures. It applies backpressure by requesting the
 * next message only when the previous one has been consumed.
 */
final class WatchImpl implements Watch<LockEvent>, PendingCall<Void> {
  private final ClientCore core;
  private final String prefix;
  private final Runnable onReady;
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private final Deque<Item> items = new ArrayDeque<>();
  private String cursor;
  private int failures;
  private Transport transport; // of the current stream
  private Transport source; // of the last event, or null
  private boolean moved; // the next event is the first in another cluster
  private HoldfastException terminalError; // null until the watch ends
  private volatile Cancellable currentStep = Cancellable.NOOP;

  /** An event or an error, and the action to run once it has been consumed. */
  private record Item(LockEvent event, HoldfastException error, Runnable onConsumed) {}

  /** Creates a watch. It calls {@code onReady}, which must not block, whenever {@link #next} has something new. */
  WatchImpl(ClientCore core, String prefix, String cursor, Runnable onReady) {
    this.onReady = onReady;
    this.core = core;
    this.prefix = prefix;
    this.cursor = cursor;
  }

  WatchImpl start() {
    core.track(this);
    openStream();
    return this;
  }

  private void openStream() {
    if (closed.isDone()) {
      return;
    }
    WatchLocksRequest request = WatchLocksRequest.newBuilder().setPrefix(prefix)
        .setNamespace(core.config.namespace).setCursor(cursor).build();
    transport = core.router.current();
    setCurrentStep(core.router.streamAt(transport, Method.WATCH_LOCKS, request, new Listener()));
  }

  private void setCurrentStep(Cancellable step) {
    currentStep = step;
    if (closed.isDone()) {
      step.cancel();
    }
  }

  private void put(Item item) {
    lock.lock();
    try {
      items.add(item);
      changed.signalAll();
    } finally {
      lock.unlock();
    }
    onReady.run();
  }

  private final class Listener implements RpcClient.StreamListener<WatchLocksResponse> {
    @Override
    public void onMessage(WatchLocksResponse e, Runnable requestNext) {
      failures = 0;
      if (!e.getCursor().isEmpty()) {
        cursor = e.getCursor();
      }
      LockEvent event = ProtoConv.toLockEvent(e, moved);
      source = transport;
      moved = false;
      put(new Item(event, null, requestNext));
    }

    @Override
    public void onEnd(Failure failure) {
      if (closed.isDone()) {
        return;
      }
      if (failure != null && failure.reason() == Reason.COMPACTED && !cursor.isEmpty()) {
        cursor = "";
        moved = source != null && source != transport;
        if (moved) {
          openStream();
        } else {
          put(new Item(null, failure.error(), WatchImpl.this::openStream));
        }
      } else if (failure != null && !failure.retryable()) {
        finish(failure.error());
      } else {
        failures++;
        long delay = Backoff.after(core.timers.random(), failures, failure);
        setCurrentStep(core.timers.schedule(delay, WatchImpl.this::openStream));
      }
    }
  }

  private void finish(HoldfastException error) {
    lock.lock();
    try {
      if (terminalError == null) {
        terminalError = error;
      }
      changed.signalAll();
    } finally {
      lock.unlock();
    }
    closed.complete(null);
    currentStep.cancel();
    onReady.run();
  }

  @Override
  public LockEvent next() {
    return next(null, true).orElseThrow(NoSuchElementException::new);
  }

  @Override
  public Optional<LockEvent> next(Duration timeout) {
    return next(timeout, false);
  }

  private Optional<LockEvent> next(Duration timeout, boolean forever) {
    Item item;
    long remaining = forever ? 0 : Await.saturatedNanos(timeout);
    lock.lock();
    try {
      while (items.isEmpty()) {
        if (terminalError != null) {
          throw Await.withCallerStack(terminalError);
        }
        if (forever) {
          changed.await();
        } else if (remaining <= 0) {
          return Optional.empty();
        } else {
          long startedAt = core.platform.nanoTime();
          core.platform.await(remaining, changed::await);
          remaining -= core.platform.nanoTime() - startedAt;
        }
      }
      item = items.poll();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw Reason.CANCELLED.exception(
          new Details().message("watch " + prefix + ": the thread was interrupted").cause(e));
    } finally {
      lock.unlock();
    }
    item.onConsumed.run();
    if (item.error != null) {
      throw Await.withCallerStack(item.error);
    }
    return Optional.of(item.event);
  }

  @Override
  public Iterator<LockEvent> iterator() {
    return new WatchIterator<>(this);
  }

  record WatchIterator<T>(Watch<T> watch) implements Iterator<T> {
    @Override
    public boolean hasNext() {
      return true;
    }

    @Override
    public T next() {
      return watch.next();
    }
  }

  @Override
  public void close() {
    finish(Reason.CLOSED.exception("the watch is closed"));
  }

  @Override
  public CompletableFuture<Void> outcome() {
    return closed;
  }

  @Override
  public void abort(HoldfastException error) {
    finish(error);
  }

  @Override
  public boolean continuesWhileClosing() {
    return false;
  }
}
