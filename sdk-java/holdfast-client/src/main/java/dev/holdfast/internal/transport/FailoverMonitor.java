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
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * Detects that a node has missed a leader election (HF-11.7).
 *
 * <p>While a call is outstanding at the node, the monitor long-polls another endpoint, the witness, for a leader in a
 * later Raft term than the node has reported. If there is one and the node does not confirm that term, the node's
 * calls are aborted.
 *
 * <p>A follower has 500 ms to confirm. For a deposed leader they count from the start of its oldest prompt call. For
 * example, if an election is reported 850 ms after the leader froze, a call from 0 ms is aborted at once, and one from
 * 400 ms at 900 ms.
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
  private final AtomicReference<Term> term = new AtomicReference<>(Term.NONE); // the highest that is known of the node
  private final AtomicBoolean running = new AtomicBoolean();
  private int index; // selects the witness
  private int failures;

  private record Call(long started, boolean prompt, Runnable abort, BooleanSupplier awaited) {
  }

  /** A Raft term, and whether the node was its leader. */
  private record Term(long number, boolean led) {
    static final Term NONE = new Term(0, false);
  }

  FailoverMonitor(Transport transport, Node node) {
    this.transport = transport;
    this.node = node;
    index = transport.timers.random().nextInt(1 << 16);
  }

  /**
   * Registers a call. It causes polling only while {@code awaited} is true; call {@link #wake} when it becomes so. It
   * is {@code prompt} if a healthy node responds without delay, unlike for a stream or a detached acquire.
   */
  void track(Object key, boolean prompt, Runnable abort, BooleanSupplier awaited) {
    calls.put(key, new Call(transport.clock.now(), prompt, abort, awaited));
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
  void observe(ClusterRef ref) {
    observe(new Term(ref.getTerm(), ref.getLeader().isEmpty()));
  }

  private void observe(Term reported) {
    term.updateAndGet(known -> reported.number >= known.number ? reported : known);
  }

  /** Forgets the node's term. Terms of different epochs are not comparable. */
  void resetTerm() {
    term.set(Term.NONE);
  }

  private void scan() {
    long now = transport.clock.now();
    List<Node> witnesses = transport.othersThan(node);
    // The first call to a node may just be waiting for its connection, and polls would add to an overload.
    if (!witnesses.isEmpty() && term.get().number > 0 && !transport.throttle().isBusy()
        && calls.values().stream().anyMatch(c -> now - c.started >= STALL_THRESHOLD && c.awaited.getAsBoolean())) {
      Node witness = witnesses.get(Math.floorMod(index, witnesses.size()));
      long after = term.get().number;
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
    if (ref == null || ref.getTerm() <= Math.min(after, term.get().number) && ref.getLeader().isEmpty()) {
      index++;
      failures++;
      transport.timers.schedule(failures % witnesses == 0 ? WITNESS_BACKOFF : STALL_THRESHOLD, this::scan);
      return;
    }
    failures = 0;
    if (ref.getLeader().equals(node.endpoint.toString()) && node.host.nodes().size() == 1) {
      observe(new Term(ref.getTerm(), true));
    }
    if (term.get().number >= ref.getTerm()) {
      transport.timers.schedule(STALL_THRESHOLD, this::scan);
      return;
    }
    long grace = startGrace(witness, ref.getLeader());
    if (grace <= 0) {
      abortUnlessConfirmed(witness, ref);
      return;
    }
    poll(node, ref.getTerm() - 1, grace, ignored -> { });
    // Wait for the full timeout even if the poll fails: a draining node may still complete the calls in flight.
    transport.timers.schedule(grace, () -> abortUnlessConfirmed(witness, ref));
  }

  /** Returns how long the node has to confirm a new term. Meanwhile, new calls and waiters leave a deposed leader. */
  private long startGrace(Node witness, String leader) {
    boolean led = term.getAndUpdate(known -> new Term(known.number, false)).led; // it may come back as a follower
    if (!led || transport.throttle().isBusy() || transport.adaptiveTimeout.isRaised()) {
      return CONFIRM_TIMEOUT;
    }
    long now = transport.clock.now();
    long grace = CONFIRM_TIMEOUT
        - calls.values().stream().filter(Call::prompt).mapToLong(c -> now - c.started).max().orElse(0);
    if (grace > 0 && transport.config.followLeader) {
      transport.redirect(witness, leader);
      StreamAttempt<?, ?> events = transport.events.get();
      if (events != null && events.node() == node && events.isAwaited()) {
        events.cancel();
      }
    }
    return grace;
  }

  private void abortUnlessConfirmed(Node witness, ClusterRef ref) {
    transport.timers.schedule(STALL_THRESHOLD, this::scan);
    if (term.get().number < ref.getTerm()) {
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
        CallOptions.DEFAULT.withDeadline(transport.config.platform.deadlineAfter(timeout)));
    call.start(new ClientCall.Listener<>() {
      private ClusterRef ref;

      @Override
      public void onMessage(AwaitLeaderResponse response) {
        if (transport.credentials.incarnation.observe(response.getCluster())) {
          ref = response.getCluster();
          transport.monitor(target).observe(ref);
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
