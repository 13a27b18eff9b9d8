package dev.holdfast.internal.session;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.internal.api.ClientCore;
import dev.holdfast.internal.api.SessionFuture;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Clock;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.ExecuteRequest;
import dev.holdfast.internal.gen.LockProto.ExecuteResponse;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.SessionProto.EventsResponse;
import dev.holdfast.internal.gen.SessionProto.OpenSessionResponse;
import dev.holdfast.internal.gen.TypesProto.Blocker;
import dev.holdfast.internal.gen.TypesProto.BlockerKind;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import dev.holdfast.internal.gen.TypesProto.Stamp;
import dev.holdfast.internal.transport.CallKind;
import dev.holdfast.internal.transport.Endpoint;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Limiter;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RpcClient;
import dev.holdfast.internal.transport.Throttle;
import dev.holdfast.simulation.Simulation;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.PriorityQueue;
import java.util.Random;
import java.util.concurrent.Executor;
import java.util.function.Function;
import java.util.random.RandomGenerator;

/** Deterministic fakes for session tests: virtual time and a scripted transport. */
public final class Fakes {
  public static final long MS = 1_000_000;
  public static final long SECOND = 1000 * MS;
  static final ClusterRef CLUSTER = ClusterRef.newBuilder().setClusterId("c").setEpoch(1).build();
  public static final Endpoint NODE = Endpoint.parse("http://one:1");

  private Fakes() {}

  /** A clock and scheduler that advance only when the test advances them. */
  public static final class VirtualTime implements Timers, Clock {
    private record Task(long at, long order, Runnable run) {}

    private final PriorityQueue<Task> tasks = new PriorityQueue<>((a, b) ->
        a.at != b.at ? Long.compare(a.at, b.at) : Long.compare(a.order, b.order));
    private final Random random = new Random(1);
    private long now = 1000 * SECOND;
    private long order;
    int reads;

    @Override
    public long now() {
      reads++;
      return now;
    }

    @Override
    public void execute(Runnable task) {
      schedule(0, task);
    }

    @Override
    public Cancellable schedule(long nanos, Runnable task) {
      Task t = new Task(now + Math.max(0, nanos), order++, task);
      tasks.add(t);
      return () -> tasks.remove(t);
    }

    @Override
    public RandomGenerator random() {
      return random;
    }

    @Override
    public void close() {
      tasks.clear();
    }

    /** Dequeues the next task without running it, like a timer that has fired and can no longer be cancelled. */
    Runnable next() {
      return tasks.poll().run;
    }

    public int timerCount() {
      return tasks.size();
    }

    /** Runs all tasks that are due. */
    public void runDue() {
      while (!tasks.isEmpty() && tasks.peek().at <= now) {
        tasks.poll().run.run();
      }
    }

    /** Advances the clock, running tasks as they become due. */
    public void advance(long nanos) {
      long until = now + nanos;
      while (!tasks.isEmpty() && tasks.peek().at <= until) {
        now = Math.max(now, tasks.peek().at);
        tasks.poll().run.run();
      }
      now = until;
    }

    /** Simulates a system suspend: the clock jumps, but timers keep their remaining delays. */
    public void suspend(long nanos) {
      List<Task> all = List.copyOf(tasks);
      tasks.clear();
      all.forEach(t -> tasks.add(new Task(t.at + nanos, t.order, t.run)));
      now += nanos;
    }

    /** Advances the clock without running any tasks. */
    void jump(long nanos) {
      now += nanos;
    }
  }

  /** A call to which the test has not yet responded. */
  public record Pending(CallKind kind, Method<?, ?> method, Object request, RpcClient.Callback<Object> callback,
      long sent) {}

  /** Records calls so that the test can respond to them in any order. */
  public static final class FakeRpcClient implements RpcClient {
    final VirtualTime time;
    public final Deque<Pending> pending = new ArrayDeque<>();
    public final List<ExecuteRequest> batches = new ArrayList<>();
    public final List<Object> requests = new ArrayList<>();
    final Limiter reads;
    private final Throttle throttle;
    RpcClient.StreamListener<EventsResponse> events;
    int streams;

    public FakeRpcClient(VirtualTime time) {
      this.time = time;
      reads = new Limiter(time);
      throttle = new Throttle(time, time);
    }

    @Override
    @SuppressWarnings("unchecked")
    public <Q, A> Cancellable attempt(CallKind kind, Method<Q, A> method, Q request, Callback<A> callback) {
      requests.add(request);
      if (request instanceof ExecuteRequest batch) {
        batches.add(batch);
      }
      pending.add(new Pending(kind, method, request,
          (response, failure) -> callback.accept((Response<A>) response, failure), time.now()));
      return Cancellable.NOOP;
    }

    @Override
    @SuppressWarnings("unchecked")
    public <Q, A> Cancellable stream(Method<Q, A> method, Q request, StreamListener<A> reader) {
      requests.add(request);
      events = (StreamListener<EventsResponse>) reader;
      streams++;
      return Cancellable.NOOP;
    }

    @Override
    public Limiter limiter(CallKind kind) {
      return kind == CallKind.READ ? reads : null;
    }

    @Override
    public Throttle throttle() {
      return throttle;
    }

    @Override
    public void relocateEventStream() {}

    @Override
    public Throwable lastError() {
      return null;
    }

    /** Responds to the oldest pending call of a method. */
    public void respond(Method<?, ?> method, Object message) {
      Pending p = take(method);
      p.callback.accept(new Response<>(message, p.sent, time.now() - p.sent, this), null);
      time.runDue();
    }

    public void fail(Method<?, ?> method, Failure failure) {
      take(method).callback.accept(null, failure);
      time.runDue();
    }

    private Pending take(Method<?, ?> method) {
      for (Pending p : pending) {
        if (p.method == method) {
          pending.remove(p);
          return p;
        }
      }
      throw new AssertionError("no pending call of " + method.descriptor().getFullMethodName());
    }

    /** Responds to the oldest pending batch. */
    public void respondToBatch(Function<ExecuteRequest, ExecuteResponse> response) {
      prepareBatch(response).run();
    }

    /** Computes the response to the oldest batch, and returns an action that delivers it. */
    public Runnable prepareBatch(Function<ExecuteRequest, ExecuteResponse> response) {
      Pending p = take(Method.EXECUTE);
      ExecuteResponse message = response.apply((ExecuteRequest) p.request);
      return () -> {
        p.callback.accept(new Response<>(message, p.sent, time.now() - p.sent, this), null);
        time.runDue();
      };
    }

    public boolean hasPending(Method<?, ?> method) {
      return pending.stream().anyMatch(p -> p.method == method);
    }
  }

  /** A session on a fake transport and virtual time. It opens at cluster time 1,000 ms. */
  public static final class SessionFixture {
    public final VirtualTime time = new VirtualTime();
    public final FakeRpcClient server = new FakeRpcClient(time);
    final List<LostReason> losses = new ArrayList<>();
    public final Session session;
    public final OwnerState ownerState;

    public SessionFixture() {
      this(0, 0);
    }

    SessionFixture(long tripNanos, long margin) {
      this(tripNanos, margin, 30);
    }

    public SessionFixture(long tripNanos, long margin, long ttlSeconds) {
      OpenSessionResponse opened = OpenSessionResponse.newBuilder().setSessionId(7)
          .setTtl(com.google.protobuf.Duration.newBuilder().setSeconds(ttlSeconds))
          .setStamp(Stamp.newBuilder().setIndex(1).setTimeMs(1000))
          .setDeadlines(Deadlines.newBuilder().setSessionMs(1000 + ttlSeconds * 1000))
          .setCluster(CLUSTER).build();
      session = new Session(new Session.Setup(server, new SessionLock(), time, time, "", ttlSeconds * SECOND, margin,
          Runnable::run, losses::add), new RpcClient.Response<>(opened, time.now(), tripNanos, server));
      session.start();
      time.runDue();
      ownerState = session.newOwnerState();
    }

    /** Returns a client core that uses this session. Its own timers and threads never run, so it needs no close. */
    public ClientCore core(Executor executor) {
      Config config = new Config();
      config.endpoints.add("127.0.0.1:1");
      config.platform = new Simulation();
      config.clock = time;
      config.executor = executor;
      ClientCore core = new ClientCore(config);
      core.current = new SessionFuture();
      core.current.complete(session);
      return core;
    }

    public Op submit(String name) {
      Op op = Op.acquire(ownerState, List.of(new Claim(name, Mode.EXCLUSIVE)),
          AcquireOptions.defaults(), Duration.ofHours(1));
      session.batcher.submit(op);
      time.runDue();
      return op;
    }

    /** Acquires "a" and responds with the given grant. */
    public Hold hold(Grant.Builder grant) {
      Op op = submit("a");
      server.respondToBatch(r -> results(granted(grant, 2)));
      return op.hold;
    }

    public Hold hold() {
      return hold(Grant.newBuilder().setId(1).setToken(1));
    }

    /** Delivers a session event. */
    public void event(EventsResponse.Builder e) {
      server.events.onMessage(e.setCluster(CLUSTER).build(), () -> { });
      time.runDue();
    }
  }

  public static OperationResult granted(Grant.Builder grant, long index) {
    return OperationResult.newBuilder().setAcquire(AcquireResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_GRANTED).setGrant(grant)
        .setStamp(Stamp.newBuilder().setIndex(index).setTimeMs(1000))).build();
  }

  static OperationResult queued(long index) {
    return OperationResult.newBuilder().setAcquire(AcquireResponse.newBuilder()
        .setOutcome(Outcome.OUTCOME_QUEUED).setPosition(1)
        .addBlockers(Blocker.newBuilder().setKind(BlockerKind.BLOCKER_KIND_HOLDER).setName("a").setSessionId(8))
        .setBlockersTotal(1)
        .setStamp(Stamp.newBuilder().setIndex(index).setTimeMs(1000))).build();
  }

  public static OperationResult error(ErrorsProto.Error.Builder e) {
    return OperationResult.newBuilder().setError(e).build();
  }

  public static ExecuteResponse results(OperationResult... results) {
    return results(List.of(results));
  }

  public static ExecuteResponse results(List<OperationResult> results) {
    return ExecuteResponse.newBuilder().addAllResults(results).setCluster(CLUSTER)
        .setDeadlines(Deadlines.newBuilder().setSessionMs(31000)).build();
  }
}
