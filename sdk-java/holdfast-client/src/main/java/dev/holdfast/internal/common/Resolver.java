package dev.holdfast.internal.common;

import java.io.IOException;
import java.net.InetAddress;
import java.util.List;

/** Looks up host names. */
public interface Resolver {
  /** Blocks until it has the current addresses, of which there is at least one, in order of preference. */
  List<InetAddress> resolve(String host) throws IOException;
}
