package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.SessionProto.OpenSessionRequest;
import java.security.SecureRandom;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;

/**
 * State shared by a client's API objects: the current session, the transport, threads and pending calls.
 *
 * <p>Thread-safe. {@link #lock} guards session opening and the mutable state of owners, and is taken before a
 * session lock.
 */
final class Core {
  private static final SecureRandom RANDOM = new SecureRandom();

  final Config config;
  final ThreadTimers timers = new ThreadTimers();
  final Transport transport;
  final ClusterCheck clusterCheck;
  final Telemetry telemetry;
  private final Executor executor;
  private final ExecutorService own; // null if the user supplied an executor
  final ReentrantLock lock = new ReentrantLock();
  private final PerThread<ThreadScope> threads = new PerThread<>();
  /** Calls to abort when the client closes. */
  private final Set<Waiting<?>> underWay = ConcurrentHashMap.newKeySet();
  private final List<Session> sessions = new ArrayList<>(); // the sessions that close must wait for
  volatile Opening opening;
  private volatile boolean closed; // set under the lock
  private final CompletableFuture<Void> over = new CompletableFuture<>(); // completed by the first close

  Core(Config config) {
    config.check();
    this.config = config;
    own = config.executor == null ? daemons() : null;
    executor = own == null ? config.executor : own;
    telemetry = Telemetry.of(config);
    transport = new Transport(config, timers);
    clusterCheck = new ClusterCheck(config, timers);
    if (config.ttl.compareTo(Config.TTL_SURVIVES) < 0) {
      Log.LOGGER.log(System.Logger.Level.WARNING, "a session with a ttl of {0} does not survive a fail-over "
          + "of the server; at least {1} are advised", config.ttl, Config.TTL_SURVIVES);
    }
  }

  private static ExecutorService daemons() {
    return new ThreadPoolExecutor(0, Integer.MAX_VALUE, 5, TimeUnit.SECONDS,
        new SynchronousQueue<>(), Core::callback);
  }

  private static Thread callback(Runnable task) {
    return ThreadTimers.daemon(task, "holdfast-callback");
  }

  /** Wraps a user's executor so that no task runs on the submitting thread, which handles renewals or network I/O. */
  static Executor neverInline(Executor executor) {
    return task -> {
      AtomicReference<Thread> giver = new AtomicReference<>(Thread.currentThread());
      try {
        executor.execute(() -> {
          if (giver.get() == Thread.currentThread()) {
            callback(task).start();
          } else {
            task.run();
          }
        });
      } finally {
        giver.set(null); // the submitter may be a pool thread that legitimately runs the task later
      }
    };
  }

  long callTimeout() {
    return config.callTimeout.toNanos();
  }

  /** Runs a task that may call user code. */
  void execute(Runnable task) {
    try {
      executor.execute(task);
    } catch (RejectedExecutionException e) {
      if (own == null) {
        Log.soon(System.Logger.Level.WARNING, "the executor of the client takes no more", e);
      }
      callback(task).start(); // the task must still run, and may block
    }
  }

  // Session management.

  /** Returns the current session, or null if none is open. */
  Session live() {
    Opening o = opening;
    Session session = o == null ? null : o.open();
    return session == null || session.isOver() ? null : session;
  }

  /**
   * Returns the current session, opening one if necessary. Concurrent callers share one OpenSession call. Each
   * waits up to the call timeout, and the call is cancelled when the last of them stops waiting.
   */
  Waiting<Session> session() {
    SessionWait wait;
    lock.lock();
    try {
      if (closed) {
        throw Reason.CLOSED.exception("the client is closed");
      }
      if (opening == null || opening.isOver()) {
        opening = new Opening();
        timers.soon(openLater(opening));
      }
      opening.waiters++;
      wait = new SessionWait(opening);
    } finally {
      lock.unlock();
    }
    wait.begin();
    return wait;
  }

  private Runnable openLater(Opening o) {
    return () -> {
      Waiting<?> call = open(o);
      boolean wanted;
      lock.lock();
      try {
        o.call = call;
        wanted = o.waiters > 0;
      } finally {
        lock.unlock();
      }
      if (closed) { // close may have run before the call was published
        call.leave(Reason.CLOSED.exception("the client is closed"));
      } else if (!wanted) {
        call.leave(Reason.CANCELLED.exception("open session"));
      }
    };
  }

  /** Opens a session. Retries share a nonce, so a lost response cannot create a second session. */
  private Waiting<?> open(Opening o) {
    byte[] nonce = new byte[16];
    RANDOM.nextBytes(nonce);
    OpenSessionRequest request = OpenSessionRequest.newBuilder().setNamespace(config.namespace)
        .setTtl(Convert.durationOut(config.ttl)).setMetadata(config.metadata)
        .setNonce(HexFormat.of().formatHex(nonce)).build();
    var call = Retrying.begin(transport, timers, CallKind.OPEN, Method.OPEN_SESSION, request,
        "open session", 0);
    call.outcome().whenComplete((answer, e) -> {
      if (e != null) {
        o.fail((HoldfastException) e);
        return;
      }
      Session session = new Session(new Session.Setup(transport, timers, config.clock,
          config.namespace, config.ttl.toNanos(), config.safetyMargin.toNanos(), this::execute,
          telemetry::lost), answer);
      boolean wanted;
      lock.lock();
      try {
        wanted = !closed;
        sessions.removeIf(Session::isOver);
        sessions.add(session);
      } finally {
        lock.unlock();
      }
      if (wanted) {
        session.begin();
        o.give(session);
      } else {
        session.close(callTimeout());
        o.fail(Reason.CLOSED.exception("the client is closed"));
      }
    });
    return call;
  }

  /** One caller's wait for the session to open. */
  private final class SessionWait implements Waiting<Session> {
    private final CompletableFuture<Session> outcome = new CompletableFuture<>();
    private final Opening o;

    SessionWait(Opening o) {
      this.o = o;
    }

    void begin() {
      tracked(this);
      o.done.whenComplete((session, e) -> {
        if (e == null) {
          outcome.complete(session);
        } else {
          outcome.completeExceptionally(e);
        }
      });
      if (outcome.isDone()) {
        over();
        return;
      }
      Cancellable bound = timers.after(callTimeout(), () -> leave(
          CallErrors.late("no session could be opened", transport.lastError())));
      outcome.whenComplete((session, e) -> {
        bound.cancel();
        over();
      });
    }

    private void over() {
      Waiting<?> unwanted = null;
      lock.lock();
      try {
        if (--o.waiters == 0 && !o.done.isDone()) {
          unwanted = o.call;
          if (opening == o) {
            opening = null;
          }
        }
      } finally {
        lock.unlock();
      }
      if (unwanted != null) {
        unwanted.leave(Reason.CANCELLED.exception("open session"));
      }
    }

    @Override
    public CompletableFuture<Session> outcome() {
      return outcome;
    }

    @Override
    public void leave(HoldfastException why) {
      outcome.completeExceptionally(why);
    }
  }

  // Owners.

  /** Returns the calling thread's owner. */
  OwnerImpl thread() {
    return threadScope().owner(List.of());
  }

  ThreadScope threadScope() {
    return threads.get(() -> new ThreadScope(this));
  }

  OwnerImpl owner(dev.holdfast.Owner given) {
    if (given instanceof OwnerImpl owner && owner.core == this) {
      return owner;
    }
    throw Reason.INVALID_ARGUMENT.exception(
        new Details().message("owner: it is not one of this client").field("owner", ""));
  }

  HandleImpl parent(dev.holdfast.Handle given) {
    if (given instanceof HandleImpl handle && handle.owner().core == this) {
      return handle;
    }
    throw Reason.INVALID_ARGUMENT.exception(new Details()
        .message("parent: the handle belongs to another client").field("parent", "a handle of this client"));
  }

  // Pending calls.

  /** Starts an RPC that is retried until the call timeout. */
  <Q, A> Retrying<Q, A> call(CallKind kind, Method<Q, A> method, Q request, String what) {
    return begin(kind, method, request, what,
        kind == CallKind.ADMIN ? Math.max(callTimeout(), kind.timeout()) : callTimeout());
  }

  /** Starts an RPC that is retried until the given timeout, in nanoseconds. */
  <Q, A> Retrying<Q, A> begin(CallKind kind, Method<Q, A> method, Q request, String what, long patience) {
    lock.lock();
    try {
      if (closed) {
        throw Reason.CLOSED.exception("the client is closed");
      }
    } finally {
      lock.unlock();
    }
    return tracked(Retrying.begin(transport, timers, kind, method, request, what, patience));
  }

  /** Registers a call to be aborted when the client closes. */
  <T, W extends Waiting<T>> W tracked(W waiting) {
    underWay.add(waiting);
    waiting.outcome().whenComplete((v, e) -> underWay.remove(waiting));
    if (closed) { // close may have run before the call was registered
      waiting.leave(Reason.CLOSED.exception("the client is closed"));
    }
    return waiting;
  }

  /** Blocks until the call completes; see {@link Await#outcome}. */
  <T> T await(Waiting<T> waiting, String what, Duration patience) {
    return Await.outcome(waiting, what, patience, transport::lastError);
  }

  <T> T awaitUninterruptibly(Waiting<T> waiting, String what, Duration patience) {
    return Await.uninterrupted(waiting, what, patience, transport::lastError);
  }

  /**
   * Returns a user-facing future that is completed on the executor. If the user completes it first, the call is
   * aborted, and a result that arrives anyway is passed to {@code discard}.
   */
  <T> CompletableFuture<T> expose(Waiting<T> waiting, String what, Consumer<T> giveBack) {
    return expose(new CompletableFuture<>(), waiting, what, giveBack);
  }

  /** Like {@link #expose(Waiting, String, Consumer)}, with a future supplied by the caller. */
  <T> CompletableFuture<T> expose(CompletableFuture<T> out, Waiting<T> waiting, String what, Consumer<T> giveBack) {
    waiting.outcome().whenComplete((value, e) -> execute(() -> {
      if (e != null) {
        out.completeExceptionally(e);
      } else if (!out.complete(value)) {
        giveBack.accept(value);
      }
    }));
    out.whenComplete((value, e) -> {
      if (!waiting.outcome().isDone()) {
        waiting.leave(Reason.CANCELLED.exception(new Details().message(what).cause(e)));
      }
    });
    return out;
  }

  // Shutdown.

  /** Closes the session, aborts pending calls, and stops threads and connections. Later callers wait for the first. */
  void close() {
    boolean again;
    Opening last;
    List<Session> all;
    lock.lock();
    try {
      again = closed;
      closed = true;
      last = opening;
      all = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    long patience = Math.max(callTimeout(), Client.RELEASE_GRACE);
    if (again) {
      Await.uninterrupted(over, patience, this::unclosed);
      return;
    }
    transport.checks.stop(); // the cancellations below must not trigger probes
    CompletableFuture<?>[] ends =
        all.stream().map(s -> s.close(patience)).toArray(CompletableFuture<?>[]::new);
    List.copyOf(underWay).forEach(w -> w.leave(Reason.CLOSED.exception("the client is closed")));
    clusterCheck.close();
    if (last != null && last.call != null) {
      last.call.leave(Reason.CLOSED.exception("the client is closed"));
    }
    try {
      Await.uninterrupted(CompletableFuture.allOf(ends), patience, this::unclosed);
    } finally {
      transport.close();
      timers.close();
      if (own != null) {
        own.shutdown();
      }
      over.complete(null);
    }
  }

  private HoldfastException unclosed() {
    return CallErrors.late("close: no answer in time; what is held is released when the session expires",
        transport.lastError());
  }
}
