package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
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

/**
 * Routes RPCs to the leader if it is known, and otherwise to the configured endpoints in order, skipping those with
 * an open breaker. {@link Attempt} and {@link Streaming} make the calls and report their results here. Thread-safe.
 */
final class Transport implements Calls {
  private static final long DRAW_EVERY = 10_000_000_000L; // a node may serve unary calls but reject streams

  final Clock clock;
  final Timers timers;
  final long streamSilence;
  final Slowness slowness = new Slowness();
  final Checks checks = new Checks(this);
  final AtomicReference<Streaming<?, ?>> events = new AtomicReference<>(); // null while disconnected
  volatile Node answering;
  private final Config config;
  private final Map<CallKind, Turns> lanes = new IdentityHashMap<>(); // by identity: distinct kinds can be equal
  private final ReentrantLock lock = new ReentrantLock();
  private final Map<Endpoint, Node> known = new LinkedHashMap<>();
  private final List<Node> nodes; // the configured endpoints
  private final Map<Node, FailoverMonitor> monitors = new ConcurrentHashMap<>();
  private Node leader; // the last known leader, or null
  private int next;
  private String clusterId = "";
  private int epoch;
  private Throwable last;

  Transport(Config config, Timers timers) {
    this.config = config;
    this.timers = timers;
    lanes.put(CallKind.READ, new Turns(timers));
    lanes.put(CallKind.DETACHED, new Turns(timers));
    clock = config.clock;
    streamSilence = config.streamSilence;
    LinkedHashSet<Endpoint> endpoints = new LinkedHashSet<>();
    config.endpoints.forEach(e -> endpoints.add(Endpoint.parse(e)));
    nodes = endpoints.stream().map(this::node).toList();
    nodes.forEach(n -> n.reachable = true);
  }

  /** Returns the node for an endpoint, creating it if necessary. */
  Node node(Endpoint endpoint) {
    lock.lock();
    try {
      return known.computeIfAbsent(endpoint, e -> new Node(e, new Breaker(clock,
          (from, to) -> Log.soon(System.Logger.Level.INFO,
              "circuit breaker of " + e + ": " + to + ", was " + from, null)), config));
    } finally {
      lock.unlock();
    }
  }

  /** Reports whether any configured endpoint differs from this node. */
  boolean knowsOtherThan(Node n) {
    return nodes.size() > 1 || nodes.get(0) != n;
  }

  /** The node chosen for an attempt, and its breaker permit, which is null if the attempt bypasses the breaker. */
  record Picked(Node node, Breaker.Attempt counted) {
    void report(Verdict verdict) {
      if (counted != null) {
        counted.report(verdict);
      }
    }
  }

  /**
   * Chooses the node for the next attempt. Calls that bypass the breakers still prefer a node whose breaker is
   * closed.
   *
   * @throws HoldfastException if all breakers are open
   */
  Picked pick(boolean bypass) {
    lock.lock();
    try {
      List<Node> candidates = new ArrayList<>(nodes.size() + 1);
      if (leader != null && leader.trusted(clock.now())) {
        candidates.add(leader);
      }
      for (int i = 0; i < nodes.size(); i++) {
        candidates.add(nodes.get((next + i) % nodes.size()));
      }
      for (Node n : candidates) {
        if (bypass) {
          if (n.breaker.state().equals("closed")) {
            return new Picked(n, null);
          }
          continue;
        }
        Breaker.Attempt attempt = n.breaker.allow();
        if (attempt != null) {
          return new Picked(n, attempt);
        }
      }
      if (bypass) {
        return new Picked(candidates.get(0), null);
      }
      throw Reason.CIRCUIT_OPEN.exception(new Details()
          .message("the circuit breakers of all endpoints are open").cause(last));
    } finally {
      lock.unlock();
    }
  }

  /** Records a failure without changing the routing. */
  void note(Failure failure) {
    lock.lock();
    try {
      last = failure.error();
    } finally {
      lock.unlock();
    }
  }

  /** Records a failure and routes the next attempt to another node. */
  void advance(Node n, Failure failure) {
    lock.lock();
    try {
      last = failure.error();
      if (!failure.retryable()) {
        n.reachable = false; // otherwise the next leader hint would route back to it
      }
      if (leader == n) {
        leader = null;
      }
      if (nodes.get(next) == n) {
        next = (next + 1) % nodes.size();
      }
    } finally {
      lock.unlock();
    }
  }

  FailoverMonitor monitor(Node node) {
    return monitors.computeIfAbsent(node, n -> new FailoverMonitor(this, n, nodes));
  }

  /** Sends the next attempts to the leader if it may be followed, and otherwise to the witness. */
  void redirect(Node witness, String leaderAddress) {
    lock.lock();
    try {
      leader = null;
      next = nodes.indexOf(witness);
    } finally {
      lock.unlock();
    }
    heard(leaderAddress, witness);
  }

  /** Reports whether a response is from the same cluster as all earlier ones. */
  boolean isSameCluster(ClusterRef ref) {
    lock.lock();
    try {
      return clusterId.isEmpty() || clusterId.equals(ref.getClusterId());
    } finally {
      lock.unlock();
    }
  }

  /** Returns the node for a leader hint, or null if the hint must not be followed. */
  private Node named(String address, Node from) {
    if (address.isEmpty() || !config.followLeader) {
      return null;
    }
    try {
      Endpoint endpoint = Endpoint.parse(address);
      if (from.endpoint.secure() && !endpoint.secure()) {
        return null; // never downgrade from TLS to plaintext
      }
      Node n = node(endpoint);
      return n.trusted(clock.now()) ? n : null;
    } catch (HoldfastException e) {
      return null;
    }
  }

  /** Records the leader from a NOT_LEADER error, and reports whether to retry there immediately. */
  boolean sentTo(String address, Node from) {
    Node n = named(address, from);
    if (n == null) {
      return false;
    }
    lock.lock();
    try {
      leader = n;
    } finally {
      lock.unlock();
    }
    return n != from;
  }

  /**
   * Records the leader hint of a successful response. An unverified address is probed in the background first,
   * because it may be unreachable, for example behind a load balancer (HF-11.7).
   */
  void heard(String address, Node from) {
    Node n = named(address, from);
    if (n == null) {
      return;
    }
    lock.lock();
    try {
      if (n.reachable) {
        leader = n;
        return;
      }
    } finally {
      lock.unlock();
    }
    checks.check(n);
  }

  @Override
  public void drawEvents() {
    Node n = answering;
    Streaming<?, ?> stream = events.get();
    if (stream != null) {
      monitor(stream.node()).wake();
    }
    if (n == null || stream == null || stream.node() == n) {
      return;
    }
    long now = clock.now();
    lock.lock();
    try {
      if (now < n.drawsAt || leader != n && stream.node().trusted(now)) {
        return;
      }
      n.drawsAt = now + DRAW_EVERY;
    } finally {
      lock.unlock();
    }
    stream.cancel();
  }

  /** Returns a failure if a response is from another cluster or an older epoch (HF-11.7), and null otherwise. */
  Failure accept(Node from, ClusterRef ref) {
    if (ref.getClusterId().isEmpty()) {
      return null;
    }
    lock.lock();
    try {
      if (clusterId.isEmpty()) {
        clusterId = ref.getClusterId();
        epoch = ref.getEpoch();
      }
      if (!ref.getClusterId().equals(clusterId)) {
        return Failure.of(Reason.FORKED.exception(new Details()
            .message(from.endpoint + " is in cluster " + ref.getClusterId() + ", not " + clusterId)
            .hint("do all endpoints belong to one cluster?")));
      }
      if (ref.getEpoch() < epoch) {
        return Failure.of(Reason.FORKED.exception(new Details()
            .message("the answer is from epoch " + ref.getEpoch() + ", after one from epoch " + epoch)
            .hint("a node serves a history that was replaced")));
      }
      epoch = ref.getEpoch();
      last = null;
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
      return last;
    } finally {
      lock.unlock();
    }
  }

  @Override
  public <Q, A> Cancellable once(CallKind kind, Method<Q, A> method, Q request, Then<A> then) {
    Attempt<Q, A> attempt = new Attempt<>(this, kind, method, request, then);
    attempt.start();
    return attempt;
  }

  @Override
  public Turns turns(CallKind kind) {
    return lanes.get(kind);
  }

  /** Makes one attempt on a specific node, ignoring its breaker. */
  <Q, A> Cancellable onceAt(Node node, CallKind kind, Method<Q, A> method, Q request,
      Then<A> then) {
    Attempt<Q, A> attempt = new Attempt<>(this, kind, method, request, then);
    attempt.startAt(new Picked(node, null));
    return attempt;
  }

  @Override
  public <Q, A> Cancellable stream(Method<Q, A> method, Q request, Reader<A> reader) {
    Streaming<Q, A> streaming = new Streaming<>(this, method, request, reader);
    streaming.start();
    return streaming;
  }

  /** Closes all connections and waits about two seconds for them to terminate. */
  void close() {
    List<Node> all;
    lock.lock();
    try {
      all = List.copyOf(known.values());
    } finally {
      lock.unlock();
    }
    all.forEach(Node::close);
    long until = System.nanoTime() + TimeUnit.SECONDS.toNanos(2);
    try {
      for (Node n : all) {
        n.awaitClosed(Math.max(0, until - System.nanoTime()));
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
