package dev.holdfast.internal;

import dev.holdfast.Watch;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.LockEvent;
import dev.holdfast.internal.gen.LockProto.WatchLocksRequest;
import dev.holdfast.internal.gen.LockProto.WatchLocksResponse;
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
final class WatchImpl implements Watch<LockEvent>, Waiting<Void> {
  private final Core core;
  private final String prefix;
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private final Deque<Item> items = new ArrayDeque<>();
  private String cursor;
  private int failures;
  private HoldfastException end; // null until the watch ends
  private volatile Cancellable step = Cancellable.NOTHING;

  /** An event or an error, and the action to run once it has been consumed. */
  private record Item(LockEvent event, HoldfastException error, Runnable taken) {}

  WatchImpl(Core core, String prefix, String cursor) {
    this.core = core;
    this.prefix = prefix;
    this.cursor = cursor;
  }

  WatchImpl begin() {
    core.tracked(this);
    listen();
    return this;
  }

  private void listen() {
    if (closed.isDone()) {
      return;
    }
    WatchLocksRequest request = WatchLocksRequest.newBuilder().setPrefix(prefix)
        .setNamespace(core.config.namespace).setCursor(cursor).build();
    follow(core.transport.stream(Method.WATCH_LOCKS, request, new Reader()));
  }

  private void follow(Cancellable begun) {
    step = begun;
    if (closed.isDone()) {
      begun.cancel();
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
  }

  private final class Reader implements Calls.Reader<WatchLocksResponse> {
    @Override
    public void message(WatchLocksResponse e, Runnable more) {
      failures = 0;
      if (!e.getCursor().isEmpty()) {
        cursor = e.getCursor();
      }
      put(new Item(Convert.lockEventIn(e), null, more));
    }

    @Override
    public void end(Failure failure) {
      if (closed.isDone()) {
        return;
      }
      if (failure != null && failure.reason() == Reason.COMPACTED && !cursor.isEmpty()) {
        cursor = "";
        put(new Item(null, failure.error(), WatchImpl.this::listen));
      } else if (failure != null && !failure.retryable()) {
        finish(failure.error());
      } else {
        failures++;
        follow(core.timers.after(Backoff.after(failures, failure), WatchImpl.this::listen));
      }
    }
  }

  private void finish(HoldfastException why) {
    lock.lock();
    try {
      if (end == null) {
        end = why;
      }
      changed.signalAll();
    } finally {
      lock.unlock();
    }
    closed.complete(null);
    step.cancel();
  }

  @Override
  public LockEvent next() {
    return next(null, true).orElseThrow(NoSuchElementException::new);
  }

  @Override
  public Optional<LockEvent> next(Duration patience) {
    return next(patience, false);
  }

  private Optional<LockEvent> next(Duration patience, boolean forEver) {
    Item item;
    long left = forEver ? 0 : Await.nanos(patience);
    lock.lock();
    try {
      while (items.isEmpty()) {
        if (end != null) {
          throw Await.here(end);
        }
        if (forEver) {
          changed.await();
        } else if (left <= 0) {
          return Optional.empty();
        } else {
          left = changed.awaitNanos(left);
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
    item.taken.run();
    if (item.error != null) {
      throw Await.here(item.error);
    }
    return Optional.of(item.event);
  }

  @Override
  public Iterator<LockEvent> iterator() {
    return new Endless<>(this);
  }

  record Endless<T>(Watch<T> watch) implements Iterator<T> {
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
  public void leave(HoldfastException why) {
    finish(why);
  }
}
