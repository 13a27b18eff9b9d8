package dev.holdfast.internal.transport;

import io.grpc.EquivalentAddressGroup;
import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import io.grpc.Status;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Gives a channel the address of its {@link Node}, or of the proxy for its endpoint, and the endpoint's name as its
 * authority. The name thus stays in the Host header, in SNI and in the certificate check.
 *
 * <p>gRPC calls the methods in its synchronization context, which also guards the fields.
 */
final class NodeResolver extends NameResolver {
  /** Finds a channel's node by its target, which is the only argument that every gRPC release passes to a resolver. */
  static final class Provider extends NameResolverProvider {
    /** Unique, because gRPC's registry may be shared by copies of the SDK in several class loaders. */
    private final String scheme = "holdfast-" + UUID.randomUUID();
    private final Map<String, Node> nodes = new ConcurrentHashMap<>();

    /** Returns the target for a node's channels, which is valid until {@link #unregister}. */
    String register(Node node) {
      nodes.put("/" + node.id, node);
      return scheme + ":///" + node.id;
    }

    void unregister(Node node) {
      nodes.remove("/" + node.id);
    }

    @Override
    public NameResolver newNameResolver(URI target, Args args) {
      return scheme.equals(target.getScheme()) ? new NodeResolver(nodes.get(target.getPath()), args) : null;
    }

    @Override
    public String getDefaultScheme() {
      return scheme;
    }

    @Override
    protected boolean isAvailable() {
      return true;
    }

    /** The lowest priority, so that the application's other channels keep their default resolver. */
    @Override
    protected int priority() {
      return 0;
    }
  }

  private final Node node; // null if the channel will never connect
  private final Endpoint endpoint;
  private final Args args;
  private Listener2 listener; // null before the start and after the shutdown
  private boolean resolving;

  private NodeResolver(Node node, Args args) {
    this.node = node;
    this.args = args;
    endpoint = node == null ? Endpoint.parse("localhost") : node.endpoint;
  }

  /** If gRPC cannot parse the authority, it verifies the server's certificate against all of it, port included. */
  @Override
  public String getServiceAuthority() {
    return endpoint.secure() && !endpoint.hasUriHost() ? endpoint.host() : endpoint.host() + ":" + endpoint.port();
  }

  @Override
  public void start(Listener2 started) {
    listener = started;
    refresh();
  }

  @Override
  public void refresh() {
    if (listener == null || resolving || node == null) {
      return;
    }
    resolving = true;
    CompletableFuture.supplyAsync(this::proxy, args.getOffloadExecutor())
        .thenCompose(proxy -> proxy != null ? CompletableFuture.completedFuture(proxy)
            : node.host.resolved().thenApply(resolved -> direct()))
        .whenComplete((address, e) -> args.getSynchronizationContext().execute(() -> report(address, e)));
  }

  private SocketAddress direct() {
    // Without an address, the proxy settings have just changed. InetSocketAddress would substitute the local host.
    return new InetSocketAddress(Objects.requireNonNull(node.address, "address"), endpoint.port());
  }

  /** Returns the proxy's address, or null. */
  private SocketAddress proxy() {
    try {
      return !endpoint.hasUriHost() ? null // the JVM selects a proxy by URI
          : args.getProxyDetector().proxyFor(InetSocketAddress.createUnresolved(endpoint.host(), endpoint.port()));
    } catch (IOException e) {
      throw new CompletionException(e);
    }
  }

  @SuppressWarnings("deprecation") // older gRPC releases lack the replacement of setAddresses
  private void report(SocketAddress address, Throwable e) {
    resolving = false;
    if (listener == null) {
      return;
    }
    if (e == null) {
      List<EquivalentAddressGroup> addresses = List.of(new EquivalentAddressGroup(address));
      listener.onResult(ResolutionResult.newBuilder().setAddresses(addresses).build());
    } else {
      listener.onError(Status.UNAVAILABLE.withDescription("cannot resolve " + endpoint.host()).withCause(e.getCause()));
    }
  }

  @Override
  public void shutdown() {
    listener = null;
  }
}
