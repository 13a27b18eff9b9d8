package dev.holdfast.internal.transport;

import dev.holdfast.internal.common.Network;
import io.grpc.ChannelCredentials;
import io.grpc.ConnectivityState;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import java.net.InetAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.ReentrantLock;

/**
 * One address of an endpoint, with its circuit breaker and its two connections: control, for renewals and session
 * events, and data.
 *
 * <p>Thread-safe. Channels are never shut down under the lock, because shutdown runs call callbacks inline, and
 * those lock other nodes.
 */
public final class Node {
  private static final long FAILURE_COOLDOWN = 10_000_000_000L;
  private static final long MIN_REDIAL_INTERVAL = 1_000_000_000;
  private static final long MAX_REDIAL_INTERVAL = 30 * MIN_REDIAL_INTERVAL;
  private static final int TOLERATED_TIMEOUTS = 2; // before a connection is replaced
  private static final int KEEPALIVE_SECONDS = 12; // longer than the 10 s between messages on a healthy stream
  private static final int MAX_RESPONSE_BYTES = 64 << 20;
  private static final int MAX_METADATA_BYTES = 64 << 10;
  private static final AtomicLong NEXT_ID = new AtomicLong();

  final long id = NEXT_ID.getAndIncrement();
  final Host host;
  final Endpoint endpoint;
  volatile InetAddress address; // null until the host is first resolved; then it never changes
  final Breaker breaker;
  long nextRelocationAt = Long.MIN_VALUE; // earliest time to move the event stream here; guarded by the transport
  final AtomicLong nextProbeAt = new AtomicLong(Long.MIN_VALUE);
  volatile boolean reachable; // configured or has responded, and has not failed since
  private final Credentials credentials;
  private final ReentrantLock lock = new ReentrantLock();
  private final List<ManagedChannel> retired = new ArrayList<>();
  private final Connection control = new Connection();
  private final Connection data = new Connection();
  private volatile boolean silent; // no response since the last redial
  private volatile int timeouts; // tolerated since the last response; written under the lock
  private long redialInterval = MIN_REDIAL_INTERVAL;
  private volatile long cooldownUntil = Long.MIN_VALUE;
  private boolean closed;

  /** The control or data connection. */
  private static final class Connection {
    ManagedChannel channel; // created on first use
    ChannelCredentials tls; // a channel keeps its certificate, so it is replaced when these change (HF-11.15)
    boolean redialed;
    long redialedAt;
    long replacedAt; // time of the last replacement, by redial or after a failed connect

    boolean failing() {
      return channel != null && channel.getState(false) == ConnectivityState.TRANSIENT_FAILURE;
    }
  }

  Node(Host host, InetAddress address, Breaker breaker, Credentials credentials) {
    this.host = host;
    this.address = address;
    endpoint = host.endpoint;
    this.breaker = breaker;
    this.credentials = credentials;
  }

  /**
   * Returns the control or data channel, or null if the client is closed. A channel that failed to connect is
   * replaced, at most once a second, to skip gRPC's backoff of up to two minutes. {@code enterIdle} is not enough:
   * it takes effect asynchronously, and calls keep failing until then.
   */
  ManagedChannel channel(boolean forControl, long now) {
    ManagedChannel channel;
    ManagedChannel failed = null;
    lock.lock();
    try {
      if (closed) {
        return null;
      }
      Connection connection = forControl ? control : data;
      ChannelCredentials tls = credentials.tls(false);
      boolean outdated = connection.channel != null && connection.tls != tls;
      if (outdated || connection.failing() && now - connection.replacedAt >= MIN_REDIAL_INTERVAL) {
        connection.replacedAt = now;
        failed = connection.channel;
        retire(connection);
      }
      if (connection.channel == null) {
        connection.channel = dial(tls);
        connection.tls = tls;
      }
      channel = connection.channel;
    } finally {
      lock.unlock();
    }
    if (failed != null) {
      failed.shutdown();
    }
    return channel;
  }

  /** Reports whether a channel is in TRANSIENT_FAILURE. Its calls fail slightly before the state changes. */
  boolean failing() {
    lock.lock();
    try {
      return control.failing() || data.failing();
    } finally {
      lock.unlock();
    }
  }

  private ManagedChannel dial(ChannelCredentials tls) {
    Network network = host.transport.config.network;
    if (network != null) {
      return network.dial(endpoint.toString());
    }
    // Call callbacks never block, so they can run on gRPC's event loop.
    return Channels.builder(this, endpoint.secure() ? tls : InsecureChannelCredentials.create())
        .directExecutor()
        .disableRetry()
        .maxInboundMessageSize(MAX_RESPONSE_BYTES)
        .maxInboundMetadataSize(MAX_METADATA_BYTES)
        .keepAliveTime(KEEPALIVE_SECONDS, TimeUnit.SECONDS)
        .keepAliveTimeout(5, TimeUnit.SECONDS)
        .userAgent("holdfast-java")
        .build();
  }

  /** Records a network failure, and replaces the connection. */
  void onFailure(boolean forControl, long now) {
    markFailed(now);
    redial(forControl, now);
  }

  /** Records a timeout. An open connection survives two, because a busy node would only have to accept another. */
  void onTimeout(boolean forControl, long now) {
    markFailed(now);
    lock.lock();
    try {
      ManagedChannel channel = (forControl ? control : data).channel;
      if (timeouts < TOLERATED_TIMEOUTS && channel != null && channel.getState(false) == ConnectivityState.READY) {
        timeouts = timeouts + 1;
        return;
      }
    } finally {
      lock.unlock();
    }
    redial(forControl, now);
  }

  private void markFailed(long now) {
    cooldownUntil = now + FAILURE_COOLDOWN;
    reachable = false;
  }

  /**
   * Replaces one connection so that the next call opens a new one. Calls in flight finish on the old one.
   * While the node stays silent, the interval between redials doubles from 1 s to 30 s, which spares an overloaded
   * node a reconnection storm.
   */
  void redial(boolean forControl, long now) {
    List<ManagedChannel> toClose;
    lock.lock();
    try {
      Connection connection = forControl ? control : data;
      if (connection.channel == null || connection.redialed && now - connection.redialedAt < redialInterval) {
        return;
      }
      redialInterval = silent ? Math.min(MAX_REDIAL_INTERVAL, 2 * redialInterval) : MIN_REDIAL_INTERVAL;
      silent = true;
      connection.redialed = true;
      connection.redialedAt = now;
      connection.replacedAt = now;
      retire(connection);
      toClose = List.copyOf(retired);
    } finally {
      lock.unlock();
    }
    toClose.forEach(ManagedChannel::shutdown);
  }

  private void retire(Connection connection) {
    retired.removeIf(ManagedChannel::isTerminated);
    if (connection.channel != null) {
      retired.add(connection.channel);
      connection.channel = null;
    }
  }

  /** Resets the redial backoff and the count of timeouts. */
  void onResponse() {
    if (!silent && timeouts == 0) {
      return;
    }
    lock.lock();
    try {
      silent = false;
      timeouts = 0;
      redialInterval = MIN_REDIAL_INTERVAL;
    } finally {
      lock.unlock();
    }
  }

  /** Reports whether leader hints may route calls here, which they may not for 10 s after a network failure. */
  boolean isEligible(long now) {
    long until = cooldownUntil;
    return until == Long.MIN_VALUE || now - until >= 0;
  }

  /** Closes the connections to an address that its name has lost. If it still responds, calls in flight finish. */
  void disconnect() {
    List<ManagedChannel> toClose;
    lock.lock();
    try {
      retire(control);
      retire(data);
      toClose = List.copyOf(retired);
    } finally {
      lock.unlock();
    }
    toClose.forEach(reachable ? ManagedChannel::shutdown : ManagedChannel::shutdownNow);
  }

  boolean isDisconnected() {
    lock.lock();
    try {
      return control.channel == null && data.channel == null && retired.stream().allMatch(ManagedChannel::isTerminated);
    } finally {
      lock.unlock();
    }
  }

  /** Names the endpoint, and the address if it has several. */
  @Override
  public String toString() {
    return host.nodes().size() > 1 ? endpoint + " at " + address.getHostAddress() : endpoint.toString();
  }

  /** Closes every connection. */
  void close() {
    List<ManagedChannel> toClose;
    lock.lock();
    try {
      closed = true;
      retire(control);
      retire(data);
      toClose = List.copyOf(retired);
    } finally {
      lock.unlock();
    }
    toClose.forEach(ManagedChannel::shutdownNow);
    Channels.forget(this);
  }

  /** Waits up to the given time for each channel to terminate. */
  void awaitClosed(long nanos) throws InterruptedException {
    for (ManagedChannel channel : List.copyOf(retired)) {
      channel.awaitTermination(nanos, TimeUnit.NANOSECONDS);
    }
  }
}
