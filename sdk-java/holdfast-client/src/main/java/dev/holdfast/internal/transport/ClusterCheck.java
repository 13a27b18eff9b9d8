package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.stream.Collectors;

/** Checks that all addresses of all endpoints belong to one cluster (HF-11.13). Thread-safe. */
public final class ClusterCheck {
  private static final GetLockRequest PROBE =
      GetLockRequest.newBuilder().setName("holdfast/cluster-id").setStale(true).build();
  private static final long PROBE_TIMEOUT = TimeUnit.SECONDS.toNanos(3);
  /** How long acquires wait for more responses after the first. */
  private static final long GRACE = TimeUnit.MILLISECONDS.toNanos(250);
  /** Min time between checks while the IDs differ. */
  private static final long INTERVAL = TimeUnit.SECONDS.toNanos(1);

  private final Config config;
  private final Transport transport;
  private final Credentials credentials;
  private final Timers timers;
  private final Set<Node> probing = ConcurrentHashMap.newKeySet();
  /** Completes when acquires stop waiting for the latest check; null if a check is due. */
  private final AtomicReference<CompletableFuture<Void>> ready = new AtomicReference<>();
  private volatile String mismatch; // null unless the endpoints are known to differ
  private volatile boolean passed;
  private volatile boolean closed;

  public ClusterCheck(Config config, Transport transport, Timers timers) {
    this.transport = transport;
    credentials = transport.credentials;
    this.config = config;
    this.timers = timers;
    passed = transport.hosts.size() < 2 && transport.hosts.stream().allMatch(host -> host.endpoint.isAddress());
  }

  /**
   * Starts an acquire, or fails its outcome with FORKED if the endpoints are known to differ. Starts a check if one is
   * due, and defers the acquire briefly for it.
   */
  public void guard(CompletableFuture<?> outcome, Runnable acquire) {
    if (passed || closed) {
      acquire.run();
      return;
    }
    CompletableFuture<Void> next = new CompletableFuture<>();
    CompletableFuture<Void> current = ready.compareAndExchange(null, next);
    if (current == null) {
      current = next;
      credentials.ready(PROBE_TIMEOUT, null).thenRun(() -> run(next));
    }
    current.thenRun(() -> {
      String found = mismatch;
      if (found != null) {
        throw Reason.FORKED.exception(
            new Details().message(found).hint("correct the endpoints or stop the foreign node"));
      }
      if (!outcome.isDone()) {
        acquire.run();
      }
    }).exceptionally(e -> {
      outcome.completeExceptionally(e.getCause());
      return null;
    });
  }

  private void run(CompletableFuture<Void> unblock) {
    Map<String, String> ids = new ConcurrentSkipListMap<>();
    Function<Node, CompletableFuture<Void>> identify = node -> probe(node).thenAccept(id -> {
      if (!id.isEmpty()) {
        transport.onIdentified(node);
        ids.put(node.toString(), id);
        String found = describeMismatch(ids);
        if (found != null) {
          mismatch = found;
        }
        timers.schedule(GRACE, () -> unblock.complete(null));
      }
    });
    CompletableFuture<?>[] probes = transport.hosts.stream().map(host -> nodesToProbe(host).thenCompose(nodes ->
        CompletableFuture.allOf(nodes.stream().map(identify).toArray(CompletableFuture<?>[]::new))))
        .toArray(CompletableFuture<?>[]::new);
    CompletableFuture.allOf(probes).whenComplete((done, e) -> {
      mismatch = describeMismatch(ids);
      unblock.complete(null);
      passed = mismatch == null;
      if (!passed) {
        Log.async(System.Logger.Level.ERROR, mismatch, null);
        timers.schedule(INTERVAL, () -> ready.set(null));
      }
    });
  }

  /** Returns the addresses of a host, or none if it does not resolve in time or there is nothing to compare. */
  private CompletableFuture<List<Node>> nodesToProbe(Host host) {
    CompletableFuture<List<Node>> nodes = host.resolved().handle((resolved, e) ->
        e == null && transport.hasAlternativeTo(host.nodes().get(0)) ? host.nodes() : List.of());
    Cancellable timer = timers.schedule(timeout(), () -> nodes.complete(List.of()));
    nodes.thenRun(timer::cancel);
    return nodes;
  }

  private long timeout() {
    return Math.min(PROBE_TIMEOUT, config.callTimeout.toNanos());
  }

  private static String describeMismatch(Map<String, String> ids) {
    if (Set.copyOf(ids.values()).size() < 2) {
      return null;
    }
    return ids.entrySet().stream().map(e -> e.getKey() + " is in " + e.getValue())
        .collect(Collectors.joining(", ", "endpoints belong to different clusters: ", ""));
  }

  /**
   * Returns the cluster ID of a node, or "", without affecting circuit breakers. The connection is temporary,
   * except at the first node, where the session is likely to need it.
   */
  private CompletableFuture<String> probe(Node target) {
    CompletableFuture<String> id = new CompletableFuture<>();
    boolean temporary = target != transport.hosts.get(0).nodes().get(0);
    Node node = temporary ? new Node(target.host, target.address, null, credentials) : target;
    ManagedChannel channel = node.channel(true, config.clock.now());
    if (channel == null) { // the client is closed
      return CompletableFuture.completedFuture("");
    }
    CallOptions options = CallOptions.DEFAULT.withDeadline(config.platform.deadlineAfter(timeout()));
    ClientCall<GetLockRequest, GetLockResponse> call = channel.newCall(Method.GET_LOCK.descriptor(), options);
    if (temporary) {
      probing.add(node);
      if (closed) { // close() may have missed it
        node.close();
      }
    }
    call.start(new ClientCall.Listener<>() {
      @Override
      public void onMessage(GetLockResponse response) {
        credentials.incarnation.observe(response.getCluster());
        id.complete(response.getCluster().getClusterId());
      }

      @Override
      public void onClose(Status status, Metadata trailers) {
        id.complete("");
        if (probing.remove(node)) {
          node.close();
        }
      }
    }, credentials.headers());
    call.request(1);
    call.sendMessage(PROBE);
    call.halfClose();
    return id;
  }

  public void close() {
    closed = true;
    probing.forEach(Node::close);
  }
}
