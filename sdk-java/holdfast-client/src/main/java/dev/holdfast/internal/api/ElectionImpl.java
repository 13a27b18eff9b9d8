package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.Mode;
import dev.holdfast.Watch;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.info.HolderInfo;
import dev.holdfast.info.Leader;
import dev.holdfast.info.LockEvent;
import dev.holdfast.info.LockInfo;
import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;

/** Implements {@link Election} with an exclusive lock on the election's name. */
final class ElectionImpl implements Election {
  private final ClientImpl client;
  private final LockImpl lock;
  private final String name;
  /** The handle won through this object, or null. */
  private final AtomicReference<Handle> leadership = new AtomicReference<>();

  ElectionImpl(ClientImpl client, ClientCore core, String name, AcquireOptions options) {
    this.client = client;
    this.name = name;
    lock = new LockImpl(core, List.of(new Claim(name, Mode.EXCLUSIVE)), false, options);
  }

  /** Each campaign is a separate candidate, and any thread may resign. */
  private AcquireOptions campaignOptions(String value) {
    return lock.options().metadata(value).transferable();
  }

  @Override
  public Handle campaign(String value) {
    return elected(lock.acquire(campaignOptions(value)));
  }

  @Override
  public CompletableFuture<Handle> campaignAsync(String value) {
    return Reads.mapped(lock.acquireAsync(campaignOptions(value)), this::elected, HandleImpl::discard);
  }

  /** Records a win before the caller learns of it, since the caller may resign immediately. */
  private Handle elected(Handle handle) {
    ((HandleImpl) handle).leadership = true;
    leadership.set(handle);
    return handle;
  }

  @Override
  public void resign() {
    Handle handle = leadership.getAndSet(null);
    if (handle != null) {
      handle.release();
    }
  }

  @Override
  public CompletableFuture<Void> resignAsync() {
    Handle handle = leadership.getAndSet(null);
    return handle == null ? CompletableFuture.completedFuture(null) : handle.releaseAsync();
  }

  @Override
  public Optional<Leader> leader() {
    return leaderOf(client.getLock(name));
  }

  @Override
  public CompletableFuture<Optional<Leader>> leaderAsync() {
    return Reads.mapped(client.getLockAsync(name), ElectionImpl::leaderOf);
  }

  private static boolean isExclusive(HolderInfo h) {
    return h.mode() == Mode.EXCLUSIVE && !h.implied();
  }

  private static Optional<Leader> leaderOf(LockInfo lock) {
    for (HolderInfo h : lock.holders()) {
      boolean nested = lock.holders().stream()
          .anyMatch(outer -> isExclusive(outer) && h.parentGrantIds().contains(outer.grant().id()));
      if (isExclusive(h) && !nested) {
        return Optional.of(new Leader(h.metadata(), h.grant().token(), h.sessionId()));
      }
    }
    return Optional.empty();
  }

  @Override
  public Watch<Leader> observe() {
    return new Observer(client.watch(name));
  }

  /** Reads the current leader after each event that may have changed it. */
  private final class Observer implements Watch<Leader> {
    private final Watch<LockEvent> events;
    private long lastToken;

    Observer(Watch<LockEvent> events) {
      this.events = events;
    }

    @Override
    public Leader next() {
      while (true) {
        Optional<Leader> leader = next(Duration.ofHours(1));
        if (leader.isPresent()) {
          return leader.get();
        }
      }
    }

    @Override
    public Optional<Leader> next(Duration timeout) {
      long until = System.nanoTime() + Await.saturatedNanos(timeout);
      while (true) {
        Optional<LockEvent> event;
        try {
          event = events.next(Duration.ofNanos(Math.max(0, until - System.nanoTime())));
        } catch (HoldfastException e) {
          if (e.reason() != Reason.COMPACTED) {
            throw e;
          }
          continue; // the watch resumes with PROGRESS, which triggers a read
        }
        if (event.isEmpty()) {
          return Optional.empty();
        }
        if (!mayChange(event.get())) {
          continue;
        }
        Optional<Leader> leader;
        try {
          leader = leader().filter(l -> l.token() > lastToken);
        } catch (UnavailableException e) {
          if (System.nanoTime() - until >= 0) {
            return Optional.empty();
          }
          continue; // the watch reconnects, and its next PROGRESS event triggers another read
        }
        if (leader.isPresent()) {
          lastToken = leader.get().token();
          return leader;
        }
      }
    }

    private boolean mayChange(LockEvent event) {
      return switch (event.kind()) {
        case PROGRESS, MOVED -> true;
        case GRANTED, CONVERTED ->
            event.token() > lastToken && event.claims().stream().anyMatch(c -> c.name().equals(name));
        default -> false;
      };
    }

    @Override
    public Iterator<Leader> iterator() {
      return new WatchImpl.WatchIterator<>(this);
    }

    @Override
    public void close() {
      events.close();
    }
  }
}
