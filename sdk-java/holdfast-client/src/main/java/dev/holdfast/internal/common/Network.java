package dev.holdfast.internal.common;

import io.grpc.ManagedChannel;

/** A test's replacement for gRPC's connections. */
public interface Network {
  /** Returns a channel to a base URL. */
  ManagedChannel dial(String url);
}
