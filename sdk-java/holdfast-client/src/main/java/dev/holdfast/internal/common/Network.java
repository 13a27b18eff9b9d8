package dev.holdfast.internal.common;

import io.grpc.Deadline;
import io.grpc.ManagedChannel;
import java.net.InetAddress;

/** A test's replacement for gRPC's connections, and for the clock of their deadlines. */
public interface Network {
  /** Returns a channel to a base URL. The address is null until the host has been resolved. */
  ManagedChannel dial(String url, InetAddress address);

  Deadline deadlineAfter(long nanos);
}
