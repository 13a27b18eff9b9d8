package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.function.Consumer;

/**
 * One server stream from one node. The first message must arrive within 5 s (longer under the adaptive timeout),
 * and counts as a success for the breaker. After that, 20 s of silence aborts the stream. Silence is measured only
 * while the listener has requested a message.
 */
final class StreamAttempt<Q, A> extends ClientCall.Listener<A> implements Cancellable {
  /** Nanoseconds of silence after which a stream is considered dead. The server sends a message every 10 s. */
  static final long IDLE_TIMEOUT = 20_000_000_000L;

  private final Transport transport;
  private final Method<Q, A> method;
  private final Q request;
  private final RpcClient.StreamListener<A> listener;
  private final Consumer<Failure> onFailure; // replaces listener.onEnd for failures
  private final boolean control; // session events keep the control connection from going idle
  private final boolean sticky; // the event stream of an idle session does not follow the leader
  private Transport.Picked picked;
  private ClientCall<Q, A> call;
  private boolean breakerNotified; // accessed only by gRPC callbacks, which are serialized
  private Failure clusterMismatch;
  private volatile boolean awaitingMessage = true;
  private volatile long requestedAt;
  private volatile long idleTimeout;
  private volatile boolean cancelled;
  private volatile boolean stalled;
  private volatile boolean closed;

  StreamAttempt(Transport transport, Method<Q, A> method, Q request, RpcClient.StreamListener<A> listener,
      Consumer<Failure> onFailure) {
    this.onFailure = onFailure;
    this.transport = transport;
    this.method = method;
    this.request = request;
    this.listener = listener;
    control = method.equals(Method.EVENTS);
    sticky = control && !listener.isAwaited();
  }

  void start() {
    try {
      picked = transport.pick(false, sticky);
    } catch (HoldfastException e) {
      onFailure.accept(Failure.of(e));
      return;
    }
    requestedAt = transport.clock.now();
    ManagedChannel channel = picked.node().channel(control, requestedAt);
    if (channel == null) {
      picked.report(Verdict.EXCLUDED);
      onFailure.accept(Failure.permanent(Reason.CLOSED.exception("the client is closed")));
      return;
    }
    idleTimeout = Math.min(transport.adaptiveTimeout.budget(CallKind.STREAM).timeout(), IDLE_TIMEOUT);
    call = channel.newCall(method.descriptor(), CallOptions.DEFAULT);
    call.start(this, transport.credentials.headers());
    call.request(1);
    call.sendMessage(request);
    call.halfClose();
    if (method.equals(Method.EVENTS)) {
      transport.events.set(this); // published after start, since other threads may now cancel the call
    }
    transport.monitor(node()).track(this, false, this::abort, this::isAwaited);
    if (closed) {
      transport.monitor(node()).untrack(this); // it ended before it was tracked
    }
    scheduleIdleCheck(idleTimeout);
  }

  Node node() {
    return picked.node();
  }

  boolean isAwaited() {
    return listener.isAwaited();
  }

  /** Schedules a check that aborts the stream if it has been silent for too long. */
  private void scheduleIdleCheck(long nanos) {
    transport.timers.schedule(nanos, () -> {
      long remaining = awaitingMessage ? requestedAt + idleTimeout - transport.clock.now() : idleTimeout;
      if (closed) {
        return;
      }
      if (remaining > 0) {
        scheduleIdleCheck(remaining);
        return;
      }
      abort();
    });
  }

  private void abort() {
    stalled = true;
    call.cancel("stream idle timeout", null);
  }

  @Override
  public void cancel() {
    cancelled = true;
    if (call != null) {
      call.cancel("stream cancelled", null);
    }
  }

  @Override
  public void onMessage(A message) {
    awaitingMessage = false;
    idleTimeout = IDLE_TIMEOUT;
    boolean first = !breakerNotified;
    if (first) {
      breakerNotified = true;
      picked.report(Verdict.SUCCESS);
      picked.node().onResponse();
    }
    clusterMismatch = transport.checkCluster(picked.node(), method.cluster().apply(message));
    if (clusterMismatch != null) {
      call.cancel("message is from another cluster or an older epoch", null);
      return;
    }
    transport.onHints(method.cluster().apply(message), picked.node(), sticky, false);
    if (first && control) {
      transport.controlNode.set(picked.node());
    }
    transport.monitor(node()).observe(method.cluster().apply(message));
    listener.onMessage(message, this::requestNext);
  }

  private void requestNext() {
    requestedAt = transport.clock.now(); // written first, so that the timer never sees the previous value
    awaitingMessage = true;
    call.request(1);
  }

  @Override
  public void onClose(Status status, Metadata trailers) {
    closed = true;
    transport.monitor(node()).untrack(this);
    transport.events.compareAndSet(this, null);
    Failure failure = toFailure(status, trailers);
    if (failure != null && failure.networkError() && !cancelled) {
      transport.onNetworkFailure(picked.node(), control, stalled);
    } else if (failure != null && failure.reason() == Reason.NO_QUORUM) {
      picked.node().redial(control, transport.clock.now()); // a load balancer may choose a healthy node
    }
    if (!breakerNotified) {
      picked.report(Verdict.of(failure, cancelled));
    }
    boolean switchNode = failure != null && !cancelled && (failure.retryable() || failure.mayBeFromProxy())
        && !(failure.reason() == Reason.NOT_LEADER
            && transport.followRedirect(failure.leader(), picked.node()));
    if (switchNode) {
      transport.advance(picked.node(), failure);
    }
    if (failure == null) {
      listener.onEnd(null);
    } else {
      onFailure.accept(failure);
    }
  }

  private Failure toFailure(Status status, Metadata trailers) {
    if (clusterMismatch != null) {
      return clusterMismatch;
    }
    if (stalled) {
      return new Failure(Reason.UNAVAILABLE.exception(new Details()
          .message("stream idle timeout")), "", false, true, null);
    }
    if (breakerNotified && status.getCode() == Status.Code.UNAUTHENTICATED) {
      return null; // the stream outlived its credential; the listener resumes it with the current one
    }
    return status.isOk() ? null : CallErrors.of(status, trailers, picked.node().endpoint);
  }
}
