package dev.holdfast.internal;

import io.grpc.ChannelCredentials;
import io.grpc.ConnectivityState;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.TlsChannelCredentials;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.ReentrantLock;
import javax.net.ssl.KeyManager;
import javax.net.ssl.TrustManager;

/**
 * One endpoint: its breaker and its two connections, of which renewals and events have one. No channel is closed
 * under the lock: the callbacks of its calls run there and then, and look for other nodes.
 */
final class Node {
  private static final long DISTRUST = 10_000_000_000L;
  private static final long REDIAL_FIRST = 1_000_000_000;
  private static final long REDIAL_MOST = 30 * REDIAL_FIRST;
  private static final int PING_AFTER = 12; // seconds; a stream that is well brings something sooner
  private static final int RESPONSE_BYTES = 64 << 20;
  private static final int METADATA_BYTES = 64 << 10;

  final Endpoint endpoint;
  final Breaker breaker;
  long drawsAt = Long.MIN_VALUE; // when it may draw the events again; guarded by the transport
  final AtomicLong checkAt = new AtomicLong(Long.MIN_VALUE); // when it may be checked again
  volatile boolean reachable; // it was given or has answered, and has not failed since
  private final Config config;
  private final ReentrantLock lock = new ReentrantLock();
  private final List<ManagedChannel> old = new ArrayList<>();
  private final Way control = new Way();
  private final Way data = new Way();
  private volatile boolean silent; // nothing was answered since connections were given up
  private long pause = REDIAL_FIRST; // before connections are given up again
  private volatile long distrusted = Long.MIN_VALUE;
  private boolean closed;

  /** The connection for one kind of call. */
  private static final class Way {
    ManagedChannel channel; // null until it is used
    boolean givenUp;
    long givenUpAt;
    long dialledAt; // when it was made anew, for whatever reason

    boolean failing() {
      return channel != null && channel.getState(false) == ConnectivityState.TRANSIENT_FAILURE;
    }
  }

  Node(Endpoint endpoint, Breaker breaker, Config config) {
    this.endpoint = endpoint;
    this.breaker = breaker;
    this.config = config;
  }

  /**
   * The channel for calls of a kind; null if the client is closed. If there is no connection because none could be
   * made, it is a new one, and gRPC's own pauses, which can be minutes, are not waited for. The old one made idle
   * would not do: gRPC may get to that a moment later, and until then its calls fail as before.
   */
  ManagedChannel channel(boolean forControl, long now) {
    ManagedChannel channel;
    ManagedChannel failed = null;
    lock.lock();
    try {
      if (closed) {
        return null;
      }
      Way way = forControl ? control : data;
      if (way.failing() && now - way.dialledAt >= REDIAL_FIRST) {
        way.dialledAt = now;
        failed = way.channel;
        leave(way);
      }
      if (way.channel == null) {
        way.channel = dial(way.givenUp);
      }
      channel = way.channel;
    } finally {
      lock.unlock();
    }
    if (failed != null) {
      failed.shutdown();
    }
    return channel;
  }

  /** Whether gRPC says that a connection could not be made. Its calls hear of it a moment earlier. */
  boolean failing() {
    lock.lock();
    try {
      return control.failing() || data.failing();
    } finally {
      lock.unlock();
    }
  }

  /** After a failure the addresses of a name are tried in an order of chance: the first must not hide the others. */
  private ManagedChannel dial(boolean shuffle) {
    Map<String, ?> order = Map.of("pick_first", Map.of("shuffleAddressList", shuffle));
    // The callbacks of calls take a lock for a moment and never wait, so they run where they come in.
    return Grpc.newChannelBuilder(endpoint.target(), credentials())
        .directExecutor()
        .disableRetry()
        .defaultServiceConfig(Map.of("loadBalancingConfig", List.of(order)))
        .maxInboundMessageSize(RESPONSE_BYTES)
        .maxInboundMetadataSize(METADATA_BYTES)
        .keepAliveTime(PING_AFTER, TimeUnit.SECONDS)
        .keepAliveTimeout(5, TimeUnit.SECONDS)
        .userAgent("holdfast-java")
        .build();
  }

  private ChannelCredentials credentials() {
    if (!endpoint.secure()) {
      return InsecureChannelCredentials.create();
    }
    TlsChannelCredentials.Builder tls = TlsChannelCredentials.newBuilder();
    if (!config.trust.isEmpty()) {
      tls.trustManager(config.trust.toArray(new TrustManager[0]));
    }
    if (!config.keys.isEmpty()) {
      tls.keyManager(config.keys.toArray(new KeyManager[0]));
    }
    return tls.build();
  }

  /** Notes a failure on the way. */
  void failed(boolean forControl, long now) {
    distrusted = now + DISTRUST;
    reachable = false;
    redial(forControl, now);
  }

  /**
   * Gives up the connection for calls of this kind, so that the next one resolves the name again; calls under way go on
   * over the old one. What was late for one kind may be on time for the other. And a node that is only slow is not
   * helped by thousands of clients that connect again and again, so it happens less and less often while it answers
   * nothing.
   */
  void redial(boolean forControl, long now) {
    List<ManagedChannel> left;
    lock.lock();
    try {
      Way way = forControl ? control : data;
      if (way.channel == null || way.givenUp && now - way.givenUpAt < pause) {
        return;
      }
      pause = silent ? Math.min(REDIAL_MOST, 2 * pause) : REDIAL_FIRST;
      silent = true;
      way.givenUp = true;
      way.givenUpAt = now;
      way.dialledAt = now;
      leave(way);
      left = List.copyOf(old);
    } finally {
      lock.unlock();
    }
    left.forEach(ManagedChannel::shutdown);
  }

  private void leave(Way way) {
    old.removeIf(ManagedChannel::isTerminated);
    if (way.channel != null) {
      old.add(way.channel);
      way.channel = null;
    }
  }

  /** Notes that the node has answered: if it fails again, that is a new failure. */
  void answered() {
    if (!silent) {
      return;
    }
    lock.lock();
    try {
      silent = false;
      pause = REDIAL_FIRST;
    } finally {
      lock.unlock();
    }
  }

  /** Whether the node may be followed to: not shortly after it could not be reached. */
  boolean trusted(long now) {
    long until = distrusted;
    return until == Long.MIN_VALUE || now - until >= 0;
  }

  /** Closes every connection. */
  void close() {
    List<ManagedChannel> left;
    lock.lock();
    try {
      closed = true;
      leave(control);
      leave(data);
      left = List.copyOf(old);
    } finally {
      lock.unlock();
    }
    left.forEach(ManagedChannel::shutdownNow);
  }

  /** Waits until the connections are closed, for a while. */
  void awaitClosed(long nanos) throws InterruptedException {
    for (ManagedChannel channel : List.copyOf(old)) {
      channel.awaitTermination(nanos, TimeUnit.NANOSECONDS);
    }
  }
}
