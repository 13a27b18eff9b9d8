package dev.holdfast.simulation;

import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Timers;
import io.grpc.Attributes;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ClientStreamTracer;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.io.ByteArrayInputStream;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * One call on a {@link ScriptedNetwork}. The client uses it as a {@link ClientCall}, and the script responds through
 * the other public methods, which have no effect once the call has ended. As in gRPC, the listener runs on an event
 * loop and receives only the messages that it has requested.
 */
public final class ScriptedCall<Q, A> extends ClientCall<Q, A> {
  public final ScriptedNetwork.Connection connection;
  public final MethodDescriptor<Q, A> method;
  private final CallOptions options;
  private final Timers eventLoop;
  private final Consumer<ScriptedCall<?, ?>> script;
  private final Deque<A> unread = new ArrayDeque<>();
  private Listener<A> listener;
  private Metadata headers;
  private Q request;
  private Runnable onAbort = () -> { };
  private Cancellable deadline = Cancellable.NOOP;
  private long requested;
  private Status status; // null until the call ends
  private Metadata trailers;
  private boolean refused;
  private boolean closed; // the listener has been told

  ScriptedCall(ScriptedNetwork.Connection connection, MethodDescriptor<Q, A> method, CallOptions options,
      Timers eventLoop, Consumer<ScriptedCall<?, ?>> script) {
    this.connection = connection;
    this.method = method;
    this.options = options;
    this.eventLoop = eventLoop;
    this.script = script;
  }

  public Q message() {
    return request;
  }

  public Metadata headers() {
    return headers;
  }

  /** Sets what to do if the client cancels the call, closes its connection or lets its deadline pass. */
  public void onAbort(Runnable action) {
    onAbort = action;
  }

  /** Sends an encoded response, which ends a unary call. */
  public void respond(byte[] message) {
    if (status == null) {
      unread.add(method.parseResponse(new ByteArrayInputStream(message)));
      if (method.getType().serverSendsOneMessage()) {
        end(Status.OK, new Metadata());
      }
      eventLoop.execute(this::deliver);
    }
  }

  /** Ends the call after the messages that have been sent. */
  public void end(Status end, Metadata endTrailers) {
    if (status == null) {
      status = end;
      trailers = endTrailers;
      deadline.cancel();
      connection.calls.remove(this);
      eventLoop.execute(this::deliver);
    }
  }

  /** Fails the call without a connection, so the client knows that the request was not sent. */
  public void refuse() {
    refused |= status == null;
    end(Status.UNAVAILABLE.withDescription("connection refused"), new Metadata());
  }

  /** Fails the call as a broken connection does. */
  public void reset() {
    end(Status.UNAVAILABLE.withDescription("connection reset"), new Metadata());
  }

  void abort(Status reason) {
    unread.clear();
    if (status == null) {
      end(reason, new Metadata());
      onAbort.run();
    }
    eventLoop.execute(this::deliver);
  }

  private void deliver() {
    while (requested > 0 && !unread.isEmpty()) {
      requested--;
      listener.onMessage(unread.poll());
    }
    if (status == null || !unread.isEmpty() || closed) {
      return;
    }
    closed = true;
    if (!refused) {
      ClientStreamTracer.StreamInfo info = ClientStreamTracer.StreamInfo.newBuilder().build();
      options.getStreamTracerFactories()
          .forEach(factory -> factory.newClientStreamTracer(info, headers).streamCreated(Attributes.EMPTY, headers));
    }
    listener.onClose(status, trailers);
  }

  @Override
  public void start(Listener<A> responseListener, Metadata requestHeaders) {
    listener = responseListener;
    headers = requestHeaders;
    connection.calls.add(this);
    if (connection.isShutdown()) {
      refuse();
    } else if (options.getDeadline() != null) {
      deadline = eventLoop.schedule(options.getDeadline().timeRemaining(TimeUnit.NANOSECONDS),
          () -> abort(Status.DEADLINE_EXCEEDED));
    }
  }

  @Override
  public void request(int messages) {
    requested += messages;
    eventLoop.execute(this::deliver);
  }

  @Override
  public void sendMessage(Q message) {
    request = message;
  }

  @Override
  public void halfClose() {
    if (status == null) {
      script.accept(this);
    }
  }

  @Override
  public void cancel(String message, Throwable cause) {
    abort(Status.CANCELLED.withDescription(message));
  }
}
