package dev.holdfast.internal.transport;

import io.grpc.EquivalentAddressGroup;
import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import io.grpc.Status;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.URI;
import java.net.URLEncoder;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * Resolves the host of one endpoint. gRPC's DNS resolver is not used, because it rejects some valid hosts (see
 * {@link Endpoint#hasUriHost}) and is missing from a single jar whose service files were not merged.
 *
 * <p>gRPC calls the methods in its synchronization context, which also guards the fields.
 */
final class HostResolver extends NameResolver {
  /** A blocking DNS lookup. */
  interface Lookup {
    InetAddress[] addresses(String host) throws UnknownHostException;
  }

  /** Creates the resolvers for the targets of one URI scheme. */
  static final class Provider extends NameResolverProvider {
    private final String scheme;
    private final Lookup lookup;

    Provider(String scheme, Lookup lookup) {
      this.scheme = scheme;
      this.lookup = lookup;
    }

    String target(Endpoint endpoint) {
      return scheme + ":///" + URLEncoder.encode(endpoint.toString(), StandardCharsets.UTF_8);
    }

    @Override
    public NameResolver newNameResolver(URI target, Args args) {
      return scheme.equals(target.getScheme())
          ? new HostResolver(Endpoint.parse(target.getPath().substring(1)), lookup, args) : null;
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

  private final Endpoint endpoint;
  private final Lookup lookup;
  private final Args args;
  private Listener2 listener; // null before the start and after the shutdown
  private boolean resolving;

  private HostResolver(Endpoint endpoint, Lookup lookup, Args args) {
    this.endpoint = endpoint;
    this.lookup = lookup;
    this.args = args;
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
  @SuppressWarnings("deprecation") // older gRPC releases lack the replacement of setAddresses
  public void refresh() {
    if (listener == null || resolving) {
      return;
    }
    resolving = true;
    args.getOffloadExecutor().execute(() -> {
      try {
        List<EquivalentAddressGroup> addresses = resolve().map(EquivalentAddressGroup::new).toList();
        report(to -> to.onResult(ResolutionResult.newBuilder().setAddresses(addresses).build()));
      } catch (IOException | RuntimeException e) {
        report(to -> to.onError(Status.UNAVAILABLE.withDescription("cannot resolve " + endpoint.host()).withCause(e)));
      }
    });
  }

  private Stream<SocketAddress> resolve() throws IOException {
    SocketAddress proxied = endpoint.hasUriHost() // the JVM selects a proxy by URI
        ? args.getProxyDetector().proxyFor(InetSocketAddress.createUnresolved(endpoint.host(), endpoint.port())) : null;
    if (proxied != null) {
      return Stream.of(proxied);
    }
    return Stream.of(lookup.addresses(endpoint.host())).map(ip -> new InetSocketAddress(ip, endpoint.port()));
  }

  private void report(Consumer<Listener2> result) {
    args.getSynchronizationContext().execute(() -> {
      resolving = false;
      if (listener != null) {
        result.accept(listener);
      }
    });
  }

  @Override
  public void shutdown() {
    listener = null;
  }
}
