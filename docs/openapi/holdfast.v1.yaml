openapi: 3.1.0
info:
  title: Holdfast
  version: v1
  description: |
    The JSON face of the Holdfast lock service: every call is a POST with a JSON body, for curl and
    for programs without an SDK. The same port speaks Connect with protobuf, gRPC and gRPC-Web. The
    two streams (SessionService.Events, LockService.WatchLocks) are not described here; docs/api.md
    shows them. Fields may be written in lowerCamelCase or as in the proto files, unknown fields are
    refused, durations are written "30s", 64-bit numbers are strings. Errors: docs/errors.md.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
servers:
  - url: http://127.0.0.1:7480
    description: a node started with "make run"
paths:
  /holdfast.v1.AdminService/ListDeadlocks:
    post:
      tags:
        - AdminService
      summary: ListDeadlocks
      description: ListDeadlocks shows the resolved deadlocks, the newest first; the last 1000 are kept.
      operationId: AdminService_ListDeadlocks
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.ListDeadlocksRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.ListDeadlocksResponse'
  /holdfast.v1.AdminService/RevokeGrant:
    post:
      tags:
        - AdminService
      summary: RevokeGrant
      description: RevokeGrant ends a grant, whoever holds it. Its holder is told.
      operationId: AdminService_RevokeGrant
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.RevokeGrantRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.RevokeGrantResponse'
  /holdfast.v1.AdminService/RevokeSession:
    post:
      tags:
        - AdminService
      summary: RevokeSession
      description: RevokeSession ends a session with all it holds and waits for.
      operationId: AdminService_RevokeSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.RevokeSessionRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.RevokeSessionResponse'
  /holdfast.v1.ClusterService/AddMember:
    post:
      tags:
        - ClusterService
      summary: AddMember
      description: 'AddMember takes a node in: as a learner first, as a voter once it has caught up.'
      operationId: ClusterService_AddMember
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.AddMemberRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.AddMemberResponse'
  /holdfast.v1.ClusterService/AwaitLeader:
    post:
      tags:
        - ClusterService
      summary: AwaitLeader
      description: |-
        AwaitLeader is a long poll for a leader election, served from the node's local Raft state
         (HF-10.3). It returns when the node knows the leader of a term above after_term, immediately if
         the node is the leader, and otherwise after 10 s, with NO_QUORUM if no leader is known then.
      operationId: ClusterService_AwaitLeader
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.AwaitLeaderRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.AwaitLeaderResponse'
  /holdfast.v1.ClusterService/GetStatus:
    post:
      tags:
        - ClusterService
      summary: GetStatus
      description: GetStatus shows the cluster as the answering node sees it.
      operationId: ClusterService_GetStatus
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.GetStatusRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.GetStatusResponse'
  /holdfast.v1.ClusterService/PromoteMember:
    post:
      tags:
        - ClusterService
      summary: PromoteMember
      description: PromoteMember makes a learner a voter.
      operationId: ClusterService_PromoteMember
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.PromoteMemberRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.PromoteMemberResponse'
  /holdfast.v1.ClusterService/RemoveMember:
    post:
      tags:
        - ClusterService
      summary: RemoveMember
      description: RemoveMember takes a node out.
      operationId: ClusterService_RemoveMember
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.RemoveMemberRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.RemoveMemberResponse'
  /holdfast.v1.ClusterService/TransferLeadership:
    post:
      tags:
        - ClusterService
      summary: TransferLeadership
      description: TransferLeadership hands leadership to another voter.
      operationId: ClusterService_TransferLeadership
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.TransferLeadershipRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.TransferLeadershipResponse'
  /holdfast.v1.LockService/Acquire:
    post:
      tags:
        - LockService
      summary: Acquire
      description: |-
        Acquire asks for a lock and waits on the server up to its wait limit. Without a session it
         opens one that lives and dies with the grant.
      operationId: LockService_Acquire
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.AcquireRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.AcquireResponse'
  /holdfast.v1.LockService/Cancel:
    post:
      tags:
        - LockService
      summary: Cancel
      description: Cancel ends a wait. If the grant came first the answer is that grant.
      operationId: LockService_Cancel
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.CancelRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.CancelResponse'
  /holdfast.v1.LockService/Convert:
    post:
      tags:
        - LockService
      summary: Convert
      description: Convert changes the mode of a grant in place, and waits on the server up to its wait limit.
      operationId: LockService_Convert
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.ConvertRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.ConvertResponse'
  /holdfast.v1.LockService/Execute:
    post:
      tags:
        - LockService
      summary: Execute
      description: |-
        Execute carries many operations of one session in one call. They are applied in order, each
         with its own result; one failure does not stop the next. It never waits: an acquire that
         must wait is answered QUEUED, and its outcome comes by `Events`.
      operationId: LockService_Execute
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.ExecuteRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.ExecuteResponse'
  /holdfast.v1.LockService/ExplainWait:
    post:
      tags:
        - LockService
      summary: ExplainWait
      description: 'ExplainWait tells why a request waits: the chain of those in its way.'
      operationId: LockService_ExplainWait
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.ExplainWaitRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.ExplainWaitResponse'
  /holdfast.v1.LockService/GetLock:
    post:
      tags:
        - LockService
      summary: GetLock
      description: 'GetLock shows one lock: holders, queue, ghosts.'
      operationId: LockService_GetLock
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.GetLockRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.GetLockResponse'
  /holdfast.v1.LockService/ListLocks:
    post:
      tags:
        - LockService
      summary: ListLocks
      description: ListLocks lists the locks at and below a prefix, in order of their names.
      operationId: LockService_ListLocks
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.ListLocksRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.ListLocksResponse'
  /holdfast.v1.LockService/Release:
    post:
      tags:
        - LockService
      summary: Release
      description: Release gives back one of a grant's depth; at 0 the grant ends.
      operationId: LockService_Release
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.ReleaseRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.ReleaseResponse'
  /holdfast.v1.LockService/Renew:
    post:
      tags:
        - LockService
      summary: Renew
      description: Renew raises the deadline of a grant's lease.
      operationId: LockService_Renew
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.RenewRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.RenewResponse'
  /holdfast.v1.LockService/WatchLocks: {}
  /holdfast.v1.SessionService/CloseSession:
    post:
      tags:
        - SessionService
      summary: CloseSession
      description: 'CloseSession ends a session: its waits end, then its grants, and the next in line are granted.'
      operationId: SessionService_CloseSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.CloseSessionRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.CloseSessionResponse'
  /holdfast.v1.SessionService/Events: {}
  /holdfast.v1.SessionService/ListSessions:
    post:
      tags:
        - SessionService
      summary: ListSessions
      description: ListSessions lists sessions in order of their ids.
      operationId: SessionService_ListSessions
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.ListSessionsRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.ListSessionsResponse'
  /holdfast.v1.SessionService/OpenSession:
    post:
      tags:
        - SessionService
      summary: OpenSession
      description: OpenSession begins a session. It is idempotent by its nonce.
      operationId: SessionService_OpenSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.OpenSessionRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.OpenSessionResponse'
  /holdfast.v1.SessionService/RenewSession:
    post:
      tags:
        - SessionService
      summary: RenewSession
      description: RenewSession raises the session's deadline. Every other command of the session does that too.
      operationId: SessionService_RenewSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: false
          schema:
            $ref: '#/components/schemas/connect-protocol-version'
        - name: Connect-Timeout-Ms
          in: header
          schema:
            $ref: '#/components/schemas/connect-timeout-header'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/holdfast.v1.RenewSessionRequest'
        required: true
      responses:
        default:
          description: Error
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/connect.error'
        "200":
          description: Success
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/holdfast.v1.RenewSessionResponse'
components:
  schemas:
    connect-protocol-version:
      type: number
      title: Connect-Protocol-Version
      enum:
        - 1
      description: Define the version of the Connect protocol
      const: 1
    connect-timeout-header:
      type: number
      title: Connect-Timeout-Ms
      description: Define the timeout, in ms
    connect.error:
      type: object
      properties:
        code:
          type: string
          examples:
            - not_found
          enum:
            - canceled
            - unknown
            - invalid_argument
            - deadline_exceeded
            - not_found
            - already_exists
            - permission_denied
            - resource_exhausted
            - failed_precondition
            - aborted
            - out_of_range
            - unimplemented
            - internal
            - unavailable
            - data_loss
            - unauthenticated
          description: The status code, which should be an enum value of [google.rpc.Code][google.rpc.Code].
        message:
          type: string
          description: A developer-facing error message, which should be in English. Any user-facing error message should be localized and sent in the [google.rpc.Status.details][google.rpc.Status.details] field, or localized by the client.
        details:
          type: array
          items:
            $ref: '#/components/schemas/connect.error_details.Any'
          description: A list of messages that carry the error details. There is no limit on the number of messages.
      title: Connect Error
      additionalProperties: true
      description: 'Error type returned by Connect: https://connectrpc.com/docs/go/errors/#http-representation'
    connect.error_details.Any:
      type: object
      properties:
        type:
          type: string
          description: 'A URL that acts as a globally unique identifier for the type of the serialized message. For example: `type.googleapis.com/google.rpc.ErrorInfo`. This is used to determine the schema of the data in the `value` field and is the discriminator for the `debug` field.'
        value:
          type: string
          format: binary
          description: The Protobuf message, serialized as bytes and base64-encoded. The specific message type is identified by the `type` field.
        debug:
          oneOf:
            - type: object
              title: Any
              additionalProperties: true
              description: Detailed error information.
          discriminator:
            propertyName: type
          title: Debug
          description: Deserialized error detail payload. The 'type' field indicates the schema. This field is for easier debugging and should not be relied upon for application logic.
      additionalProperties: true
      description: Contains an arbitrary serialized message along with a @type that describes the type of the serialized message, with an additional debug field for ConnectRPC error details.
    google.protobuf.Duration:
      type: string
      format: duration
      description: |-
        A Duration represents a signed, fixed-length span of time represented
         as a count of seconds and fractions of seconds at nanosecond
         resolution. It is independent of any calendar and concepts like "day"
         or "month". It is related to Timestamp in that the difference between
         two Timestamp values is a Duration and it can be added or subtracted
         from a Timestamp. Range is approximately +-10,000 years.

         # Examples

         Example 1: Compute Duration from two Timestamps in pseudo code.

             Timestamp start = ...;
             Timestamp end = ...;
             Duration duration = ...;

             duration.seconds = end.seconds - start.seconds;
             duration.nanos = end.nanos - start.nanos;

             if (duration.seconds < 0 && duration.nanos > 0) {
               duration.seconds += 1;
               duration.nanos -= 1000000000;
             } else if (duration.seconds > 0 && duration.nanos < 0) {
               duration.seconds -= 1;
               duration.nanos += 1000000000;
             }

         Example 2: Compute Timestamp from Timestamp + Duration in pseudo code.

             Timestamp start = ...;
             Duration duration = ...;
             Timestamp end = ...;

             end.seconds = start.seconds + duration.seconds;
             end.nanos = start.nanos + duration.nanos;

             if (end.nanos < 0) {
               end.seconds -= 1;
               end.nanos += 1000000000;
             } else if (end.nanos >= 1000000000) {
               end.seconds += 1;
               end.nanos -= 1000000000;
             }

         Example 3: Compute Duration from datetime.timedelta in Python.

             td = datetime.timedelta(days=3, minutes=10)
             duration = Duration()
             duration.FromTimedelta(td)

         # JSON Mapping

         In JSON format, the Duration type is encoded as a string rather than an
         object, where the string ends in the suffix "s" (indicating seconds) and
         is preceded by the number of seconds, with nanoseconds expressed as
         fractional seconds. For example, 3 seconds with 0 nanoseconds should be
         encoded in JSON format as "3s", while 3 seconds and 1 nanosecond should
         be expressed in JSON format as "3.000000001s", and 3 seconds and 1
         microsecond should be expressed in JSON format as "3.000001s".
    holdfast.v1.AcquireRequest:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Name to acquire. Give either this or `claims`.
        mode:
          title: mode
          description: Mode for `name`; not given means exclusive.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: Names with modes, 1 to 64, each name once. Give either this or `name`.
        wait:
          title: wait
          description: 'How long to wait, 0 to 24 h; not given means 0: try once.'
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session; 0 opens one that lives and dies with the grant.
        owner:
          type: string
          title: owner
          description: 'Owner key within the session, at most 128 bytes: one line of work.'
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Number of this request within its session, from 1 on; 0 means no protection against doubling.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: The client has the final answers of all its request ids up to this one.
        priority:
          type: integer
          title: priority
          format: int32
          description: Priority, -100 to 100; higher goes first. Not given means 0.
        lease:
          title: lease
          description: Lease of the grant, 100 ms to 30 d; not given means none.
          $ref: '#/components/schemas/google.protobuf.Duration'
        maxHold:
          title: max_hold
          description: Longest hold whatever is renewed, 100 ms to 30 d; not given means none.
          $ref: '#/components/schemas/google.protobuf.Duration'
        lockDelay:
          title: lock_delay
          description: How long the names stay shut after the grant ended uncleanly, 0 to 60 s; not given means 0.
          $ref: '#/components/schemas/google.protobuf.Duration'
        onDeadlock:
          title: on_deadlock
          description: What to do if this request is the victim of a deadlock.
          $ref: '#/components/schemas/holdfast.v1.DeadlockAction'
        reentrant:
          type:
            - boolean
            - "null"
          title: reentrant
          description: Whether a grant that the owner already has may serve this request; not given means true.
        metadata:
          type: string
          title: metadata
          description: Shown to those who look, at most 4 KiB.
        namespace:
          type: string
          title: namespace
          description: Namespace, only without a session; not given means `default`.
        ttl:
          title: ttl
          description: Time to live of the session that is opened, only without a session; not given means 30 s.
          $ref: '#/components/schemas/google.protobuf.Duration'
        nonce:
          type: string
          title: nonce
          description: 'Made by the client, only without a session, at most 128 bytes: a retry with it is the same request.'
        parents:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.GrantRef'
          title: parents
          description: |-
            Grants of the scopes that enclose this request, at most 256 (HF-5.4). The request does not wait
             for them, but still waits for every other holder, including other requests with the same parents.
             List all enclosing grants, not only the innermost. Grants that are no longer held are ignored.
      title: AcquireRequest
      additionalProperties: false
      description: AcquireRequest asks for one or more names, all at once or not at all.
    holdfast.v1.AcquireResponse:
      type: object
      properties:
        outcome:
          title: outcome
          description: What came of it.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session, if the acquire opened one. Release, Renew and Convert require it.
        grant:
          title: grant
          description: What is held, with GRANTED.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        position:
          type: integer
          title: position
          description: 'Place in the queue with QUEUED: 1 is next.'
        blockers:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Blocker'
          title: blockers
          description: 'Who is in the way, with QUEUED and HELD: the first 16, holders first.'
        blockersTotal:
          type: integer
          title: blockers_total
          description: How many are in the way.
        cycle:
          title: cycle
          description: The deadlock, with DEADLOCK_VICTIM.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        ended:
          title: ended
          description: Why the session ended with SESSION_ENDED; why the grant has ended since, with a replayed GRANTED.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        detail:
          type: string
          title: detail
          description: An operator's reason, with REVOKED.
        stamp:
          title: stamp
          description: Where the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: 'If this repeats an answer given before: the index of the first.'
        cluster:
          title: cluster
          description: Which history it belongs to; unset within `Execute`, whose response has it.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: AcquireResponse
      additionalProperties: false
      description: AcquireResponse is the outcome of an acquire.
    holdfast.v1.AddMemberRequest:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: Id of the node.
        peerAddress:
          type: string
          title: peer_address
          description: Host and port at which other nodes reach it.
      title: AddMemberRequest
      additionalProperties: false
      description: AddMemberRequest names a node that has been started and waits to join.
    holdfast.v1.AddMemberResponse:
      type: object
      properties:
        cluster:
          title: cluster
          description: Which history the node joins.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: AddMemberResponse
      additionalProperties: false
      description: AddMemberResponse tells the id of the cluster that was joined.
    holdfast.v1.AwaitLeaderRequest:
      type: object
      properties:
        afterTerm:
          type:
            - integer
            - string
          title: after_term
          format: int64
          description: The term from an earlier response; 0 accepts any leader.
      title: AwaitLeaderRequest
      additionalProperties: false
      description: AwaitLeaderRequest names the last term that the caller knows.
    holdfast.v1.AwaitLeaderResponse:
      type: object
      properties:
        cluster:
          title: cluster
          description: The current term and its leader.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: AwaitLeaderResponse
      additionalProperties: false
      description: AwaitLeaderResponse identifies the leader.
    holdfast.v1.Blocker:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Name that is contended.
        mode:
          title: mode
          description: Mode that stands against the request.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        kind:
          title: kind
          description: Kind of blocker.
          $ref: '#/components/schemas/holdfast.v1.BlockerKind'
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the holder or waiter; 0 for a ghost.
        owner:
          type: string
          title: owner
          description: Owner key within that session.
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: Grant of a holder, or the grant that left the ghost; 0 for a waiter.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request id of a waiter; 0 for others.
      title: Blocker
      additionalProperties: false
      description: Blocker is one holder, ghost or earlier waiter that stands in the way of a request.
    holdfast.v1.BlockerKind:
      type: string
      title: BlockerKind
      enum:
        - BLOCKER_KIND_UNSPECIFIED
        - BLOCKER_KIND_HOLDER
        - BLOCKER_KIND_GHOST
        - BLOCKER_KIND_WAITER
      description: BlockerKind tells holders, ghosts and waiters apart.
    holdfast.v1.CancelRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the wait.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request id of the acquire or conversion that waits (or has not arrived yet).
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: The client has the final answers of all its request ids up to this one.
      title: CancelRequest
      additionalProperties: false
      description: 'CancelRequest ends a wait. It needs no request id of its own: it names the request it cancels.'
    holdfast.v1.CancelResponse:
      type: object
      properties:
        outcome:
          title: outcome
          description: CANCELLED, or the outcome that came first.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        grant:
          title: grant
          description: What is held, if the grant came first.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        cycle:
          title: cycle
          description: The deadlock, if the outcome is DEADLOCK_VICTIM.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        ended:
          title: ended
          description: Why the session or grant ended, if it did.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        stamp:
          title: stamp
          description: Where the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: 'If the outcome came before: the index of the first.'
        cluster:
          title: cluster
          description: Which history it belongs to; unset within `Execute`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: CancelResponse
      additionalProperties: false
      description: CancelResponse is the final outcome of the request that was cancelled.
    holdfast.v1.Claim:
      type: object
      properties:
        name:
          type: string
          title: name
          description: 'Lock name: 1 to 32 non-empty segments joined by `/`, at most 512 bytes of UTF-8.'
        mode:
          title: mode
          description: Mode; not given means exclusive.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        slots:
          type: integer
          title: slots
          description: Reserved for counted locks; 0 or 1.
      title: Claim
      additionalProperties: false
      description: Claim is one lock name together with the mode in which it is asked for or held.
    holdfast.v1.CloseSessionRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session to end.
        abandon:
          type: boolean
          title: abandon
          description: 'The client gives it up as lost: its grants end uncleanly and leave ghosts if they carry a lock delay.'
      title: CloseSessionRequest
      additionalProperties: false
      description: CloseSessionRequest ends a session.
    holdfast.v1.CloseSessionResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Where it was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: CloseSessionResponse
      additionalProperties: false
      description: CloseSessionResponse says that the session has ended.
    holdfast.v1.ClusterRef:
      type: object
      properties:
        clusterId:
          type: string
          title: cluster_id
          description: Id of the cluster, made when it was bootstrapped.
        epoch:
          type: integer
          title: epoch
          description: Epoch; it rises when the cluster is restored. It is the upper part of every token.
        leader:
          type: string
          title: leader
          description: Base URL of the leader, if the answering node knows it and is not the leader itself.
        term:
          type:
            - integer
            - string
          title: term
          format: int64
          description: Raft term of the responding node; see ClusterService.AwaitLeader.
      title: ClusterRef
      additionalProperties: false
      description: ClusterRef names the history that an answer belongs to.
    holdfast.v1.ConvertRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: Grant to convert.
        name:
          type: string
          title: name
          description: Name of the claim; may be left out if the grant has one claim.
        mode:
          title: mode
          description: New mode.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        drop:
          type: boolean
          title: drop
          description: Give the name up instead; it must not be the grant's last.
        wait:
          title: wait
          description: 'How long to wait, 0 to 24 h; not given means 0: try once.'
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session that holds the grant (HF-5.3). Required, except within `Execute`.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Number of this request within its session; 0 means no protection against doubling.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: The client has the final answers of all its request ids up to this one.
        priority:
          type: integer
          title: priority
          format: int32
          description: Priority, -100 to 100; not given means 0.
        onDeadlock:
          title: on_deadlock
          description: What to do if this request is the victim of a deadlock.
          $ref: '#/components/schemas/holdfast.v1.DeadlockAction'
        parents:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.GrantRef'
          title: parents
          description: |-
            Grants of the scopes from which the conversion is requested, at most 256 (HF-5.4). Those that are
             nested in the converted grant count as parents of the conversion, in addition to the grant's own.
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with SESSION_NOT_FOUND unless the session is in this namespace.
      title: ConvertRequest
      additionalProperties: false
      description: ConvertRequest changes one claim of a grant.
    holdfast.v1.ConvertResponse:
      type: object
      properties:
        outcome:
          title: outcome
          description: What came of it.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        grant:
          title: grant
          description: The grant as it is now, with GRANTED. A raised conversion has a new token.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        position:
          type: integer
          title: position
          description: 'Place in the queue with QUEUED: 1 is next.'
        blockers:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Blocker'
          title: blockers
          description: 'Who is in the way, with QUEUED and HELD: the first 16, holders first.'
        blockersTotal:
          type: integer
          title: blockers_total
          description: How many are in the way.
        cycle:
          title: cycle
          description: The deadlock, with DEADLOCK_VICTIM.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        ended:
          title: ended
          description: |-
            Why the session or grant ended, with SESSION_ENDED and CANCELLED, or with a replayed GRANTED
             whose grant has ended since.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        detail:
          type: string
          title: detail
          description: An operator's reason, with REVOKED.
        stamp:
          title: stamp
          description: Where the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: 'If this repeats an answer given before: the index of the first.'
        cluster:
          title: cluster
          description: Which history it belongs to; unset within `Execute`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ConvertResponse
      additionalProperties: false
      description: ConvertResponse is the outcome of a conversion.
    holdfast.v1.Cycle:
      type: object
      properties:
        steps:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.CycleStep'
          title: steps
          description: The steps, from the least owner on; of more than 100 the first.
      title: Cycle
      additionalProperties: false
      description: 'Cycle is a deadlock: each step waits for the next one, the last for the first.'
    holdfast.v1.CycleStep:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the owner.
        owner:
          type: string
          title: owner
          description: Owner key.
        name:
          type: string
          title: name
          description: Name for which it waits.
        mode:
          title: mode
          description: Mode for which it waits.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request id of the waiting request.
      title: CycleStep
      additionalProperties: false
      description: CycleStep is one owner of a deadlock and what it waits for.
    holdfast.v1.Deadlines:
      type: object
      properties:
        sessionMs:
          type:
            - integer
            - string
          title: session_ms
          format: int64
          description: When the session ends unless it is renewed.
        leaseMs:
          type:
            - integer
            - string
          title: lease_ms
          format: int64
          description: When the grant's lease ends unless it is renewed.
        maxHoldMs:
          type:
            - integer
            - string
          title: max_hold_ms
          format: int64
          description: When the grant ends whatever is renewed.
      title: Deadlines
      additionalProperties: false
      description: |-
        Deadlines are points in cluster time (milliseconds). A client turns them into its own clock
         with the time of the answer they came in; 0 means none.
    holdfast.v1.Deadlock:
      type: object
      properties:
        cycle:
          title: cycle
          description: The cycle.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        victim:
          title: victim
          description: The request that was ended; unset if the cycle was resolved by turning a queue edge.
          $ref: '#/components/schemas/holdfast.v1.CycleStep'
        stamp:
          title: stamp
          description: Where it was resolved.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        age:
          title: age
          description: How long ago, in cluster time.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: Deadlock
      additionalProperties: false
      description: Deadlock is a cycle that was resolved.
    holdfast.v1.DeadlockAction:
      type: string
      title: DeadlockAction
      enum:
        - DEADLOCK_ACTION_UNSPECIFIED
        - DEADLOCK_ACTION_ABORT_WAIT
        - DEADLOCK_ACTION_RELEASE_OWNER
      description: DeadlockAction says what happens to a request that is chosen as the victim of a deadlock.
    holdfast.v1.EndReason:
      type: string
      title: EndReason
      enum:
        - END_REASON_UNSPECIFIED
        - END_REASON_RELEASED
        - END_REASON_CLOSED
        - END_REASON_ABANDONED
        - END_REASON_SESSION_EXPIRED
        - END_REASON_LEASE_EXPIRED
        - END_REASON_MAX_HOLD_REACHED
        - END_REASON_REVOKED
        - END_REASON_DEADLOCK_VICTIM
        - END_REASON_RESTORED
      description: EndReason says why a session or a grant ended.
    holdfast.v1.Error:
      type: object
      properties:
        reason:
          title: reason
          description: What went wrong, for programs.
          $ref: '#/components/schemas/holdfast.v1.ErrorReason'
        message:
          type: string
          title: message
          description: 'What went wrong, for people: lower case, what and which.'
        field:
          type: string
          title: field
          description: The field of the request that is at fault, by its path (`operations[3].acquire.claims[0].name`).
        limit:
          type: string
          title: limit
          description: The limit that was passed, in words (`at most 64`).
        hint:
          type: string
          title: hint
          description: What to try, for people.
        retryAfter:
          title: retry_after
          description: How long to wait before trying again.
          $ref: '#/components/schemas/google.protobuf.Duration'
        leader:
          type: string
          title: leader
          description: Base URL of the leader, with NOT_LEADER.
        ended:
          title: ended
          description: Why the session or grant ended, with SESSION_EXPIRED and NOT_HOLDER.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        stamp:
          title: stamp
          description: Place in the log, if the refusal was decided there.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
      title: Error
      additionalProperties: false
      description: Error is the detail of every failed call, and the answer to a failed operation in a batch.
    holdfast.v1.ErrorReason:
      type: string
      title: ErrorReason
      enum:
        - ERROR_REASON_UNSPECIFIED
        - ERROR_REASON_SESSION_EXPIRED
        - ERROR_REASON_NOT_HOLDER
        - ERROR_REASON_STALE_REQUEST
        - ERROR_REASON_REQUEST_ID_REUSED
        - ERROR_REASON_FROZEN
        - ERROR_REASON_CONVERSION_WAITING
        - ERROR_REASON_COMPACTED
        - ERROR_REASON_SESSION_NOT_FOUND
        - ERROR_REASON_NOT_LEADER
        - ERROR_REASON_NO_QUORUM
        - ERROR_REASON_OUTCOME_UNKNOWN
        - ERROR_REASON_SHUTTING_DOWN
        - ERROR_REASON_QUEUE_FULL
        - ERROR_REASON_QUOTA_EXCEEDED
        - ERROR_REASON_RATE_LIMITED
        - ERROR_REASON_INVALID_NAME
        - ERROR_REASON_INVALID_MODE
        - ERROR_REASON_INVALID_TTL
        - ERROR_REASON_INVALID_ARGUMENT
        - ERROR_REASON_PERMISSION_DENIED
        - ERROR_REASON_UNAUTHENTICATED
        - ERROR_REASON_INTERNAL
      description: |-
        ErrorReason is the catalogue of failures. Programs decide by it and never by message text.
         Each value tells its code, whether to retry, and an example.
    holdfast.v1.EventsRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session whose events are wanted.
        cursor:
          type: string
          title: cursor
          description: |-
            Cursor of the last message received; empty to begin now. If that place is gone the answer
             is COMPACTED: begin anew, and repeat the request ids that still wait.
      title: EventsRequest
      additionalProperties: false
      description: EventsRequest asks for the events of a session.
    holdfast.v1.EventsResponse:
      type: object
      properties:
        kind:
          title: kind
          description: What it says.
          $ref: '#/components/schemas/holdfast.v1.SessionEventKind'
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request id of the wait, with OUTCOME.
        outcome:
          title: outcome
          description: Final outcome, with OUTCOME.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        grant:
          title: grant
          description: Grant, with OUTCOME (if granted) and LOST.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        ended:
          title: ended
          description: Why the grant or session ended, with LOST and ENDED.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        cycle:
          title: cycle
          description: The deadlock, if the outcome is DEADLOCK_VICTIM.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        detail:
          type: string
          title: detail
          description: An operator's reason, if one was given.
        deadlines:
          title: deadlines
          description: Deadlines of the session, with STATE.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        stamp:
          title: stamp
          description: Where it happened. A STATE message anchors no deadline.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cursor:
          type: string
          title: cursor
          description: Give it back to resume after this message.
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: EventsResponse
      additionalProperties: false
      description: EventsResponse is one event of a session.
    holdfast.v1.ExecuteRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: |-
            Session of all operations. Within an operation, `session_id`, `acked`, `namespace`, `ttl`
             and `nonce` stay unset.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: The client has the final answers of all its request ids up to this one.
        operations:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Operation'
          title: operations
          description: Operations, 1 to 1024, at most 256 KiB together.
      title: ExecuteRequest
      additionalProperties: false
      description: ExecuteRequest is a batch of operations of one session.
    holdfast.v1.ExecuteResponse:
      type: object
      properties:
        results:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.OperationResult'
          title: results
          description: One for each operation, in the same order.
        deadlines:
          title: deadlines
          description: The session's deadline after the batch.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        cluster:
          title: cluster
          description: Which history the results belong to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ExecuteResponse
      additionalProperties: false
      description: ExecuteResponse holds the results of a batch.
    holdfast.v1.ExplainWaitRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the waiting request.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request id of the waiting request.
        name:
          type: string
          title: name
          description: 'Instead of a request: a lock name, to explain what the last waiter in its queue waits for.'
        namespace:
          type: string
          title: namespace
          description: Namespace, with `name`; not given means `default`.
        stale:
          type: boolean
          title: stale
          description: Answer at once from this node's state, which may lag.
      title: ExplainWaitRequest
      additionalProperties: false
      description: ExplainWaitRequest names a waiting request, or a lock.
    holdfast.v1.ExplainWaitResponse:
      type: object
      properties:
        waiting:
          type: boolean
          title: waiting
          description: Whether the request waits at all.
        waiter:
          title: waiter
          description: The request that waits.
          $ref: '#/components/schemas/holdfast.v1.Waiter'
        steps:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.WaitStep'
          title: steps
          description: Those in its way, those in their way, and so on, breadth first; the first 64.
        stamp:
          title: stamp
          description: State from which this was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ExplainWaitResponse
      additionalProperties: false
      description: ExplainWaitResponse is the chain of blockers.
    holdfast.v1.GetLockRequest:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Name of the lock.
        namespace:
          type: string
          title: namespace
          description: Namespace; not given means `default`.
        stale:
          type: boolean
          title: stale
          description: Answer at once from this node's state, which may lag.
      title: GetLockRequest
      additionalProperties: false
      description: GetLockRequest asks for one lock.
    holdfast.v1.GetLockResponse:
      type: object
      properties:
        lock:
          title: lock
          description: The lock.
          $ref: '#/components/schemas/holdfast.v1.Lock'
        stamp:
          title: stamp
          description: State from which this was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: GetLockResponse
      additionalProperties: false
      description: |-
        GetLockResponse shows the lock. A lock that nobody holds, waits for or left a ghost on is
         shown empty.
    holdfast.v1.GetStatusRequest:
      type: object
      title: GetStatusRequest
      additionalProperties: false
      description: GetStatusRequest asks for the status.
    holdfast.v1.GetStatusResponse:
      type: object
      properties:
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
        nodeId:
          type: string
          title: node_id
          description: Id of the answering node.
        leaderId:
          type: string
          title: leader_id
          description: Id of the leader; empty if none is known.
        term:
          type:
            - integer
            - string
          title: term
          format: int64
          description: Raft term.
        members:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Member'
          title: members
          description: Members, by id.
        stamp:
          title: stamp
          description: State of the answering node.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        stateHash:
          type: string
          title: state_hash
          description: State hash at that index, in hexadecimal.
        semanticsVersion:
          type: integer
          title: semantics_version
          description: Semantics version in force.
        sessions:
          type:
            - integer
            - string
          title: sessions
          format: int64
          description: Sessions that live.
        grants:
          type:
            - integer
            - string
          title: grants
          format: int64
          description: Grants that are held.
        waiting:
          type:
            - integer
            - string
          title: waiting
          format: int64
          description: Requests that wait.
        serverVersion:
          type: string
          title: server_version
          description: Version of the answering server.
        uptime:
          title: uptime
          description: Time since the answering node started.
          $ref: '#/components/schemas/google.protobuf.Duration'
        healthy:
          type: boolean
          title: healthy
          description: 'Whether commands can be committed: there is a leader, and it reaches a majority.'
        memoryFull:
          type: boolean
          title: memory_full
          description: Whether new sessions, grants and waits are refused, since the leader's memory is full.
      title: GetStatusResponse
      additionalProperties: false
      description: GetStatusResponse is the cluster as one node sees it.
    holdfast.v1.Ghost:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: Grant that left it.
        mode:
          title: mode
          description: Mode it shuts out others with.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        expiresIn:
          title: expires_in
          description: Time left.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: Ghost
      additionalProperties: false
      description: Ghost shows what an unclean end left on a name.
    holdfast.v1.Grant:
      type: object
      properties:
        id:
          type:
            - integer
            - string
          title: id
          format: int64
          description: 'Id of the grant: its first token. It never changes.'
        token:
          type:
            - integer
            - string
          title: token
          format: int64
          description: |-
            Current fencing token: hand it to the resource with every access. Positive, and greater
             than that of every earlier grant.
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: Names and modes that were asked for (those implied on ancestors are not listed).
        depth:
          type: integer
          title: depth
          description: How often the owner holds it; a release takes one.
        deadlines:
          title: deadlines
          description: Deadlines, in cluster time.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        expiresIn:
          title: expires_in
          description: 'How long it may be relied on from this answer on, unless renewed: the least of its deadlines.'
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: Grant
      additionalProperties: false
      description: Grant is what an owner holds.
    holdfast.v1.GrantRef:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: 'Session that holds the grant. Default: the session of the request.'
      title: GrantRef
      additionalProperties: false
      description: GrantRef identifies a grant and the session that holds it.
    holdfast.v1.Holder:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the owner.
        owner:
          type: string
          title: owner
          description: Owner key.
        mode:
          title: mode
          description: Mode held on this name.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        implied:
          type: boolean
          title: implied
          description: Whether the claim is implied by claims further down.
        grant:
          title: grant
          description: The grant.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        metadata:
          type: string
          title: metadata
          description: Its metadata.
        age:
          title: age
          description: Time since it was granted.
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionMetadata:
          type: string
          title: session_metadata
          description: Metadata of the session.
        parentGrantIds:
          type: array
          items:
            type:
              - integer
              - string
            format: int64
          title: parent_grant_ids
          description: IDs of the grants in which this grant is nested, in ascending order (HF-5.4).
      title: Holder
      additionalProperties: false
      description: Holder shows a grant on a name.
    holdfast.v1.ListDeadlocksRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace; not given means `default`.
        pageSize:
          type: integer
          title: page_size
          description: Most deadlocks to return, 1 to 1000; not given means 100.
        stale:
          type: boolean
          title: stale
          description: Answer at once from this node's state, which may lag.
      title: ListDeadlocksRequest
      additionalProperties: false
      description: ListDeadlocksRequest asks for resolved deadlocks.
    holdfast.v1.ListDeadlocksResponse:
      type: object
      properties:
        deadlocks:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Deadlock'
          title: deadlocks
          description: Deadlocks, the newest first.
        stamp:
          title: stamp
          description: State from which this was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListDeadlocksResponse
      additionalProperties: false
      description: ListDeadlocksResponse is the report.
    holdfast.v1.ListLocksRequest:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: Name at and below which to list; empty lists all.
        namespace:
          type: string
          title: namespace
          description: Namespace; not given means `default`.
        pageSize:
          type: integer
          title: page_size
          description: Most locks to return, 1 to 1000; not given means 100.
        pageToken:
          type: string
          title: page_token
          description: '`next_page_token` of the page before.'
        stale:
          type: boolean
          title: stale
          description: Answer at once from this node's state, which may lag.
      title: ListLocksRequest
      additionalProperties: false
      description: ListLocksRequest asks for a page of locks.
    holdfast.v1.ListLocksResponse:
      type: object
      properties:
        locks:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Lock'
          title: locks
          description: Locks, by name. A page of large ones has fewer than were asked for.
        nextPageToken:
          type: string
          title: next_page_token
          description: Give it back for the next page; empty at the end.
        stamp:
          title: stamp
          description: State from which this was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListLocksResponse
      additionalProperties: false
      description: ListLocksResponse is a page of locks.
    holdfast.v1.ListSessionsRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace; not given means `default`.
        pageSize:
          type: integer
          title: page_size
          description: Most sessions to return, 1 to 1000; not given means 100.
        pageToken:
          type: string
          title: page_token
          description: '`next_page_token` of the page before.'
        stale:
          type: boolean
          title: stale
          description: |-
            Answer at once from this node's state, which may lag, instead of waiting for an index
             committed after the call arrived.
      title: ListSessionsRequest
      additionalProperties: false
      description: ListSessionsRequest asks for a page of sessions.
    holdfast.v1.ListSessionsResponse:
      type: object
      properties:
        sessions:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.SessionInfo'
          title: sessions
          description: Sessions, by id. A page of large ones has fewer than were asked for.
        nextPageToken:
          type: string
          title: next_page_token
          description: Give it back for the next page; empty at the end.
        stamp:
          title: stamp
          description: State from which this was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListSessionsResponse
      additionalProperties: false
      description: ListSessionsResponse is a page of sessions.
    holdfast.v1.Lock:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Its name.
        holders:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Holder'
          title: holders
          description: Those who hold it, by grant id; the first 1000, or as many as fit in 1 MiB.
        holdersTotal:
          type: integer
          title: holders_total
          description: How many hold it.
        waiters:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Waiter'
          title: waiters
          description: Those who wait, in order; the first 1000, or as many as fit in 1 MiB.
        waitersTotal:
          type: integer
          title: waiters_total
          description: How many wait.
        ghosts:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Ghost'
          title: ghosts
          description: What unclean ends left behind.
      title: Lock
      additionalProperties: false
      description: Lock shows one lock.
    holdfast.v1.LockEventKind:
      type: string
      title: LockEventKind
      enum:
        - LOCK_EVENT_KIND_UNSPECIFIED
        - LOCK_EVENT_KIND_PROGRESS
        - LOCK_EVENT_KIND_GRANTED
        - LOCK_EVENT_KIND_QUEUED
        - LOCK_EVENT_KIND_RELEASED
        - LOCK_EVENT_KIND_EXPIRED
        - LOCK_EVENT_KIND_REVOKED
        - LOCK_EVENT_KIND_CANCELLED
        - LOCK_EVENT_KIND_CONVERTED
        - LOCK_EVENT_KIND_DEADLOCK
      description: LockEventKind tells what happened to a lock.
    holdfast.v1.Member:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: Id of the node; it lives in its data directory.
        peerAddress:
          type: string
          title: peer_address
          description: Host and port at which other nodes reach it.
        clientUrl:
          type: string
          title: client_url
          description: Base URL at which clients reach it; empty if it could not be asked.
        role:
          title: role
          description: Its part.
          $ref: '#/components/schemas/holdfast.v1.MemberRole'
        reachable:
          type: boolean
          title: reachable
          description: Whether the answering node could reach it.
        appliedIndex:
          type:
            - integer
            - string
          title: applied_index
          format: int64
          description: Index it has applied; 0 if it could not be asked.
      title: Member
      additionalProperties: false
      description: Member is one node of the cluster.
    holdfast.v1.MemberRole:
      type: string
      title: MemberRole
      enum:
        - MEMBER_ROLE_UNSPECIFIED
        - MEMBER_ROLE_LEADER
        - MEMBER_ROLE_FOLLOWER
        - MEMBER_ROLE_LEARNER
      description: MemberRole is the part a member plays.
    holdfast.v1.Mode:
      type: string
      title: Mode
      enum:
        - MODE_UNSPECIFIED
        - MODE_INTENTION_SHARED
        - MODE_INTENTION_EXCLUSIVE
        - MODE_SHARED
        - MODE_SHARED_INTENTION_EXCLUSIVE
        - MODE_EXCLUSIVE
      description: |-
        Mode says how a lock is held. Two owners may hold one name together only if
         their modes are compatible.
    holdfast.v1.OpenSessionRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace of everything the session will do; not given means `default`.
        ttl:
          title: ttl
          description: Time to live without a renewal, 1 s to 24 h; not given means 30 s.
          $ref: '#/components/schemas/google.protobuf.Duration'
        metadata:
          type: string
          title: metadata
          description: Shown to those who look, at most 4 KiB (program, host, process id, ...).
        nonce:
          type: string
          title: nonce
          description: 'Made by the client, unique, at most 128 bytes: a retry with it finds the same session.'
      title: OpenSessionRequest
      additionalProperties: false
      description: OpenSessionRequest asks for a session.
    holdfast.v1.OpenSessionResponse:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: 'ID of the session: an unpredictable number below 2^63 (HF-2.1).'
        ttl:
          title: ttl
          description: Its time to live.
          $ref: '#/components/schemas/google.protobuf.Duration'
        deadlines:
          title: deadlines
          description: Its deadline.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        stamp:
          title: stamp
          description: Where it was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: OpenSessionResponse
      additionalProperties: false
      description: OpenSessionResponse is the new session.
    holdfast.v1.Operation:
      type: object
      oneOf:
        - type: object
          properties:
            acquire:
              title: acquire
              description: Acquire locks.
              $ref: '#/components/schemas/holdfast.v1.AcquireRequest'
          title: acquire
          required:
            - acquire
        - type: object
          properties:
            cancel:
              title: cancel
              description: Cancel a wait.
              $ref: '#/components/schemas/holdfast.v1.CancelRequest'
          title: cancel
          required:
            - cancel
        - type: object
          properties:
            convert:
              title: convert
              description: Convert a grant.
              $ref: '#/components/schemas/holdfast.v1.ConvertRequest'
          title: convert
          required:
            - convert
        - type: object
          properties:
            release:
              title: release
              description: Release a grant.
              $ref: '#/components/schemas/holdfast.v1.ReleaseRequest'
          title: release
          required:
            - release
        - type: object
          properties:
            renew:
              title: renew
              description: Renew a grant's lease.
              $ref: '#/components/schemas/holdfast.v1.RenewRequest'
          title: renew
          required:
            - renew
      title: Operation
      additionalProperties: false
      description: Operation is one of the things a batch can carry; the same messages as the single calls.
    holdfast.v1.OperationResult:
      type: object
      oneOf:
        - type: object
          properties:
            acquire:
              title: acquire
              description: Result of an acquire.
              $ref: '#/components/schemas/holdfast.v1.AcquireResponse'
          title: acquire
          required:
            - acquire
        - type: object
          properties:
            cancel:
              title: cancel
              description: Result of a cancel.
              $ref: '#/components/schemas/holdfast.v1.CancelResponse'
          title: cancel
          required:
            - cancel
        - type: object
          properties:
            convert:
              title: convert
              description: Result of a conversion.
              $ref: '#/components/schemas/holdfast.v1.ConvertResponse'
          title: convert
          required:
            - convert
        - type: object
          properties:
            error:
              title: error
              description: It failed, or was refused.
              $ref: '#/components/schemas/holdfast.v1.Error'
          title: error
          required:
            - error
        - type: object
          properties:
            release:
              title: release
              description: Result of a release.
              $ref: '#/components/schemas/holdfast.v1.ReleaseResponse'
          title: release
          required:
            - release
        - type: object
          properties:
            renew:
              title: renew
              description: Result of a renewal.
              $ref: '#/components/schemas/holdfast.v1.RenewResponse'
          title: renew
          required:
            - renew
      title: OperationResult
      additionalProperties: false
      description: OperationResult is the result of one operation; the same messages as the single calls.
    holdfast.v1.Outcome:
      type: string
      title: Outcome
      enum:
        - OUTCOME_UNSPECIFIED
        - OUTCOME_GRANTED
        - OUTCOME_QUEUED
        - OUTCOME_HELD
        - OUTCOME_WAIT_LIMIT_REACHED
        - OUTCOME_CANCELLED
        - OUTCOME_DEADLOCK_VICTIM
        - OUTCOME_SESSION_ENDED
        - OUTCOME_REVOKED
      description: Outcome is the answer to an acquire or a conversion. Contention is an outcome, never an error.
    holdfast.v1.PromoteMemberRequest:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: Id of the node.
      title: PromoteMemberRequest
      additionalProperties: false
      description: PromoteMemberRequest names a learner.
    holdfast.v1.PromoteMemberResponse:
      type: object
      title: PromoteMemberResponse
      additionalProperties: false
      description: PromoteMemberResponse says that the node votes now.
    holdfast.v1.ReleaseRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: Grant to release.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session that holds the grant (HF-5.3). Required, except within `Execute`.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Number of this request within its session; 0 means no protection against doubling.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: The client has the final answers of all its request ids up to this one.
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with SESSION_NOT_FOUND unless the session is in this namespace.
      title: ReleaseRequest
      additionalProperties: false
      description: ReleaseRequest gives back one of a grant's depth.
    holdfast.v1.ReleaseResponse:
      type: object
      properties:
        depth:
          type: integer
          title: depth
          description: Depth that is left; at 0 the grant has ended.
        stamp:
          title: stamp
          description: Where the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: 'If this repeats an answer given before: the index of the first.'
        cluster:
          title: cluster
          description: Which history it belongs to; unset within `Execute`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ReleaseResponse
      additionalProperties: false
      description: ReleaseResponse is the result of a release.
    holdfast.v1.RemoveMemberRequest:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: Id of the node.
      title: RemoveMemberRequest
      additionalProperties: false
      description: RemoveMemberRequest names a member.
    holdfast.v1.RemoveMemberResponse:
      type: object
      title: RemoveMemberResponse
      additionalProperties: false
      description: RemoveMemberResponse says that the node is no member any more.
    holdfast.v1.RenewRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: Grant to renew.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session that holds the grant (HF-5.3). Required, except within `Execute`.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Number of this request within its session; 0 means no protection against doubling.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: The client has the final answers of all its request ids up to this one.
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with SESSION_NOT_FOUND unless the session is in this namespace.
      title: RenewRequest
      additionalProperties: false
      description: RenewRequest renews the lease of a grant.
    holdfast.v1.RenewResponse:
      type: object
      properties:
        grant:
          title: grant
          description: The grant as it is now.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        stamp:
          title: stamp
          description: Where the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: 'If this repeats an answer given before: the index of the first.'
        cluster:
          title: cluster
          description: Which history it belongs to; unset within `Execute`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: RenewResponse
      additionalProperties: false
      description: RenewResponse tells the new deadlines.
    holdfast.v1.RenewSessionRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session to renew.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: The client has the final answers of all its request ids up to this one.
      title: RenewSessionRequest
      additionalProperties: false
      description: RenewSessionRequest renews a session.
    holdfast.v1.RenewSessionResponse:
      type: object
      properties:
        deadlines:
          title: deadlines
          description: The session's deadline.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        stamp:
          title: stamp
          description: Where it was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: RenewSessionResponse
      additionalProperties: false
      description: RenewSessionResponse tells the new deadline.
    holdfast.v1.RevokeGrantRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: Grant to end.
        reason:
          type: string
          title: reason
          description: Why, for its holder to read; at most 4 KiB.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: |-
            If set, the call fails with NOT_HOLDER unless this session holds the grant. Grant IDs are
             sequential, so set it whenever the ID is typed by hand.
        namespace:
          type: string
          title: namespace
          description: |-
            The call fails with NOT_HOLDER unless the grant is in this namespace. Default: the namespace
             of `session_id` if that is set, otherwise `default`.
      title: RevokeGrantRequest
      additionalProperties: false
      description: RevokeGrantRequest names a grant.
    holdfast.v1.RevokeGrantResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Where it was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: RevokeGrantResponse
      additionalProperties: false
      description: RevokeGrantResponse says that the grant has ended.
    holdfast.v1.RevokeSessionRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session to end.
        reason:
          type: string
          title: reason
          description: Why, for its client to read; at most 4 KiB.
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with SESSION_NOT_FOUND unless the session is in this namespace.
      title: RevokeSessionRequest
      additionalProperties: false
      description: RevokeSessionRequest names a session.
    holdfast.v1.RevokeSessionResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Where it was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: RevokeSessionResponse
      additionalProperties: false
      description: RevokeSessionResponse says that the session has ended.
    holdfast.v1.SessionEventKind:
      type: string
      title: SessionEventKind
      enum:
        - SESSION_EVENT_KIND_UNSPECIFIED
        - SESSION_EVENT_KIND_STATE
        - SESSION_EVENT_KIND_OUTCOME
        - SESSION_EVENT_KIND_LOST
        - SESSION_EVENT_KIND_ENDED
      description: SessionEventKind tells what a message of `Events` says.
    holdfast.v1.SessionInfo:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Id of the session.
        namespace:
          type: string
          title: namespace
          description: Namespace.
        metadata:
          type: string
          title: metadata
          description: Its metadata.
        ttl:
          title: ttl
          description: Time to live.
          $ref: '#/components/schemas/google.protobuf.Duration'
        expiresIn:
          title: expires_in
          description: Time left until its deadline.
          $ref: '#/components/schemas/google.protobuf.Duration'
        age:
          title: age
          description: Time since it was opened.
          $ref: '#/components/schemas/google.protobuf.Duration'
        grants:
          type: integer
          title: grants
          description: Number of grants.
        waiting:
          type: integer
          title: waiting
          description: Number of waiting requests.
        implicit:
          type: boolean
          title: implicit
          description: Whether it was opened by an acquire without a session and ends with it.
      title: SessionInfo
      additionalProperties: false
      description: SessionInfo shows a session.
    holdfast.v1.Stamp:
      type: object
      properties:
        index:
          type:
            - integer
            - string
          title: index
          format: int64
          description: Raft index of the entry.
        offset:
          type: integer
          title: offset
          description: Place of the command within the entry, starting at 0.
        timeMs:
          type:
            - integer
            - string
          title: time_ms
          format: int64
          description: Cluster time T of the entry, in milliseconds. It is elapsed time, not a date.
      title: Stamp
      additionalProperties: false
      description: Stamp is the place in the log, and the cluster time, at which a command was applied.
    holdfast.v1.TransferLeadershipRequest:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: Id of the voter that shall lead; empty lets the leader choose.
      title: TransferLeadershipRequest
      additionalProperties: false
      description: TransferLeadershipRequest names the next leader.
    holdfast.v1.TransferLeadershipResponse:
      type: object
      properties:
        leaderId:
          type: string
          title: leader_id
          description: Id of the new leader; empty if it is not known yet.
      title: TransferLeadershipResponse
      additionalProperties: false
      description: TransferLeadershipResponse tells who leads.
    holdfast.v1.WaitStep:
      type: object
      properties:
        distance:
          type: integer
          title: distance
          description: 'How far it is from the request: 1 blocks it directly.'
        blocker:
          title: blocker
          description: The blocker.
          $ref: '#/components/schemas/holdfast.v1.Blocker'
        age:
          title: age
          description: How long it has held, or waited.
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionMetadata:
          type: string
          title: session_metadata
          description: Metadata of its session.
        sessionExpiresIn:
          title: session_expires_in
          description: Time left until its session ends unless renewed.
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionAtRisk:
          type: boolean
          title: session_at_risk
          description: |-
            Whether less than a third of the session's time to live is left, so that it seems to be
             without renewal.
      title: WaitStep
      additionalProperties: false
      description: WaitStep is one blocker of the chain.
    holdfast.v1.Waiter:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the owner.
        owner:
          type: string
          title: owner
          description: Owner key.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request id.
        mode:
          title: mode
          description: Mode asked for on this name.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: All names asked for.
        position:
          type: integer
          title: position
          description: 'Place on this name: 1 is next.'
        priority:
          type: integer
          title: priority
          format: int32
          description: Priority.
        age:
          title: age
          description: Time since it arrived.
          $ref: '#/components/schemas/google.protobuf.Duration'
        waitLeft:
          title: wait_left
          description: Time left until its wait limit.
          $ref: '#/components/schemas/google.protobuf.Duration'
        metadata:
          type: string
          title: metadata
          description: Its metadata.
        converts:
          type:
            - integer
            - string
          title: converts
          format: int64
          description: Grant that is being converted; 0 for an acquire.
      title: Waiter
      additionalProperties: false
      description: Waiter shows a waiting request on a name.
    holdfast.v1.WatchLocksRequest:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: Name at and below which to watch; empty watches all.
        namespace:
          type: string
          title: namespace
          description: Namespace; not given means `default`.
        cursor:
          type: string
          title: cursor
          description: Cursor of the last message received; empty to begin now. If that place is gone the answer is COMPACTED.
      title: WatchLocksRequest
      additionalProperties: false
      description: WatchLocksRequest asks for a stream of lock events.
    holdfast.v1.WatchLocksResponse:
      type: object
      properties:
        kind:
          title: kind
          description: What happened.
          $ref: '#/components/schemas/holdfast.v1.LockEventKind'
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: Names concerned, with modes.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the owner.
        owner:
          type: string
          title: owner
          description: Owner key.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request id, if it was given.
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: Grant concerned; 0 for waits.
        token:
          type:
            - integer
            - string
          title: token
          format: int64
          description: Token of the grant.
        outcome:
          title: outcome
          description: Outcome of a wait that ended.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        ended:
          title: ended
          description: Why a grant ended.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        cycle:
          title: cycle
          description: The deadlock.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        detail:
          type: string
          title: detail
          description: An operator's reason.
        stamp:
          title: stamp
          description: Where it happened.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cursor:
          type: string
          title: cursor
          description: Give it back to resume after this message.
        cluster:
          title: cluster
          description: Which history it belongs to.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
        parentGrantIds:
          type: array
          items:
            type:
              - integer
              - string
            format: int64
          title: parent_grant_ids
          description: 'With GRANTED: IDs of the grants in which the grant is nested, in ascending order (HF-5.4).'
      title: WatchLocksResponse
      additionalProperties: false
      description: WatchLocksResponse is one lock event.
security: []
tags:
  - name: AdminService
    description: 'AdminService is for operators: it ends what others hold, and shows resolved deadlocks.'
  - name: ClusterService
    description: 'ClusterService is for operators: who is a member, who leads, how healthy it is.'
  - name: LockService
    description: LockService acquires, converts and releases locks, and shows them.
  - name: SessionService
    description: |-
      SessionService keeps clients alive. A session owns liveness: while it is renewed, everything
       held under it stays held; when it ends, everything ends.
