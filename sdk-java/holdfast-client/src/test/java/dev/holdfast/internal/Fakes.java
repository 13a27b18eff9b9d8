package dev.holdfast.internal;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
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
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.PriorityQueue;
import java.util.concurrent.Executor;
import java.util.function.Function;

/** Deterministic fakes for session tests: virtual time and a scripted transport. */
final class Fakes {
  static final long MS = 1_000_000;
  static final long SECOND = 1000 * MS;
  static final ClusterRef CLUSTER = ClusterRef.newBuilder().setClusterId("c").setEpoch(1).build();
  static final Endpoint NODE = Endpoint.parse("http://one:1");

  private Fakes() {}

  /** A clock and scheduler that advance only when the test advances them. */
  static final class VirtualTime implements Timers, Clock {
    private record Task(long at, long order, Runnable run) {}

    private final PriorityQueue<Task> tasks = new PriorityQueue<>((a, b) ->
        a.at != b.at ? Long.compare(a.at, b.at) : Long.compare(a.order, b.order));
    private long now = 1000 * SECOND;
    private long order;
    int reads;

    @Override
    public long now() {
      reads++;
      return now;
    }

    @Override
    public void soon(Runnable task) {
      after(0, task);
    }

    @Override
    public Cancellable after(long nanos, Runnable task) {
      Task t = new Task(now + Math.max(0, nanos), order++, task);
      tasks.add(t);
      return () -> tasks.remove(t);
    }

    /** Dequeues the next task without running it, like a timer that has fired and can no longer be cancelled. */
    Runnable next() {
      return tasks.poll().run;
    }

    int waiting() {
      return tasks.size();
    }

    /** Runs all tasks that are due. */
    void settle() {
      while (!tasks.isEmpty() && tasks.peek().at <= now) {
        tasks.poll().run.run();
      }
    }

    /** Advances the clock, running tasks as they become due. */
    void pass(long nanos) {
      long until = now + nanos;
      while (!tasks.isEmpty() && tasks.peek().at <= until) {
        now = Math.max(now, tasks.peek().at);
        tasks.poll().run.run();
      }
      now = until;
    }

    /** Simulates a system suspend: the clock jumps, but timers keep their remaining delays. */
    void suspend(long nanos) {
      List<Task> all = List.copyOf(tasks);
      tasks.clear();
      all.forEach(t -> tasks.add(new Task(t.at + nanos, t.order, t.run)));
      now += nanos;
    }

    /** Advances the clock without running any tasks. */
    void leap(long nanos) {
      now += nanos;
    }
  }

  /** A call to which the test has not yet responded. */
  record Pending(CallKind kind, Method<?, ?> method, Object request, Calls.Then<Object> then,
      long sent) {}

  /** Records calls so that the test can respond to them in any order. */
  static final class Service implements Calls {
    final VirtualTime time;
    final Deque<Pending> pending = new ArrayDeque<>();
    final List<ExecuteRequest> batches = new ArrayList<>();
    final List<Object> requests = new ArrayList<>();
    final Turns reads;
    Calls.Reader<EventsResponse> events;
    int streams;

    Service(VirtualTime time) {
      this.time = time;
      reads = new Turns(time);
    }

    @Override
    @SuppressWarnings("unchecked")
    public <Q, A> Cancellable once(CallKind kind, Method<Q, A> method, Q request, Then<A> then) {
      requests.add(request);
      if (request instanceof ExecuteRequest batch) {
        batches.add(batch);
      }
      pending.add(new Pending(kind, method, request,
          (answer, failure) -> then.accept((Answer<A>) answer, failure), time.now()));
      return Cancellable.NOTHING;
    }

    @Override
    @SuppressWarnings("unchecked")
    public <Q, A> Cancellable stream(Method<Q, A> method, Q request, Reader<A> reader) {
      requests.add(request);
      events = (Reader<EventsResponse>) reader;
      streams++;
      return Cancellable.NOTHING;
    }

    @Override
    public Turns turns(CallKind kind) {
      return kind == CallKind.READ ? reads : null;
    }

    @Override
    public void drawEvents() {}

    @Override
    public Throwable lastError() {
      return null;
    }

    /** Responds to the oldest pending call of a method. */
    void answer(Method<?, ?> method, Object message) {
      Pending p = take(method);
      p.then.accept(new Answer<>(message, p.sent, time.now() - p.sent), null);
      time.settle();
    }

    void fail(Method<?, ?> method, Failure failure) {
      take(method).then.accept(null, failure);
      time.settle();
    }

    private Pending take(Method<?, ?> method) {
      for (Pending p : pending) {
        if (p.method == method) {
          pending.remove(p);
          return p;
        }
      }
      throw new AssertionError("nobody calls " + method.descriptor().getFullMethodName());
    }

    /** Responds to the oldest pending batch. */
    void batch(Function<ExecuteRequest, ExecuteResponse> answer) {
      slowly(answer).run();
    }

    /** Computes the response to the oldest batch, and returns an action that delivers it. */
    Runnable slowly(Function<ExecuteRequest, ExecuteResponse> answer) {
      Pending p = take(Method.EXECUTE);
      ExecuteResponse message = answer.apply((ExecuteRequest) p.request);
      return () -> {
        p.then.accept(new Answer<>(message, p.sent, time.now() - p.sent), null);
        time.settle();
      };
    }

    boolean called(Method<?, ?> method) {
      return pending.stream().anyMatch(p -> p.method == method);
    }
  }

  /** A session on a fake transport and virtual time. It opens at cluster time 1,000 ms. */
  static final class World {
    final VirtualTime time = new VirtualTime();
    final Service service = new Service(time);
    final List<LostReason> losses = new ArrayList<>();
    final Session session;
    final Line line;

    World() {
      this(0, 0);
    }

    World(long tripNanos, long margin) {
      this(tripNanos, margin, 30);
    }

    World(long tripNanos, long margin, long ttlSeconds) {
      OpenSessionResponse opened = OpenSessionResponse.newBuilder().setSessionId(7)
          .setTtl(com.google.protobuf.Duration.newBuilder().setSeconds(ttlSeconds))
          .setStamp(Stamp.newBuilder().setIndex(1).setTimeMs(1000))
          .setDeadlines(Deadlines.newBuilder().setSessionMs(1000 + ttlSeconds * 1000))
          .setCluster(CLUSTER).build();
      session = new Session(new Session.Setup(service, time, time, "", ttlSeconds * SECOND, margin,
          Runnable::run, losses::add), new Calls.Answer<>(opened, time.now(), tripNanos));
      session.begin();
      time.settle();
      line = session.newLine();
    }

    /** Returns a client core that uses this session. */
    Core core(Executor executor) {
      Config config = new Config();
      config.endpoints.add("127.0.0.1:1");
      config.executor = executor;
      Core core = new Core(config);
      core.opening = new Opening();
      core.opening.give(session);
      return core;
    }

    Op submit(String name) {
      Op op = Op.acquire(line, List.of(new Claim(name, Mode.EXCLUSIVE)),
          AcquireOptions.defaults(), Duration.ofHours(1));
      session.batcher.submit(op);
      time.settle();
      return op;
    }

    /** Acquires "a" and responds with the given grant. */
    Hold hold(Grant.Builder grant) {
      Op op = submit("a");
      service.batch(r -> results(granted(grant, 2)));
      return op.hold;
    }

    Hold hold() {
      return hold(Grant.newBuilder().setId(1).setToken(1));
    }

    /** Delivers a session event. */
    void event(EventsResponse.Builder e) {
      service.events.message(e.setCluster(CLUSTER).build(), () -> { });
      time.settle();
    }
  }

  static OperationResult granted(Grant.Builder grant, long index) {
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

  static OperationResult error(ErrorsProto.Error.Builder e) {
    return OperationResult.newBuilder().setError(e).build();
  }

  static ExecuteResponse results(OperationResult... results) {
    return results(List.of(results));
  }

  static ExecuteResponse results(List<OperationResult> results) {
    return ExecuteResponse.newBuilder().addAllResults(results).setCluster(CLUSTER)
        .setDeadlines(Deadlines.newBuilder().setSessionMs(31000)).build();
  }
}
