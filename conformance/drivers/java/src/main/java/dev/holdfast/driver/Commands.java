package dev.holdfast.driver;

import static dev.holdfast.driver.Arguments.lock;
import static dev.holdfast.driver.Arguments.mode;
import static dev.holdfast.driver.Arguments.options;

import dev.holdfast.AcquireOptions;
import dev.holdfast.ConvertOptions;
import dev.holdfast.Declaration;
import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.LockView;
import dev.holdfast.Lockable;
import dev.holdfast.Owner;
import dev.holdfast.Pool;
import dev.holdfast.RenewOptions;
import dev.holdfast.driver.gen.Acquire;
import dev.holdfast.driver.gen.Claim;
import dev.holdfast.driver.gen.Close;
import dev.holdfast.driver.gen.Command;
import dev.holdfast.driver.gen.Convert;
import dev.holdfast.driver.gen.Driver;
import dev.holdfast.driver.gen.Event;
import dev.holdfast.driver.gen.EventKind;
import dev.holdfast.driver.gen.Proceed;
import dev.holdfast.driver.gen.Proclaim;
import dev.holdfast.driver.gen.Release;
import dev.holdfast.driver.gen.Renew;
import dev.holdfast.driver.gen.Report;
import dev.holdfast.driver.gen.Result;
import dev.holdfast.driver.gen.Run;
import dev.holdfast.errors.LostException;
import dev.holdfast.fence.Access;
import dev.holdfast.fence.Guard;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import java.util.stream.Stream;

/** Executes conformance commands through the blocking API, the future-based API or a lock view. */
final class Commands {
  final Map<String, Opened> clients = new ConcurrentHashMap<>();
  final AtomicInteger unhandled = new AtomicInteger();
  final Map<String, Held> handles = new ConcurrentHashMap<>();
  private final Environment env;
  private final Map<Long, CompletableFuture<Void>> cancels = new ConcurrentHashMap<>(); // completed by Cancel
  private final Map<Long, CountDownLatch> steps = new ConcurrentHashMap<>(); // released by Proceed
  private final Map<List<String>, Declaration> declarations = new ConcurrentHashMap<>(); // by client and job
  private final Map<String, Executor> owningThreads = new ConcurrentHashMap<>(); // by handle
  private final Map<Long, Works> works = new ConcurrentHashMap<>(); // by command
  private final Map<List<String>, Pool<String>> pools = new ConcurrentHashMap<>(); // by client and name
  private final Guard guard = new Guard();

  Commands(Environment env) {
    this.env = env;
  }

  /** A client, with one thread for each of the protocol's lines and its explicit owners by name. */
  record Opened(HoldfastClient client, String flavor, Map<String, ExecutorService> lines, Map<String, Owner> owners) {
    boolean async() {
      return flavor.equals("async");
    }

    Owner owner(String name) {
      return owners.computeIfAbsent(name, n -> client.newOwner());
    }
  }

  /** A handle, with the election or view that produced it (otherwise null), and its item of a pool. */
  record Held(Opened opened, Handle handle, Election election, LockView view, String item) {
    Held(Opened opened, Handle handle, Election election, LockView view) {
      this(opened, handle, election, view, "");
    }
  }

  /** An action on a handle. */
  private interface Task {
    void run(Held held) throws Exception;
  }

  /** Starts a command on its thread, and reports its result when it ends. */
  void submit(Command c) {
    register(c).execute(() -> {
      Result.Builder result;
      try {
        result = execute(c);
      } catch (Exception e) {
        result = Rows.failure(e);
      } finally {
        Stream.of(cancels, steps, works).forEach(byCommand -> byCommand.remove(c.getId()));
        Thread.interrupted(); // clears the interrupt from a late Cancel
      }
      env.send(Report.newBuilder().setResult(result.setCommand(c.getId())).build());
    });
  }

  private void push(EventKind kind, Event.Builder event) {
    env.send(Report.newBuilder().setEvent(event.setKind(kind)).build());
  }

  /** Registers a command and returns its executor. A view must be unlocked on its thread. */
  private Executor register(Command c) {
    cancels.put(c.getId(), new CompletableFuture<>()); // before the next command is read, so that no Cancel is lost
    String handle = switch (c.getActionCase()) {
      case RELEASE -> c.getRelease().getHandle();
      case RENEW -> c.getRenew().getHandle();
      case CONVERT -> c.getConvert().getHandle();
      default -> c.getAcquire().getHandle();
    };
    Held held = handles.get(handle);
    Opened opened = switch (c.getActionCase()) {
      case ACQUIRE -> clients.get(c.getAcquire().getClient());
      case RUN -> clients.get(c.getRun().getClient());
      default -> held == null ? null : held.opened;
    };
    if (c.hasRun()) {
      steps.put(c.getId(), new CountDownLatch(1));
    }
    if (c.hasWork()) {
      works.put(c.getId(), new Works(env, clients.get(c.getWork().getClient()), c.getWork(), cancels.get(c.getId()),
          row -> push(EventKind.EVENT_KIND_ROW, Event.newBuilder().setCommand(c.getId()).setRow(row))));
    }
    boolean byThread = opened != null && !opened.async() && (c.hasAcquire() || c.hasRelease());
    if (opened == null || c.getLine().isEmpty() && !byThread) {
      return env::spawn;
    }
    String line = c.getLine().isEmpty() ? "of " + handle : c.getLine();
    Executor thread = opened.lines.computeIfAbsent(line, l -> Executors.newSingleThreadExecutor(env::newThread));
    Acquire a = c.getAcquire();
    if (byThread && !opened.flavor.equals("lock") && c.hasAcquire() && !a.getBackground() && !a.getCampaign()
        && (a.getParent() + a.getOwner() + a.getInside()).isEmpty()) {
      owningThreads.put(handle, thread);
    }
    return thread;
  }

  private Result.Builder execute(Command c) throws Exception {
    Result.Builder done = Result.newBuilder();
    switch (c.getActionCase()) {
      case HELLO -> done.setDriver(hello());
      case OPEN -> clients.put(c.getOpen().getClient(), new Opened(Arguments.client(env, c.getOpen()),
          c.getOpen().getFlavor(), new ConcurrentHashMap<>(), new ConcurrentHashMap<>()));
      case CLOSE -> {
        Opened closed = clients.get(c.getClose().getClient());
        close(closed.client, c.getClose());
        closed.lines.values().removeIf(line -> {
          line.shutdown();
          return true;
        });
      }
      case ACQUIRE -> done.setHandle(Rows.handle(acquire(c, c.getAcquire())));
      case RELEASE -> done = withHandle(c.getRelease().getHandle(), h -> release(h, c.getRelease()));
      case RENEW -> done = withHandle(c.getRenew().getHandle(), h -> renew(h, c.getRenew()));
      case CONVERT -> done = withHandle(c.getConvert().getHandle(), h -> convert(c.getId(), h, c.getConvert()));
      case CHECK -> done = withHandle(c.getCheck().getHandle(), h -> { });
      case CANCEL -> cancels.getOrDefault(c.getCancel().getCommand(), new CompletableFuture<>()).complete(null);
      case LOOK -> {
        Opened opened = clients.get(c.getLook().getClient());
        done.addAllRows(Rows.read(opened.client, opened.async(), c.getLook()));
      }
      case WATCH -> done = Rows.watch(clients.get(c.getWatch().getClient()).client, c.getWatch(),
          cancels.get(c.getId())::thenRun,
          row -> push(EventKind.EVENT_KIND_ROW, Event.newBuilder().setCommand(c.getId()).setRow(row)));
      case RUN -> done = run(c.getId(), c.getRun());
      case WORK -> works.get(c.getId()).run(call -> interruptible(c.getId(), -1, call));
      case PROCEED -> proceed(c.getProceed());
      case PROCLAIM -> proclaim(c.getProclaim());
      case FENCE -> guard.check(c.getFence().getResource(), c.getFence().getToken(),
          c.getFence().getRead() ? Access.READ : Access.WRITE);
      case REVOKE -> clients.get(c.getRevoke().getClient()).client.admin()
          .revokeGrant(c.getRevoke().getGrantId() + "-" + c.getRevoke().getSessionId(), "");
      case EXTRA -> done.addRows(Extras.perform(env, this, c.getExtra()));
      default -> throw new Rows.CommandException("UNSUPPORTED");
    }
    return done;
  }

  private static Driver hello() {
    return Driver.newBuilder().setSdk("java").setVersion("0.1.0")
        .addAllFlavors(List.of("sync", "async", "lock"))
        .addAllFeatures(List.of("deadline", "election", "explain", "run", "fence", "tls", "context", "unhandled",
            "auth", "lock-unlock-other", "abandon", "withdraw", "lazy", "pool", "group", "under", "virtual-threads",
            "cached"))
        .build();
  }

  private static void close(HoldfastClient client, Close c) {
    if (c.getRelease()) {
      client.closeNow();
    } else if (c.hasTimeoutMs()) {
      client.close(Duration.ofMillis(c.getTimeoutMs()));
    } else {
      client.close();
    }
  }

  /** Runs an action on a handle and reports the handle's resulting state. */
  private Result.Builder withHandle(String name, Task task) {
    Held held = handles.get(name);
    if (held == null) {
      throw new Rows.CommandException("UNSUPPORTED");
    }
    Result.Builder result = Result.newBuilder();
    try {
      task.run(held);
    } catch (Exception e) {
      result = Rows.failure(e);
    }
    return result.setHandle(Rows.handle(held));
  }

  /** Adds the parent and the owner. Futures belong to no thread, so their line is an explicit owner. */
  private AcquireOptions scoped(AcquireOptions options, Command c, Opened opened) {
    Acquire a = c.getAcquire();
    AcquireOptions o = a.getParent().isEmpty() ? options : options.parent(handles.get(a.getParent()).handle);
    if (!a.getOwner().isEmpty()) {
      return o.owner(opened.owner("owner " + a.getOwner()));
    }
    boolean byLine = opened.async() && !c.getLine().isEmpty() && a.getParent().isEmpty() && !a.getBackground()
        && !a.getCampaign();
    return byLine ? o.owner(opened.owner("line " + c.getLine())) : o;
  }

  private Held acquire(Command c, Acquire a) throws Exception {
    Opened opened = clients.get(a.getClient());
    long deadline = a.hasDeadlineMs() ? a.getDeadlineMs() : -1;
    AcquireOptions o = scoped(options(a), c, opened);
    Declaration job = a.getJob().isEmpty() ? null : declarations.computeIfAbsent(List.of(a.getClient(), a.getJob()),
        key -> opened.client.declare(lock(opened.client, a.getDeclaredList(), false)));
    Held held;
    if (opened.async() || !a.getInside().isEmpty()) {
      held = acquireAsync(c, a, opened, deadline, job == null ? o : o.declaration(job));
    } else {
      Callable<Held> call = () -> opened.flavor.equals("lock")
          ? acquireByView(a, opened, o) : acquireBlocking(a, opened, o);
      held = interruptible(c.getId(), deadline, job == null ? call : () -> job.call(call));
    }
    handles.put(a.getHandle(), held);
    held.handle.onAtRisk(() -> push(EventKind.EVENT_KIND_AT_RISK, Event.newBuilder().setHandle(a.getHandle())));
    held.handle.releaseRequested().thenRun(
        () -> push(EventKind.EVENT_KIND_RELEASE_REQUESTED, Event.newBuilder().setHandle(a.getHandle())));
    held.handle.lost().thenAccept(reason -> { // the Java SDK has one signal for both protocol events
      Event.Builder event = Event.newBuilder().setHandle(a.getHandle()).setLost(reason.toString());
      push(EventKind.EVENT_KIND_LOST, event);
      push(EventKind.EVENT_KIND_ENDED, event);
    });
    return held;
  }

  private Pool<String> pool(Acquire a, Opened opened, AcquireOptions o) {
    String name = a.getClaims(0).getName();
    return pools.computeIfAbsent(List.of(a.getClient(), name), key -> opened.client.pool(name, a.getItemsList()))
        .with(o);
  }

  private static Held held(Opened opened, Optional<Pool.Item<String>> item) {
    return item.map(i -> new Held(opened, i.handle(), null, null, i.value()))
        .orElseThrow(() -> new Rows.CommandException("HELD"));
  }

  private Held acquireBlocking(Acquire a, Opened opened, AcquireOptions o) {
    if (a.getItemsCount() > 0) {
      Pool<String> pool = pool(a, opened, o);
      return held(opened, a.getTry() ? pool.tryAcquire() : Optional.of(pool.acquire()));
    }
    if (a.getCampaign()) {
      Election election = opened.client.election(a.getClaims(0).getName(), o);
      return new Held(opened, election.campaign(a.getMetadata()), election, null);
    }
    Lockable lock = lock(opened.client, a.getClaimsList(), a.getReentrant()).with(o);
    Handle handle =
        a.getTry() ? lock.tryAcquire().orElseThrow(() -> new Rows.CommandException("HELD")) : lock.acquire();
    return new Held(opened, handle, null, null);
  }

  private Held acquireAsync(Command c, Acquire a, Opened opened, long deadline, AcquireOptions o) throws Exception {
    if (a.getItemsCount() > 0) {
      Pool<String> pool = pool(a, opened, o);
      return held(opened, a.getTry() ? await(c.getId(), deadline, start(a, pool::tryAcquireAsync))
          : Optional.of(await(c.getId(), deadline, start(a, pool::acquireAsync))));
    }
    if (a.getCampaign()) {
      Election election = opened.client.election(a.getClaims(0).getName(), o);
      Handle won = await(c.getId(), deadline, start(a, () -> election.campaignAsync(a.getMetadata())));
      return new Held(opened, won, election, null);
    }
    Lockable lock = lock(opened.client, a.getClaimsList(), a.getReentrant()).with(o);
    Handle handle = a.getTry()
        ? await(c.getId(), deadline, start(a, lock::tryAcquireAsync))
            .orElseThrow(() -> new Rows.CommandException("HELD"))
        : await(c.getId(), deadline, start(a, lock::acquireAsync));
    return new Held(opened, handle, null, null);
  }

  /** Starts an asynchronous acquire, on the thread that owns the handle that it is inside, if any. */
  private <T> CompletableFuture<T> start(Acquire a, Supplier<CompletableFuture<T>> acquire) throws Exception {
    if (a.getInside().isEmpty()) {
      return acquire.get();
    }
    Executor thread = owningThreads.get(a.getInside());
    if (thread == null) {
      throw new Rows.CommandException("UNSUPPORTED"); // only the handle of a plain blocking acquire has a block
    }
    return CompletableFuture.supplyAsync(acquire, thread).get();
  }

  private static Held acquireByView(Acquire a, Opened opened, AcquireOptions o) throws InterruptedException {
    if (a.getCampaign() || a.getItemsCount() > 0) {
      throw new Rows.CommandException("UNSUPPORTED"); // views do not support elections or pools
    }
    LockView view = lock(opened.client, a.getClaimsList(), a.getReentrant()).with(o).asLock();
    if (!a.getTry()) {
      view.lockInterruptibly();
    } else if (!view.tryLock()) {
      throw new Rows.CommandException("HELD");
    }
    return new Held(opened, view.handle().orElseThrow(), null, view);
  }

  /** Waits for a future, aborting it on Cancel or after the deadline (in milliseconds; negative for none). */
  private <T> T await(long id, long deadline, CompletableFuture<T> future) throws Exception {
    cancels.get(id).thenRun(() -> future.cancel(true));
    if (deadline >= 0) {
      env.after(deadline).thenRun(() -> future.completeExceptionally(new TimeoutException()));
    }
    return future.get();
  }

  /** Runs a blocking call, interrupting it on Cancel or after the deadline. */
  private <T> T interruptible(long id, long deadline, Callable<T> call) throws Exception {
    Thread thread = Thread.currentThread();
    Semaphore running = new Semaphore(1); // keeps a late interrupt from reaching the thread's next command
    Runnable stop = () -> {
      if (running.tryAcquire()) {
        thread.interrupt();
        running.release();
      }
    };
    cancels.get(id).thenRun(stop);
    if (deadline >= 0) {
      env.after(deadline).thenRun(stop);
    }
    try {
      return call.call();
    } finally {
      running.acquireUninterruptibly();
    }
  }

  private static void release(Held held, Release r) throws Exception {
    if (r.hasDeadlineMs() && r.getDeadlineMs() == 0 && !held.opened.async()) {
      Thread.currentThread().interrupt(); // the Java equivalent of an expired deadline
    }
    boolean resign = r.getResign() && held.election != null;
    if (resign && held.opened.async()) {
      held.election.resignAsync().get();
    } else if (resign) {
      held.election.resign();
    } else if (held.opened.async()) {
      held.handle.releaseAsync().get();
    } else if (held.view != null) {
      if (held.view.handle().orElse(null) != held.handle) {
        throw new Rows.CommandException("UNSUPPORTED"); // unlock is not idempotent
      }
      try {
        held.view.unlock();
      } catch (LostException e) {
        throw new Rows.CommandException("UNSUPPORTED"); // unlike release, unlock throws after a loss
      }
    } else {
      held.handle.release();
    }
  }

  private static void renew(Held held, Renew r) throws Exception {
    RenewOptions o = RenewOptions.defaults();
    o = r.hasLeaseMs() ? o.lease(Duration.ofMillis(r.getLeaseMs())) : o;
    o = r.hasMinHoldMs() ? o.minHold(Duration.ofMillis(r.getMinHoldMs())) : o;
    if (held.opened.async()) {
      held.handle.renewAsync(o).get();
    } else {
      held.handle.renew(o);
    }
  }

  private void convert(long id, Held held, Convert c) throws Exception {
    ConvertOptions o = ConvertOptions.defaults();
    o = c.hasWaitMs() ? o.waitLimit(Duration.ofMillis(c.getWaitMs())) : o;
    ConvertOptions options = c.hasPriority() ? o.priority(c.getPriority()) : o;
    if (c.getMode().isEmpty() && held.opened.async()) {
      held.handle.dropAsync(c.getName()).get();
    } else if (c.getMode().isEmpty()) {
      held.handle.drop(c.getName());
    } else if (held.opened.async()) {
      await(id, -1, held.handle.convertAsync(c.getName(), mode(c.getMode()), options));
    } else {
      interruptible(id, -1, () -> {
        held.handle.convert(c.getName(), mode(c.getMode()), options);
        return null;
      });
    }
  }

  /** Acquires the claims in order inside a run. The first attempt pauses so that the runner can set up a deadlock. */
  private Result.Builder run(long id, Run r) {
    Opened opened = clients.get(r.getClient());
    AtomicInteger attempts = new AtomicInteger();
    Result.Builder result = Result.newBuilder();
    try {
      if (opened.async()) {
        await(id, -1, opened.client.runAsync(owner -> {
          attempts.incrementAndGet();
          CompletableFuture<Void> done = CompletableFuture.completedFuture(null);
          for (Claim claim : r.getClaimsList()) {
            done = done.thenCompose(v -> lock(opened.client, claim, false)
                .acquireAsync(AcquireOptions.defaults().owner(owner))).thenAccept(h -> step(id, attempts.get()));
          }
          return done;
        }));
      } else if (opened.flavor.equals("sync")) {
        interruptible(id, -1, () -> opened.client.run(() -> {
          attempts.incrementAndGet();
          for (Claim claim : r.getClaimsList()) {
            lock(opened.client, claim, false).acquire();
            step(id, attempts.get());
          }
          return null;
        }));
      } else {
        throw new Rows.CommandException("UNSUPPORTED"); // views have no run method
      }
    } catch (Exception e) {
      result = Rows.failure(e);
    }
    return result.setAttempts(attempts.get());
  }

  private void proceed(Proceed p) {
    Optional.ofNullable(works.get(p.getCommand())).ifPresent(work -> work.proceed(p.getFail()));
    Optional.ofNullable(steps.get(p.getCommand())).ifPresent(CountDownLatch::countDown);
  }

  private void proclaim(Proclaim p) throws Exception {
    Held held = handles.get(p.getHandle());
    Works work = works.get(p.getCommand());
    Election election = held != null ? held.election : work.election;
    if ((held != null ? held.opened : work.opened).async()) {
      election.proclaimAsync(p.getValue()).get();
    } else {
      election.proclaim(p.getValue());
    }
  }

  /** After the first grant of the first attempt, reports STEP and waits for Proceed. */
  private void step(long id, int attempt) {
    CountDownLatch proceed = steps.get(id);
    if (attempt > 1 || proceed == null || proceed.getCount() == 0) {
      return;
    }
    push(EventKind.EVENT_KIND_STEP, Event.newBuilder().setCommand(id));
    try {
      proceed.await();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
