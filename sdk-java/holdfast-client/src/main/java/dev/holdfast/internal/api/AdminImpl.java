package dev.holdfast.internal.api;

import dev.holdfast.Admin;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.info.Deadlock;
import dev.holdfast.info.Freeze;
import dev.holdfast.info.Status;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.AdminProto.ClearTombstoneRequest;
import dev.holdfast.internal.gen.AdminProto.FreezeRequest;
import dev.holdfast.internal.gen.AdminProto.ListDeadlocksRequest;
import dev.holdfast.internal.gen.AdminProto.ListFreezesRequest;
import dev.holdfast.internal.gen.AdminProto.RequestReleaseRequest;
import dev.holdfast.internal.gen.AdminProto.RevokeGrantRequest;
import dev.holdfast.internal.gen.AdminProto.RevokeSessionRequest;
import dev.holdfast.internal.gen.AdminProto.ThawRequest;
import dev.holdfast.internal.gen.ClusterProto.GetStatusRequest;
import dev.holdfast.internal.gen.ClusterProto.GetStatusResponse;
import dev.holdfast.internal.transport.CallKind;
import dev.holdfast.internal.transport.Endpoint;
import dev.holdfast.internal.transport.Failure;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.Node;
import dev.holdfast.internal.transport.RetryingCall;
import dev.holdfast.internal.transport.RpcClient;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** Implements {@link Admin} with blocking, retried RPCs. */
final class AdminImpl implements Admin {
  private final ClientCore core;

  AdminImpl(ClientCore core) {
    this.core = core;
  }

  private <Q, A> A call(Method<Q, A> method, Q request, String label) {
    return core.await(core.call(CallKind.ADMIN, method, request, label), label, null).message();
  }

  /**
   * Revokes a grant or session. If it has ended, the call succeeds only if an earlier attempt may have done that
   * (HF-11.7).
   */
  private <Q, A> void revoke(Method<Q, A> method, Q request, String label) {
    RetryingCall<Q, A> call = core.call(CallKind.ADMIN, method, request, label);
    try {
      core.await(call, label, null);
    } catch (HoldfastException e) {
      if (!Detached.isGone(e) || !call.mayHaveTakenEffect()) {
        throw e;
      }
    }
  }

  @Override
  public void revokeGrant(String ref, String reason) {
    Detached.Ref grant = Detached.Ref.parse(ref);
    revoke(Method.REVOKE_GRANT, RevokeGrantRequest.newBuilder().setGrantId(grant.grantId()).setReason(reason)
        .setSessionId(grant.sessionId()).setNamespace(core.config.namespace).build(), "revoke grant " + ref);
  }

  @Override
  public void revokeSession(long sessionId, String reason) {
    revoke(Method.REVOKE_SESSION, RevokeSessionRequest.newBuilder().setSessionId(sessionId)
        .setReason(reason).setNamespace(core.config.namespace).build(), "revoke session " + sessionId);
  }

  @Override
  public void requestRelease(String ref, String reason, Duration revokeAfter) {
    Detached.Ref grant = Detached.Ref.parse(ref);
    RequestReleaseRequest.Builder request = RequestReleaseRequest.newBuilder().setGrantId(grant.grantId())
        .setSessionId(grant.sessionId()).setNamespace(core.config.namespace).setReason(reason);
    if (!revokeAfter.isZero()) {
      request.setRevokeAfter(ProtoConv.toProto(revokeAfter));
    }
    revoke(Method.REQUEST_RELEASE, request.build(), "request release of grant " + ref);
  }

  @Override
  public void clearTombstone(String name, long grantId) {
    call(Method.CLEAR_TOMBSTONE, ClearTombstoneRequest.newBuilder().setName(name).setGrantId(grantId)
        .setNamespace(core.config.namespace).build(), "clear tombstone " + grantId);
  }

  @Override
  public void freeze(String prefix, String reason) {
    call(Method.FREEZE, FreezeRequest.newBuilder().setPrefix(prefix).setReason(reason)
        .setNamespace(core.config.namespace).build(), "freeze " + prefix);
  }

  @Override
  public void thaw(String prefix) {
    call(Method.THAW, ThawRequest.newBuilder().setPrefix(prefix).setNamespace(core.config.namespace).build(),
        "thaw " + prefix);
  }

  @Override
  public List<Freeze> freezes() {
    ListFreezesRequest request = ListFreezesRequest.newBuilder().setNamespace(core.config.namespace).build();
    return ProtoConv.mapList(call(Method.LIST_FREEZES, request, "list freezes").getFreezesList(), ProtoConv::toFreeze);
  }

  @Override
  public List<Deadlock> deadlocks(int limit) {
    return ProtoConv.mapList(call(Method.LIST_DEADLOCKS, ListDeadlocksRequest.newBuilder()
        .setNamespace(core.config.namespace).setPageSize(limit).build(), "list deadlocks")
        .getDeadlocksList(), ProtoConv::toDeadlock);
  }

  @Override
  public Status status() {
    return ProtoConv.toStatus(
        call(Method.GET_STATUS, GetStatusRequest.getDefaultInstance(), "status"));
  }

  @Override
  public Status status(String endpoint) {
    Node node = core.router.seed.node(Endpoint.parse(endpoint));
    SingleAttempt<GetStatusResponse> attempt = core.track(new SingleAttempt<>());
    attempt.call = core.router.seed.attemptAt(node, CallKind.READ, Method.GET_STATUS,
        GetStatusRequest.getDefaultInstance(), attempt);
    return ProtoConv.toStatus(core.await(attempt, "status of " + endpoint, null));
  }

  /** A call that is not retried. */
  private static final class SingleAttempt<A> implements PendingCall<A>, RpcClient.Callback<A> {
    private final CompletableFuture<A> outcome = new CompletableFuture<>();
    private volatile Cancellable call = Cancellable.NOOP;

    @Override
    public void accept(RpcClient.Response<A> response, Failure failure) {
      if (failure == null) {
        outcome.complete(response.message());
      } else {
        outcome.completeExceptionally(failure.error());
      }
    }

    @Override
    public CompletableFuture<A> outcome() {
      return outcome;
    }

    @Override
    public void abort(HoldfastException error) {
      outcome.completeExceptionally(error);
      call.cancel();
    }
  }
}
