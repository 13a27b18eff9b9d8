package dev.holdfast.internal.session;

import dev.holdfast.AcquireOptions;
import dev.holdfast.RenewOptions;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.RenewRequest;
import dev.holdfast.internal.gen.LockProto.RenewResponse;
import dev.holdfast.internal.gen.SessionProto.OpenSessionResponse;
import dev.holdfast.internal.gen.TypesProto.Deadlines;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RetryingCall;
import dev.holdfast.internal.transport.RpcClient;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Another process's session, of which this client keeps one grant alive (HF-11.47). Deadlines and losses follow the
 * rules of any session. The request IDs and events belong to the other process, so the only call is a unary
 * {@code Renew} without an ID: the grant is never released, and the session is never closed. This object ends with its
 * hold.
 */
public final class BorrowedSession extends Session {
  private static final long MAX_RENEWAL_INTERVAL = 10_000_000_000L; // only a renewal detects a revocation

  public final Hold hold;
  private final Set<PendingCall<?>> renewals = ConcurrentHashMap.newKeySet();

  /** Creates the session from the response to a first renewal. */
  public BorrowedSession(Setup setup, long id, RpcClient.Response<RenewResponse> renewed) {
    super(setup, asOpened(id, renewed));
    Grant grant = renewed.message().getGrant();
    Op placeholder = Op.acquire(newOwnerState(), ProtoConv.toClaims(grant.getClaimsList()), AcquireOptions.defaults(),
        Duration.ZERO);
    hold = new Hold(placeholder, grant, renewed.message().getStamp().getIndex());
    lock();
    try {
      holds.put(hold.id, hold);
      hold.update(grant, renewed.message().getStamp());
    } finally {
      unlock();
    }
  }

  /** Describes the session. Its TTL is the time that one renewal provides, which a lease may shorten. */
  private static RpcClient.Response<OpenSessionResponse> asOpened(long id, RpcClient.Response<RenewResponse> renewed) {
    RenewResponse response = renewed.message();
    Deadlines deadlines = response.getGrant().getDeadlines();
    long ttlMs = Hold.earlier(deadlines.getSessionMs(), deadlines.getLeaseMs()) - response.getStamp().getTimeMs();
    OpenSessionResponse opened = OpenSessionResponse.newBuilder().setSessionId(id).setCluster(response.getCluster())
        .setTtl(ProtoConv.toProto(Duration.ofMillis(ttlMs))).setStamp(response.getStamp()).setDeadlines(deadlines)
        .build();
    return new RpcClient.Response<>(opened, renewed.sentAt(), renewed.elapsed(), renewed.source());
  }

  @Override
  public void start() {
    startTimers();
  }

  @Override
  long renewalInterval() {
    return Math.min(ttl / 3, MAX_RENEWAL_INTERVAL);
  }

  @Override
  void renew(int failures) {
    renew(RenewOptions.defaults(), ttl / 3).thenAccept(error -> keepAlive(error == null ? 0 : failures + 1));
  }

  /** Renews the grant, retrying for the given nanoseconds. The result is the error, or null after a success. */
  public CompletableFuture<HoldfastException> renew(RenewOptions options, long timeout) {
    RenewRequest request = Op.renewRequest(hold.id, options).setSessionId(id).setNamespace(setup.namespace()).build();
    var call = RetryingCall.start(rpc, timers, renewalKind(), Method.RENEW, request, "renew " + hold.name, timeout);
    renewals.add(call);
    if (hasEnded()) { // the session may have ended before the call was registered
      call.abort(ended);
    }
    return call.outcome().handle((response, e) -> {
      renewals.remove(call);
      return e == null ? onRenewed(options, response) : onFailure((HoldfastException) e);
    });
  }

  private HoldfastException onRenewed(RenewOptions options, RpcClient.Response<RenewResponse> response) {
    RenewResponse renewed = response.message();
    renewalFailure = null;
    lock();
    try {
      updateAnchor(response.sentAt(), response.elapsed(), renewed.getStamp(), renewed.getGrant().getDeadlines());
      hold.update(renewed.getGrant(), renewed.getStamp());
    } finally {
      unlock();
    }
    checkEpoch(renewed.getCluster());
    return Outcomes.ignoredMetadata(hold.name, options, renewed);
  }

  private HoldfastException onFailure(HoldfastException error) {
    Failure failure = Failure.of(error);
    renewalFailure = failure;
    lock();
    try {
      // The server soon forgets an implicit session that has ended, so an unknown one is no sign of a fork.
      if (error.reason() == Reason.NOT_HOLDER || error.reason() == Reason.SESSION_NOT_FOUND) {
        hold.onNotHolder(error.ended());
      } else {
        onCallFailure(failure);
      }
    } finally {
      unlock();
    }
    return error;
  }

  @Override
  void onHoldEnded() {
    letExpire();
    afterUnlock(() -> renewals.forEach(call -> call.abort(ended)));
  }

  @Override
  CompletableFuture<Void> closeAtServer(boolean abandon, long timeout) {
    return CompletableFuture.completedFuture(null);
  }
}
