package dev.holdfast.internal.transport;

import com.google.protobuf.Any;
import com.google.protobuf.MessageLite;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import io.grpc.Metadata;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.protobuf.StatusProto;
import java.io.IOException;
import java.net.DatagramSocket;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/** A gRPC server with scripted responses. */
public final class FakeNode implements AutoCloseable {
  /** A scripted value that leaves the call without a response. */
  public static final Object NO_RESPONSE = new Object();
  /** Binding the UDP port of the same number reserves a TCP port against other tests; see server/internal/dev/ports. */
  private static final List<DatagramSocket> PORT_RESERVATIONS = new CopyOnWriteArrayList<>();

  public final List<Object> requests = new CopyOnWriteArrayList<>();
  private final Map<String, Function<Object, Object>> handlers = new ConcurrentHashMap<>();
  private final String prefix;
  private Server server;
  private int port;

  public FakeNode() throws IOException {
    this("");
  }

  /**
   * Serves only paths below a prefix, such as {@code a/b/}. Listens below the ephemeral port range, so that the port is
   * still free on restart.
   */
  FakeNode(String prefix) throws IOException {
    this.prefix = prefix;
    for (int tries = 1; server == null; tries++) {
      port = ThreadLocalRandom.current().nextInt(10_000, 32_000);
      try {
        PORT_RESERVATIONS.add(new DatagramSocket(new InetSocketAddress("127.0.0.1", port)));
        server = start(port);
      } catch (IOException e) {
        if (tries == 200) {
          throw e;
        }
      }
    }
  }

  private Server start(int at) throws IOException {
    ServerServiceDefinition.Builder locks =
        ServerServiceDefinition.builder(prefix + "holdfast.v1.LockService");
    add(locks, Method.GET_LOCK);
    add(locks, Method.EXECUTE);
    add(locks, Method.ACQUIRE);
    add(locks, Method.RELEASE);
    add(locks, Method.WATCH_LOCKS);
    ServerServiceDefinition.Builder sessions =
        ServerServiceDefinition.builder(prefix + "holdfast.v1.SessionService");
    add(sessions, Method.OPEN_SESSION);
    add(sessions, Method.RENEW_SESSION);
    add(sessions, Method.CLOSE_SESSION);
    add(sessions, Method.EVENTS);
    ServerServiceDefinition.Builder admin = ServerServiceDefinition.builder(prefix + "holdfast.v1.AdminService");
    add(admin, Method.REVOKE_GRANT);
    ServerServiceDefinition.Builder cluster = ServerServiceDefinition.builder(prefix + "holdfast.v1.ClusterService");
    add(cluster, Method.AWAIT_LEADER);
    return NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", at))
        .addService(locks.build()).addService(sessions.build()).addService(admin.build())
        .addService(cluster.build()).build().start();
  }

  /**
   * Sets a method's handler, which returns a message, a list of stream messages, a status exception or
   * {@link #NO_RESPONSE}.
   */
  public FakeNode on(Method<?, ?> method, Function<Object, Object> response) {
    handlers.put(method.descriptor().getFullMethodName(), response);
    return this;
  }

  public String url() {
    return "http://127.0.0.1:" + port;
  }

  private <Q, A> void add(ServerServiceDefinition.Builder server, Method<Q, A> method) {
    var prefixed = method.descriptor().toBuilder().setFullMethodName(prefix + method.descriptor().getFullMethodName());
    server.addMethod(prefixed.build(), (ServerCall<Q, A> call, Metadata headers) -> {
      call.request(1);
      return new ServerCall.Listener<Q>() {
        @Override
        public void onMessage(Q request) {
          requests.add(request);
          respond(method, call, request);
        }
      };
    });
  }

  @SuppressWarnings("unchecked")
  private <Q, A> void respond(Method<Q, A> method, ServerCall<Q, A> call, Q request) {
    Object response = handlers.getOrDefault(method.descriptor().getFullMethodName(),
        r -> Status.UNIMPLEMENTED.asRuntimeException()).apply(request);
    if (response == NO_RESPONSE) {
      return;
    }
    call.sendHeaders(new Metadata());
    if (response instanceof StatusRuntimeException e) {
      call.close(e.getStatus(), e.getTrailers() == null ? new Metadata() : e.getTrailers());
    } else if (response instanceof List<?> messages) {
      messages.forEach(m -> call.sendMessage((A) m)); // the stream stays open
    } else {
      call.sendMessage((A) (MessageLite) response);
      call.close(Status.OK, new Metadata());
    }
  }

  public static StatusRuntimeException rejection(ErrorReason reason, String leader) {
    return StatusProto.toStatusRuntimeException(com.google.rpc.Status.newBuilder()
        .setCode(Status.Code.UNAVAILABLE.value())
        .addDetails(Any.pack(ErrorsProto.Error.newBuilder().setReason(reason).setLeader(leader)
            .setMessage(reason.name()).build())).build());
  }

  /** Restarts on the same port. */
  void restart() throws Exception {
    close();
    server = start(port);
  }

  @Override
  public void close() {
    server.shutdownNow();
    try {
      server.awaitTermination(10, TimeUnit.SECONDS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
