package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import io.grpc.Attributes;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ClientStreamTracer;
import io.grpc.ConnectivityState;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * One attempt of a unary RPC. It picks a node, follows up to three NOT_LEADER redirects, and reports the result to
 * the node's breaker and the adaptive timeout. Retries are the caller's responsibility.
 */
final class UnaryAttempt<Q, A> implements Cancellable {
  static final int MAX_REDIRECTS = 3;
  private static final Status FORCED_TIMEOUT = Status.DEADLINE_EXCEEDED.withDescription("node is unresponsive");

  private final Transport transport;
  private final CallKind kind;
  private final Method<Q, A> method;
  private final Q request;
  private final RpcClient.Callback<A> callback;
  private int redirects;
  private boolean monitored; // false if the caller chose the node
  private volatile long startedAt;
  private volatile AdaptiveTimeout.Budget budget;
  private volatile Hop currentHop; // null unless a response is outstanding
  private volatile boolean cancelled;

  UnaryAttempt(Transport transport, CallKind kind, Method<Q, A> method, Q request, RpcClient.Callback<A> callback) {
    this.transport = transport;
    this.kind = kind;
    this.method = method;
    this.request = request;
    this.callback = callback;
  }

  void start() {
    Transport.Picked picked;
    try {
      picked = transport.pick(kind.bypassBreaker(), method.isSticky());
    } catch (HoldfastException e) {
      callback.accept(null, Failure.of(e));
      return;
    }
    monitored = true;
    startAt(picked);
  }

  void startAt(Transport.Picked picked) {
    startedAt = transport.clock.now();
    budget = transport.adaptiveTimeout.budget(kind);
    ManagedChannel channel = picked.node().channel(kind.control(), startedAt);
    if (channel == null) {
      picked.report(Verdict.EXCLUDED);
      callback.accept(null, Failure.permanent(Reason.CLOSED.exception("the client is closed")));
      return;
    }
    Hop hop = new Hop(channel, picked);
    currentHop = hop;
    if (monitored) {
      boolean causesPolls = method != Method.RENEW_SESSION;
      transport.monitor(picked.node())
          .track(hop, !kind.isLongRunning(), hop::forceTimeout, () -> causesPolls && !cancelled);
    }
    hop.run();
  }

  @Override
  public void cancel() {
    cancelled = true;
    Hop hop = currentHop;
    if (hop != null) {
      hop.periodicProbe.cancel();
      hop.abort();
      transport.prober.onAttemptCancelled(hop.picked.node());
    }
  }

  /** Records whether a call was assigned to a connection. If it was not, the server cannot have received it. */
  private static final class ConnectionTracer extends ClientStreamTracer.Factory {
    volatile boolean connected;

    @Override
    public ClientStreamTracer newClientStreamTracer(ClientStreamTracer.StreamInfo info, Metadata headers) {
      return new ClientStreamTracer() {
        @Override
        public void streamCreated(Attributes transport, Metadata sent) {
          connected = true;
        }
      };
    }
  }

  /** The part of the attempt that goes to one node. */
  private final class Hop extends ClientCall.Listener<A> {
    private final ManagedChannel channel;
    private final Transport.Picked picked;
    private final AtomicBoolean sendStarted = new AtomicBoolean();
    private volatile Cancellable connectTimer = Cancellable.NOOP;
    private volatile Cancellable periodicProbe = Cancellable.NOOP;
    private volatile ClientCall<Q, A> call;
    private volatile boolean timedOut;
    private volatile boolean written; // the request was passed to gRPC
    private final ConnectionTracer tracer = new ConnectionTracer();
    private long sentAt;
    private A message;

    Hop(ManagedChannel channel, Transport.Picked picked) {
      this.channel = channel;
      this.picked = picked;
    }

    void run() {
      if (kind == CallKind.PROBE) {
        sendOnce(); // a probe that waited for the channel would fail early if another attempt replaced it
        return;
      }
      if (kind.isLongRunning()) {
        periodicProbe = transport.prober.probePeriodically(picked.node(), this::forceTimeout);
        if (timedOut) {
          periodicProbe.cancel(); // the hop may have ended before the field was assigned
        }
      }
      connect();
      if (!sendStarted.get()) {
        connectTimer = transport.timers.schedule(kind.isLongRunning()
            ? CallKind.MAX_ATTEMPT_TIMEOUT : budget.timeout(), this::onConnectTimeout);
      }
    }

    /**
     * Ends the wait for a connection. gRPC would wait forever for a peer that accepts but never completes the
     * handshake.
     */
    private void onConnectTimeout() {
      if (!sendStarted.compareAndSet(false, true)) {
        return;
      }
      if (cancelled) { // onClose ignores cancelled attempts, so replace the connection here
        picked.node().redial(kind.control(), transport.clock.now());
      }
      if (kind.isLongRunning()) {
        timedOut = true; // other kinds fail on their gRPC deadline, which has now passed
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
        sendOnce(); // either connected, or the call will fail fast
      }
    }

    private void sendOnce() {
      if (sendStarted.compareAndSet(false, true)) {
        connectTimer.cancel();
        send();
      }
    }

    private void send() {
      sentAt = transport.clock.now();
      CallOptions options = CallOptions.DEFAULT.withStreamTracerFactory(tracer);
      if (budget.timeout() > 0) {
        long remaining = Math.max(1_000_000, startedAt + budget.timeout() - sentAt);
        options = options.withDeadline(transport.config.platform.deadlineAfter(remaining));
      }
      ClientCall<Q, A> started = channel.newCall(method.descriptor(), options);
      started.start(this, transport.credentials.headers());
      started.request(2); // one more than expected, as gRPC's unary stubs do
      if (!cancelled && !timedOut) { // a request that was abandoned while connecting must not execute
        written = true;
        started.sendMessage(request);
        started.halfClose();
      }
      call = started; // published last, because gRPC forbids cancel before start
      if (cancelled || timedOut) {
        abort();
      }
    }

    /** Fails the hop as if its deadline had passed, even if it is still connecting. */
    private void forceTimeout() {
      timedOut = true;
      sendOnce();
      abort();
    }

    private void abort() {
      ClientCall<Q, A> started = call;
      if (started != null) {
        started.cancel("attempt aborted", null);
      }
    }

    @Override
    public void onMessage(A response) {
      message = response;
    }

    @Override
    public void onClose(Status closed, Metadata trailers) {
      currentHop = null;
      transport.monitor(picked.node()).untrack(this);
      periodicProbe.cancel();
      Status status = timedOut && closed.getCode() == Status.Code.CANCELLED ? FORCED_TIMEOUT : closed;
      long elapsed = transport.clock.now() - sentAt;
      Node node = picked.node();
      Failure failure = updateRetryBudget(status, classify(status, trailers, node, elapsed));
      picked.report(Verdict.of(failure, cancelled));
      if (failure == null) {
        callback.accept(new RpcClient.Response<>(message, sentAt, elapsed, transport), null);
        return;
      }
      if (cancelled || !failure.retryable() && !failure.mayBeFromProxy()) {
        callback.accept(null, failure);
        return;
      }
      if (failure.reason() == Reason.RATE_LIMITED) {
        transport.recordFailure(failure);
        callback.accept(null, failure);
        return;
      }
      if (failure.reason() == Reason.NOT_LEADER && transport.followRedirect(failure.leader(), node)
          && redirects++ < MAX_REDIRECTS) {
        start();
        return;
      }
      transport.advance(node, failure);
      if (kind == CallKind.PROBE && failure.networkError() && status.getCode() == Status.Code.DEADLINE_EXCEEDED) {
        transport.prober.onProbeTimeout(node); // after advance, so that the aborted calls retry on another node
      }
      callback.accept(null, failure);
    }

    /** Returns the failure to report, which delays its retry if the budget is exhausted. */
    private Failure updateRetryBudget(Status status, Failure failure) {
      if (failure == null) {
        transport.retryBudget.onSuccess();
        return null;
      }
      boolean expired = !timedOut && failure.networkError() && status.getCode() == Status.Code.DEADLINE_EXCEEDED;
      boolean costs = expired || failure.reason() == Reason.NO_QUORUM || failure.reason() == Reason.OUTCOME_UNKNOWN;
      return costs && !cancelled ? transport.retryBudget.charge(failure) : failure;
    }

    private void updateNodeHealth(Status status, Failure failure, Node node, long elapsed) {
      boolean measuresLoad = kind != CallKind.PROBE; // probe latency does not reflect server load
      if (failure == null || !failure.networkError()) {
        if (failure != null && failure.reason() == Reason.NO_QUORUM) {
          node.redial(kind.control(), transport.clock.now()); // a load balancer may choose a healthy node
        } else {
          node.onResponse();
        }
        if (measuresLoad) {
          transport.adaptiveTimeout.onResponse(budget, elapsed);
        }
        return;
      }
      transport.onNetworkFailure(node, kind.control(), status.getCode() == Status.Code.DEADLINE_EXCEEDED);
      if (measuresLoad && !timedOut && status.getCode() == Status.Code.DEADLINE_EXCEEDED) {
        transport.adaptiveTimeout.onTimeout(budget);
      }
    }

    private Failure classify(Status status, Metadata trailers, Node node, long elapsed) {
      Failure failure = status.isOk() ? null : CallErrors.of(status, trailers, node.endpoint);
      if (!cancelled) { // a cancellation is no evidence of the node's health
        updateNodeHealth(status, failure, node, elapsed);
      }
      if (failure != null) {
        return written && tracer.connected ? failure : failure.asUnsent();
      }
      if (message == null) {
        return Failure.of(Reason.INTERNAL, "call ended without a response");
      }
      Failure mismatch = transport.checkCluster(node, method.cluster().apply(message));
      if (mismatch == null) {
        node.reachable = true;
        transport.onHints(method.cluster().apply(message), node, method.isSticky(), Method.EXECUTE.equals(method));
        if (method.isSticky()) {
          transport.controlNode.set(node);
        }
        transport.lastResponder = node;
        transport.monitor(node).observe(method.cluster().apply(message));
      }
      return mismatch;
    }
  }
}
