package dev.holdfast.internal.transport;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ChannelCredentials;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.LoadBalancerProvider;
import io.grpc.LoadBalancerRegistry;
import io.grpc.ManagedChannelBuilder;
import io.grpc.MethodDescriptor;
import io.grpc.NameResolverRegistry;

/** Creates gRPC channels for endpoints (HF-11.34). */
final class Channels {
  private static final NodeResolver.Provider RESOLVER = new NodeResolver.Provider();

  static {
    NameResolverRegistry.getDefaultRegistry().register(RESOLVER);
  }

  private Channels() {}

  /** Returns a builder for a channel that connects to the node, and puts its prefix before the path of calls. */
  static ManagedChannelBuilder<?> builder(Node node, ChannelCredentials tls) {
    ManagedChannelBuilder<?> builder = Grpc.newChannelBuilder(RESOLVER.register(node), tls);
    return node.endpoint.prefix().isEmpty() ? builder : builder.intercept(new PathPrefix(node.endpoint.prefix()));
  }

  /** Builds a channel without using it, which fails if gRPC's classes do not link. */
  static void checkLinkage() {
    Grpc.newChannelBuilder(RESOLVER.getDefaultScheme() + ":///unused", InsecureChannelCredentials.create()).build()
        .shutdownNow();
  }

  /** Forgets a node whose channels have been shut down. */
  static void forget(Node node) {
    RESOLVER.unregister(node);
  }

  /**
   * Registers gRPC's default load balancer if it is missing. Two gRPC jars have a service file for load balancers, and
   * a single-jar build keeps only one of them unless it is told to merge them.
   */
  static void registerLoadBalancer() throws ReflectiveOperationException {
    LoadBalancerRegistry registry = LoadBalancerRegistry.getDefaultRegistry();
    if (registry.getProvider("pick_first") == null) {
      registry.register(Class.forName("io.grpc.internal.PickFirstLoadBalancerProvider")
          .asSubclass(LoadBalancerProvider.class).getConstructor().newInstance());
    }
  }

  /** gRPC sends a call to the path {@code /METHOD}, so the prefix becomes part of the method's name. */
  private record PathPrefix(String prefix) implements ClientInterceptor {
    @Override
    public <Q, A> ClientCall<Q, A> interceptCall(MethodDescriptor<Q, A> method, CallOptions options, Channel next) {
      String name = prefix.substring(1) + "/" + method.getFullMethodName();
      return next.newCall(method.toBuilder().setFullMethodName(name).build(), options);
    }
  }
}
