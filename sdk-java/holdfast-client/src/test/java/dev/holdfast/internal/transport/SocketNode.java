package dev.holdfast.internal.transport;

import com.google.protobuf.MessageLite;
import io.grpc.Metadata;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import java.io.IOException;
import java.net.DatagramSocket;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ThreadLocalRandom;

/** A fake node on a real gRPC server, for end-to-end tests. */
final class SocketNode extends FakeNode {
  /** Binding the UDP port of the same number reserves a TCP port against other tests; see server/internal/dev/ports. */
  private static final List<DatagramSocket> PORT_RESERVATIONS = new CopyOnWriteArrayList<>();

  private final String prefix;
  private Server server;
  private int port;

  SocketNode() throws IOException {
    this("");
  }

  /**
   * Serves only paths below a prefix, such as {@code a/b/}. Listens below the ephemeral port range, so that the port is
   * still free on restart.
   */
  SocketNode(String prefix) throws IOException {
    super(null); // the port is not known yet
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

  @Override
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
          respond(method, call, request);
        }
      };
    });
  }

  @SuppressWarnings("unchecked")
  private <Q, A> void respond(Method<Q, A> method, ServerCall<Q, A> call, Q request) {
    Object response = handle(method.descriptor().getFullMethodName(), request);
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

  @Override
  void restart() throws IOException {
    close();
    server = start(port);
  }

  @Override
  public void close() {
    server.shutdownNow();
    try {
      server.awaitTermination();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
