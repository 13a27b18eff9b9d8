package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ConnectivityState;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * One attempt of a unary RPC. It picks a node, follows up to three NOT_LEADER redirects, and reports the result to
 * the node's breaker and the adaptive timeout. Retries are the caller's responsibility.
 */
final class Attempt<Q, A> implements Cancellable {
  private static final int LEADER_HOPS = 3;
  private static final Status CUT = Status.DEADLINE_EXCEEDED.withDescription("no answer, nor to a check of the node");

  private final Transport transport;
  private final CallKind kind;
  private final Method<Q, A> method;
  private final Q request;
  private final Calls.Then<A> then;
  private int hops;
  private boolean monitored; // false if the caller chose the node
  private volatile long begun;
  private volatile Slowness.Time time;
  private volatile Hop unanswered; // null unless a response is outstanding
  private volatile boolean gone;

  Attempt(Transport transport, CallKind kind, Method<Q, A> method, Q request, Calls.Then<A> then) {
    this.transport = transport;
    this.kind = kind;
    this.method = method;
    this.request = request;
    this.then = then;
  }

  void start() {
    Transport.Picked picked;
    try {
      picked = transport.pick(kind.bypass());
    } catch (HoldfastException e) {
      then.accept(null, Failure.of(e));
      return;
    }
    monitored = true;
    startAt(picked);
  }

  void startAt(Transport.Picked picked) {
    begun = transport.clock.now();
    time = transport.slowness.attempt(kind);
    ManagedChannel channel = picked.node().channel(kind.control(), begun);
    if (channel == null) {
      picked.report(Verdict.EXCLUDED);
      then.accept(null, Failure.last(Reason.CLOSED.exception("the client is closed")));
      return;
    }
    Hop hop = new Hop(channel, picked);
    unanswered = hop;
    if (monitored) {
      transport.monitor(picked.node()).track(hop, hop::cut, () -> !gone);
    }
    hop.begin();
  }

  @Override
  public void cancel() {
    gone = true;
    Hop hop = unanswered;
    if (hop != null) {
      hop.vigil.cancel();
      hop.abort();
      transport.checks.left(hop.picked.node());
    }
  }

  /** The part of the attempt that goes to one node. */
  private final class Hop extends ClientCall.Listener<A> {
    private final ManagedChannel channel;
    private final Transport.Picked picked;
    private final AtomicBoolean called = new AtomicBoolean();
    private volatile Cancellable bound = Cancellable.NOTHING;
    private volatile Cancellable vigil = Cancellable.NOTHING;
    private volatile ClientCall<Q, A> call;
    private volatile boolean cut;
    private long sent;
    private A message;

    Hop(ManagedChannel channel, Transport.Picked picked) {
      this.channel = channel;
      this.picked = picked;
    }

    void begin() {
      if (kind == CallKind.CHECK) {
        call(); // a probe that waited for the channel would fail early if another attempt replaced it
        return;
      }
      if (kind.takesLong()) {
        vigil = transport.checks.during(picked.node(), this::cut);
        if (cut) {
          vigil.cancel(); // the hop may have ended before the field was assigned
        }
      }
      connect();
      if (!called.get()) {
        bound = transport.timers.after(kind.takesLong() ? CallKind.ATTEMPT_MOST : time.timeout(), this::stalled);
      }
    }

    /**
     * Ends the wait for a connection. gRPC would wait forever for a peer that accepts but never completes the
     * handshake.
     */
    private void stalled() {
      if (!called.compareAndSet(false, true)) {
        return;
      }
      if (gone) { // onClose ignores cancelled attempts, so replace the connection here
        picked.node().redial(kind.control(), transport.clock.now());
      }
      if (kind.takesLong()) {
        cut = true; // other kinds fail on their gRPC deadline, which has now passed
      }
      send();
    }

    /**
     * Waits for the connection before sending, so that connection setup affects neither the measured round trip nor
     * the clock anchor (HF-2.9).
     */
    private void connect() {
      ConnectivityState state = channel.getState(true);
      if (state == ConnectivityState.CONNECTING || state == ConnectivityState.IDLE) {
        channel.notifyWhenStateChanged(state, this::connect);
      } else {
        call(); // either connected, or the call will fail fast
      }
    }

    private void call() {
      if (called.compareAndSet(false, true)) {
        bound.cancel();
        send();
      }
    }

    private void send() {
      sent = transport.clock.now();
      CallOptions options = CallOptions.DEFAULT;
      if (time.timeout() > 0) {
        long left = Math.max(1_000_000, begun + time.timeout() - sent);
        options = options.withDeadlineAfter(left, TimeUnit.NANOSECONDS);
      }
      ClientCall<Q, A> started = channel.newCall(method.descriptor(), options);
      started.start(this, new Metadata());
      started.request(2); // one more than expected, as gRPC's unary stubs do
      if (!gone && !cut) { // a request that was abandoned while connecting must not execute
        started.sendMessage(request);
        started.halfClose();
      }
      call = started; // published last, because gRPC forbids cancel before start
      if (gone || cut) {
        abort();
      }
    }

    /** Fails the hop as if its deadline had passed, even if it is still connecting. */
    private void cut() {
      cut = true;
      call();
      abort();
    }

    private void abort() {
      ClientCall<Q, A> started = call;
      if (started != null) {
        started.cancel("the answer is not waited for any more", null);
      }
    }

    @Override
    public void onMessage(A answered) {
      message = answered;
    }

    @Override
    public void onClose(Status closed, Metadata trailers) {
      unanswered = null;
      transport.monitor(picked.node()).untrack(this);
      vigil.cancel();
      Status status = cut && closed.getCode() == Status.Code.CANCELLED ? CUT : closed;
      long took = transport.clock.now() - sent;
      Node node = picked.node();
      Failure failure = judged(status, trailers, node, took);
      picked.report(Verdict.of(failure, gone));
      if (failure == null) {
        then.accept(new Calls.Answer<>(message, sent, took), null);
        return;
      }
      if (gone || !failure.retryable() && !failure.turnedAway()) {
        then.accept(null, failure);
        return;
      }
      if (failure.reason() == Reason.RATE_LIMITED) {
        transport.note(failure);
        then.accept(null, failure);
        return;
      }
      if (failure.reason() == Reason.NOT_LEADER && transport.sentTo(failure.leader(), node)
          && hops++ < LEADER_HOPS) {
        start();
        return;
      }
      transport.advance(node, failure);
      if (kind == CallKind.CHECK && failure.unreached() && status.getCode() == Status.Code.DEADLINE_EXCEEDED) {
        transport.checks.ranOut(node); // after advance, so that the aborted calls retry on another node
      }
      then.accept(null, failure);
    }

    private void learn(Status status, Failure failure, Node node, long took) {
      boolean telling = kind != CallKind.CHECK; // probe latency does not reflect server load
      if (failure == null || !failure.unreached()) {
        if (failure != null && failure.reason() == Reason.NO_QUORUM) {
          node.redial(kind.control(), transport.clock.now()); // the DNS name may also resolve to a healthy node
        } else {
          node.answered();
        }
        if (telling) {
          transport.slowness.answered(time, took);
        }
        return;
      }
      node.failed(kind.control(), transport.clock.now());
      if (telling && !cut && status.getCode() == Status.Code.DEADLINE_EXCEEDED) {
        transport.slowness.late(time);
      }
    }

    private Failure judged(Status status, Metadata trailers, Node node, long took) {
      Failure failure = status.isOk() ? null : CallErrors.of(status, trailers, node.endpoint);
      if (!gone) { // a cancellation is no evidence of the node's health
        learn(status, failure, node, took);
      }
      if (failure != null) {
        return failure;
      }
      if (message == null) {
        return Failure.of(Reason.INTERNAL, "the call ended without an answer");
      }
      Failure refused = transport.accept(node, method.cluster().apply(message));
      if (refused == null) {
        node.reachable = true;
        transport.heard(method.cluster().apply(message).getLeader(), node);
        transport.answering = node;
        transport.monitor(node).observe(method.cluster().apply(message).getTerm());
      }
      return refused;
    }
  }
}
