package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.LockEvent;
import dev.holdfast.internal.common.Platform;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * What a member knows about its group, from one watch and from reads. A stale view affects the balance, but never
 * exclusion. Not thread-safe. Times are those of {@link Platform#nanoTime}.
 */
final class GroupView implements AutoCloseable {
  private static final long QUIET_PERIOD = TimeUnit.SECONDS.toNanos(1);
  private static final long MAX_DELAY = TimeUnit.SECONDS.toNanos(10);
  private static final long POLL_INTERVAL = TimeUnit.SECONDS.toNanos(1);

  /** The partitions that seem to be free. */
  final Set<Integer> candidates = new HashSet<>();
  private final GroupImpl group;
  private final Platform platform;
  private final Reads reads;
  private final long permitId;
  private final Runnable onEvent;
  private WatchImpl watch; // null until it is opened, and after it has failed
  private boolean synced; // the watch has delivered a message since it last missed events
  private int quota;
  private boolean changed; // the members must be read at readAt
  private long firstChangeAt;
  private long readAt;
  private long watchAt;
  private long listAt;

  /** Creates the view of the member with the given permit. {@code onEvent} says that {@link #update} has work. */
  GroupView(GroupImpl group, long permitId, Runnable onEvent) {
    this.group = group;
    this.permitId = permitId;
    this.onEvent = onEvent;
    reads = new Reads(group.core);
    platform = group.core.platform;
    watchAt = platform.nanoTime();
    listAt = watchAt;
  }

  int quota() {
    return quota;
  }

  /** Applies the events that have arrived, and reads the members once they have stopped changing. */
  void update() throws InterruptedException {
    readEvents();
    if (!changed || platform.nanoTime() - readAt < 0) {
      return;
    }
    try {
      List<Long> members = reads.lock(group.membersName, false).holders().stream()
          .filter(holder -> holder.grant().claims().stream().anyMatch(this::isPermit))
          .map(holder -> holder.grant().id()).toList();
      quota = Shares.quota(group.partitions, members, permitId);
      changed = false;
    } catch (HoldfastException e) {
      Loop.tolerate(group.label, e);
      readAt = platform.nanoTime() + POLL_INTERVAL;
    }
  }

  private boolean isPermit(Claim claim) {
    return claim.take() > 0 && claim.name().equals(group.membersName);
  }

  private void readEvents() throws InterruptedException {
    if (watch == null && platform.nanoTime() - watchAt >= 0) {
      watch = new WatchImpl(group.core, group.name, "", onEvent).start();
    }
    while (watch != null) {
      try {
        Optional<LockEvent> event = watch.next(Duration.ZERO);
        if (event.isEmpty()) {
          return;
        }
        apply(event.get());
      } catch (HoldfastException e) {
        synced = false;
        if (e.reason() != Reason.COMPACTED) { // after which the watch resumes by itself
          close();
          Loop.tolerate(group.label, e);
          watchAt = platform.nanoTime() + POLL_INTERVAL;
        }
      }
    }
  }

  private void apply(LockEvent event) {
    if (!synced || event.kind() == LockEvent.Kind.MOVED) {
      synced = true;
      onMembersChanged();
    }
    switch (event.kind()) {
      case GRANTED -> event.claims().forEach(claim -> apply(claim, false));
      case RELEASED, EXPIRED, REVOKED -> event.claims().forEach(claim -> apply(claim, true));
      default -> { }
    }
  }

  private void apply(Claim claim, boolean ended) {
    int partition = group.partitionOf(claim.name());
    if (isPermit(claim)) {
      onMembersChanged();
    } else if (ended && partition >= 0) {
      candidates.add(partition);
    } else {
      candidates.remove(partition);
    }
  }

  private void onMembersChanged() {
    long now = platform.nanoTime();
    if (!changed) {
      changed = true;
      firstChangeAt = now;
    }
    readAt = now + Math.min(QUIET_PERIOD, MAX_DELAY - (now - firstChangeAt));
  }

  /** Replaces the candidates, at most once a second. Thaws and expiring tombstones produce no event. */
  void poll() throws InterruptedException {
    if (platform.nanoTime() - listAt < 0) {
      return;
    }
    try {
      Set<Integer> taken = reads.locks(group.partsName, Reads.MAX_PAGE_SIZE, false)
          .filter(lock -> lock.holdersTotal() + lock.waitersTotal() + lock.tombstones().size() > 0)
          .map(lock -> group.partitionOf(lock.name())).collect(Collectors.toSet());
      candidates.clear();
      IntStream.range(0, group.partitions).filter(partition -> !taken.contains(partition)).forEach(candidates::add);
    } catch (HoldfastException e) {
      Loop.tolerate(group.label, e);
    }
    listAt = platform.nanoTime() + POLL_INTERVAL;
  }

  /** Returns the nanoseconds until {@link #update} has work, or {@link #poll} if the member is polling. */
  long untilDue(boolean polling) {
    long now = platform.nanoTime();
    long wait = changed ? readAt - now : Long.MAX_VALUE;
    wait = watch == null ? Math.min(wait, watchAt - now) : wait;
    return polling ? Math.min(wait, listAt - now) : wait;
  }

  @Override
  public void close() {
    if (watch != null) {
      watch.close();
      watch = null;
    }
  }
}
