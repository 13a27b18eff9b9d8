package dev.holdfast.internal.transport;

import java.lang.module.ModuleDescriptor;
import java.util.Map;
import java.util.Optional;
import java.util.ServiceConfigurationError;
import java.util.TreeMap;

/**
 * Detects gRPC libraries from different releases. Maven resolves each artifact separately, so an application's own
 * gRPC dependency can replace some of ours. The mix would fail on a background thread and look like an outage.
 */
public final class GrpcVersions {
  private static final Map<String, String> CLASS_BY_ARTIFACT = Map.of(
      "grpc-api", "io.grpc.ManagedChannel",
      "grpc-core", "io.grpc.internal.GrpcUtil",
      "grpc-netty-shaded", "io.grpc.netty.shaded.io.grpc.netty.NettyChannelProvider");
  private static final String REMEDY =
      "; use one version for all io.grpc artifacts, for example by importing io.grpc:grpc-bom";
  private static volatile boolean verified;

  private GrpcVersions() {}

  /** Throws IllegalStateException if the libraries do not match or cannot be loaded. Opens no connection. */
  public static void check() {
    if (verified) {
      return;
    }
    Map<String, String> versions = new TreeMap<>();
    CLASS_BY_ARTIFACT.forEach((artifact, name) -> versionOf(name).ifPresent(v -> versions.put(artifact, v)));
    if (versions.values().stream().map(v -> v.replaceFirst("^(\\d+\\.\\d+).*", "$1")).distinct().count() > 1) {
      throw new IllegalStateException("mismatched gRPC versions " + versions + REMEDY);
    }
    try { // a merged jar has lost the versions, so also check that the classes link
      Channels.registerLoadBalancer();
      Channels.checkLinkage();
    } catch (ReflectiveOperationException | RuntimeException e) {
      throw new IllegalStateException("cannot load gRPC (" + e + "); a single-jar build must keep gRPC's classes and"
          + " merge the files in META-INF/services, as with the shade plugin's ServicesResourceTransformer", e);
    } catch (LinkageError | ServiceConfigurationError e) {
      throw new IllegalStateException("cannot load gRPC, probably because of mismatched gRPC versions (" + e + ")"
          + REMEDY, e);
    }
    verified = true;
  }

  private static Optional<String> versionOf(String className) {
    try {
      Class<?> type = Class.forName(className, false, GrpcVersions.class.getClassLoader());
      return Optional.ofNullable(type.getPackage().getImplementationVersion())
          .or(() -> Optional.ofNullable(type.getModule().getDescriptor()).flatMap(ModuleDescriptor::rawVersion));
    } catch (ClassNotFoundException | LinkageError e) {
      return Optional.empty(); // the application may use another transport
    }
  }
}
