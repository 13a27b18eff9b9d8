package dev.holdfast.internal.transport;

import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.Resolver;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.URI;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * The addresses of one endpoint, each of which is a {@link Node} with its own health (HF-11.39). Thread-safe.
 *
 * <p>A host starts with one node, which takes the first address once the name has been resolved. From then on,
 * connections never wait for the resolver: failures cause lookups in the background, and one that fails changes
 * nothing. Behind an HTTP proxy, the name is not resolved and keeps its one node.
 */
final class Host {
  private static final long MIN_LOOKUP_INTERVAL = 1_000_000_000L;
  /** How long lookups continue after a failure, unless a node responds. DNS often changes after the address fails. */
  private static final long WATCH_DURATION = 15 * MIN_LOOKUP_INTERVAL;
  /** The wait for a lookup that hangs, before another starts. */
  private static final long LOOKUP_TIMEOUT = 3 * MIN_LOOKUP_INTERVAL;
  private static final int MAX_RUNNING_LOOKUPS = 8;

  final Endpoint endpoint;
  final Transport transport;
  private final Resolver resolver;
  private final ReentrantLock lock = new ReentrantLock(); // no other lock is taken under it
  private volatile List<Node> nodes;
  private final List<Node> removed = new ArrayList<>(); // they may have calls in flight
  private CompletableFuture<Void> lookup; // the latest, or null
  private long lookupAt;
  private long appliedAt = Long.MIN_VALUE; // start of the lookup that gave the current addresses
  private int running;
  private long watchUntil;
  private boolean watching;
  private boolean closed;

  Host(Endpoint endpoint, Transport transport, Resolver resolver) {
    this.endpoint = endpoint;
    this.transport = transport;
    this.resolver = resolver;
    nodes = List.of(newNode(null));
  }

  private Node newNode(InetAddress address) {
    Breaker breaker = new Breaker(transport.clock, (from, to) -> Log.async(System.Logger.Level.INFO,
        "circuit breaker of " + endpoint + (address == null ? "" : " at " + address.getHostAddress()) + ": " + to
            + ", was " + from, null));
    return new Node(this, address, breaker, transport.credentials);
  }

  /** Returns the nodes, of which there is at least one. */
  List<Node> nodes() {
    return nodes;
  }

  /** Returns the node that is most likely to respond. */
  Node preferred() {
    List<Node> all = nodes;
    if (all.size() == 1) {
      return all.get(0);
    }
    long now = transport.clock.now();
    return all.stream().min(Comparator.comparing((Node n) -> !n.isEligible(now)).thenComparing(n -> !n.reachable)
        .thenComparingLong(n -> n.nextProbeAt.get())).orElseThrow();
  }

  /** Returns a future that completes when the addresses are known, or fails with the lookup that is due. */
  CompletableFuture<Void> resolved() {
    return nodes.get(0).address == null ? lookUp() : CompletableFuture.completedFuture(null);
  }

  /** Resolves the name again every second for a while, because one of its nodes has failed. */
  void onFailure() {
    if (endpoint.isAddress()) {
      return;
    }
    boolean start;
    lock.lock();
    try {
      watchUntil = transport.clock.now() + WATCH_DURATION;
      start = !watching;
      watching = true;
    } finally {
      lock.unlock();
    }
    if (start) {
      watch();
    }
  }

  private void watch() {
    lookUp();
    transport.timers.schedule(MIN_LOOKUP_INTERVAL, () -> {
      boolean again;
      long now = transport.clock.now();
      lock.lock();
      try {
        boolean failedSince = watchUntil - WATCH_DURATION > lookupAt;
        again = failedSince || now < watchUntil && nodes.stream().noneMatch(n -> n.reachable);
        watching = again;
      } finally {
        lock.unlock();
      }
      if (again) {
        watch();
      }
    });
  }

  /** Starts a lookup if one is due, and returns the latest. */
  private CompletableFuture<Void> lookUp() {
    CompletableFuture<Void> done = new CompletableFuture<>();
    long now = transport.clock.now();
    lock.lock();
    try {
      if (lookup != null && (closed || running == MAX_RUNNING_LOOKUPS
          || now - lookupAt < (lookup.isDone() ? MIN_LOOKUP_INTERVAL : LOOKUP_TIMEOUT))) {
        return lookup;
      }
      lookup = done;
      lookupAt = now;
      running++;
    } finally {
      lock.unlock();
    }
    transport.config.platform.newDaemon(() -> resolve(now, done), "holdfast-dns").start();
    return done;
  }

  private void resolve(long startedAt, CompletableFuture<Void> done) {
    try {
      if (!isProxied()) {
        update(resolver.resolve(endpoint.host()).stream().distinct().toList(), startedAt);
      }
      done.complete(null);
    } catch (IOException | RuntimeException e) {
      done.completeExceptionally(e);
    } finally {
      lock.lock();
      try {
        running--;
      } finally {
        lock.unlock();
      }
    }
  }

  /** Asks the same question as gRPC's proxy detector. */
  private boolean isProxied() {
    ProxySelector selector = ProxySelector.getDefault();
    return selector != null && endpoint.hasUriHost() && selector
        .select(URI.create("https://" + endpoint.host() + ":" + endpoint.port())).get(0).type() != Proxy.Type.DIRECT;
  }

  /** Keeps the nodes whose addresses remain, in their order, and adds the new addresses after them. */
  private void update(List<InetAddress> addresses, long startedAt) {
    List<Node> gone;
    List<Node> added;
    List<Node> goneEarlier;
    lock.lock();
    try {
      if (closed || startedAt < appliedAt) {
        return;
      }
      appliedAt = startedAt;
      List<Node> before = nodes;
      if (before.get(0).address == null) {
        before.get(0).address = addresses.get(0);
      }
      gone = before.stream().filter(n -> !addresses.contains(n.address)).toList();
      added = addresses.stream().filter(a -> before.stream().noneMatch(n -> n.address.equals(a)))
          .map(this::newNode).toList();
      if (gone.isEmpty() && added.isEmpty()) {
        return;
      }
      nodes = Stream.concat(before.stream().filter(n -> !gone.contains(n)), added.stream()).toList();
      goneEarlier = List.copyOf(removed);
      removed.addAll(gone);
    } finally {
      lock.unlock();
    }
    transport.onAddressesChanged(this, added, gone);
    gone.forEach(Node::disconnect);
    goneEarlier.stream().filter(Node::isDisconnected).forEach(this::forget);
  }

  private void forget(Node node) {
    node.close();
    lock.lock();
    try {
      removed.remove(node);
    } finally {
      lock.unlock();
    }
  }

  /** Stops lookups, and returns every node that may have a connection. */
  List<Node> close() {
    lock.lock();
    try {
      closed = true;
      return Stream.concat(nodes.stream(), removed.stream()).toList();
    } finally {
      lock.unlock();
    }
  }
}
