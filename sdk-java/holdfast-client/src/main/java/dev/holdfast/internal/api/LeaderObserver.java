package dev.holdfast.internal.api;

import dev.holdfast.HoldfastClient;
import dev.holdfast.Watch;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.info.HolderInfo;
import dev.holdfast.info.Leader;
import dev.holdfast.info.LockEvent;
import dev.holdfast.internal.common.Platform;
import java.time.Duration;
import java.util.Iterator;
import java.util.Optional;

/** Reads the leader of an election after each event that may have changed it. Only one thread may read it. */
final class LeaderObserver implements Watch<Leader> {
  private static final Leader VACANCY = new Leader("", 0, 0);

  private final Platform platform;
  private final HoldfastClient client;
  private final String name;
  private final Watch<LockEvent> events;
  private HolderInfo last; // the last leader that was reported, or null
  private boolean vacant = true; // a vacancy is reported only after a leader

  LeaderObserver(Platform platform, HoldfastClient client, String name) {
    this.platform = platform;
    this.client = client;
    this.name = name;
    events = client.watch(name);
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
    long until = platform.nanoTime() + Await.saturatedNanos(timeout);
    while (true) {
      Optional<LockEvent> event;
      try {
        event = events.next(Duration.ofNanos(Math.max(0, until - platform.nanoTime())));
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
      Optional<Leader> news;
      try {
        news = report(ElectionImpl.leadingHolder(client.getLock(name)).orElse(null));
      } catch (UnavailableException e) {
        if (platform.nanoTime() - until >= 0) {
          return Optional.empty();
        }
        continue; // the watch reconnects, and its next PROGRESS event triggers another read
      }
      if (news.isPresent()) {
        return news;
      }
    }
  }

  private boolean mayChange(LockEvent event) {
    boolean concernsName = event.claims().stream().anyMatch(c -> c.name().equals(name));
    return switch (event.kind()) {
      case PROGRESS, MOVED -> true;
      case GRANTED -> concernsName && (last == null || event.token() > last.grant().token());
      case CONVERTED, RELEASED, EXPIRED, REVOKED -> concernsName;
      default -> false;
    };
  }

  /** Returns what has changed since the last report. The holder is null if there is no leader. */
  private Optional<Leader> report(HolderInfo holder) {
    if (holder == null) {
      Optional<Leader> news = vacant ? Optional.empty() : Optional.of(VACANCY);
      vacant = true;
      return news;
    }
    // A grant that was nested in that of a departed leader has the same token, but is no successor.
    boolean successor = last == null || holder.grant().token() > last.grant().token();
    if (!successor && (holder.grant().id() != last.grant().id() || holder.metadata().equals(last.metadata()))) {
      return Optional.empty();
    }
    last = holder;
    vacant = false;
    return Optional.of(ElectionImpl.toLeader(holder));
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
