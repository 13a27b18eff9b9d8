package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.Mode;
import dev.holdfast.RenewOptions;
import dev.holdfast.Watch;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.HolderInfo;
import dev.holdfast.info.Leader;
import dev.holdfast.info.LockInfo;
import dev.holdfast.info.WaiterInfo;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;

/** Implements {@link Election} with an exclusive lock on the election's name. */
final class ElectionImpl implements Election {
  private final ClientImpl client;
  private final LockImpl lock;
  private final String name;
  /** The campaigns that are pending or have won, and some that are over. */
  private final Set<Acquisition> campaigns = ConcurrentHashMap.newKeySet();
  /** The handles under which the tasks of {@link #lead} are running. */
  private final Set<HandleImpl> terms = ConcurrentHashMap.newKeySet();
  private final Loops loops;
  private volatile boolean closed;

  ElectionImpl(ClientImpl client, ClientCore core, String name, AcquireOptions options) {
    this.client = client;
    this.name = name;
    lock = new LockImpl(core, List.of(new Claim(name, Mode.EXCLUSIVE)), false, options);
    loops = new Loops(core, "election " + name);
  }

  /** Each campaign is a separate candidate, and any thread may resign. */
  private AcquireOptions campaignOptions(String value) {
    return lock.options().metadata(value).transferable().cached(false);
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

  @Override
  public void lead(String value, Task work) throws Exception {
    loops.run(candidate(value, work));
  }

  @Override
  public CompletableFuture<Void> leadAsync(String value, Task work) {
    return loops.runAsync(candidate(value, work));
  }

  private Loop.Body candidate(String value, Task work) {
    Objects.requireNonNull(work, "work");
    LockImpl campaign = new LockImpl(lock.core(), lock.claims(), false, campaignOptions(value));
    return () -> {
      while (serve(Loop.acquire(client.core(), campaign, "election " + name), work)) {
        Loop.restart(client.core(), "election " + name + ": leadership was lost; campaigning again");
      }
    };
  }

  /** Runs the task for one term, resigns, and reports whether the term was lost. */
  private boolean serve(TrackedHandle term, Task work) throws Exception {
    terms.add(term.handle);
    Worker worker = Worker.start(term, null, work);
    boolean stopped = false;
    try {
      worker.done.get();
    } catch (InterruptedException e) {
      stopped = true;
      worker.stop();
      Await.forever(worker.done);
    }
    terms.remove(term.handle);
    boolean lost = worker.isLost(); // the handle decides, because the task may have lost a lock of its own
    Throwable failure = lost ? null : worker.failure();
    if (lost) {
      worker.logFailure();
    }
    try {
      term.release();
    } catch (HoldfastException e) {
      if (failure == null) {
        throw e;
      }
      failure.addSuppressed(e);
    }
    Loop.rethrow(failure);
    if (stopped) {
      throw new InterruptedException();
    }
    return lost;
  }

  private HandleImpl leadership() {
    return Stream.concat(terms.stream().filter(HandleImpl::isHeld), campaigns.stream().flatMap(c -> c.held().stream()))
        .findAny().orElseThrow(() -> Reason.NOT_HOLDER.exception("election " + name + ": this object is not leading"));
  }

  @Override
  public void proclaim(String value) {
    leadership().renew(RenewOptions.defaults().metadata(value));
  }

  @Override
  public CompletableFuture<Void> proclaimAsync(String value) {
    try {
      return leadership().renewAsync(RenewOptions.defaults().metadata(value));
    } catch (HoldfastException e) {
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
    List<HandleImpl> won = withdraw();
    loops.close();
    won.forEach(HandleImpl::release);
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

  /** Returns the exclusive holder that is not nested in another. */
  static Optional<HolderInfo> leadingHolder(LockInfo lock) {
    return lock.holders().stream().filter(h -> isExclusive(h) && lock.holders().stream()
        .noneMatch(outer -> isExclusive(outer) && h.parentGrantIds().contains(outer.grant().id()))).findFirst();
  }

  static Leader toLeader(HolderInfo holder) {
    return new Leader(holder.metadata(), holder.grant().token(), holder.sessionId());
  }

  private static Optional<Leader> leaderOf(LockInfo lock) {
    return leadingHolder(lock).map(ElectionImpl::toLeader);
  }

  @Override
  public List<String> candidates() {
    return candidatesOf(client.getLock(name));
  }

  @Override
  public CompletableFuture<List<String>> candidatesAsync() {
    return Reads.mapped(client.getLockAsync(name), ElectionImpl::candidatesOf);
  }

  /** Leaves out the requests that wait for a name below that of the election, or for a weaker mode. */
  private static List<String> candidatesOf(LockInfo lock) {
    return lock.waiters().stream().filter(w -> w.mode() == Mode.EXCLUSIVE).map(WaiterInfo::metadata).toList();
  }

  @Override
  public Watch<Leader> observe() {
    return new LeaderObserver(client.core().platform, client, name);
  }
}
