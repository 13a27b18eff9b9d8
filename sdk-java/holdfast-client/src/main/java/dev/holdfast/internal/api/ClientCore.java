package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.cache.LockCache;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.Platform;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.gen.SessionProto.OpenSessionRequest;
import dev.holdfast.internal.session.Session;
import dev.holdfast.internal.session.SessionLock;
import dev.holdfast.internal.transport.CallErrors;
import dev.holdfast.internal.transport.CallKind;
import dev.holdfast.internal.transport.ClusterCheck;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RetryingCall;
import dev.holdfast.internal.transport.Router;
import dev.holdfast.internal.transport.RpcClient;
import java.security.SecureRandom;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/**
 * State shared by a client's API objects: the current session, the router, threads and pending calls.
 *
 * <p>Thread-safe. {@link #lock} guards session opening and the runs of owners, and is taken before a
 * session lock.
 */
public final class ClientCore {
  private static final SecureRandom RANDOM = new SecureRandom();
  /** How long shutdown waits for releases and cancellations when it cannot close the session. */
  private static final long FLUSH_TIMEOUT = TimeUnit.SECONDS.toNanos(2);
  private static final int MAX_NAMES_IN_WARNING = 16;

  final Config config;
  final Platform platform;
  final Timers timers;
  public final Router router;
  final ClusterCheck clusterCheck;
  final Telemetry telemetry;
  final Callbacks callbacks;
  final ReentrantLock lock = new ReentrantLock();
  final SessionLock sessionLock = new SessionLock();
  final LockCache cache;
  final HandleWatcher handleWatcher = new HandleWatcher(this);
  private final PerThread<ThreadState> threads = new PerThread<>();
  /** Unlike {@link #threads}, it ends with its thread, so that the locks of a thread that has died are collected. */
  final ThreadLocal<Map<List<Claim>, Deque<LockViewImpl.Locked>>> viewLocks = ThreadLocal.withInitial(HashMap::new);
  final Set<PendingCall<?>> pendingCalls = ConcurrentHashMap.newKeySet(); // aborted when the client closes
  private final List<Session> sessions = new ArrayList<>(); // the sessions that close must wait for
  public volatile SessionFuture current;
  final OpenHandles openHandles;
  private ExitHook exitHook; // null until the first session is opened; guarded by the lock
  private final AtomicBoolean closing = new AtomicBoolean();
  private volatile boolean ending; // a close is in progress or done, and waits for no more handles
  private volatile boolean closed; // set under the lock, once closing has stopped waiting for handles
  private final CompletableFuture<Void> closeDone = new CompletableFuture<>(); // completed by the first close

  public ClientCore(Config config) {
    config.validate();
    this.config = config;
    platform = config.platform;
    timers = platform.newTimers();
    openHandles = new OpenHandles(platform);
    callbacks = new Callbacks(platform, config.executor);
    telemetry = Telemetry.of(config);
    cache = new LockCache(sessionLock, timers, config.clock, () -> Telemetry.report(telemetry::cacheRecall));
    router = new Router(config, timers, ref -> {
      Session live = liveSession();
      if (live != null && live.clusterId.equals(ref.getClusterId())) {
        live.checkEpoch(ref);
      }
    });
    clusterCheck = new ClusterCheck(config, router.seed, timers);
    if (config.ttl.compareTo(Config.MIN_FAILOVER_TTL) < 0) {
      Log.LOGGER.log(System.Logger.Level.WARNING, "a session with a TTL of {0} may not survive a leader "
          + "failover; use at least {1}", config.ttl, Config.MIN_FAILOVER_TTL);
    }
  }

  long callTimeout() {
    return config.callTimeout.toNanos();
  }

  /** Runs a task that may call user code. */
  void execute(Runnable task) {
    callbacks.execute(task);
  }

  // Session management.

  /** Returns the current session, or null if none is open. */
  Session liveSession() {
    SessionFuture future = current;
    Session session = future == null ? null : future.sessionOrNull();
    return session == null || !session.isLive() ? null : session;
  }

  /**
   * Returns the current session, opening one if necessary. Concurrent callers share one OpenSession call. Each
   * waits up to the call timeout, and the call is cancelled when the last of them stops waiting.
   */
  PendingCall<Session> session() {
    SessionWait wait;
    lock.lock();
    try {
      if (closed) {
        throw closedError();
      }
      if (exitHook == null) {
        exitHook = new ExitHook(this);
        exitHook.register();
      }
      if (current == null || current.hasEnded()) {
        current = new SessionFuture();
        timers.execute(openTask(current));
      }
      current.waiters++;
      wait = new SessionWait(current);
    } finally {
      lock.unlock();
    }
    wait.start();
    return wait;
  }

  private Runnable openTask(SessionFuture future) {
    return () -> {
      PendingCall<?> call = open(future);
      boolean wanted;
      lock.lock();
      try {
        future.call = call;
        wanted = future.waiters > 0;
      } finally {
        lock.unlock();
      }
      if (closed) { // close may have run before the call was published
        call.abort(closedError());
      } else if (!wanted) {
        call.abort(Reason.CANCELLED.exception("open session"));
      }
    };
  }

  /** Opens a session. Retries share a nonce, so a lost response cannot create a second session. */
  private PendingCall<?> open(SessionFuture future) {
    byte[] nonce = new byte[16];
    RANDOM.nextBytes(nonce);
    OpenSessionRequest request = OpenSessionRequest.newBuilder().setNamespace(config.namespace)
        .setTtl(ProtoConv.toProto(config.ttl)).setMetadata(config.metadata)
        .setNonce(HexFormat.of().formatHex(nonce)).build();
    var call = RetryingCall.start(router, timers, CallKind.OPEN, Method.OPEN_SESSION, request,
        "open session", 0);
    call.outcome().whenComplete((response, e) -> {
      if (e != null) {
        var error = (HoldfastException) e;
        if (error.reason() == Reason.SESSION_EXPIRED) {
          timers.execute(openTask(future)); // the session of a lost response has ended (HF-11.40)
        } else {
          future.fail(error);
        }
        return;
      }
      Session session = new Session(sessionSetup(response.source()), response);
      if (register(session)) {
        session.start();
        future.complete(session);
      } else {
        session.close(callTimeout());
        future.fail(closedError());
      }
    });
    return call;
  }

  Session.Setup sessionSetup(RpcClient rpc) {
    return new Session.Setup(rpc, sessionLock, timers, config.clock, config.namespace, config.ttl.toNanos(),
        config.safetyMargin.toNanos(), callbacks::executeInternal,
        reason -> Telemetry.report(() -> telemetry.lost(reason)));
  }

  /** Registers a session to be closed with the client. Returns false if it is too late for that. */
  boolean register(Session session) {
    lock.lock();
    try {
      sessions.removeIf(Session::hasEnded);
      sessions.add(session);
      return !closed;
    } finally {
      lock.unlock();
    }
  }

  /** One caller's wait for the session to open. */
  private final class SessionWait implements PendingCall<Session> {
    private final CompletableFuture<Session> outcome = new CompletableFuture<>();
    private final SessionFuture future;

    SessionWait(SessionFuture future) {
      this.future = future;
    }

    void start() {
      track(this);
      future.done.whenComplete((session, e) -> {
        if (e == null) {
          outcome.complete(session);
        } else {
          outcome.completeExceptionally(e);
        }
      });
      if (outcome.isDone()) {
        removeWaiter();
        return;
      }
      Cancellable timeoutTimer = timers.schedule(callTimeout(), () -> abort(
          CallErrors.timeout("timed out opening a session", router.lastError())));
      outcome.whenComplete((session, e) -> {
        timeoutTimer.cancel();
        removeWaiter();
      });
    }

    private void removeWaiter() {
      PendingCall<?> unwanted = null;
      lock.lock();
      try {
        if (--future.waiters == 0 && !future.done.isDone()) {
          unwanted = future.call;
          if (current == future) {
            current = null;
          }
        }
      } finally {
        lock.unlock();
      }
      if (unwanted != null) {
        unwanted.abort(Reason.CANCELLED.exception("open session"));
      }
    }

    @Override
    public CompletableFuture<Session> outcome() {
      return outcome;
    }

    @Override
    public void abort(HoldfastException error) {
      outcome.completeExceptionally(error);
    }
  }

  // Owners.

  ThreadState threadState() {
    return threads.get(() -> new ThreadState(this));
  }

  OwnerImpl owner(dev.holdfast.Owner supplied) {
    if (supplied instanceof OwnerImpl owner && owner.core == this) {
      return owner;
    }
    throw Reason.INVALID_ARGUMENT.exception(
        new Details().message("owner: was not created by this client").field("owner", ""));
  }

  HandleImpl parent(dev.holdfast.Handle supplied) {
    if (supplied instanceof TrackedHandle tracked && tracked.handle.owner().core == this) {
      return tracked.handle;
    }
    throw Reason.INVALID_ARGUMENT.exception(new Details()
        .message("parent: the handle belongs to another client").field("parent", "a handle of this client"));
  }

  // Pending calls.

  /** Starts an RPC that is retried until the call timeout. */
  <Q, A> RetryingCall<Q, A> call(CallKind kind, Method<Q, A> method, Q request, String label) {
    return start(kind, method, request, label,
        kind == CallKind.ADMIN ? Math.max(callTimeout(), kind.timeout()) : callTimeout());
  }

  /** Starts an RPC that is retried until the given timeout, in nanoseconds. */
  <Q, A> RetryingCall<Q, A> start(CallKind kind, Method<Q, A> method, Q request, String label, long timeout) {
    lock.lock();
    try {
      if (closed) {
        throw closedError();
      }
    } finally {
      lock.unlock();
    }
    return track(RetryingCall.start(router, timers, kind, method, request, label, timeout));
  }

  /** Registers a call to be aborted when the client closes. */
  <T, W extends PendingCall<T>> W track(W call) {
    pendingCalls.add(call);
    call.outcome().whenComplete((v, e) -> pendingCalls.remove(call));
    if (refuses(call)) { // close may have run before the call was registered
      call.abort(closedError());
    }
    return call;
  }

  /** Reports whether a call must fail because the client is closing or closed. */
  boolean refuses(PendingCall<?> call) {
    return closed || closing.get() && !call.continuesWhileClosing();
  }

  static HoldfastException closedError() {
    return Reason.CLOSED.exception("the client is closed");
  }

  /** Aborts an asynchronous call after a timeout (null for none). */
  <W extends PendingCall<?>> W withTimeout(W call, String label, Duration timeout) {
    if (timeout != null && !call.outcome().isDone()) {
      Cancellable timeoutTimer = timers.schedule(Await.saturatedNanos(timeout), () -> call.abort(
          CallErrors.timeout(label + ": timed out", router.lastError())));
      call.outcome().whenComplete((v, e) -> timeoutTimer.cancel());
    }
    return call;
  }

  /** Blocks until the call completes; see {@link Await#outcome}. */
  <T> T await(PendingCall<T> call, String label, Duration timeout) {
    return Await.outcome(platform, call, label, timeout, router::lastError);
  }

  <T> T awaitUninterruptibly(PendingCall<T> call, String label, Duration timeout) {
    return Await.uninterruptibly(platform, call, label, timeout, router::lastError);
  }

  <T> T await(PendingCall<T> call, String label, Duration timeout, boolean interruptible) {
    return interruptible ? await(call, label, timeout) : awaitUninterruptibly(call, label, timeout);
  }

  /**
   * Returns a user-facing future that is completed on the executor. If the user completes it first, the call is
   * aborted, and a result that arrives anyway is passed to {@code discard}.
   */
  <T> CompletableFuture<T> toFuture(PendingCall<T> call, String label, Consumer<T> discard) {
    return toFuture(new CompletableFuture<>(), call, label, discard);
  }

  /** Like {@link #toFuture(PendingCall, String, Consumer)}, with a future supplied by the caller. */
  <T> CompletableFuture<T> toFuture(CompletableFuture<T> out, PendingCall<T> call, String label, Consumer<T> discard) {
    call.outcome().whenComplete((value, e) -> execute(() -> {
      if (e != null) {
        out.completeExceptionally(e);
      } else if (!out.complete(value)) {
        discard.accept(value);
      }
    }));
    out.whenComplete((value, e) -> {
      if (!call.outcome().isDone()) {
        call.abort(Reason.CANCELLED.exception(new Details().message(label).cause(e)));
      }
    });
    return out;
  }

  // Shutdown.

  /**
   * Waits up to {@code nanos} for the handles of other threads, and then shuts down (HF-11.9). Locks that remain are
   * left to expire, unless {@code release} is set. Later callers wait for the first.
   */
  void close(long nanos, boolean release) {
    openHandles.addCloser(Caller.current(this));
    Worker worker = threadState().worker;
    if (worker == null) {
      closeOnce(nanos, release);
    } else { // closing interrupts the task, which would end the wait for other work
      worker.stopAfter(() -> closeOnce(nanos, release));
    }
  }

  private void closeOnce(long nanos, boolean release) {
    if (closing.getAndSet(true)) {
      Await.uninterruptibly(platform, closeDone, Long.MAX_VALUE, this::closeTimeoutError); // that close is bounded
      return;
    }
    try {
      ending = release;
      cache.close();
      if (!release) {
        List.copyOf(pendingCalls).stream().filter(this::refuses).forEach(call -> call.abort(closedError()));
        openHandles.awaitReleasable(nanos);
      }
      ending = true;
      List<HandleImpl> held = openHandles.seal();
      router.stop(); // the cancellations below must not trigger probes
      List.copyOf(pendingCalls).forEach(call -> call.abort(closedError()));
      flush();
      if (!release && !held.isEmpty()) {
        letExpire(held);
      }
      shutDown();
    } finally {
      closeDone.complete(null);
    }
  }

  /** Waits for a close that is ending the session, so that the JVM does not halt before the server has been told. */
  void awaitEnding() {
    if (ending && !Await.within(platform, closeDone, FLUSH_TIMEOUT + sessionCloseTimeout())) {
      Log.async(System.Logger.Level.DEBUG, "the close has not finished; its locks will expire", null);
    }
  }

  private long sessionCloseTimeout() {
    return Math.max(callTimeout(), Config.RELEASE_GRACE);
  }

  /** Stops renewing the session without closing it, because work may still be running under these handles. */
  private void letExpire(List<HandleImpl> held) {
    held.forEach(handle -> handle.hold.session.letExpire());
    String names = held.stream().map(handle -> handle.hold.name).distinct().limit(MAX_NAMES_IN_WARNING)
        .collect(Collectors.joining(", "));
    String message = "the client was closed with " + held.size() + " open handles, whose locks will expire with the "
        + "session: " + names + " (hint: close the handles first, or use closeNow to release the locks at once)";
    Telemetry.report(() -> Log.LOGGER.log(System.Logger.Level.WARNING, message)); // the JVM may be about to exit
  }

  /**
   * Waits briefly for the releases and cancellations in flight. Otherwise, a grant that no caller received would keep
   * its minimum hold, or last until the session expires.
   */
  void flush() {
    Session session = liveSession();
    if (session != null) {
      Await.within(platform, session.batcher.flushed(), FLUSH_TIMEOUT);
    }
  }

  /** Closes the sessions that have not ended, aborts pending calls, and stops threads and connections. */
  private void shutDown() {
    SessionFuture last;
    List<Session> all;
    lock.lock();
    try {
      closed = true;
      last = current;
      all = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    long timeout = sessionCloseTimeout();
    CompletableFuture<?>[] closes =
        all.stream().map(s -> s.close(timeout)).toArray(CompletableFuture<?>[]::new);
    List.copyOf(pendingCalls).forEach(call -> call.abort(closedError()));
    clusterCheck.close();
    if (last != null && last.call != null) {
      last.call.abort(closedError());
    }
    try {
      Await.uninterruptibly(platform, CompletableFuture.allOf(closes), timeout, this::closeTimeoutError);
    } finally {
      router.close();
      timers.close();
      callbacks.close();
      if (exitHook != null) { // it does not change once the client is closed
        exitHook.unregister();
      }
    }
  }

  private HoldfastException closeTimeoutError() {
    return CallErrors.timeout("close: timed out; held locks will be released when the session expires",
        router.lastError());
  }
}
