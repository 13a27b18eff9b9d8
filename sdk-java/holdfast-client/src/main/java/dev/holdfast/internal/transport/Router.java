package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.gen.ErrorsProto.NamespaceHome;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.Predicate;

/**
 * Follows a namespace from cluster to cluster (HF-11.30). Each cluster has its own {@link Transport}, so cluster IDs,
 * epochs, terms and leaders never mix. Thread-safe.
 */
public final class Router implements RpcClient {
  private static final long LOOKUP_INTERVAL = 1_000_000_000L;
  /** Unlike the names that probes read, this one is redirected. */
  private static final String LOOKUP_LOCK_NAME = "holdfast/home";

  /** The transport for the configured endpoints. */
  public final Transport seed;
  private final String namespace;
  private final RedirectPolicy policy;
  private final Consumer<ClusterRef> onEpoch;
  private final AtomicBoolean lookingUp = new AtomicBoolean();
  private final ReentrantLock lock = new ReentrantLock(); // guards writes below; never held during a callback
  private final Map<String, Transport> transports = new ConcurrentHashMap<>(); // by cluster ID and endpoints
  private volatile Transport current;
  private volatile long generation; // of the redirect that selected current
  private volatile boolean stopped;

  /** Creates a router that calls {@code onEpoch} when the epoch of any cluster increases. */
  public Router(Config config, Timers timers, Consumer<ClusterRef> onEpoch) {
    seed = new Transport(config, timers);
    seed.credentials.incarnation.onRaised(onEpoch);
    namespace = config.namespace;
    policy = new RedirectPolicy(config, seed.credentials.hasToken());
    this.onEpoch = onEpoch;
    transports.put("", seed);
    current = seed;
  }

  @Override
  public <Q, A> Cancellable attempt(CallKind kind, Method<Q, A> method, Q request, Callback<A> callback) {
    if ("holdfast.v1.ClusterService".equals(method.descriptor().getServiceName())) {
      return seed.attempt(kind, method, request, callback);
    }
    Transport at = current;
    return at.attempt(kind, method, request, (response, failure) -> callback.accept(response, observe(at, failure)));
  }

  @Override
  public <Q, A> Cancellable stream(Method<Q, A> method, Q request, StreamListener<A> listener) {
    return streamAt(current, method, request, listener);
  }

  /** Returns the transport of the last known home. */
  public Transport current() {
    return current;
  }

  /** Like {@link #stream}, for a caller that needs to know the cluster and has called {@link #current}. */
  public <Q, A> Cancellable streamAt(Transport at, Method<Q, A> method, Q request, StreamListener<A> listener) {
    return at.stream(method, request, new StreamListener<A>() {
      @Override
      public void onMessage(A message, Runnable requestNext) {
        listener.onMessage(message, requestNext);
      }

      @Override
      public void onEnd(Failure failure) {
        listener.onEnd(observe(at, failure));
      }
    });
  }

  private static boolean isEndpointSpecific(Failure failure) {
    return failure != null && (failure.retryable() || failure.mayBeFromProxy());
  }

  /** Updates the routing after an attempt, and returns the failure to act on, or null after a success. */
  private Failure observe(Transport at, Failure failure) {
    if (!isEndpointSpecific(failure) || at != current || stopped) {
      return failure;
    }
    NamespaceHome home = failure.home();
    if (home != null) {
      String refusal = follow(at, at, home);
      return refusal == null || at != seed ? failure : Failure.of(Reason.REDIRECT_REFUSED.exception(new Details()
          .message("namespace " + home.getNamespace() + " is in cluster " + home.getCluster() + ", but " + refusal)
          .hint("use that cluster's endpoints, or list its https hosts in trustedHosts or HOLDFAST_TRUSTED_HOSTS")));
    }
    if (at != seed && failure.reason() != Reason.RATE_LIMITED && lookingUp.compareAndSet(false, true)) {
      lookUp(at);
    }
    return failure;
  }

  /**
   * Replaces {@code previous} with the home that {@code source} has named. If that must not be used, this returns the
   * reason and selects the configured cluster, which may be that very home under another address.
   */
  private String follow(Transport previous, Transport source, NamespaceHome home) {
    String id = home.getClusterId();
    if (!id.isEmpty() && id.equals(seed.credentials.incarnation.clusterId())) {
      select(previous, seed, home.getGeneration());
      return null;
    }
    Predicate<String> permits = url -> policy.refusal(url, source.usesTls()) == null;
    List<String> endpoints = home.getEndpointsList().stream().filter(permits).toList();
    if (endpoints.isEmpty()) {
      select(previous, seed, home.getGeneration());
      return home.getEndpointsCount() == 0
          ? "its endpoints are unknown" : policy.refusal(home.getEndpoints(0), source.usesTls());
    }
    Transport next = transports.computeIfAbsent(id + endpoints, key -> {
      Transport created = seed.forCluster(id, endpoints, permits); // it connects only once it is selected
      created.credentials.incarnation.onRaised(onEpoch);
      return created;
    });
    long epoch = transports.values().stream().map(t -> t.credentials.incarnation) // it may have had other endpoints
        .filter(known -> known.clusterId().equals(id)).mapToLong(Incarnation::epoch)
        .reduce(Integer.toUnsignedLong(home.getEpoch()), Math::max);
    next.credentials.incarnation.observe(ClusterRef.newBuilder().setClusterId(id).setEpoch((int) epoch).build());
    select(previous, next, home.getGeneration());
    return null;
  }

  private void select(Transport previous, Transport next, long nextGeneration) {
    lock.lock();
    try {
      if (current == previous && !stopped) {
        generation = nextGeneration;
        current = next;
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Asks the configured cluster whether the namespace has left a home that is failing. This runs in the background,
   * so that an outage of the configured cluster delays no call (HF-11.33).
   */
  private void lookUp(Transport failing) {
    GetLockRequest request = GetLockRequest.newBuilder().setName(LOOKUP_LOCK_NAME).setNamespace(namespace).build();
    seed.attempt(CallKind.READ, Method.GET_LOCK, request, (response, failure) -> {
      if (!isEndpointSpecific(failure)) { // only the home checks permissions
        select(failing, seed, 0);
      } else if (failure.home() != null && Long.compareUnsigned(failure.home().getGeneration(), generation) >= 0) {
        follow(failing, seed, failure.home()); // the next call reports a refusal
      }
      seed.timers.schedule(LOOKUP_INTERVAL, () -> lookingUp.set(false));
    });
  }

  @Override
  public Limiter limiter(CallKind kind) {
    return seed.limiter(kind);
  }

  @Override
  public Throttle throttle() {
    return current.throttle();
  }

  @Override
  public void relocateEventStream() {
    current.relocateEventStream();
  }

  @Override
  public Throwable lastError() {
    return current.lastError();
  }

  /** Stops probes and lookups, and follows no further redirect. */
  public void stop() {
    lock.lock();
    try {
      stopped = true;
    } finally {
      lock.unlock();
    }
    transports.values().forEach(transport -> transport.prober.stop());
  }

  /** Closes the transports of all clusters. */
  public void close() {
    stop();
    transports.values().forEach(Transport::close);
  }
}
