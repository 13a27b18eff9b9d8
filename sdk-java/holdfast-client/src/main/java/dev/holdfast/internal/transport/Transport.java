package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Clock;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.Predicate;

/**
 * Routes RPCs to the leader if it is known, and otherwise to the addresses of the configured endpoints in order,
 * skipping those with an open breaker. {@link UnaryAttempt} and {@link StreamAttempt} make the calls and report their
 * results here. Thread-safe.
 */
public final class Transport implements RpcClient {
  // A node may serve unary calls but reject streams.
  private static final long MIN_RELOCATION_INTERVAL = 10_000_000_000L;

  public final Credentials credentials;
  final Clock clock;
  final Timers timers;
  final AdaptiveTimeout adaptiveTimeout = new AdaptiveTimeout();
  final RetryBudget retryBudget = new RetryBudget();
  public final Prober prober = new Prober(this);
  final AtomicReference<StreamAttempt<?, ?>> events = new AtomicReference<>(); // null while disconnected
  volatile Node lastResponder;
  /**
   * The node that last served a sticky call or the event stream, or null if it has failed since. Its connection is
   * open, whereas following the leader would make all clients connect to it after each election.
   */
  final AtomicReference<Node> controlNode = new AtomicReference<>();
  private final Throttle throttle;
  final Config config;
  private final Predicate<String> permitsLeader;
  private final Map<CallKind, Limiter> limiters = new IdentityHashMap<>(); // by identity: distinct kinds can be equal
  private final ReentrantLock lock = new ReentrantLock();
  private final Map<Endpoint, Host> known = new LinkedHashMap<>();
  final List<Host> hosts; // the configured endpoints
  private volatile List<Node> nodes; // their addresses; written under the lock
  private final Map<Node, FailoverMonitor> monitors = new ConcurrentHashMap<>();
  private Node leader; // the last known leader or the follower that it has assigned, or null
  private Node assigned; // the follower named by the last response to a batch, or null if it is not usable
  private int next;
  private boolean identified; // an endpoint has responded to the cluster check
  private Throwable lastError;

  public Transport(Config config, Timers timers) {
    this(config, timers, new Credentials(config, timers), config.endpoints, url -> true);
  }

  private Transport(Config config, Timers timers, Credentials credentials, List<String> urls,
      Predicate<String> permitsLeader) {
    this.credentials = credentials;
    this.permitsLeader = permitsLeader;
    this.config = config;
    this.timers = timers;
    limiters.put(CallKind.READ, new Limiter(timers));
    limiters.put(CallKind.DETACHED, new Limiter(timers));
    clock = config.clock;
    throttle = new Throttle(clock, timers);
    LinkedHashSet<Endpoint> endpoints = new LinkedHashSet<>();
    urls.forEach(e -> endpoints.add(Endpoint.parse(e)));
    hosts = endpoints.stream().map(this::host).toList();
    nodes = configuredNodes();
    nodes.forEach(n -> n.reachable = true);
    credentials.incarnation.onRaised(ref -> monitors.values().forEach(FailoverMonitor::resetTerm));
  }

  /** Returns a transport with the same settings for the cluster that a redirect has named. */
  Transport forCluster(String clusterId, List<String> urls, Predicate<String> permits) {
    return new Transport(config, timers, new Credentials(credentials, clusterId), urls, permits);
  }

  boolean usesTls() {
    return nodes.stream().anyMatch(n -> n.endpoint.secure());
  }

  private List<Node> configuredNodes() {
    return hosts.stream().flatMap(host -> host.nodes().stream()).toList();
  }

  /** Returns the host of an endpoint, creating it if necessary. Throws if the endpoint would expose credentials. */
  private Host host(Endpoint endpoint) {
    credentials.check(endpoint);
    lock.lock();
    try {
      return known.computeIfAbsent(endpoint, e -> new Host(e, this, config.resolver));
    } finally {
      lock.unlock();
    }
  }

  /** Returns the best node for an endpoint. */
  public Node node(Endpoint endpoint) {
    return host(endpoint).preferred();
  }

  /** Stops routing to addresses that are gone, and prefers a new address to one that has failed. */
  void onAddressesChanged(Host host, List<Node> added, List<Node> gone) {
    gone.forEach(n -> controlNode.compareAndSet(n, null));
    gone.forEach(monitors::remove);
    lock.lock();
    try {
      if (leader != null && gone.contains(leader)) {
        leader = null;
      }
      if (hosts.contains(host)) {
        added.forEach(n -> n.reachable = true);
        Node current = nodes.get(next);
        boolean replace = !added.isEmpty() && (gone.contains(current) || !current.reachable);
        nodes = configuredNodes();
        next = Math.max(0, nodes.indexOf(replace ? added.get(0) : current));
      }
    } finally {
      lock.unlock();
    }
  }

  /** Returns the configured nodes other than the given one. */
  List<Node> othersThan(Node node) {
    return nodes.stream().filter(n -> n != node).toList();
  }

  /** Reports whether any configured endpoint differs from this node. */
  boolean hasAlternativeTo(Node n) {
    List<Node> all = nodes;
    return all.size() > 1 || all.get(0) != n;
  }

  /** Starts at an endpoint that has responded to the cluster check, unless a call has succeeded (HF-11.13). */
  void onIdentified(Node node) {
    lock.lock();
    try {
      int index = nodes.indexOf(node);
      if (index >= 0 && lastResponder == null && (!identified || index == 0)) {
        next = index;
      }
      identified = true;
    } finally {
      lock.unlock();
    }
  }

  /** Records a network failure. A timeout may only mean that the node is busy. */
  void onNetworkFailure(Node n, boolean forControl, boolean timedOut) {
    if (timedOut && nodes.size() > 1) {
      n.onTimeout(forControl, clock.now());
    } else {
      n.onFailure(forControl, clock.now());
    }
  }

  /** The node chosen for an attempt, and its breaker permit, which is null if the attempt bypasses the breaker. */
  record Picked(Node node, Breaker.Permit permit) {
    void report(Verdict verdict) {
      if (permit != null) {
        permit.report(verdict);
      }
    }
  }

  /**
   * Chooses the node for the next attempt. Calls that bypass the breakers still prefer a node whose breaker is
   * closed. Sticky calls prefer {@link #controlNode} to the leader.
   *
   * @throws HoldfastException if all breakers are open
   */
  Picked pick(boolean bypassBreaker, boolean sticky) {
    lock.lock();
    try {
      List<Node> candidates = new ArrayList<>(nodes.size() + 2);
      Node control = controlNode.get();
      if (sticky && control != null) {
        candidates.add(control);
      }
      if (leader != null && leader.isEligible(clock.now())) {
        candidates.add(leader);
      }
      for (int i = 0; i < nodes.size(); i++) {
        candidates.add(nodes.get((next + i) % nodes.size()));
      }
      for (Node n : candidates) {
        if (bypassBreaker) {
          if (n.breaker.state().equals("closed")) {
            return new Picked(n, null);
          }
          continue;
        }
        Breaker.Permit attempt = n.breaker.allow();
        if (attempt != null) {
          return new Picked(n, attempt);
        }
      }
      if (bypassBreaker) {
        return new Picked(candidates.get(0), null);
      }
      throw Reason.CIRCUIT_OPEN.exception(new Details()
          .message("the circuit breakers of all endpoints are open").cause(lastError));
    } finally {
      lock.unlock();
    }
  }

  /** Records a failure without changing the routing. */
  void recordFailure(Failure failure) {
    lock.lock();
    try {
      lastError = failure.error();
    } finally {
      lock.unlock();
    }
  }

  /** Records a failure and routes the next attempt to another node. */
  void advance(Node n, Failure failure) {
    lock.lock();
    try {
      lastError = failure.error();
      if (!failure.retryable()) {
        n.reachable = false; // otherwise the next leader hint would route back to it
      }
      controlNode.compareAndSet(n, null);
      if (leader == n) {
        leader = null;
      }
      if (nodes.get(next) == n) {
        next = (next + 1) % nodes.size();
      }
    } finally {
      lock.unlock();
    }
    n.host.onFailure();
  }

  FailoverMonitor monitor(Node node) {
    return monitors.computeIfAbsent(node, n -> new FailoverMonitor(this, n));
  }

  /** Sends the next attempts to the leader if it may be followed, and otherwise to the witness. */
  void redirect(Node witness, String leaderAddress) {
    lock.lock();
    try {
      leader = leaderAddress.isEmpty() && config.followLeader ? witness : null; // a leader names no address
      next = Math.max(0, nodes.indexOf(witness));
      controlNode.set(null);
    } finally {
      lock.unlock();
    }
    onLeaderHint(leaderAddress, witness, true);
  }

  /** Returns the node for a leader hint, or null if the hint must not be followed. */
  private Node resolveLeaderHint(String address, Node from) {
    if (address.isEmpty() || !config.followLeader || !permitsLeader.test(address)) {
      return null;
    }
    try {
      Endpoint endpoint = Endpoint.parse(address);
      if (from.endpoint.secure() && !endpoint.secure()) {
        return null; // never downgrade from TLS to plaintext
      }
      // A name with several addresses does not say which of them leads.
      Node n = endpoint.equals(from.endpoint) && from.host.nodes().contains(from) ? from : node(endpoint);
      return n.isEligible(clock.now()) ? n : null;
    } catch (HoldfastException e) {
      return null;
    }
  }

  /** Records the leader from a NOT_LEADER error, and reports whether to retry there immediately. */
  boolean followRedirect(String address, Node from) {
    Node n = resolveLeaderHint(address, from);
    if (n == null) {
      return false;
    }
    lock.lock();
    try {
      leader = n;
      controlNode.compareAndSet(from, null);
    } finally {
      lock.unlock();
    }
    return n != from;
  }

  /**
   * Applies the addresses in a successful response. A follower that a busy leader has assigned takes the leader's
   * place until it fails, or the response to a batch no longer names it (HF-11.7).
   */
  void onHints(ClusterRef ref, Node from, boolean sticky, boolean batch) {
    Node preferred = onLeaderHint(ref.getPreferredEndpoint(), from, true);
    lock.lock();
    try {
      if (batch) {
        assigned = preferred;
      }
      if (assigned != null && assigned == leader) {
        return;
      }
    } finally {
      lock.unlock();
    }
    onLeaderHint(ref.getLeader(), from, !sticky);
  }

  /**
   * Records the leader hint of a successful response. An unverified address is probed in the background first,
   * because it may be unreachable, for example behind a load balancer (HF-11.7). Without {@code mayProbe}, it is
   * ignored. Returns the node if it was adopted, and otherwise null.
   */
  Node onLeaderHint(String address, Node from, boolean mayProbe) {
    Node n = resolveLeaderHint(address, from);
    if (n == null) {
      return null;
    }
    lock.lock();
    try {
      if (n.reachable) {
        leader = n;
        return n;
      }
    } finally {
      lock.unlock();
    }
    if (mayProbe) {
      prober.probe(n);
    }
    return null;
  }

  @Override
  public void relocateEventStream() {
    Node n = lastResponder;
    StreamAttempt<?, ?> stream = events.get();
    if (stream != null) {
      monitor(stream.node()).wake();
    }
    if (n == null || stream == null || stream.node() == n) {
      return;
    }
    long now = clock.now();
    lock.lock();
    try {
      if (now < n.nextRelocationAt || leader != n && stream.node().isEligible(now)) {
        return;
      }
      n.nextRelocationAt = now + MIN_RELOCATION_INTERVAL;
    } finally {
      lock.unlock();
    }
    stream.cancel();
  }

  /** Returns a failure if a response is from another cluster or an older epoch (HF-11.7), and null otherwise. */
  Failure checkCluster(Node from, ClusterRef ref) {
    if (ref.getClusterId().isEmpty()) {
      return null;
    }
    String clusterId = credentials.incarnation.pin(ref.getClusterId());
    credentials.incarnation.observe(ref);
    long epoch = credentials.incarnation.epoch();
    lock.lock();
    try {
      if (!ref.getClusterId().equals(clusterId)) {
        return Failure.of(Reason.FORKED.exception(new Details()
            .message(from + " is in cluster " + ref.getClusterId() + ", not " + clusterId)
            .hint("check that all endpoints belong to the same cluster")));
      }
      if (Incarnation.epochOf(ref) < epoch) {
        return Failure.of(Reason.FORKED.exception(new Details()
            .message("received a response from epoch " + Incarnation.epochOf(ref) + ", after one from epoch " + epoch)
            .hint("stop nodes that still serve data from before the restore")));
      }
      lastError = null;
      return null;
    } finally {
      lock.unlock();
    }
  }

  /** Returns the last known leader, or null. */
  Endpoint leader() {
    lock.lock();
    try {
      return leader == null ? null : leader.endpoint;
    } finally {
      lock.unlock();
    }
  }

  @Override
  public Throwable lastError() {
    lock.lock();
    try {
      return lastError;
    } finally {
      lock.unlock();
    }
  }

  @Override
  public <Q, A> Cancellable attempt(CallKind kind, Method<Q, A> method, Q request, Callback<A> callback) {
    return unary(kind, method, request, callback, UnaryAttempt::start);
  }

  @Override
  public Limiter limiter(CallKind kind) {
    return limiters.get(kind);
  }

  @Override
  public Throttle throttle() {
    return throttle;
  }

  /** Makes one attempt on a specific node, ignoring its breaker. */
  public <Q, A> Cancellable attemptAt(Node node, CallKind kind, Method<Q, A> method, Q request,
      Callback<A> callback) {
    return unary(kind, method, request, callback, attempt -> attempt.startAt(new Picked(node, null)));
  }

  private <Q, A> Cancellable unary(CallKind kind, Method<Q, A> method, Q request, Callback<A> callback,
      Consumer<UnaryAttempt<Q, A>> start) {
    return new AuthenticatedCall(config.platform, credentials, kind, onFailure -> {
      UnaryAttempt<Q, A> attempt = new UnaryAttempt<>(this, kind, method, request, (response, failure) -> {
        if (failure == null) {
          callback.accept(response, null);
        } else {
          onFailure.accept(failure);
        }
      });
      start.accept(attempt);
      return attempt;
    }, failure -> callback.accept(null, failure)).start();
  }

  @Override
  public <Q, A> Cancellable stream(Method<Q, A> method, Q request, StreamListener<A> listener) {
    return new AuthenticatedCall(config.platform, credentials, CallKind.STREAM, onFailure -> {
      StreamAttempt<Q, A> streaming = new StreamAttempt<>(this, method, request, listener, onFailure);
      streaming.start();
      return streaming;
    }, listener::onEnd).start();
  }

  /** Closes all connections and waits about two seconds for them to terminate. */
  public void close() {
    List<Node> all;
    lock.lock();
    try {
      all = known.values().stream().flatMap(host -> host.close().stream()).toList();
    } finally {
      lock.unlock();
    }
    all.forEach(Node::close);
    credentials.close();
    long until = config.platform.nanoTime() + TimeUnit.SECONDS.toNanos(2);
    try {
      for (Node n : all) {
        n.awaitClosed(Math.max(0, until - config.platform.nanoTime()));
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
