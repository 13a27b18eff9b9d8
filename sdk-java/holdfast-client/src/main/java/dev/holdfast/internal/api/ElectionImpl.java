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
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/** Implements {@link Election} with an exclusive lock on the election's name. */
final class ElectionImpl implements Election {
  private final ClientImpl client;
  private final LockImpl lock;
  private final String name;
  /** The campaigns that are pending or have won, and some that are over. */
  private final Set<Acquisition> campaigns = ConcurrentHashMap.newKeySet();
  private volatile boolean closed;

  ElectionImpl(ClientImpl client, ClientCore core, String name, AcquireOptions options) {
    this.client = client;
    this.name = name;
    lock = new LockImpl(core, List.of(new Claim(name, Mode.EXCLUSIVE)), false, options);
  }

  /** Each campaign is a separate candidate, and any thread may resign. */
  private AcquireOptions campaignOptions(String value) {
    return lock.options().metadata(value).transferable();
  }

  private Acquisition enter(Acquisition campaign) {
    campaigns.removeIf(Acquisition::isOver);
    campaigns.add(campaign.asCampaign());
    if (closed) { // read after the addition, so that close either sees the campaign or is seen
      campaigns.remove(campaign);
      throw Reason.CLOSED.exception("the election " + name + " is closed");
    }
    return campaign;
  }

  @Override
  public Handle campaign(String value) {
    return enter(Acquisition.blocking(lock, campaignOptions(value))).await(true);
  }

  @Override
  public CompletableFuture<Handle> campaignAsync(String value) {
    try {
      return enter(Acquisition.async(lock, campaignOptions(value))).toFuture();
    } catch (RuntimeException e) {
      return CompletableFuture.failedFuture(e);
    }
  }

  /** Withdraws every campaign before any handle is released, which would elect the next (HF-11.38). */
  private List<HandleImpl> withdraw() {
    List<Acquisition> all = List.copyOf(campaigns);
    List<HandleImpl> won = all.stream().flatMap(campaign -> campaign.withdraw().stream()).toList();
    all.forEach(campaigns::remove);
    return won;
  }

  @Override
  public void resign() {
    withdraw().forEach(HandleImpl::release);
  }

  @Override
  public CompletableFuture<Void> resignAsync() {
    return CompletableFuture.allOf(withdraw().stream().map(HandleImpl::releaseAsync)
        .toArray(CompletableFuture<?>[]::new));
  }

  @Override
  public void close() {
    closed = true;
    resign();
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
