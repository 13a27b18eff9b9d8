package dev.holdfast.internal.transport;

import com.google.protobuf.Message;
import com.google.protobuf.Parser;
import dev.holdfast.internal.gen.AdminProto;
import dev.holdfast.internal.gen.ClusterProto;
import dev.holdfast.internal.gen.LockProto;
import dev.holdfast.internal.gen.SessionProto;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import io.grpc.MethodDescriptor;
import io.grpc.MethodDescriptor.MethodType;
import io.grpc.Status;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * An RPC of the Holdfast API. These constants replace generated gRPC stubs.
 *
 * @param descriptor the gRPC method descriptor
 * @param cluster extracts the cluster ID, epoch and leader from a response
 * @param <Q> the request type
 * @param <A> the response type
 */
public record Method<Q, A>(MethodDescriptor<Q, A> descriptor, Function<A, ClusterRef> cluster) {
  public static final Method<SessionProto.OpenSessionRequest, SessionProto.OpenSessionResponse> OPEN_SESSION =
      unary("SessionService/OpenSession", SessionProto.OpenSessionRequest.getDefaultInstance(),
          SessionProto.OpenSessionResponse.getDefaultInstance(),
          SessionProto.OpenSessionResponse::getCluster);
  public static final Method<SessionProto.RenewSessionRequest, SessionProto.RenewSessionResponse>
      RENEW_SESSION =
          unary("SessionService/RenewSession", SessionProto.RenewSessionRequest.getDefaultInstance(),
              SessionProto.RenewSessionResponse.getDefaultInstance(),
              SessionProto.RenewSessionResponse::getCluster);
  public static final Method<SessionProto.CloseSessionRequest, SessionProto.CloseSessionResponse>
      CLOSE_SESSION =
          unary("SessionService/CloseSession", SessionProto.CloseSessionRequest.getDefaultInstance(),
              SessionProto.CloseSessionResponse.getDefaultInstance(),
              SessionProto.CloseSessionResponse::getCluster);
  public static final Method<SessionProto.ListSessionsRequest, SessionProto.ListSessionsResponse>
      LIST_SESSIONS =
          unary("SessionService/ListSessions", SessionProto.ListSessionsRequest.getDefaultInstance(),
              SessionProto.ListSessionsResponse.getDefaultInstance(),
              SessionProto.ListSessionsResponse::getCluster);
  public static final Method<SessionProto.EventsRequest, SessionProto.EventsResponse> EVENTS =
      of(MethodType.SERVER_STREAMING, "SessionService/Events",
          SessionProto.EventsRequest.getDefaultInstance(),
          SessionProto.EventsResponse.getDefaultInstance(), SessionProto.EventsResponse::getCluster);

  public static final Method<LockProto.ExecuteRequest, LockProto.ExecuteResponse> EXECUTE =
      unary("LockService/Execute", LockProto.ExecuteRequest.getDefaultInstance(),
          LockProto.ExecuteResponse.getDefaultInstance(), LockProto.ExecuteResponse::getCluster);
  public static final Method<LockProto.AcquireRequest, LockProto.AcquireResponse> ACQUIRE =
      unary("LockService/Acquire", LockProto.AcquireRequest.getDefaultInstance(),
          LockProto.AcquireResponse.getDefaultInstance(), LockProto.AcquireResponse::getCluster);
  public static final Method<LockProto.RenewRequest, LockProto.RenewResponse> RENEW =
      unary("LockService/Renew", LockProto.RenewRequest.getDefaultInstance(),
          LockProto.RenewResponse.getDefaultInstance(), LockProto.RenewResponse::getCluster);
  public static final Method<LockProto.ReleaseRequest, LockProto.ReleaseResponse> RELEASE =
      unary("LockService/Release", LockProto.ReleaseRequest.getDefaultInstance(),
          LockProto.ReleaseResponse.getDefaultInstance(), LockProto.ReleaseResponse::getCluster);
  public static final Method<LockProto.GetLockRequest, LockProto.GetLockResponse> GET_LOCK =
      unary("LockService/GetLock", LockProto.GetLockRequest.getDefaultInstance(),
          LockProto.GetLockResponse.getDefaultInstance(), LockProto.GetLockResponse::getCluster);
  public static final Method<LockProto.ListLocksRequest, LockProto.ListLocksResponse> LIST_LOCKS =
      unary("LockService/ListLocks", LockProto.ListLocksRequest.getDefaultInstance(),
          LockProto.ListLocksResponse.getDefaultInstance(), LockProto.ListLocksResponse::getCluster);
  public static final Method<LockProto.ExplainWaitRequest, LockProto.ExplainWaitResponse> EXPLAIN_WAIT =
      unary("LockService/ExplainWait", LockProto.ExplainWaitRequest.getDefaultInstance(),
          LockProto.ExplainWaitResponse.getDefaultInstance(),
          LockProto.ExplainWaitResponse::getCluster);
  public static final Method<LockProto.WatchLocksRequest, LockProto.WatchLocksResponse> WATCH_LOCKS =
      of(MethodType.SERVER_STREAMING, "LockService/WatchLocks",
          LockProto.WatchLocksRequest.getDefaultInstance(),
          LockProto.WatchLocksResponse.getDefaultInstance(), LockProto.WatchLocksResponse::getCluster);

  public static final Method<ClusterProto.GetStatusRequest, ClusterProto.GetStatusResponse> GET_STATUS =
      unary("ClusterService/GetStatus", ClusterProto.GetStatusRequest.getDefaultInstance(),
          ClusterProto.GetStatusResponse.getDefaultInstance(),
          ClusterProto.GetStatusResponse::getCluster);
  public static final Method<ClusterProto.AwaitLeaderRequest, ClusterProto.AwaitLeaderResponse> AWAIT_LEADER =
      unary("ClusterService/AwaitLeader", ClusterProto.AwaitLeaderRequest.getDefaultInstance(),
          ClusterProto.AwaitLeaderResponse.getDefaultInstance(),
          ClusterProto.AwaitLeaderResponse::getCluster);

  public static final Method<AdminProto.RevokeGrantRequest, AdminProto.RevokeGrantResponse> REVOKE_GRANT =
      unary("AdminService/RevokeGrant", AdminProto.RevokeGrantRequest.getDefaultInstance(),
          AdminProto.RevokeGrantResponse.getDefaultInstance(),
          AdminProto.RevokeGrantResponse::getCluster);
  public static final Method<AdminProto.RevokeSessionRequest, AdminProto.RevokeSessionResponse>
      REVOKE_SESSION =
          unary("AdminService/RevokeSession", AdminProto.RevokeSessionRequest.getDefaultInstance(),
              AdminProto.RevokeSessionResponse.getDefaultInstance(),
              AdminProto.RevokeSessionResponse::getCluster);
  public static final Method<AdminProto.RequestReleaseRequest, AdminProto.RequestReleaseResponse> REQUEST_RELEASE =
      unary("AdminService/RequestRelease", AdminProto.RequestReleaseRequest.getDefaultInstance(),
          AdminProto.RequestReleaseResponse.getDefaultInstance(), AdminProto.RequestReleaseResponse::getCluster);
  public static final Method<AdminProto.ClearTombstoneRequest, AdminProto.ClearTombstoneResponse> CLEAR_TOMBSTONE =
      unary("AdminService/ClearTombstone", AdminProto.ClearTombstoneRequest.getDefaultInstance(),
          AdminProto.ClearTombstoneResponse.getDefaultInstance(), AdminProto.ClearTombstoneResponse::getCluster);
  public static final Method<AdminProto.FreezeRequest, AdminProto.FreezeResponse> FREEZE =
      unary("AdminService/Freeze", AdminProto.FreezeRequest.getDefaultInstance(),
          AdminProto.FreezeResponse.getDefaultInstance(), AdminProto.FreezeResponse::getCluster);
  public static final Method<AdminProto.ThawRequest, AdminProto.ThawResponse> THAW =
      unary("AdminService/Thaw", AdminProto.ThawRequest.getDefaultInstance(),
          AdminProto.ThawResponse.getDefaultInstance(), AdminProto.ThawResponse::getCluster);
  public static final Method<AdminProto.ListFreezesRequest, AdminProto.ListFreezesResponse> LIST_FREEZES =
      unary("AdminService/ListFreezes", AdminProto.ListFreezesRequest.getDefaultInstance(),
          AdminProto.ListFreezesResponse.getDefaultInstance(), AdminProto.ListFreezesResponse::getCluster);
  public static final Method<AdminProto.ListDeadlocksRequest, AdminProto.ListDeadlocksResponse>
      LIST_DEADLOCKS =
          unary("AdminService/ListDeadlocks", AdminProto.ListDeadlocksRequest.getDefaultInstance(),
              AdminProto.ListDeadlocksResponse.getDefaultInstance(),
              AdminProto.ListDeadlocksResponse::getCluster);

  private static <Q extends Message, A extends Message> Method<Q, A> unary(
      String name, Q request, A response, Function<A, ClusterRef> cluster) {
    return of(MethodType.UNARY, name, request, response, cluster);
  }

  private static <Q extends Message, A extends Message> Method<Q, A> of(
      MethodType type, String name, Q request, A response, Function<A, ClusterRef> cluster) {
    return new Method<>(
        MethodDescriptor.<Q, A>newBuilder()
            .setType(type)
            .setFullMethodName("holdfast.v1." + name)
            .setRequestMarshaller(new ProtoMarshaller<>(request))
            .setResponseMarshaller(new ProtoMarshaller<>(response))
            .build(),
        cluster);
  }

  /** Reports whether the RPC changes state without the client's session, which could otherwise settle its outcome. */
  boolean changesState() {
    return Stream.of(ACQUIRE, RENEW, RELEASE, REVOKE_GRANT, REVOKE_SESSION, REQUEST_RELEASE, CLEAR_TOMBSTONE, FREEZE,
        THAW).anyMatch(this::equals);
  }

  /** Reports whether the RPC stays at its node instead of following the leader (HF-11.7). */
  boolean isSticky() {
    return this == OPEN_SESSION || this == RENEW_SESSION;
  }

  /** A protobuf marshaller that avoids a dependency on grpc-protobuf. */
  private static final class ProtoMarshaller<T extends Message> implements MethodDescriptor.Marshaller<T> {
    private final Parser<? extends Message> parser;

    ProtoMarshaller(T instance) {
      parser = instance.getParserForType();
    }

    @Override
    public InputStream stream(T message) {
      return new ByteArrayInputStream(message.toByteArray());
    }

    @Override
    @SuppressWarnings("unchecked")
    public T parse(InputStream bytes) {
      try {
        return (T) parser.parseFrom(bytes);
      } catch (IOException e) {
        throw Status.INTERNAL.withDescription("malformed protobuf message").withCause(e)
            .asRuntimeException();
      }
    }
  }
}
