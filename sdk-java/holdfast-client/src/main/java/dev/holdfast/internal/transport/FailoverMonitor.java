package dev.holdfast.internal.transport;

import dev.holdfast.internal.gen.ClusterProto.AwaitLeaderRequest;
import dev.holdfast.internal.gen.ClusterProto.AwaitLeaderResponse;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * Detects that a node has missed a leader election (HF-11.7).
 *
 * <p>While a call is outstanding at the node, the monitor long-polls another endpoint, the witness, for a leader in a
 * later Raft term than the node has reported. If there is one and the node does not confirm that term, the node's
 * calls are aborted.
 *
 * <p>Thread-safe. The private steps run on the timer thread, and end when the client closes its timers and channels.
 */
final class FailoverMonitor {
  private static final long STALL_THRESHOLD = TimeUnit.MILLISECONDS.toNanos(250); // age at which a call causes polls
  private static final long CONFIRM_TIMEOUT = TimeUnit.MILLISECONDS.toNanos(500); // for the node to report a new term
  private static final long POLL_TIMEOUT = TimeUnit.SECONDS.toNanos(15); // the server responds within 10 s
  private static final long WITNESS_BACKOFF = TimeUnit.SECONDS.toNanos(5); // after every witness has failed in turn

  private final Transport transport;
  private final Node node;
  private final Map<Object, Call> calls = new ConcurrentHashMap<>();
  private final AtomicLong term = new AtomicLong(); // the highest that the node is known to have reached
  private final AtomicBoolean running = new AtomicBoolean();
  private int index = ThreadLocalRandom.current().nextInt(1 << 16); // selects the witness
  private int failures;

  private record Call(long started, Runnable abort, BooleanSupplier awaited) {
  }

  FailoverMonitor(Transport transport, Node node) {
    this.transport = transport;
    this.node = node;
  }

  /** Registers a call. It causes polling only while {@code awaited} is true; call {@link #wake} when it becomes so. */
  void track(Object key, Runnable abort, BooleanSupplier awaited) {
    calls.put(key, new Call(transport.clock.now(), abort, awaited));
    wake();
  }

  void untrack(Object key) {
    calls.remove(key);
  }

  /** Starts the monitor unless it is running. It stops when no call is awaited. */
  void wake() {
    if (transport.hasAlternativeTo(node) && running.compareAndSet(false, true)) {
      transport.timers.schedule(STALL_THRESHOLD, this::scan);
    }
  }

  /** Records the term in a response from the node. */
  void observe(long reported) {
    term.accumulateAndGet(reported, Math::max);
  }

  /** Forgets the node's term. Terms of different epochs are not comparable. */
  void resetTerm() {
    term.set(0);
  }

  private void scan() {
    long now = transport.clock.now();
    List<Node> witnesses = transport.othersThan(node);
    // The first call to a node may just be waiting for its connection, and polls would add to an overload.
    if (!witnesses.isEmpty() && term.get() > 0 && !transport.throttle().isBusy()
        && calls.values().stream().anyMatch(c -> now - c.started >= STALL_THRESHOLD && c.awaited.getAsBoolean())) {
      Node witness = witnesses.get(Math.floorMod(index, witnesses.size()));
      long after = term.get();
      poll(witness, after, POLL_TIMEOUT, ref -> onWitnessResponse(witness, witnesses.size(), after, ref));
      return;
    }
    failures = 0;
    running.set(false); // first, so that a concurrent wake is not lost
    if (calls.values().stream().anyMatch(c -> c.awaited.getAsBoolean())) {
      wake();
    }
  }

  private void onWitnessResponse(Node witness, int witnesses, long after, ClusterRef ref) {
    // A leader responds immediately: it may be this very node under another name.
    if (ref == null || ref.getTerm() <= Math.min(after, term.get()) && ref.getLeader().isEmpty()) {
      index++;
      failures++;
      transport.timers.schedule(failures % witnesses == 0 ? WITNESS_BACKOFF : STALL_THRESHOLD, this::scan);
      return;
    }
    failures = 0;
    if (ref.getLeader().equals(node.endpoint.toString()) && node.host.nodes().size() == 1) {
      observe(ref.getTerm());
    }
    if (term.get() >= ref.getTerm()) {
      transport.timers.schedule(STALL_THRESHOLD, this::scan);
      return;
    }
    poll(node, ref.getTerm() - 1, CONFIRM_TIMEOUT, ignored -> { });
    // Wait for the full timeout even if the poll fails: a draining node may still complete the calls in flight.
    transport.timers.schedule(CONFIRM_TIMEOUT, () -> abortUnlessConfirmed(witness, ref));
  }

  private void abortUnlessConfirmed(Node witness, ClusterRef ref) {
    transport.timers.schedule(STALL_THRESHOLD, this::scan);
    if (term.get() < ref.getTerm()) {
      transport.redirect(witness, ref.getLeader());
      calls.forEach((key, call) -> {
        untrack(key);
        call.abort.run();
      });
    }
  }

  /** Calls AwaitLeader without affecting breakers, timeouts or the errors that callers see. A failure gives null. */
  private void poll(Node target, long afterTerm, long timeout, Consumer<ClusterRef> callback) {
    transport.credentials.ready(timeout, null).thenRun(() -> sendPoll(target, afterTerm, timeout, callback));
  }

  private void sendPoll(Node target, long afterTerm, long timeout, Consumer<ClusterRef> callback) {
    ManagedChannel channel = target.channel(true, transport.clock.now());
    if (channel == null) {
      return; // the client is closed
    }
    ClientCall<AwaitLeaderRequest, AwaitLeaderResponse> call = channel.newCall(Method.AWAIT_LEADER.descriptor(),
        CallOptions.DEFAULT.withDeadlineAfter(timeout, TimeUnit.NANOSECONDS));
    call.start(new ClientCall.Listener<>() {
      private ClusterRef ref;

      @Override
      public void onMessage(AwaitLeaderResponse response) {
        if (transport.credentials.incarnation.observe(response.getCluster())) {
          ref = response.getCluster();
          transport.monitor(target).observe(ref.getTerm());
        }
      }

      @Override
      public void onClose(Status status, Metadata trailers) {
        transport.timers.execute(() -> callback.accept(ref));
      }
    }, transport.credentials.headers());
    call.request(1);
    call.sendMessage(AwaitLeaderRequest.newBuilder().setAfterTerm(afterTerm).build());
    call.halfClose();
  }
}
