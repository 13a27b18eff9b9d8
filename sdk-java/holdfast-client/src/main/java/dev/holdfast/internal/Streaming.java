package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;

/**
 * One server stream from one node. The first message must arrive within 5 s (longer under the adaptive timeout),
 * and counts as a success for the breaker. After that, 20 s of silence aborts the stream. Silence is measured only
 * while the listener has requested a message.
 */
final class Streaming<Q, A> extends ClientCall.Listener<A> implements Cancellable {
  private final Transport transport;
  private final Method<Q, A> method;
  private final Q request;
  private final Calls.Reader<A> reader;
  private final boolean control; // session events keep the control connection from going idle
  private Transport.Picked picked;
  private ClientCall<Q, A> call;
  private boolean told; // accessed only by gRPC callbacks, which are serialized
  private Failure refused;
  private volatile boolean asking = true;
  private volatile long askedAt;
  private volatile long patience;
  private volatile boolean gone;
  private volatile boolean stalled;
  private volatile boolean over;

  Streaming(Transport transport, Method<Q, A> method, Q request, Calls.Reader<A> reader) {
    this.transport = transport;
    this.method = method;
    this.request = request;
    this.reader = reader;
    control = method.equals(Method.EVENTS);
  }

  void start() {
    try {
      picked = transport.pick(false);
    } catch (HoldfastException e) {
      reader.end(Failure.of(e));
      return;
    }
    askedAt = transport.clock.now();
    ManagedChannel channel = picked.node().channel(control, askedAt);
    if (channel == null) {
      picked.report(Verdict.EXCLUDED);
      reader.end(Failure.last(Reason.CLOSED.exception("the client is closed")));
      return;
    }
    patience = Math.min(transport.slowness.attempt(CallKind.STREAM).timeout(), transport.streamSilence);
    call = channel.newCall(method.descriptor(), CallOptions.DEFAULT);
    call.start(this, new Metadata());
    call.request(1);
    call.sendMessage(request);
    call.halfClose();
    if (method.equals(Method.EVENTS)) {
      transport.events.set(this); // published after start, since other threads may now cancel the call
    }
    transport.monitor(node()).track(this, this::abort, reader::awaited);
    if (over) {
      transport.monitor(node()).untrack(this); // it ended before it was tracked
    }
    listenFor(patience);
  }

  Node node() {
    return picked.node();
  }

  /** Schedules a check that aborts the stream if it has been silent for too long. */
  private void listenFor(long nanos) {
    transport.timers.after(nanos, () -> {
      long left = asking ? askedAt + patience - transport.clock.now() : patience;
      if (over) {
        return;
      }
      if (left > 0) {
        listenFor(left);
        return;
      }
      abort();
    });
  }

  private void abort() {
    stalled = true;
    call.cancel("nothing was heard for too long", null);
  }

  @Override
  public void cancel() {
    gone = true;
    if (call != null) {
      call.cancel("the caller has gone", null);
    }
  }

  @Override
  public void onMessage(A message) {
    asking = false;
    patience = transport.streamSilence;
    if (!told) {
      told = true;
      picked.report(Verdict.SUCCESS);
      picked.node().answered();
    }
    refused = transport.accept(picked.node(), method.cluster().apply(message));
    if (refused != null) {
      call.cancel("the message belongs to another history", null);
      return;
    }
    transport.heard(method.cluster().apply(message).getLeader(), picked.node());
    transport.monitor(node()).observe(method.cluster().apply(message).getTerm());
    reader.message(message, this::askForMore);
  }

  private void askForMore() {
    askedAt = transport.clock.now(); // written first, so that the timer never sees the previous value
    asking = true;
    call.request(1);
  }

  @Override
  public void onClose(Status status, Metadata trailers) {
    over = true;
    transport.monitor(node()).untrack(this);
    transport.events.compareAndSet(this, null);
    Failure failure = why(status, trailers);
    if (failure != null && failure.unreached() && !gone) {
      picked.node().failed(control, transport.clock.now());
    } else if (failure != null && failure.reason() == Reason.NO_QUORUM) {
      picked.node().redial(control, transport.clock.now()); // the DNS name may also resolve to a healthy node
    }
    if (!told) {
      picked.report(Verdict.of(failure, gone));
    }
    boolean elsewhere = failure != null && !gone && (failure.retryable() || failure.turnedAway())
        && !(failure.reason() == Reason.NOT_LEADER
            && transport.sentTo(failure.leader(), picked.node()));
    if (elsewhere) {
      transport.advance(picked.node(), failure);
    }
    reader.end(failure);
  }

  private Failure why(Status status, Metadata trailers) {
    if (refused != null) {
      return refused;
    }
    if (stalled) {
      return new Failure(Reason.UNAVAILABLE.exception(new Details()
          .message("the stream broke: nothing was heard for too long")), "", false, true);
    }
    return status.isOk() ? null : CallErrors.of(status, trailers, picked.node().endpoint);
  }
}
