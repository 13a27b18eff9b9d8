package dev.holdfast.internal;

import dev.holdfast.Admin;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.NotHolderException;
import dev.holdfast.errors.SessionExpiredException;
import dev.holdfast.info.Deadlock;
import dev.holdfast.info.Status;
import dev.holdfast.internal.gen.AdminProto.ListDeadlocksRequest;
import dev.holdfast.internal.gen.AdminProto.RevokeGrantRequest;
import dev.holdfast.internal.gen.AdminProto.RevokeSessionRequest;
import dev.holdfast.internal.gen.ClusterProto.AddMemberRequest;
import dev.holdfast.internal.gen.ClusterProto.GetStatusRequest;
import dev.holdfast.internal.gen.ClusterProto.GetStatusResponse;
import dev.holdfast.internal.gen.ClusterProto.PromoteMemberRequest;
import dev.holdfast.internal.gen.ClusterProto.RemoveMemberRequest;
import dev.holdfast.internal.gen.ClusterProto.TransferLeadershipRequest;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** Implements {@link Admin} with blocking, retried RPCs. */
final class AdminImpl implements Admin {
  private final Core core;

  AdminImpl(Core core) {
    this.core = core;
  }

  private <Q, A> A ask(Method<Q, A> method, Q request, String what) {
    return core.await(core.call(CallKind.ADMIN, method, request, what), what, null).message();
  }

  /**
   * Revokes a grant or session. If a retry finds it ended, an earlier attempt may have done that, so the call
   * succeeds.
   */
  private <Q, A> void end(Method<Q, A> method, Q request, String what) {
    Retrying<Q, A> call = core.call(CallKind.ADMIN, method, request, what);
    try {
      core.await(call, what, null);
    } catch (NotHolderException | SessionExpiredException gone) {
      if (!call.repeated()) {
        throw gone;
      }
    }
  }

  @Override
  public void revokeGrant(String ref, String reason) {
    Detached.Ref grant = Detached.Ref.parse(ref);
    end(Method.REVOKE_GRANT, RevokeGrantRequest.newBuilder().setGrantId(grant.grantId()).setReason(reason)
        .setSessionId(grant.sessionId()).setNamespace(core.config.namespace).build(), "revoke grant " + ref);
  }

  @Override
  public void revokeSession(long sessionId, String reason) {
    end(Method.REVOKE_SESSION, RevokeSessionRequest.newBuilder().setSessionId(sessionId)
        .setReason(reason).setNamespace(core.config.namespace).build(), "revoke session " + sessionId);
  }

  @Override
  public List<Deadlock> deadlocks(int most) {
    return Convert.each(ask(Method.LIST_DEADLOCKS, ListDeadlocksRequest.newBuilder()
        .setNamespace(core.config.namespace).setPageSize(most).build(), "list deadlocks")
        .getDeadlocksList(), Convert::deadlockIn);
  }

  @Override
  public Status status() {
    return Convert.statusIn(
        ask(Method.GET_STATUS, GetStatusRequest.getDefaultInstance(), "status"));
  }

  @Override
  public Status status(String endpoint) {
    Node node = core.transport.node(Endpoint.parse(endpoint));
    One<GetStatusResponse> one = core.tracked(new One<>());
    one.call = core.transport.onceAt(node, CallKind.READ, Method.GET_STATUS,
        GetStatusRequest.getDefaultInstance(), one);
    return Convert.statusIn(core.await(one, "status of " + endpoint, null));
  }

  /** A call that is not retried. */
  private static final class One<A> implements Waiting<A>, Calls.Then<A> {
    private final CompletableFuture<A> outcome = new CompletableFuture<>();
    private volatile Cancellable call = Cancellable.NOTHING;

    @Override
    public void accept(Calls.Answer<A> answer, Failure failure) {
      if (failure == null) {
        outcome.complete(answer.message());
      } else {
        outcome.completeExceptionally(failure.error());
      }
    }

    @Override
    public CompletableFuture<A> outcome() {
      return outcome;
    }

    @Override
    public void leave(HoldfastException why) {
      outcome.completeExceptionally(why);
      call.cancel();
    }
  }

  @Override
  public void addMember(String nodeId, String peerAddress) {
    ask(Method.ADD_MEMBER, AddMemberRequest.newBuilder().setNodeId(nodeId)
        .setPeerAddress(peerAddress).build(), "add member " + nodeId);
  }

  @Override
  public void promoteMember(String nodeId) {
    ask(Method.PROMOTE_MEMBER, PromoteMemberRequest.newBuilder().setNodeId(nodeId).build(),
        "promote member " + nodeId);
  }

  @Override
  public void removeMember(String nodeId) {
    ask(Method.REMOVE_MEMBER, RemoveMemberRequest.newBuilder().setNodeId(nodeId).build(),
        "remove member " + nodeId);
  }

  @Override
  public Optional<String> transferLeadership(String nodeId) {
    String leader = ask(Method.TRANSFER_LEADERSHIP,
        TransferLeadershipRequest.newBuilder().setNodeId(nodeId).build(), "transfer leadership")
        .getLeaderId();
    return Optional.of(leader).filter(id -> !id.isEmpty());
  }
}
