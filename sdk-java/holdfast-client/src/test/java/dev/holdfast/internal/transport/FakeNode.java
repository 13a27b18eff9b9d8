package dev.holdfast.internal.transport;

import static org.junit.jupiter.api.Assertions.assertSame;

import com.google.protobuf.Any;
import com.google.protobuf.MessageLite;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.simulation.ScriptedCall;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.protobuf.StatusProto;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Function;

/** A node with scripted responses, on the network of a {@link dev.holdfast.simulation.Simulator}. */
public class FakeNode implements AutoCloseable {
  /** A scripted value that leaves the call without a response. */
  public static final Object NO_RESPONSE = new Object();

  public final List<Object> requests = new CopyOnWriteArrayList<>();
  private final Map<String, Function<Object, Object>> handlers = new ConcurrentHashMap<>();
  private final List<ScriptedCall<?, ?>> calls = new ArrayList<>();
  private final String url;
  private boolean down;

  public FakeNode(String url) {
    this.url = url;
  }

  /**
   * Sets a method's handler, which returns a message, a list of stream messages, a status exception or
   * {@link #NO_RESPONSE}. It must not block, but may return a future of one of these.
   */
  public FakeNode on(Method<?, ?> method, Function<Object, Object> response) {
    handlers.put(method.descriptor().getFullMethodName(), response);
    return this;
  }

  public String url() {
    return url;
  }

  /** Records a request, and returns what its handler does. */
  Object handle(String method, Object request) {
    requests.add(request);
    return handlers.getOrDefault(method, r -> Status.UNIMPLEMENTED.asRuntimeException()).apply(request);
  }

  public void serve(ScriptedCall<?, ?> call) {
    if (down) {
      call.refuse();
      return;
    }
    calls.add(call);
    respond(call, handle(call.method.getFullMethodName(), call.message()));
  }

  private static void respond(ScriptedCall<?, ?> call, Object response) {
    switch (response) {
      case CompletableFuture<?> later -> later.thenAccept(value -> respond(call, value));
      case StatusRuntimeException e ->
          call.end(e.getStatus(), e.getTrailers() == null ? new Metadata() : e.getTrailers());
      case List<?> messages -> messages.forEach(message -> respond(call, message)); // the stream stays open
      case MessageLite message -> call.respond(message.toByteArray());
      default -> assertSame(NO_RESPONSE, response);
    }
  }

  public static StatusRuntimeException rejection(ErrorReason reason, String leader) {
    return StatusProto.toStatusRuntimeException(com.google.rpc.Status.newBuilder()
        .setCode(Status.Code.UNAVAILABLE.value())
        .addDetails(Any.pack(ErrorsProto.Error.newBuilder().setReason(reason).setLeader(leader)
            .setMessage(reason.name()).build())).build());
  }

  /** Restarts at the same address. */
  void restart() throws IOException {
    close();
    down = false;
  }

  /** Resets the calls in flight, and refuses connections. */
  @Override
  public void close() {
    down = true;
    calls.forEach(ScriptedCall::reset);
  }
}
