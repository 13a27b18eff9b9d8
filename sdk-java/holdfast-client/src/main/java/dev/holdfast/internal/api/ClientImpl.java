package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Admin;
import dev.holdfast.Claim;
import dev.holdfast.Declaration;
import dev.holdfast.DetachedOptions;
import dev.holdfast.Election;
import dev.holdfast.Group;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.HoldfastLock;
import dev.holdfast.Lockable;
import dev.holdfast.Mode;
import dev.holdfast.Owner;
import dev.holdfast.Pool;
import dev.holdfast.Watch;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.DetachedGrant;
import dev.holdfast.info.Explanation;
import dev.holdfast.info.LockEvent;
import dev.holdfast.info.LockInfo;
import dev.holdfast.info.SessionInfo;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.ProcessMetadata;
import dev.holdfast.internal.session.Session;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.function.Function;
import java.util.stream.Stream;

/** Implements {@link HoldfastClient} by delegating to the other classes in this package. */
public final class ClientImpl implements HoldfastClient {
  private final ClientCore core;
  private final Reads reads;
  private final Runner runs;
  private final Detached detached;
  private final Borrower borrower;

  /** Creates a client, which takes ownership of the configuration. */
  public ClientImpl(Config config) {
    if (config.executor != null) {
      config.executor = Callbacks.neverInline(config.platform, config.executor);
    }
    core = new ClientCore(config);
    reads = new Reads(core);
    runs = new Runner(core);
    detached = new Detached(core);
    borrower = new Borrower(core, detached);
  }

  /** Visible for testing. */
  public ClientCore core() {
    return core;
  }

  @Override
  public HoldfastLock lock(String name) {
    return new LockImpl(core, List.of(new Claim(name, Mode.EXCLUSIVE)), false, AcquireOptions.defaults());
  }

  @Override
  public HoldfastLock reentrantLock(String name) {
    return new LockImpl(core, List.of(new Claim(name, Mode.EXCLUSIVE)), true, AcquireOptions.defaults());
  }

  @Override
  public Lockable semaphore(String name, int permits, int take) {
    return semaphore(new Claim(name, Mode.INTENTION_EXCLUSIVE, permits, take));
  }

  @Override
  public Lockable numberedSemaphore(String name, int permits, int take, List<Integer> preferSlots) {
    if (preferSlots.stream().anyMatch(slot -> slot < 0)) {
      throw invalid("preferSlots", "at least 0");
    }
    return semaphore(new Claim(name, Mode.INTENTION_EXCLUSIVE, permits, take, true, preferSlots));
  }

  private Lockable semaphore(Claim claim) {
    if (claim.permits() < 0 || claim.take() < 1) {
      throw invalid(claim.permits() < 0 ? "permits" : "take", "at least 1");
    }
    return new LockImpl(core, List.of(claim), false, AcquireOptions.defaults());
  }

  private static RuntimeException invalid(String field, String limit) {
    return Reason.INVALID_ARGUMENT.exception(new Details().message(field + ": must be " + limit).field(field, limit));
  }

  @Override
  public <T> Pool<T> pool(String name, List<? extends T> items) {
    if (items.isEmpty()) {
      throw invalid("items", "at least 1 item");
    }
    Map<T, Integer> seen = new HashMap<>();
    for (T item : items) {
      Integer first = seen.putIfAbsent(item, seen.size());
      if (first != null) { // The message shows no item, because it may be a credential.
        throw Reason.INVALID_ARGUMENT.exception(new Details().field("items", "distinct")
            .message("items: item " + seen.size() + " repeats item " + first + ", so it would have two holders"));
      }
    }
    return new PoolImpl<>(core, Objects.requireNonNull(name, "name"), List.<T>copyOf(items));
  }

  @Override
  public Group group(String name, int partitions) {
    return group(name, partitions, ProcessMetadata.describe());
  }

  @Override
  public Group group(String name, int partitions, String member) {
    return new GroupImpl(core, name, partitions, member);
  }

  @Override
  public Declaration declare(Lockable... locks) {
    List<Claim> claims = lockAll(locks).claims();
    AcquireCall.validate(claims, AcquireOptions.defaults());
    return new DeclarationImpl(core, UUID.randomUUID().toString(), claims);
  }

  @Override
  public Lockable lockAll(Lockable... locks) {
    AcquireOptions options = locks.length == 0 ? AcquireOptions.defaults() : locks[0].options();
    List<Claim> claims = Arrays.stream(locks).flatMap(l -> l.claims().stream()).toList();
    boolean reentrant = Arrays.stream(locks).allMatch(l -> l instanceof LockImpl impl && impl.reentrant());
    return new LockImpl(core, claims, reentrant, options);
  }

  @Override
  public HoldfastLock lockAll(String... names) {
    List<Claim> claims = Arrays.stream(names).map(name -> new Claim(name, Mode.EXCLUSIVE)).toList();
    return new LockImpl(core, claims, false, AcquireOptions.defaults());
  }

  @Override
  public ReadWriteLock readWriteLock(String name) {
    return new LockViewImpl.ReadWrite(lock(name));
  }

  @Override
  public Owner newOwner() {
    return new OwnerImpl(core);
  }

  @Override
  public <T> T run(Callable<T> work) throws Exception {
    return runs.run(work);
  }

  @Override
  public <T> CompletableFuture<T> runAsync(Function<Owner, ? extends CompletionStage<T>> work) {
    return runs.runAsync(work);
  }

  @Override
  public DetachedGrant acquireDetached(Lockable lock, DetachedOptions options) {
    return detached.acquire(lock, options);
  }

  @Override
  public CompletableFuture<DetachedGrant> acquireDetachedAsync(Lockable lock, DetachedOptions options) {
    return detached.acquireAsync(lock, options);
  }

  @Override
  public DetachedGrant renewDetached(String ref) {
    return detached.renew(ref);
  }

  @Override
  public int releaseDetached(String ref) {
    return detached.release(ref);
  }

  @Override
  public Handle under(String ref) {
    return borrower.under(ref);
  }

  @Override
  public <T> CompletableFuture<T> underAsync(String ref, Function<? super Handle, ? extends CompletionStage<T>> work) {
    return borrower.underAsync(ref, Objects.requireNonNull(work, "work"));
  }

  @Override
  public Election election(String name, AcquireOptions options) {
    return new ElectionImpl(this, core, name, options);
  }

  @Override
  public long sessionId() {
    Session live = core.liveSession();
    return live != null ? live.id : core.await(core.session(), "open session", null).id;
  }

  @Override
  public LockInfo getLock(String name, boolean stale) {
    return reads.lock(name, stale);
  }

  @Override
  public CompletableFuture<LockInfo> getLockAsync(String name) {
    return reads.lockAsync(name);
  }

  @Override
  public Stream<LockInfo> listLocks(String prefix, int pageSize, boolean stale) {
    return reads.locks(prefix, pageSize, stale);
  }

  @Override
  public Stream<SessionInfo> listSessions() {
    return reads.sessions();
  }

  @Override
  public Watch<LockEvent> watch(String prefix, String cursor) {
    return new WatchImpl(core, prefix, cursor, () -> { }).start();
  }

  @Override
  public Explanation explainLock(String name) {
    return reads.explain(reads.lastWaiter(name));
  }

  @Override
  public Explanation explainRequest(long sessionId, long requestId) {
    return reads.explain(reads.waiter(sessionId, requestId));
  }

  @Override
  public Admin admin() {
    return new AdminImpl(core);
  }

  @Override
  public void close() {
    close(core.config.closeTimeout);
  }

  @Override
  public void close(Duration timeout) {
    core.close(Await.saturatedNanos(timeout), false);
  }

  @Override
  public void closeNow() {
    core.close(0, true);
  }
}
