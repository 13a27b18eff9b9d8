openapi: 3.1.0
info:
  title: Holdfast
  version: v1
  description: |
    The HTTP/JSON API of the Holdfast lock service, for curl and for programs that do not use an SDK.
    Every call is a POST with a JSON body. The same port also serves Connect with binary protobuf,
    gRPC and gRPC-Web.

    Requests may use lowerCamelCase or snake_case field names. Unknown fields are rejected. Durations
    are strings such as "30s", and 64-bit integers are encoded as strings.

    See docs/guides/http-api.md for the event streams (SessionService.Events and
    LockService.WatchLocks), and docs/reference/errors.md for errors. This document omits all
    streaming methods, including BackupService.SaveBackup.
    References such as HF-4.5 are clauses of docs/reference/semantics.md.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
servers:
  - url: http://127.0.0.1:7480
    description: A local node started with "make run"
security:
  - bearerToken: []
  - clientCertificate: []
  - {}
components:
  securitySchemes:
    bearerToken:
      type: http
      scheme: bearer
      description: An API token, the admin token or a JWT. See docs/guides/authentication.md.
    clientCertificate:
      type: mutualTLS
      description: A client certificate. It is ignored if the request has a bearer token.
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
    google.protobuf.ListValue:
      type: object
      properties:
        values:
          type: array
          items:
            $ref: '#/components/schemas/google.protobuf.Value'
          title: values
          description: Repeated field of dynamically typed values.
      title: ListValue
      additionalProperties: false
      description: Represents a JSON array.
    google.protobuf.NullValue:
      type: string
      title: NullValue
      enum:
        - NULL_VALUE
      description: |-
        Represents a JSON `null`.

         `NullValue` is a sentinel, using an enum with only one value to represent
         the null value for the `Value` type union.

         A field of type `NullValue` with any value other than `0` is considered
         invalid. Most ProtoJSON serializers will emit a `Value` with a `null_value`
         set as a JSON `null` regardless of the integer value, and so will round trip
         to a `0` value.
    google.protobuf.Struct:
      type: object
      additionalProperties:
        $ref: '#/components/schemas/google.protobuf.Value'
      description: |-
        Represents a JSON object.

         An unordered key-value map, intending to perfectly capture the semantics of a
         JSON object. This enables parsing any arbitrary JSON payload as a message
         field in ProtoJSON format.

         This follows RFC 8259 guidelines for interoperable JSON: notably this type
         cannot represent large Int64 values or `NaN`/`Infinity` numbers,
         since the JSON format generally does not support those values in its number
         type.

         If you do not intend to parse arbitrary JSON into your message, a custom
         typed message should be preferred instead of using this type.
    google.protobuf.Struct.FieldsEntry:
      type: object
      properties:
        key:
          type: string
          title: key
        value:
          title: value
          $ref: '#/components/schemas/google.protobuf.Value'
      title: FieldsEntry
      additionalProperties: false
    google.protobuf.Timestamp:
      type: string
      examples:
        - "2023-01-15T01:30:15.01Z"
        - "2024-12-25T12:00:00Z"
      format: date-time
      description: |-
        A Timestamp represents a point in time independent of any time zone or local
         calendar, encoded as a count of seconds and fractions of seconds at
         nanosecond resolution. The count is relative to an epoch at UTC midnight on
         January 1, 1970, in the proleptic Gregorian calendar which extends the
         Gregorian calendar backwards to year one.

         All minutes are 60 seconds long. Leap seconds are "smeared" so that no leap
         second table is needed for interpretation, using a [24-hour linear
         smear](https://developers.google.com/time/smear).

         The range is from 0001-01-01T00:00:00Z to 9999-12-31T23:59:59.999999999Z. By
         restricting to that range, we ensure that we can convert to and from [RFC
         3339](https://www.ietf.org/rfc/rfc3339.txt) date strings.

         # Examples

         Example 1: Compute Timestamp from POSIX `time()`.

             Timestamp timestamp;
             timestamp.set_seconds(time(NULL));
             timestamp.set_nanos(0);

         Example 2: Compute Timestamp from POSIX `gettimeofday()`.

             struct timeval tv;
             gettimeofday(&tv, NULL);

             Timestamp timestamp;
             timestamp.set_seconds(tv.tv_sec);
             timestamp.set_nanos(tv.tv_usec * 1000);

         Example 3: Compute Timestamp from Win32 `GetSystemTimeAsFileTime()`.

             FILETIME ft;
             GetSystemTimeAsFileTime(&ft);
             UINT64 ticks = (((UINT64)ft.dwHighDateTime) << 32) | ft.dwLowDateTime;

             // A Windows tick is 100 nanoseconds. Windows epoch 1601-01-01T00:00:00Z
             // is 11644473600 seconds before Unix epoch 1970-01-01T00:00:00Z.
             Timestamp timestamp;
             timestamp.set_seconds((INT64) ((ticks / 10000000) - 11644473600LL));
             timestamp.set_nanos((INT32) ((ticks % 10000000) * 100));

         Example 4: Compute Timestamp from Java `System.currentTimeMillis()`.

             long millis = System.currentTimeMillis();

             Timestamp timestamp = Timestamp.newBuilder().setSeconds(millis / 1000)
                 .setNanos((int) ((millis % 1000) * 1000000)).build();

         Example 5: Compute Timestamp from Java `Instant.now()`.

             Instant now = Instant.now();

             Timestamp timestamp =
                 Timestamp.newBuilder().setSeconds(now.getEpochSecond())
                     .setNanos(now.getNano()).build();

         Example 6: Compute Timestamp from current time in Python.

             timestamp = Timestamp()
             timestamp.GetCurrentTime()

         # JSON Mapping

         In JSON format, the Timestamp type is encoded as a string in the
         [RFC 3339](https://www.ietf.org/rfc/rfc3339.txt) format. That is, the
         format is "{year}-{month}-{day}T{hour}:{min}:{sec}[.{frac_sec}]Z"
         where {year} is always expressed using four digits while {month}, {day},
         {hour}, {min}, and {sec} are zero-padded to two digits each. The fractional
         seconds, which can go up to 9 digits (i.e. up to 1 nanosecond resolution),
         are optional. The "Z" suffix indicates the timezone ("UTC"); the timezone
         is required. A ProtoJSON serializer should always use UTC (as indicated by
         "Z") when printing the Timestamp type and a ProtoJSON parser should be
         able to accept both UTC and other timezones (as indicated by an offset).

         For example, "2017-01-15T01:30:15.01Z" encodes 15.01 seconds past
         01:30 UTC on January 15, 2017.

         In JavaScript, one can convert a Date object to this format using the
         standard
         [toISOString()](https://developer.mozilla.org/en-US/docs/Web/JavaScript/Reference/Global_Objects/Date/toISOString)
         method. In Python, a standard `datetime.datetime` object can be converted
         to this format using
         [`strftime`](https://docs.python.org/2/library/time.html#time.strftime) with
         the time format spec '%Y-%m-%dT%H:%M:%S.%fZ'. Likewise, in Java, one can use
         the Joda Time's [`ISODateTimeFormat.dateTime()`](
         http://joda-time.sourceforge.net/apidocs/org/joda/time/format/ISODateTimeFormat.html#dateTime()
         ) to obtain a formatter capable of generating timestamps in this format.
    google.protobuf.Value:
      oneOf:
        - type: "null"
        - type: number
        - type: string
        - type: boolean
        - type: array
        - type: object
          additionalProperties: true
      description: |-
        Represents a JSON value.

         `Value` represents a dynamically typed value which can be either
         null, a number, a string, a boolean, a recursive struct value, or a
         list of values. A producer of value is expected to set one of these
         variants. Absence of any variant is an invalid state.
    holdfast.v1.AbortMoveRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace that is moving. Required.
      title: AbortMoveRequest
      additionalProperties: false
      description: AbortMoveRequest identifies a move.
    holdfast.v1.AbortMoveResponse:
      type: object
      properties:
        entry:
          title: entry
          description: The namespace and its move.
          $ref: '#/components/schemas/holdfast.v1.DirectoryEntry'
      title: AbortMoveResponse
      additionalProperties: false
      description: AbortMoveResponse confirms that the move will not be committed.
    holdfast.v1.AcquireRequest:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Name of the lock to acquire, such as `orders/42` (HF-1.1). Set either `name` or `claims`.
        mode:
          title: mode
          description: 'Mode for `name`. Default: exclusive. Must be unset when `claims` is used.'
          $ref: '#/components/schemas/holdfast.v1.Mode'
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: 'Locks to acquire atomically: 1 to 64 claims with distinct names. Set either `name` or `claims`.'
        permits:
          type: integer
          title: permits
          description: |-
            Total number of permits, if `name` is a semaphore; see `Claim.permits`. Must be unset when
             `claims` is used.
        take:
          type: integer
          title: take
          description: Number of permits of `name` to take; see `Claim.take`. Must be unset when `claims` is used.
        wait:
          title: wait
          description: |-
            Wait limit: the maximum time to spend in the queue, from 0 to 24 h of cluster time (HF-4.8).
             Default: 0, which returns HELD if the request cannot be granted immediately.
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: |-
            Session that will hold the grant. Outside `Execute`, 0 opens an implicit session that ends with
             the grant (HF-4.12).
        owner:
          type: string
          title: owner
          description: |-
            Owner key, at most 128 bytes. It identifies a thread, task or job within the session. Requests
             with the same session and owner key do not conflict with each other (HF-2.4). Default: empty.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: |-
            Idempotency key, unique within the session and starting at 1. A retry with the same ID is not
             executed again. 0 disables deduplication (HF-7.1). Without a session, leave this field and
             `acked` unset and use `nonce`.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: |-
            Acknowledges that the client has the final result of every request ID up to and including this
             one. The server drops those deduplication entries (HF-7.2). 0 acknowledges nothing.
        priority:
          type: integer
          title: priority
          format: int32
          description: |-
            Queue priority, from -100 to 100. Higher values are served first (HF-4.4), and lower values are
             preferred as deadlock victims (HF-8.3). Default: 0.
        lease:
          title: lease
          description: |-
            Lease duration, from 100 ms to 30 days. The grant expires after this time unless the holder
             calls `Renew`, even if the session is alive (HF-2.5). Default: no lease.
          $ref: '#/components/schemas/google.protobuf.Duration'
        maxHold:
          title: max_hold
          description: |-
            Maximum hold time, from 100 ms to 30 days. The grant expires after this time regardless of
             renewals (HF-2.5). Default: unlimited.
          $ref: '#/components/schemas/google.protobuf.Duration'
        lockDelay:
          title: lock_delay
          description: |-
            Time for which conflicting requests stay blocked after the grant ends uncleanly, for example by
             expiry or revocation, from 0 to 60 s (HF-4.11). Default: 0.
          $ref: '#/components/schemas/google.protobuf.Duration'
        onDeadlock:
          title: on_deadlock
          description: 'Action to take if this request is chosen as a deadlock victim (HF-8.4). Default: ABORT_WAIT.'
          $ref: '#/components/schemas/holdfast.v1.DeadlockAction'
        declaration:
          title: declaration
          description: |-
            The maximum claims of the job that makes this request. The server defers the request while
             granting it could lead to a deadlock with other declarations (HF-29.5). Default: none.
          $ref: '#/components/schemas/holdfast.v1.Declaration'
        reentrant:
          type:
            - boolean
            - "null"
          title: reentrant
          description: |-
            Whether the request may re-enter a grant of the same owner that covers all of its claims. If
             false, such a request returns HELD (HF-5.1). Default: true.
        metadata:
          type: string
          title: metadata
          description: Free-form text that `GetLock` and `ListLocks` return with the holder or waiter. At most 4 KiB.
        namespace:
          type: string
          title: namespace
          description: 'Namespace of the implicit session. Allowed only without a session. Default: `default`.'
        ttl:
          title: ttl
          description: 'TTL of the implicit session, from 1 s to 24 h. Allowed only without a session. Default: 30 s.'
          $ref: '#/components/schemas/google.protobuf.Duration'
        nonce:
          type: string
          title: nonce
          description: |-
            Client-generated idempotency key, at most 128 bytes. Allowed only without a session. A retry
             with the same nonce is treated as the same request (HF-4.12).
        parents:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.GrantRef'
          title: parents
          description: |-
            Grants that this request enters, at most 256 (HF-5.4). The request does not wait for them, but
             still waits for every other holder, including other requests with the same parents. List their
             parents too. Grants that are no longer held are ignored.
        minHold:
          title: min_hold
          description: |-
            Minimum hold time, from 0 to 30 days. If the grant ends sooner, other than by a revocation, its
             claims stay taken until this long after it was made (HF-28.1). It may exceed `lease` and
             `max_hold`, but ends at an operator's deadline (HF-28.12). Re-entry ignores it. Default: 0.
          $ref: '#/components/schemas/google.protobuf.Duration'
        notifyContention:
          type: boolean
          title: notify_contention
          description: |-
            If true, the holder gets a release request when another owner starts to wait for the grant, or
             is already waiting when it is made (HF-28.9). Re-entry ignores it. Default: false.
        enclosing:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.GrantRef'
          title: enclosing
          description: |-
            Grants that the caller keeps while it waits but does not enter (HF-5.5). They count in deadlock
             detection as `parents` do. A request that would wait for one of them fails with SELF_DEADLOCK.
             At most 256, together with `parents`. Grants that are no longer held are ignored.
      title: AcquireRequest
      additionalProperties: false
      description: AcquireRequest requests one or more locks. Either all are granted together or none is (HF-4.1).
    holdfast.v1.AcquireResponse:
      type: object
      properties:
        outcome:
          title: outcome
          description: Outcome of the request. The caller holds the lock only if this is GRANTED and `ended` is unset.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the implicit session, if the acquire opened one. Release, Renew and Convert require it.
        grant:
          title: grant
          description: The new or re-entered grant. Set when the outcome is GRANTED.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        position:
          type: integer
          title: position
          description: Queue position, where 1 is next (HF-4.2). Set when the outcome is QUEUED.
        blockers:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Blocker'
          title: blockers
          description: |-
            The first 16 blockers of the request: holders and tombstones first, then waiters (HF-4.2). Set
             when the outcome is QUEUED or HELD. Omitted from replays of HELD.
        blockersTotal:
          type: integer
          title: blockers_total
          description: Total number of blockers, including those omitted from `blockers`.
        cycle:
          title: cycle
          description: The deadlock cycle. Set when the outcome is DEADLOCK_VICTIM, except in a replay (HF-7.2).
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        ended:
          title: ended
          description: |-
            For SESSION_ENDED, the reason the session ended. For a replayed GRANTED whose grant is no
             longer held, the reason the grant ended (HF-2.9).
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        detail:
          type: string
          title: detail
          description: The operator's explanation for a revocation, if one was provided.
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: For a replayed response, the Raft index of the original result; otherwise 0 (HF-7.2).
        cluster:
          title: cluster
          description: |-
            Identity and epoch of the responding cluster. Unset within `Execute`; see
             `ExecuteResponse.cluster`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: AcquireResponse
      additionalProperties: false
      description: AcquireResponse reports the outcome of an acquire.
    holdfast.v1.AddMemberRequest:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: 'ID of the node: at most 128 ASCII letters, digits, `-`, `_` and `.`. Required.'
        peerAddress:
          type: string
          title: peer_address
          description: Address (`host:port`) at which other nodes reach the node, at most 256 bytes. Required.
      title: AddMemberRequest
      additionalProperties: false
      description: AddMemberRequest identifies a running node that is waiting to join the cluster.
    holdfast.v1.AddMemberResponse:
      type: object
      properties:
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that the node joined.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: AddMemberResponse
      additionalProperties: false
      description: AddMemberResponse confirms that the node was added.
    holdfast.v1.ApiToken:
      type: object
      properties:
        id:
          type: string
          title: id
          description: Public identifier of the token.
        name:
          type: string
          title: name
          description: |-
            The token authenticates as the principal `token:NAME`. Several tokens can share a name, so that
             a client can switch to a new token and keep its session.
        createTime:
          title: create_time
          description: Time of creation.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        expireTime:
          title: expire_time
          description: Time of expiry.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        createdBy:
          type: string
          title: created_by
          description: Principal that created the token.
      title: ApiToken
      additionalProperties: false
      description: ApiToken describes an API token.
    holdfast.v1.AuditLock:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Lock name.
        mode:
          type: string
          title: mode
          description: 'Lock mode, if there is one: `IS`, `IX`, `S`, `SIX` or `X`.'
        take:
          type: integer
          title: take
          description: Number of permits, if the lock is a semaphore (HF-27.1).
      title: AuditLock
      additionalProperties: false
      description: AuditLock is a lock in an audit record.
    holdfast.v1.AuditRecord:
      type: object
      properties:
        seq:
          type:
            - integer
            - string
          title: seq
          format: int64
          description: Position of the line among this node's lines of the same category.
        time:
          title: time
          description: Wall-clock time at which the leader appended the entry or, without `index`, this node's time.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        index:
          type:
            - integer
            - string
          title: index
          format: int64
          description: Raft index of the entry that caused the record. Unset if only this node has the record.
        ordinal:
          type: integer
          title: ordinal
          description: One-based position among the entry's records. With `index`, it identifies the record on all nodes.
        principal:
          type: string
          title: principal
          description: |-
            Who acted or, for the end of a wait or grant, who owned it. Unset for the cluster's own
             actions and for failed authentications.
        action:
          type: string
          title: action
          description: What was done, such as `lock.acquire` or `policy.set`.
        result:
          type: string
          title: result
          description: How it ended, such as `done`, `granted` or `permission_denied`.
        namespace:
          type: string
          title: namespace
          description: Namespace of the locks or the session.
        locks:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.AuditLock'
          title: locks
          description: Locks that the action named.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session.
        owner:
          type: string
          title: owner
          description: Key of the owner within the session.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request ID, which links the start of a wait to its outcome.
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant.
        fencingToken:
          type:
            - integer
            - string
          title: fencing_token
          format: int64
          description: Fencing token of the grant.
        depth:
          type: integer
          title: depth
          description: Re-entry depth of the grant after a re-entry or a release that did not end it.
        target:
          type: string
          title: target
          description: What the action applied to, such as a node, an API token, a principal or an RPC method.
        reason:
          type: string
          title: reason
          description: The operator's reason for a revocation, or the cause of a failure.
        remote:
          type: string
          title: remote
          description: IP address from which a denied request came.
        count:
          type:
            - integer
            - string
          title: count
          format: int64
          description: Number of denied requests that the record stands for.
        details:
          title: details
          description: Further values that depend on the action.
          $ref: '#/components/schemas/google.protobuf.Struct'
        hash:
          type: string
          title: hash
          description: SHA-256 hash that chains the line to its predecessor, in hexadecimal.
        copyOf:
          type:
            - integer
            - string
          title: copy_of
          format: int64
          description: 'Set if retention copied the record from a file that it removed (HF-17.5): the `seq` of the original.'
      title: AuditRecord
      additionalProperties: false
      description: |-
        AuditRecord describes one action. A record in an audit file is this message in JSON, with the
         field names as written here. Fields that do not apply are unset.
    holdfast.v1.AuditRule:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace, or `*` for all. Required.
        prefix:
          type: string
          title: prefix
          description: Lock name prefix, matched by whole segments. Empty matches every name.
      title: AuditRule
      additionalProperties: false
      description: AuditRule selects locks whose operations are written to the audit log.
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
      description: AwaitLeaderRequest specifies the latest Raft term that the caller has seen.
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
    holdfast.v1.BackupStatus:
      type: object
      properties:
        store:
          type: string
          title: store
          description: |-
            Directory or URL of the backup store, without its query. If it is empty, the leader has no
             --backup-url and no other field is set.
        interval:
          title: interval
          description: Configured time between base backups.
          $ref: '#/components/schemas/google.protobuf.Duration'
        lastBackupTime:
          title: last_backup_time
          description: |-
            When the newest base backup was taken. Absent if there is none, or if the leader has not been
             able to list the store yet.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        lastBackupAge:
          title: last_backup_age
          description: Age of the newest base backup by the leader's clock. Absent if `last_backup_time` is.
          $ref: '#/components/schemas/google.protobuf.Duration'
        lastBackupIndex:
          type:
            - integer
            - string
          title: last_backup_index
          format: int64
          description: Last Raft index in the newest base backup.
        lastBackupBytes:
          type:
            - integer
            - string
          title: last_backup_bytes
          format: int64
          description: Stored size of the newest base backup in bytes.
        archivedIndex:
          type:
            - integer
            - string
          title: archived_index
          format: int64
          description: Last Raft index that can be restored from the store.
        archiveLag:
          title: archive_lag
          description: Time since the store last had every committed entry. Absent if log archiving is off.
          $ref: '#/components/schemas/google.protobuf.Duration'
        error:
          type: string
          title: error
          description: Why the latest attempt to back up, archive or apply retention failed; empty if all succeeded.
      title: BackupStatus
      additionalProperties: false
      description: BackupStatus describes the scheduled backups and the log archive, which the leader writes.
    holdfast.v1.Blocker:
      type: object
      properties:
        name:
          type: string
          title: name
          description: |-
            Lock name on which the conflict occurs. It is `$redacted` if the caller may not read that name,
             in which case only `mode` and `kind` are also set (HF-15.8).
        mode:
          title: mode
          description: Mode that the blocker holds or requests.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        kind:
          title: kind
          description: Whether the blocker is a holder, a tombstone or a waiter.
          $ref: '#/components/schemas/holdfast.v1.BlockerKind'
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the holder or waiter; 0 for a tombstone.
        owner:
          type: string
          title: owner
          description: Owner key within the session (HF-2.4).
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the holder's grant, or of the grant that left the tombstone; 0 for a waiter.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request ID of the waiter; 0 for a holder or tombstone.
        take:
          type: integer
          title: take
          description: Number of permits of this name that the blocker holds or requests; 0 if it has none (HF-27.8).
        reason:
          type: string
          title: reason
          description: For a freeze, the operator's explanation.
        expiresIn:
          title: expires_in
          description: Cluster time until a tombstone or the grace period ends. Unset for a holder or waiter.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: Blocker
      additionalProperties: false
      description: Blocker is a holder, tombstone or waiter that prevents a request from being granted (HF-4.2).
    holdfast.v1.BlockerKind:
      type: string
      title: BlockerKind
      enum:
        - BLOCKER_KIND_UNSPECIFIED
        - BLOCKER_KIND_HOLDER
        - BLOCKER_KIND_TOMBSTONE
        - BLOCKER_KIND_DECLARATION
        - BLOCKER_KIND_WAITER
        - BLOCKER_KIND_FREEZE
        - BLOCKER_KIND_GRACE_PERIOD
      description: BlockerKind is the type of a `Blocker`.
    holdfast.v1.CancelRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the request to cancel. Required, except within `Execute`.
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: |-
            Request ID of the acquire or conversion to cancel. Required. If that request has not arrived
             yet, it returns CANCELLED when it does (HF-4.9).
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: |-
            Acknowledges that the client has the final result of every request ID up to and including this
             one. The server drops those deduplication entries (HF-7.2). 0 acknowledges nothing.
      title: CancelRequest
      additionalProperties: false
      description: |-
        CancelRequest identifies the request to cancel. Cancellation is idempotent and has no request ID
         of its own.
    holdfast.v1.CancelResponse:
      type: object
      properties:
        outcome:
          title: outcome
          description: CANCELLED, or the final outcome that the request had already reached.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        grant:
          title: grant
          description: The grant, if the request was granted before the cancellation arrived.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        cycle:
          title: cycle
          description: The deadlock cycle. Set when the outcome is DEADLOCK_VICTIM, except in a replay (HF-7.2).
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        ended:
          title: ended
          description: The reason the session or grant ended, if it did.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: If the request already had a final outcome, the Raft index of that outcome; otherwise 0.
        cluster:
          title: cluster
          description: |-
            Identity and epoch of the responding cluster. Unset within `Execute`; see
             `ExecuteResponse.cluster`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: CancelResponse
      additionalProperties: false
      description: CancelResponse reports the final outcome of the request that the caller tried to cancel.
    holdfast.v1.CheckAccessRequest:
      type: object
      properties:
        action:
          type: string
          title: action
          description: Action to check; see Rule. Required.
        namespace:
          type: string
          title: namespace
          description: 'For a lock action, the namespace (default: `default`).'
        name:
          type: string
          title: name
          description: For a lock action, the lock name. Empty checks for access to the whole namespace.
        principal:
          type: string
          title: principal
          description: 'Principal to check (default: the caller).'
        groups:
          type: array
          items:
            type: string
          title: groups
          description: Groups to assume for `principal`.
      title: CheckAccessRequest
      additionalProperties: false
      description: CheckAccessRequest describes the action to check.
    holdfast.v1.CheckAccessResponse:
      type: object
      properties:
        allowed:
          type: boolean
          title: allowed
          description: Whether the action is allowed.
        role:
          type: string
          title: role
          description: Name of a role that allows the action, if there is one.
      title: CheckAccessResponse
      additionalProperties: false
      description: CheckAccessResponse is the access decision.
    holdfast.v1.Claim:
      type: object
      properties:
        name:
          type: string
          title: name
          description: |-
            Lock name: 1 to 32 non-empty segments joined by `/`, at most 512 bytes of UTF-8 (HF-1.1).
             In a response, a name that the caller may not read is replaced by `$redacted` (HF-15.8).
        mode:
          title: mode
          description: |-
            Lock mode. Default: exclusive. A claim for permits always has the mode INTENTION_EXCLUSIVE,
             which a request may omit (HF-27.1).
          $ref: '#/components/schemas/holdfast.v1.Mode'
        permits:
          type: integer
          title: permits
          description: |-
            Total number of permits of the semaphore with this name, from 1 to 1,000,000. Setting this field
             or `take` makes the claim a claim for permits (HF-27.1). All concurrent users of the name must
             agree on the number, or the request fails with PERMITS_MISMATCH. Default: the number that the
             policy sets for the name (HF-27.2). A response sets both fields or neither.
        take:
          type: integer
          title: take
          description: |-
            Number of permits to take, from 1 to `permits`. Default: 1 if `permits` is set. A request with a
             claim for permits never re-enters a grant or inherits a token: it takes more permits. The claim
             can be dropped, but not converted to another mode (HF-27.4).
      title: Claim
      additionalProperties: false
      description: Claim is a lock name and the mode in which it is requested or held.
    holdfast.v1.ClearTombstoneRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant that left the tombstone, as `GetLock` reports it. Required.
        name:
          type: string
          title: name
          description: |-
            A name that the tombstone blocks. Required, because a mistyped grant ID would otherwise clear
             another tombstone.
        namespace:
          type: string
          title: namespace
          description: 'Namespace of `name`. Default: `default`.'
      title: ClearTombstoneRequest
      additionalProperties: false
      description: ClearTombstoneRequest identifies the tombstone to remove.
    holdfast.v1.ClearTombstoneResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ClearTombstoneResponse
      additionalProperties: false
      description: ClearTombstoneResponse confirms that the tombstone was removed.
    holdfast.v1.CloseSessionRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session to close. Required.
        abandon:
          type: boolean
          title: abandon
          description: |-
            Set this if the client considers the session lost and work under its locks may still be
             running. The grants then end uncleanly, so their lock delays apply (HF-4.11).
      title: CloseSessionRequest
      additionalProperties: false
      description: CloseSessionRequest identifies the session to close.
    holdfast.v1.CloseSessionResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: CloseSessionResponse
      additionalProperties: false
      description: CloseSessionResponse confirms that the session has ended.
    holdfast.v1.ClusterRef:
      type: object
      properties:
        clusterId:
          type: string
          title: cluster_id
          description: Cluster ID, generated at bootstrap.
        epoch:
          type: integer
          title: epoch
          description: |-
            Epoch of the cluster. It starts at 0, and every restore, forced recovery or promotion raises
             it, usually to the number of seconds since 2026. Terms, indexes and cluster
             times of different epochs are not comparable (HF-6.2).
        leader:
          type: string
          title: leader
          description: Base URL of the leader. Empty if the responding node is the leader or does not know the URL.
        term:
          type:
            - integer
            - string
          title: term
          format: int64
          description: Raft term of the responding node; see ClusterService.AwaitLeader.
      title: ClusterRef
      additionalProperties: false
      description: |-
        ClusterRef identifies the cluster incarnation that produced a response, and its leader. Clients
         use it to detect a replaced or restored cluster.
    holdfast.v1.ConvertRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant to convert. Required.
        name:
          type: string
          title: name
          description: Lock name of the claim to change. Optional if the grant has only one claim and `drop` is false.
        mode:
          title: mode
          description: 'New mode of the claim. There is no default: set either `mode` or `drop`.'
          $ref: '#/components/schemas/holdfast.v1.Mode'
        drop:
          type: boolean
          title: drop
          description: |-
            If true, removes the claim from the grant. Dropping the last claim fails with INVALID_ARGUMENT;
             release the grant instead.
        wait:
          title: wait
          description: |-
            Wait limit: the maximum time to spend in the queue, from 0 to 24 h of cluster time (HF-4.8).
             Default: 0, which returns HELD if the request cannot be granted immediately.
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
          description: |-
            Idempotency key, unique within the session. A retry with the same ID returns the original
             result and is not executed again. 0 disables deduplication (HF-7.1). IDs start at 1, or at 2 in
             an implicit session (HF-4.12).
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: |-
            Acknowledges that the client has the final result of every request ID up to and including this
             one. The server drops those deduplication entries (HF-7.2). 0 acknowledges nothing.
        priority:
          type: integer
          title: priority
          format: int32
          description: |-
            Queue priority, from -100 to 100. Higher values are served first (HF-4.4), and lower values are
             preferred as deadlock victims (HF-8.3). Default: 0.
        onDeadlock:
          title: on_deadlock
          description: 'Action to take if this request is chosen as a deadlock victim (HF-8.4). Default: ABORT_WAIT.'
          $ref: '#/components/schemas/holdfast.v1.DeadlockAction'
        parents:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.GrantRef'
          title: parents
          description: |-
            Grants of the scopes from which the conversion is requested, at most 256 (HF-5.4). Those that
             have the converted grant as a parent count as parents of the conversion, in addition to the
             grant's own. The others are enclosing grants (HF-5.5).
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with SESSION_NOT_FOUND unless the session is in this namespace.
      title: ConvertRequest
      additionalProperties: false
      description: ConvertRequest changes or drops one claim of a grant (HF-5.2).
    holdfast.v1.ConvertResponse:
      type: object
      properties:
        outcome:
          title: outcome
          description: Outcome of the conversion. The claim has changed only if this is GRANTED.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        grant:
          title: grant
          description: |-
            The converted grant. Set when the outcome is GRANTED. After an upgrade it has a new fencing
             token.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        position:
          type: integer
          title: position
          description: Queue position, where 1 is next (HF-4.2). Set when the outcome is QUEUED.
        blockers:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Blocker'
          title: blockers
          description: |-
            The first 16 blockers of the request: holders and tombstones first, then waiters (HF-4.2). Set
             when the outcome is QUEUED or HELD. Omitted from replays of HELD.
        blockersTotal:
          type: integer
          title: blockers_total
          description: Total number of blockers, including those omitted from `blockers`.
        cycle:
          title: cycle
          description: The deadlock cycle. Set when the outcome is DEADLOCK_VICTIM, except in a replay (HF-7.2).
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        ended:
          title: ended
          description: |-
            The reason the session or grant ended, if it did. Applies to SESSION_ENDED, to CANCELLED, and
             to a replayed GRANTED whose grant is no longer held.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        detail:
          type: string
          title: detail
          description: The operator's explanation for a revocation, if one was provided.
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: For a replayed response, the Raft index of the original result; otherwise 0 (HF-7.2).
        cluster:
          title: cluster
          description: |-
            Identity and epoch of the responding cluster. Unset within `Execute`; see
             `ExecuteResponse.cluster`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ConvertResponse
      additionalProperties: false
      description: ConvertResponse reports the outcome of a conversion.
    holdfast.v1.CreateTokenRequest:
      type: object
      properties:
        name:
          type: string
          title: name
          description: 'Name of the token: 1 to 128 letters, digits, `.`, `_`, `-` or `@`. Required.'
        ttl:
          title: ttl
          description: 'Lifetime of the token, from 1 s to 10 years (default: 90 days).'
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: CreateTokenRequest
      additionalProperties: false
      description: CreateTokenRequest describes the token to create.
    holdfast.v1.CreateTokenResponse:
      type: object
      properties:
        token:
          title: token
          description: Description of the token.
          $ref: '#/components/schemas/holdfast.v1.ApiToken'
        secret:
          type: string
          title: secret
          description: |-
            Value to send as `Authorization: Bearer`. The server stores only its hash, so it cannot be
             retrieved again.
      title: CreateTokenResponse
      additionalProperties: false
      description: CreateTokenResponse contains the new token.
    holdfast.v1.Cycle:
      type: object
      properties:
        steps:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.CycleStep'
          title: steps
          description: |-
            Steps of the cycle, starting at the owner with the lowest session ID and owner key. Truncated
             to 100 entries.
      title: Cycle
      additionalProperties: false
      description: |-
        Cycle describes a deadlock. Each step waits for the next, and the last waits for the first
         (HF-8.4).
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
          description: Owner key within the session (HF-2.4).
        name:
          type: string
          title: name
          description: |-
            Lock name on which this owner waits for the next owner in the cycle. It is `$redacted` if the
             caller may not read that name, in which case only `mode` is also set (HF-15.8).
        mode:
          title: mode
          description: Mode requested on that name.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request ID of the waiting request.
      title: CycleStep
      additionalProperties: false
      description: CycleStep describes one owner in a deadlock cycle and the claim that it is waiting for.
    holdfast.v1.Deadlines:
      type: object
      properties:
        sessionMs:
          type:
            - integer
            - string
          title: session_ms
          format: int64
          description: Time at which the session expires unless it is renewed.
        leaseMs:
          type:
            - integer
            - string
          title: lease_ms
          format: int64
          description: Time at which the grant's lease expires unless it is renewed.
        maxHoldMs:
          type:
            - integer
            - string
          title: max_hold_ms
          format: int64
          description: Time at which the grant expires regardless of renewals.
      title: Deadlines
      additionalProperties: false
      description: |-
        Deadlines contains expiry times in milliseconds of cluster time. 0 means no deadline. A client
         converts a deadline D to its own clock as s + 0.99 * (D - T), where s is the local time before it
         sent the command and T is `Stamp.time_ms` of the response (HF-2.9).
    holdfast.v1.Deadlock:
      type: object
      properties:
        cycle:
          title: cycle
          description: The owners that were waiting for each other.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        victim:
          title: victim
          description: The aborted request. Unset if the deadlock was resolved by reordering the wait queue (HF-8.3).
          $ref: '#/components/schemas/holdfast.v1.CycleStep'
        stamp:
          title: stamp
          description: Log position and cluster time at which the deadlock was resolved.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        age:
          title: age
          description: Cluster time elapsed since the deadlock was resolved.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: Deadlock
      additionalProperties: false
      description: Deadlock describes a resolved deadlock.
    holdfast.v1.DeadlockAction:
      type: string
      title: DeadlockAction
      enum:
        - DEADLOCK_ACTION_UNSPECIFIED
        - DEADLOCK_ACTION_ABORT_WAIT
        - DEADLOCK_ACTION_RELEASE_OWNER
      description: |-
        DeadlockAction selects what the server does when a request is chosen as a deadlock victim
         (HF-8.4).
    holdfast.v1.Declaration:
      type: object
      properties:
        id:
          type: string
          title: id
          description: |-
            Identifies one run of the job among all sessions of the principal in the namespace, so it should
             be random. Required; at most 128 bytes.
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: |-
            Each name that the job may lock, in the strongest mode that it may need. For a semaphore, `take`
             is the most permits that it holds at a time. A claim does not cover descendants of its name.
             The names must be distinct, and there must be 1 to 64 of them, counting their ancestors.
      title: Declaration
      additionalProperties: false
      description: |-
        Declaration states the most that one job will hold at a time (HF-29.5). The job sends the same
         declaration with each of its acquires, whatever their owners and sessions. No call opens or closes
         it: it is active while it has a grant or a waiting request. A conversion belongs to the declaration
         of its grant. Declarations do not nest, so an inner scope sends that of the outermost scope.

         A request fails with DECLARATION_VIOLATED if it exceeds the claims, if the ID is active with other
         claims, or if its owner or one of its parents is part of another declaration.
    holdfast.v1.DiagnoseRequest:
      type: object
      title: DiagnoseRequest
      additionalProperties: false
      description: DiagnoseRequest has no parameters.
    holdfast.v1.DiagnoseResponse:
      type: object
      properties:
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
        nodeId:
          type: string
          title: node_id
          description: ID of the responding node.
        healthy:
          type: boolean
          title: healthy
          description: True if the cluster can commit commands, as in GetStatusResponse.
        findings:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Finding'
          title: findings
          description: |-
            Findings in the order FAILURE, WARNING, UNKNOWN, NOTE, OK. A check that passed has exactly one
             finding, which is OK. A check that does not apply to this cluster has none.
      title: DiagnoseResponse
      additionalProperties: false
      description: DiagnoseResponse is one node's diagnosis of the cluster.
    holdfast.v1.DirectoryCluster:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Value of `sharding.name`.
        clusterId:
          type: string
          title: cluster_id
          description: Cluster ID to which the name is pinned. Empty until the first contact.
        endpoints:
          type: array
          items:
            type: string
          title: endpoints
          description: Client URLs.
        ready:
          type: boolean
          title: ready
          description: True if the cluster responded to the last poll and is reconciled. Only the directory cluster sets it.
        error:
          type: string
          title: error
          description: Why the last poll failed, if it did. Only the directory cluster sets it.
        forgotten:
          type: boolean
          title: forgotten
          description: True from ForgetCluster until a cluster joins under this name.
      title: DirectoryCluster
      additionalProperties: false
      description: DirectoryCluster describes one cluster.
    holdfast.v1.DirectoryEntry:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Name of the namespace.
        cluster:
          type: string
          title: cluster
          description: Name of its home cluster.
        generation:
          type:
            - integer
            - string
          title: generation
          format: int64
          description: Increases with each committed or aborted move, and when the directory is recovered.
        move:
          title: move
          description: The current or last move. Unset if there has been none since the directory was last recovered.
          $ref: '#/components/schemas/holdfast.v1.NamespaceMove'
      title: DirectoryEntry
      additionalProperties: false
      description: DirectoryEntry gives the home of a namespace.
    holdfast.v1.DurationStats:
      type: object
      properties:
        count:
          type:
            - integer
            - string
          title: count
          format: int64
          description: Number of durations. If it is 0, the other fields are unset.
        total:
          title: total
          description: Sum of the durations.
          $ref: '#/components/schemas/google.protobuf.Duration'
        p50:
          title: p50
          description: Median.
          $ref: '#/components/schemas/google.protobuf.Duration'
        p90:
          title: p90
          description: 90th percentile.
          $ref: '#/components/schemas/google.protobuf.Duration'
        p99:
          title: p99
          description: 99th percentile.
          $ref: '#/components/schemas/google.protobuf.Duration'
        max:
          title: max
          description: Longest duration.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: DurationStats
      additionalProperties: false
      description: |-
        DurationStats summarizes durations, which are measured in whole milliseconds of cluster time.
         Percentiles are always approximate, with a relative error of at most 2%.
    holdfast.v1.EncryptionStatus:
      type: object
      properties:
        members:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.MemberEncryption'
          title: members
          description: Members, sorted by node ID.
        rotationComplete:
          type: boolean
          title: rotation_complete
          description: |-
            True if the cluster has a quorum, and no member has an error, an old data key, or a wrapping key
             other than its first configured key.
        unusedKeys:
          type: array
          items:
            type: string
          title: unused_keys
          description: |-
            IDs of the configured wrapping keys that no member needs any more, although backups may. Empty
             unless `rotation_complete` is true.
      title: EncryptionStatus
      additionalProperties: false
      description: EncryptionStatus describes the keys of all members. It contains no secrets.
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
        - END_REASON_MOVED
      description: |-
        EndReason is the reason a session or grant ended. RELEASED and CLOSED are clean ends; all others
         trigger the grant's lock delay (HF-4.11).
    holdfast.v1.Error:
      type: object
      properties:
        reason:
          title: reason
          description: Machine-readable cause of the failure.
          $ref: '#/components/schemas/holdfast.v1.ErrorReason'
        message:
          type: string
          title: message
          description: Human-readable description. The wording can change, so do not parse it.
        field:
          type: string
          title: field
          description: Path of the invalid request field, such as `operations[3].acquire.claims[0].name`.
        limit:
          type: string
          title: limit
          description: Human-readable description of the violated limit, such as `at most 64`.
        hint:
          type: string
          title: hint
          description: Human-readable suggestion for resolving the error.
        retryAfter:
          title: retry_after
          description: |-
            Suggested delay before retrying. Set for QUEUE_FULL, QUOTA_EXCEEDED, RATE_LIMITED and
             NAMESPACE_UNAVAILABLE.
          $ref: '#/components/schemas/google.protobuf.Duration'
        leader:
          type: string
          title: leader
          description: For NOT_LEADER, the base URL of the leader, if known.
        ended:
          title: ended
          description: For SESSION_EXPIRED and NOT_HOLDER, the reason the session or grant ended, if known.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        stamp:
          title: stamp
          description: |-
            Log position and cluster time of the rejection. Set only if the command was committed and then
             rejected by the state machine (HF-7.1).
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        home:
          title: home
          description: For WRONG_CLUSTER, the cluster to call instead. For NAMESPACE_UNAVAILABLE, only its `namespace` is set.
          $ref: '#/components/schemas/holdfast.v1.NamespaceHome'
      title: Error
      additionalProperties: false
      description: |-
        Error is attached as a detail to every failed call. It is also the result of a failed operation
         in a batch.
    holdfast.v1.ErrorReason:
      type: string
      title: ErrorReason
      enum:
        - ERROR_REASON_UNSPECIFIED
        - ERROR_REASON_SESSION_EXPIRED
        - ERROR_REASON_NOT_HOLDER
        - ERROR_REASON_STALE_REQUEST
        - ERROR_REASON_REQUEST_ID_REUSED
        - ERROR_REASON_CONVERSION_WAITING
        - ERROR_REASON_PERMITS_MISMATCH
        - ERROR_REASON_COMPACTED
        - ERROR_REASON_SESSION_NOT_FOUND
        - ERROR_REASON_LOCK_ORDER_VIOLATED
        - ERROR_REASON_DECLARATION_VIOLATED
        - ERROR_REASON_SELF_DEADLOCK
        - ERROR_REASON_NOT_LEADER
        - ERROR_REASON_NO_QUORUM
        - ERROR_REASON_OUTCOME_UNKNOWN
        - ERROR_REASON_SHUTTING_DOWN
        - ERROR_REASON_WRONG_CLUSTER
        - ERROR_REASON_NAMESPACE_UNAVAILABLE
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
        ErrorReason identifies the cause of a failure. Programs must branch on the reason, never on the
         message text. Each value documents its status code, retry advice and an example message.
    holdfast.v1.EventsRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session. Required.
        cursor:
          type: string
          title: cursor
          description: |-
            Cursor of the last message received, or empty to start at the node's current position. If the
             call fails with COMPACTED, open a stream without a cursor and resend each queued request with
             its original request ID to learn its state (HF-7.5).
      title: EventsRequest
      additionalProperties: false
      description: EventsRequest selects the session whose events are streamed.
    holdfast.v1.EventsResponse:
      type: object
      properties:
        kind:
          title: kind
          description: Type of the event.
          $ref: '#/components/schemas/holdfast.v1.SessionEventKind'
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: For OUTCOME, the ID of the request that completed.
        outcome:
          title: outcome
          description: For OUTCOME, the final outcome of the request.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        grant:
          title: grant
          description: For OUTCOME, the grant if the request was granted. For LOST, the grant that ended.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        ended:
          title: ended
          description: For LOST and ENDED, the reason the grant or session ended.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        cycle:
          title: cycle
          description: The deadlock cycle. Set when the outcome is DEADLOCK_VICTIM.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        detail:
          type: string
          title: detail
          description: The operator's explanation for a revocation, if one was provided.
        deadlines:
          title: deadlines
          description: For STATE, the session deadline.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        stamp:
          title: stamp
          description: |-
            Log position and cluster time of the event. Events can be delayed, so a client must not use
             this time to convert deadlines to its own clock (HF-2.9).
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cursor:
          type: string
          title: cursor
          description: Opaque stream position. Pass it in a new request, to any node, to resume after this message.
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: EventsResponse
      additionalProperties: false
      description: EventsResponse is one session event.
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
            Session that all operations belong to. Required. The operations must leave their own
             `session_id`, `acked`, `namespace`, `ttl` and `nonce` fields unset.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: |-
            Acknowledges that the client has the final result of every request ID up to and including this
             one. The server drops those deduplication entries (HF-7.2). 0 acknowledges nothing.
        operations:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Operation'
          title: operations
          description: 'Operations to apply in order: 1 to 1,024, at most 256 KiB in total.'
      title: ExecuteRequest
      additionalProperties: false
      description: ExecuteRequest is a batch of operations for one session.
    holdfast.v1.ExecuteResponse:
      type: object
      properties:
        results:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.OperationResult'
          title: results
          description: One result per operation, in request order.
        deadlines:
          title: deadlines
          description: The session deadline after the batch was applied.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ExecuteResponse
      additionalProperties: false
      description: ExecuteResponse contains the results of a batch.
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
          description: Request ID of the waiting request.
        name:
          type: string
          title: name
          description: Name of a lock. Selects the last waiter in that lock's queue.
        namespace:
          type: string
          title: namespace
          description: 'Namespace of `name` or of the session. Default: `default`.'
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds immediately from its local state, which may be out of date. This
             works without a quorum. By default the read is linearizable (HF-9.1).
      title: ExplainWaitRequest
      additionalProperties: false
      description: |-
        ExplainWaitRequest identifies a queued request, either by `session_id` and `request_id` or by
         `name`.
    holdfast.v1.ExplainWaitResponse:
      type: object
      properties:
        waiting:
          type: boolean
          title: waiting
          description: True if the request is queued. If false, `waiter` and `steps` are unset.
        waiter:
          title: waiter
          description: The queued request.
          $ref: '#/components/schemas/holdfast.v1.Waiter'
        steps:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.WaitStep'
          title: steps
          description: Direct and transitive blockers in breadth-first order. Truncated to 64 entries.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ExplainWaitResponse
      additionalProperties: false
      description: ExplainWaitResponse describes the chain of blockers of a request.
    holdfast.v1.Finding:
      type: object
      properties:
        check:
          type: string
          title: check
          description: Name of the check, such as `quorum` or `backups`.
        severity:
          title: severity
          description: How urgent the finding is.
          $ref: '#/components/schemas/holdfast.v1.FindingSeverity'
        message:
          type: string
          title: message
          description: What was found; empty if the check passed.
        remedy:
          type: string
          title: remedy
          description: What to do about it; empty if the check passed. Commands are enclosed in backquotes.
      title: Finding
      additionalProperties: false
      description: Finding is one result of a check.
    holdfast.v1.FindingSeverity:
      type: string
      title: FindingSeverity
      enum:
        - FINDING_SEVERITY_UNSPECIFIED
        - FINDING_SEVERITY_OK
        - FINDING_SEVERITY_NOTE
        - FINDING_SEVERITY_WARNING
        - FINDING_SEVERITY_FAILURE
        - FINDING_SEVERITY_UNKNOWN
      description: |-
        FindingSeverity says how urgent a finding is. WARNING, FAILURE and UNKNOWN make
         `holdfast cluster doctor` fail.
    holdfast.v1.ForceReconcileRequest:
      type: object
      properties:
        cluster:
          type: string
          title: cluster
          description: Name of the cluster that receives the request. Required.
      title: ForceReconcileRequest
      additionalProperties: false
      description: ForceReconcileRequest confirms the cluster to act on.
    holdfast.v1.ForceReconcileResponse:
      type: object
      title: ForceReconcileResponse
      additionalProperties: false
      description: ForceReconcileResponse confirms that the cluster is reconciled.
    holdfast.v1.ForgetClusterRequest:
      type: object
      properties:
        cluster:
          type: string
          title: cluster
          description: |-
            Name of the cluster. Required. A new directory cluster that is given its own name takes over the
             members of a lost directory.
        grace:
          title: grace
          description: |-
            Time to wait before the namespaces are served again, up to 24 h (default: 30 s). It must cover the
             longest TTL of the lost cluster's holders.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: ForgetClusterRequest
      additionalProperties: false
      description: ForgetClusterRequest identifies a lost cluster.
    holdfast.v1.ForgetClusterResponse:
      type: object
      properties:
        namespaces:
          type: array
          items:
            type: string
          title: namespaces
          description: Listed namespaces that the directory cluster will take over.
      title: ForgetClusterResponse
      additionalProperties: false
      description: ForgetClusterResponse confirms that the grace period has started.
    holdfast.v1.Freeze:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: The frozen lock name, which includes its descendants. Empty for the whole namespace.
        reason:
          type: string
          title: reason
          description: The operator's explanation.
        principal:
          type: string
          title: principal
          description: Principal that froze the prefix. Empty if authentication is disabled.
        age:
          title: age
          description: Cluster time elapsed since the prefix was frozen.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: Freeze
      additionalProperties: false
      description: Freeze describes a prefix under which no locks are granted (HF-28.7).
    holdfast.v1.FreezeRequest:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: Lock name to freeze together with its descendants. Empty freezes the whole namespace.
        namespace:
          type: string
          title: namespace
          description: 'Namespace of `prefix`. Default: `default`.'
        reason:
          type: string
          title: reason
          description: Explanation that waiters see. Required; at most 1 KiB.
      title: FreezeRequest
      additionalProperties: false
      description: FreezeRequest identifies the prefix to freeze.
    holdfast.v1.FreezeResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: FreezeResponse
      additionalProperties: false
      description: FreezeResponse confirms that the prefix is frozen.
    holdfast.v1.GetAuditCheckpointsRequest:
      type: object
      title: GetAuditCheckpointsRequest
      additionalProperties: false
      description: GetAuditCheckpointsRequest is empty.
    holdfast.v1.GetAuditCheckpointsResponse:
      type: object
      properties:
        checkpoints:
          type: array
          items:
            type: string
          title: checkpoints
          description: One signed JSON object per category, in the form that `holdfast audit verify` reads.
      title: GetAuditCheckpointsResponse
      additionalProperties: false
      description: GetAuditCheckpointsResponse contains the node's latest checkpoints.
    holdfast.v1.GetDirectoryRequest:
      type: object
      title: GetDirectoryRequest
      additionalProperties: false
      description: GetDirectoryRequest has no parameters.
    holdfast.v1.GetDirectoryResponse:
      type: object
      properties:
        cluster:
          type: string
          title: cluster
          description: Name of the responding cluster.
        directory:
          type: string
          title: directory
          description: |-
            Name of the directory cluster, which is the home of every unlisted namespace. Empty in a member
             that the directory has not contacted yet.
        reconciled:
          type: boolean
          title: reconciled
          description: False while the responding cluster is new or recovered, and serves no namespace.
        error:
          type: string
          title: error
          description: What prevents the responding cluster from reconciling or coordinating moves, if anything.
        lastContact:
          title: last_contact
          description: In a member, the time since the directory last contacted its leader. Unset if it has not.
          $ref: '#/components/schemas/google.protobuf.Duration'
        clusters:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.DirectoryCluster'
          title: clusters
          description: Clusters, sorted by name.
        namespaces:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.DirectoryEntry'
          title: namespaces
          description: Listed namespaces, sorted by name. There are at most 4,096.
      title: GetDirectoryResponse
      additionalProperties: false
      description: GetDirectoryResponse describes the directory. It is empty if the cluster is not sharded.
    holdfast.v1.GetEncryptionStatusRequest:
      type: object
      title: GetEncryptionStatusRequest
      additionalProperties: false
      description: GetEncryptionStatusRequest has no parameters.
    holdfast.v1.GetEncryptionStatusResponse:
      type: object
      properties:
        status:
          title: status
          description: Status of the cluster.
          $ref: '#/components/schemas/holdfast.v1.EncryptionStatus'
      title: GetEncryptionStatusResponse
      additionalProperties: false
      description: GetEncryptionStatusResponse reports the keys in use.
    holdfast.v1.GetHistoryRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: 'Namespace of the lock (default: `default`).'
        name:
          type: string
          title: name
          description: Lock name (required). Claims on its ancestors in mode S, SIX or X also match, because they cover it.
        subtree:
          type: boolean
          title: subtree
          description: Also match claims on the descendants of `name`.
        startTime:
          title: start_time
          description: 'Start of the period, inclusive (default: the creation of the cluster).'
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        endTime:
          title: end_time
          description: 'End of the period, inclusive (default: now).'
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of intervals to return, at most 1,000 (default: 100).'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response from any node, or empty for the first page.
        stale:
          type: boolean
          title: stale
          description: Answer without first catching up with the leader (HF-9.1, HF-15.9).
      title: GetHistoryRequest
      additionalProperties: false
      description: GetHistoryRequest selects a lock and a period. To ask about an instant, set both times to it.
    holdfast.v1.GetHistoryResponse:
      type: object
      properties:
        intervals:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.HistoryInterval'
          title: intervals
          description: |-
            Intervals, starting with the latest grant or request. They are not clipped to the period. The
             work per call is limited, so any page can be short or empty.
        nextPageToken:
          type: string
          title: next_page_token
          description: Value of `page_token` for the next page. Empty on the last page.
        complete:
          type: boolean
          title: complete
          description: |-
            False if intervals may be missing, because of `gaps` or `open_truncated`. An empty result means
             that nobody held the lock only if this is true on every page (HF-20.4).
        gaps:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.HistoryGap'
          title: gaps
          description: |-
            Gaps that overlap the period, oldest first and at most 100. If there are none, but the period lies
             between two gaps, these two are listed: an interval that lasted from one to the other is missing.
        openTruncated:
          type: boolean
          title: open_truncated
          description: |-
            True if the lock has too many current holders and waiters to examine, so that those that began in
             a gap may be missing. Ask about a name further down in the tree.
        nodeId:
          type: string
          title: node_id
          description: ID of the node that answered.
        oldestTime:
          title: oldest_time
          description: Time at which the node's history begins. Unset if it reaches back to the creation of the cluster.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        newestTime:
          title: newest_time
          description: Time of the last log entry in the node's history. Open intervals lasted at least until then.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
      title: GetHistoryResponse
      additionalProperties: false
      description: GetHistoryResponse is a page of intervals.
    holdfast.v1.GetLockRequest:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Name of the lock. Required.
        namespace:
          type: string
          title: namespace
          description: 'Namespace to read from. Default: `default`.'
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds immediately from its local state, which may be out of date. This
             works without a quorum. By default the read is linearizable (HF-9.1).
      title: GetLockRequest
      additionalProperties: false
      description: GetLockRequest identifies the lock to read.
    holdfast.v1.GetLockResponse:
      type: object
      properties:
        lock:
          title: lock
          description: The lock. A name that is not in use has only `name`, `freeze` and `covered_by`.
          $ref: '#/components/schemas/holdfast.v1.Lock'
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: GetLockResponse
      additionalProperties: false
      description: GetLockResponse contains the state of one lock.
    holdfast.v1.GetPolicyRequest:
      type: object
      title: GetPolicyRequest
      additionalProperties: false
      description: GetPolicyRequest is empty.
    holdfast.v1.GetPolicyResponse:
      type: object
      properties:
        policy:
          title: policy
          description: The policy. It is empty in a new cluster.
          $ref: '#/components/schemas/holdfast.v1.Policy'
        revision:
          type:
            - integer
            - string
          title: revision
          format: int64
          description: Number of times that the policy has changed.
      title: GetPolicyResponse
      additionalProperties: false
      description: GetPolicyResponse contains the current policy.
    holdfast.v1.GetSessionRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session. Required.
        namespace:
          type: string
          title: namespace
          description: If set, the session must be in this namespace.
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of grants, and of waits, to return, from 1 to 1,000. Default: 100.'
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds from its local state, which may be out of date. By default the read
             is linearizable (HF-9.1).
      title: GetSessionRequest
      additionalProperties: false
      description: GetSessionRequest identifies a session.
    holdfast.v1.GetSessionResponse:
      type: object
      properties:
        session:
          title: session
          description: The session, with its total numbers of grants and waits.
          $ref: '#/components/schemas/holdfast.v1.SessionInfo'
        grants:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.HeldGrant'
          title: grants
          description: Its oldest grants. Truncated to 1 MiB.
        waits:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Wait'
          title: waits
          description: Its oldest waits. Truncated to 1 MiB.
        ended:
          title: ended
          description: Set if the session has ended. An ended session is retained for up to 10 minutes (HF-2.3).
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        detail:
          type: string
          title: detail
          description: The operator's explanation for a revocation, if one was provided.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: GetSessionResponse
      additionalProperties: false
      description: GetSessionResponse describes a session.
    holdfast.v1.GetSignInOptionsRequest:
      type: object
      title: GetSignInOptionsRequest
      additionalProperties: false
      description: GetSignInOptionsRequest is empty.
    holdfast.v1.GetSignInOptionsResponse:
      type: object
      properties:
        authenticationEnabled:
          type: boolean
          title: authentication_enabled
          description: True if calls need a credential. Tokens are then always accepted.
        oidc:
          title: oidc
          description: Set if `console.oidc.provider` is configured.
          $ref: '#/components/schemas/holdfast.v1.OidcSignIn'
      title: GetSignInOptionsResponse
      additionalProperties: false
      description: GetSignInOptionsResponse describes the ways to sign in to the responding node.
    holdfast.v1.GetStatsRequest:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: 'Restricts the statistics to this name and its descendants (HF-1.3). Default: all locks.'
        namespace:
          type: string
          title: namespace
          description: |-
            Namespace to read from. Default: `default`. `*` selects the whole cluster, which requires the
             `read` action on all namespaces and an empty prefix.
        window:
          title: window
          description: |-
            How far to look back, from 10 seconds to 1 hour. Default: 5 minutes. The start of the period is
             rounded down to 10 seconds for a window of up to 1 minute, to 1 minute for one of up to
             15 minutes, and otherwise to 5 minutes.
          $ref: '#/components/schemas/google.protobuf.Duration'
        limit:
          type: integer
          title: limit
          description: 'Maximum length of each top list, from 1 to 100. Default: 10.'
        includeSeries:
          type: boolean
          title: include_series
          description: If true, the response includes `series`.
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds immediately from its local state, which may be out of date. This
             works without a quorum (HF-15.9). By default the read is linearizable (HF-9.1).
      title: GetStatsRequest
      additionalProperties: false
      description: GetStatsRequest selects locks and a period.
    holdfast.v1.GetStatsResponse:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: ID of the node that answered.
        startTime:
          title: start_time
          description: Start of the period. To compute a rate, divide by the period's length and not by the window.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        endTime:
          title: end_time
          description: End of the period, which is the time of the response.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        truncated:
          type: boolean
          title: truncated
          description: |-
            True if the period is shorter than the window because this node restarted from a snapshot or
             installed one. Another node may cover more (HF-19.3).
        restricted:
          type: boolean
          title: restricted
          description: True if the caller may read only some names under the prefix. The others are left out.
        total:
          title: total
          description: Statistics of all selected locks together.
          $ref: '#/components/schemas/holdfast.v1.LockStats'
        children:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.LockStats'
          title: children
          description: |-
            The names one level below the prefix that had the most requests. For the namespace `*`, these
             are namespaces. If `restricted` is set, they are the prefixes that the caller may read.
        childrenExact:
          type: boolean
          title: children_exact
          description: True if `children` is certain to have the right entries in the right order.
        mostContended:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.LockStats'
          title: most_contended
          description: |-
            The locks for which requests waited longest in total, including requests that still wait. Ties
             are ordered by the number of contended requests.
        mostContendedExact:
          type: boolean
          title: most_contended_exact
          description: True if `most_contended` is certain to have the right entries in the right order.
        longestHolders:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.HolderStats'
          title: longest_holders
          description: |-
            The longest holds among the current grants and, for each lock, the longest hold that ended in
             the period, if it lasted at least 1 ms.
        longestHoldersExact:
          type: boolean
          title: longest_holders_exact
          description: True if `longest_holders` is certain to have the right entries in the right order.
        worstBlockers:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.HolderStats'
          title: worst_blockers
          description: |-
            The sessions whose grants made others wait longest in total, by lock. It includes holders of
             the prefix's ancestors. This list and its figures are always estimates (HF-19.5).
        series:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.StatsInterval'
          title: series
          description: |-
            Consecutive intervals that cover the period, oldest first. They last 10 seconds for a window of
             up to 15 minutes, and otherwise 1 minute. A name with a small share of the activity may have
             longer intervals. The first and the last interval can be shorter.
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: GetStatsResponse
      additionalProperties: false
      description: GetStatsResponse describes the period from `start_time` to `end_time`.
    holdfast.v1.GetStatusRequest:
      type: object
      title: GetStatusRequest
      additionalProperties: false
      description: GetStatusRequest has no parameters.
    holdfast.v1.GetStatusResponse:
      type: object
      properties:
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
        nodeId:
          type: string
          title: node_id
          description: ID of the responding node.
        leaderId:
          type: string
          title: leader_id
          description: Node ID of the leader; empty if no leader is known.
        term:
          type:
            - integer
            - string
          title: term
          format: int64
          description: Current Raft term of the responding node.
        members:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Member'
          title: members
          description: Cluster members, sorted by node ID.
        stamp:
          title: stamp
          description: Last log position that the responding node applied, and its cluster time.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        stateHash:
          type: string
          title: state_hash
          description: |-
            Hexadecimal hash of the replicated state at `stamp`. All replicas have the same hash at the
             same index (HF-10.5).
        semanticsVersion:
          type: integer
          title: semantics_version
          description: Semantics version under which new log entries are applied (HF-10.7).
        sessions:
          type:
            - integer
            - string
          title: sessions
          format: int64
          description: Number of live sessions in all namespaces.
        grants:
          type:
            - integer
            - string
          title: grants
          format: int64
          description: Number of grants in all namespaces.
        waiting:
          type:
            - integer
            - string
          title: waiting
          format: int64
          description: Number of queued requests in all namespaces.
        serverVersion:
          type: string
          title: server_version
          description: Software version of the responding node.
        uptime:
          title: uptime
          description: Time since the responding node started.
          $ref: '#/components/schemas/google.protobuf.Duration'
        healthy:
          type: boolean
          title: healthy
          description: 'True if the cluster can commit commands: it has a leader that can reach a majority of voters.'
        memoryFull:
          type: boolean
          title: memory_full
          description: |-
            True while new sessions, grants and waits are rejected with QUOTA_EXCEEDED because the leader
             is low on memory (HF-10.6).
        insecure:
          type: boolean
          title: insecure
          description: |-
            True if the responding node was started with --insecure and lacks TLS or authentication
             (HF-13.2).
        promoted:
          type: boolean
          title: promoted
          description: True if the current epoch was started by promoting a standby (HF-25.6).
        redacted:
          type: boolean
          title: redacted
          description: |-
            True if the caller lacks the `monitor` action. The response then describes only the leader, the
             health of the cluster and the members' roles and client URLs (HF-15.8).
        graceRemaining:
          title: grace_remaining
          description: |-
            Cluster time until the grace period after a recovery ends. Nothing is granted until then. Unset
             if there is no grace period (HF-23.3).
          $ref: '#/components/schemas/google.protobuf.Duration'
        backup:
          title: backup
          description: |-
            State of scheduled backups, as reported by the leader. Absent if the leader is unknown or
             unreachable.
          $ref: '#/components/schemas/holdfast.v1.BackupStatus'
      title: GetStatusResponse
      additionalProperties: false
      description: GetStatusResponse is one node's view of the cluster.
    holdfast.v1.Grant:
      type: object
      properties:
        id:
          type:
            - integer
            - string
          title: id
          format: int64
          description: ID of the grant. It comes from the fencing token counter and never changes.
        token:
          type:
            - integer
            - string
          title: token
          format: int64
          description: |-
            Current fencing token, a number of 16 digits below 2^53 (HF-6.3). Send it with every access to the
             protected resource (HF-6.4). A new grant or an upgrade gets a token greater than all earlier ones;
             re-entry keeps the existing token (HF-6.1).
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: Requested names and their modes. Implied claims on ancestors are not listed.
        depth:
          type: integer
          title: depth
          description: 'Reentrancy depth: the number of releases needed to end the grant.'
        deadlines:
          title: deadlines
          description: Session, lease and max_hold deadlines, in cluster time.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        expiresIn:
          title: expires_in
          description: |-
            Time from the stamp of this response to the grant's earliest deadline, reduced by 1% for clock
             drift. It does not account for network delay (HF-2.9).
          $ref: '#/components/schemas/google.protobuf.Duration'
        releaseRequested:
          title: release_requested
          description: Set once the holder has been asked to release the grant (HF-28.9).
          $ref: '#/components/schemas/holdfast.v1.ReleaseNotice'
      title: Grant
      additionalProperties: false
      description: Grant is a set of locks that an owner acquired with one request (HF-5.1).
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
    holdfast.v1.HeldGrant:
      type: object
      properties:
        holder:
          title: holder
          description: The grant and its holder. `holder.mode` is that of the first claim.
          $ref: '#/components/schemas/holdfast.v1.Holder'
        lockDelay:
          title: lock_delay
          description: Time for which the locks stay blocked if the grant is revoked or expires (HF-4.11).
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: HeldGrant
      additionalProperties: false
      description: HeldGrant describes a grant as a whole.
    holdfast.v1.HistoryGap:
      type: object
      properties:
        reason:
          title: reason
          description: Why the records are missing.
          $ref: '#/components/schemas/holdfast.v1.HistoryGapReason'
        startTime:
          title: start_time
          description: Start of the gap. Unset if the node has no earlier records.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        endTime:
          title: end_time
          description: End of the gap. Unset if the node has no later records.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
      title: HistoryGap
      additionalProperties: false
      description: HistoryGap is a period of which the node has no records (HF-20.4). Another node may have them.
    holdfast.v1.HistoryGapReason:
      type: string
      title: HistoryGapReason
      enum:
        - HISTORY_GAP_REASON_UNSPECIFIED
        - HISTORY_GAP_REASON_RETENTION
        - HISTORY_GAP_REASON_SNAPSHOT
        - HISTORY_GAP_REASON_CORRUPTION
        - HISTORY_GAP_REASON_DROPPED
        - HISTORY_GAP_REASON_NOT_APPLIED
        - HISTORY_GAP_REASON_MOVED
      description: HistoryGapReason is the reason why a node has no records of a period.
    holdfast.v1.HistoryInterval:
      type: object
      properties:
        kind:
          title: kind
          description: Whether this is a hold or a wait.
          $ref: '#/components/schemas/holdfast.v1.HistoryIntervalKind'
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: All claims of the grant or request, including those that do not match the query.
        startTime:
          title: start_time
          description: When the interval began.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        startEstimated:
          type: boolean
          title: start_estimated
          description: |-
            True if the interval began in a gap. `start_time` is then estimated from the age of the grant or
             request, and the modes may have been different until the last gap that the interval spans.
        endTime:
          title: end_time
          description: |-
            When the interval ended. Unset if it is still open. If `result` is `unknown`, it lasted at least
             until this time.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        duration:
          title: duration
          description: Length of the interval in cluster time, up to `newest_time` if it is still open.
          $ref: '#/components/schemas/google.protobuf.Duration'
        result:
          type: string
          title: result
          description: |-
            How the interval ended, in the terms of the audit log. Empty if it is still open, and `unknown` if
             the end is not recorded. A hold ends as `released`, `converted`, `closed`, `abandoned`,
             `session_expired`, `lease_expired`, `max_hold_expired`, `revoked`, `deadlock_victim`, `restored` or
             `moved`. A wait ends as `granted`, `held`, `wait_limit_reached`, `cancelled`, `deadlock_victim`,
             `session_ended` or `revoked`.
        revokedBy:
          type: string
          title: revoked_by
          description: |-
            Principal that revoked the grant or its session, or that set the deadline of its release request.
             Empty if authentication is disabled, and for a wait that a policy change ended.
        reason:
          type: string
          title: reason
          description: The operator's reason for the revocation.
        principal:
          type: string
          title: principal
          description: Principal that owned the session. Empty if authentication is disabled.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session.
        sessionMetadata:
          type: string
          title: session_metadata
          description: Metadata of the session, which usually names the host, process and program.
        owner:
          type: string
          title: owner
          description: Owner key within the session (HF-2.4).
        metadata:
          type: string
          title: metadata
          description: Metadata from the acquire request.
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant. For a wait, it is the grant that was received or was to be converted, if any.
        fencingToken:
          type:
            - integer
            - string
          title: fencing_token
          format: int64
          description: Fencing token during a hold.
      title: HistoryInterval
      additionalProperties: false
      description: |-
        HistoryInterval is one hold or wait (HF-20.1). Times are those of the leader's wall clock. If it
         matches only through an ancestor that the caller may not read, it has a single claim named
         `$redacted`, and nothing that identifies its owner (HF-20.6).
    holdfast.v1.HistoryIntervalKind:
      type: string
      title: HistoryIntervalKind
      enum:
        - HISTORY_INTERVAL_KIND_UNSPECIFIED
        - HISTORY_INTERVAL_KIND_HOLD
        - HISTORY_INTERVAL_KIND_WAIT
      description: HistoryIntervalKind distinguishes holds from waits.
    holdfast.v1.Holder:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session that holds the grant.
        owner:
          type: string
          title: owner
          description: Owner key within the session (HF-2.4).
        mode:
          title: mode
          description: Mode in which the grant holds this name.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        implied:
          type: boolean
          title: implied
          description: True if the grant holds this name only as an ancestor of a name that it requested (HF-3.3).
        grant:
          title: grant
          description: The grant, including its fencing token and deadlines.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        metadata:
          type: string
          title: metadata
          description: Metadata from the acquire request.
        age:
          title: age
          description: Cluster time elapsed since the grant was made.
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionMetadata:
          type: string
          title: session_metadata
          description: Metadata of the holder's session.
        parentGrantIds:
          type: array
          items:
            type:
              - integer
              - string
            format: int64
          title: parent_grant_ids
          description: IDs of the grants in which this grant is nested, in ascending order (HF-5.4).
        principal:
          type: string
          title: principal
          description: Principal that owns the session. Empty if authentication is disabled.
        minHoldLeft:
          title: min_hold_left
          description: Time remaining of the grant's minimum hold (HF-28.1). Unset if there is none.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: Holder
      additionalProperties: false
      description: Holder describes one grant on a lock name.
    holdfast.v1.HolderStats:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace of the lock.
        name:
          type: string
          title: name
          description: Name of the lock.
        principal:
          type: string
          title: principal
          description: Principal that owns the session. Empty if authentication is disabled.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the holder.
        sessionMetadata:
          type: string
          title: session_metadata
          description: Metadata of the session, which the SDKs fill with the host, process ID and program.
        owner:
          type: string
          title: owner
          description: Owner key within the session (HF-2.4).
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant.
        metadata:
          type: string
          title: metadata
          description: |-
            Metadata from the acquire request. For a grant with several locks, it is empty unless the caller
             may read a prefix that covers them all.
        holding:
          type: boolean
          title: holding
          description: True if the grant is still held.
        held:
          title: held
          description: |-
            How long the grant has been held, which may exceed the window. For a blocker that no longer
             holds the lock, it ends when the grant last blocked a request.
          $ref: '#/components/schemas/google.protobuf.Duration'
        blockedRequests:
          type:
            - integer
            - string
          title: blocked_requests
          format: int64
          description: Number of times that a request waited for this holder. Set only for a blocker.
        blockedTime:
          title: blocked_time
          description: Total time for which requests waited for this holder. Set only for a blocker.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: HolderStats
      additionalProperties: false
      description: |-
        HolderStats is an entry in the list of longest holders or worst blockers. If a blocker held the
         lock several times, the grant is the one that blocks a request now, or else its longest. Metadata
         is cut off after 256 bytes.
    holdfast.v1.Inversion:
      type: object
      properties:
        steps:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.LockDependency'
          title: steps
          description: From 2 to 8 steps. Each requests the class that the next holds, and the last that of the first.
      title: Inversion
      additionalProperties: false
      description: Inversion is a cycle of dependencies, which can deadlock if they occur at the same time.
    holdfast.v1.ListAuditRecordsRequest:
      type: object
      properties:
        category:
          type: string
          title: category
          description: 'Category to list: `admin` (default), `denials` or `locks`.'
        principal:
          type: string
          title: principal
          description: Principal of the records.
        action:
          type: string
          title: action
          description: 'Action, or its first part: `token` matches `token.create`.'
        result:
          type: string
          title: result
          description: Result of the records.
        namespace:
          type: string
          title: namespace
          description: 'Namespace of the records (default: all).'
        prefix:
          type: string
          title: prefix
          description: Lock name prefix, matched by whole segments.
        startTime:
          title: start_time
          description: Earliest time, inclusive.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        endTime:
          title: end_time
          description: Latest time, exclusive.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of records to return, at most 1,000 (default: 100).'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response from the same node, or empty for the first page.
      title: ListAuditRecordsRequest
      additionalProperties: false
      description: |-
        ListAuditRecordsRequest selects a page of records. A record must match every filter that is set,
         except that `audit.gap` records are subject only to `start_time`.
    holdfast.v1.ListAuditRecordsResponse:
      type: object
      properties:
        records:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.AuditRecord'
          title: records
          description: |-
            Records, newest first, and then those with `copy_of`. A call searches about 1 MiB, so any page can
             be short or empty.
        nextPageToken:
          type: string
          title: next_page_token
          description: Value of `page_token` for the next page. Empty on the last page.
        nodeId:
          type: string
          title: node_id
          description: ID of the node whose log was read.
      title: ListAuditRecordsResponse
      additionalProperties: false
      description: ListAuditRecordsResponse is a page of records.
    holdfast.v1.ListChildrenRequest:
      type: object
      properties:
        parent:
          type: string
          title: parent
          description: 'Name whose children are listed, such as `orders`. Default: the top level.'
        namespace:
          type: string
          title: namespace
          description: 'Namespace to read from. Default: `default`.'
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of children to return, from 1 to 1,000. Default: 100.'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response. Empty for the first page.
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds from its local state, which may be out of date. By default the read
             is linearizable (HF-9.1).
      title: ListChildrenRequest
      additionalProperties: false
      description: ListChildrenRequest selects a page of the names directly below a name.
    holdfast.v1.ListChildrenResponse:
      type: object
      properties:
        locks:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.LockSummary'
          title: locks
          description: Children, sorted by name. A page can be short even if more follow.
        nextPageToken:
          type: string
          title: next_page_token
          description: Opaque value to pass as `page_token` to get the next page. Empty on the last page.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListChildrenResponse
      additionalProperties: false
      description: ListChildrenResponse is a page of children.
    holdfast.v1.ListDeadlocksRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: 'Namespace to read from. Default: `default`.'
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of resolved deadlocks, and of suspected ones, to return, from 1 to 1,000. Default: 100.'
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds immediately from its local state, which may be out of date. This
             works without a quorum. By default the read is linearizable (HF-9.1).
      title: ListDeadlocksRequest
      additionalProperties: false
      description: ListDeadlocksRequest selects the deadlocks to return.
    holdfast.v1.ListDeadlocksResponse:
      type: object
      properties:
        deadlocks:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Deadlock'
          title: deadlocks
          description: Resolved deadlocks, newest first. Truncated to 1 MiB.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
        suspected:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.SuspectedDeadlock'
          title: suspected
          description: 'Current suspected deadlocks: those of several sessions first, then oldest first. Truncated to 1 MiB.'
        suspectedIncomplete:
          type: boolean
          title: suspected_incomplete
          description: True if `suspected` may omit some, because it was truncated or the search reached its limit.
      title: ListDeadlocksResponse
      additionalProperties: false
      description: ListDeadlocksResponse lists resolved and suspected deadlocks.
    holdfast.v1.ListFreezesRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: 'Namespace to read from. Default: `default`.'
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds immediately from its local state, which may be out of date. This
             works without a quorum. By default the read is linearizable (HF-9.1).
      title: ListFreezesRequest
      additionalProperties: false
      description: ListFreezesRequest selects a namespace.
    holdfast.v1.ListFreezesResponse:
      type: object
      properties:
        freezes:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Freeze'
          title: freezes
          description: The freezes that affect a name that the caller may read, sorted by prefix.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListFreezesResponse
      additionalProperties: false
      description: ListFreezesResponse lists the freezes of a namespace.
    holdfast.v1.ListInversionsRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: 'Namespace to read from. Default: `default`.'
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds immediately from its local state, which may be out of date. This
             works without a quorum (HF-15.9). By default the read is linearizable (HF-9.1).
      title: ListInversionsRequest
      additionalProperties: false
      description: ListInversionsRequest selects a namespace.
    holdfast.v1.ListInversionsResponse:
      type: object
      properties:
        inversions:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Inversion'
          title: inversions
          description: Up to 100 inversions, most recently seen first.
        violations:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.LockDependency'
          title: violations
          description: Up to 100 dependencies that violated the ranks of the policy, most recently seen first (HF-29.2).
        incomplete:
          type: boolean
          title: incomplete
          description: True if a list was cut off, or if the node has evicted dependencies to bound its memory (HF-29.4).
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListInversionsResponse
      additionalProperties: false
      description: ListInversionsResponse covers the entries that the responding node has applied since it started.
    holdfast.v1.ListLocksRequest:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: |-
            Restricts the list to this name and its descendants. It matches whole segments, so `a/b`
             matches `a/b/c` but not `a/bc` (HF-1.3). Default: all locks.
        namespace:
          type: string
          title: namespace
          description: 'Namespace to read from. Default: `default`.'
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of locks to return, from 1 to 1,000. Default: 100.'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response. Empty for the first page.
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds immediately from its local state, which may be out of date. This
             works without a quorum. By default the read is linearizable (HF-9.1).
      title: ListLocksRequest
      additionalProperties: false
      description: ListLocksRequest selects a page of locks.
    holdfast.v1.ListLocksResponse:
      type: object
      properties:
        locks:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Lock'
          title: locks
          description: |-
            Locks sorted by name. A page that reaches a size limit has fewer than `page_size` entries even
             if more locks follow (HF-9.1).
        nextPageToken:
          type: string
          title: next_page_token
          description: Opaque value to pass as `page_token` to get the next page. Empty on the last page.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListLocksResponse
      additionalProperties: false
      description: ListLocksResponse is a page of locks.
    holdfast.v1.ListNamespacesRequest:
      type: object
      properties:
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of namespaces to return, from 1 to 1,000. Default: 100.'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response. Empty for the first page.
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds from its local state, which may be out of date. By default the read
             is linearizable (HF-9.1).
      title: ListNamespacesRequest
      additionalProperties: false
      description: ListNamespacesRequest selects a page of namespaces.
    holdfast.v1.ListNamespacesResponse:
      type: object
      properties:
        namespaces:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.NamespaceInfo'
          title: namespaces
          description: Namespaces, sorted by name.
        nextPageToken:
          type: string
          title: next_page_token
          description: Opaque value to pass as `page_token` to get the next page. Empty on the last page.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListNamespacesResponse
      additionalProperties: false
      description: ListNamespacesResponse is a page of namespaces.
    holdfast.v1.ListQuotaUsageRequest:
      type: object
      properties:
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of entries to return, from 1 to 1,000. Default: 100.'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response. Empty for the first page.
      title: ListQuotaUsageRequest
      additionalProperties: false
      description: ListQuotaUsageRequest selects a page of namespaces and principals.
    holdfast.v1.ListQuotaUsageResponse:
      type: object
      properties:
        usage:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.QuotaUsage'
          title: usage
          description: Namespaces and then principals, each sorted by name.
        nextPageToken:
          type: string
          title: next_page_token
          description: Opaque value to pass as `page_token` to get the next page. Empty on the last page.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListQuotaUsageResponse
      additionalProperties: false
      description: ListQuotaUsageResponse is a page of namespaces and principals.
    holdfast.v1.ListSessionsRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: |-
            Namespace to read from. Default: `default`. The value `*` selects all namespaces, and requires
             the `read` action on all of them.
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of sessions to return, from 1 to 1,000. Default: 100.'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response. Empty for the first page.
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds immediately from its local state, which may be out of date. This
             works without a quorum. By default the read is linearizable (HF-9.1).
      title: ListSessionsRequest
      additionalProperties: false
      description: ListSessionsRequest selects a page of sessions.
    holdfast.v1.ListSessionsResponse:
      type: object
      properties:
        sessions:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.SessionInfo'
          title: sessions
          description: |-
            Sessions sorted by ID. A page that reaches the 1 MiB limit has fewer than `page_size` entries
             even if more sessions follow (HF-9.1).
        nextPageToken:
          type: string
          title: next_page_token
          description: Opaque value to pass as `page_token` to get the next page. Empty on the last page.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListSessionsResponse
      additionalProperties: false
      description: ListSessionsResponse is a page of sessions.
    holdfast.v1.ListTokensRequest:
      type: object
      properties:
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of tokens to return, at most 1,000 (default: 100).'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response, or empty for the first page.
      title: ListTokensRequest
      additionalProperties: false
      description: ListTokensRequest selects a page of tokens.
    holdfast.v1.ListTokensResponse:
      type: object
      properties:
        tokens:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.ApiToken'
          title: tokens
          description: Tokens, ordered by ID.
        nextPageToken:
          type: string
          title: next_page_token
          description: Value of `page_token` for the next page. Empty on the last page.
      title: ListTokensResponse
      additionalProperties: false
      description: ListTokensResponse is a page of tokens.
    holdfast.v1.ListWaitsRequest:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: 'Restricts the list to requests for this name or its descendants. Default: all locks.'
        namespace:
          type: string
          title: namespace
          description: 'Namespace to read from. Default: `default`.'
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of waits to return, from 1 to 1,000. Default: 100.'
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds from its local state, which may be out of date. By default the read
             is linearizable (HF-9.1).
      title: ListWaitsRequest
      additionalProperties: false
      description: ListWaitsRequest selects current waits.
    holdfast.v1.ListWaitsResponse:
      type: object
      properties:
        waits:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Wait'
          title: waits
          description: Waits, longest first. Truncated to 1 MiB.
        waitsTotal:
          type: integer
          title: waits_total
          description: Number of matching waits, including those omitted from `waits`.
        incomplete:
          type: boolean
          title: incomplete
          description: |-
            True if the namespace has too many waits to examine. The response then covers only the front of
             the wait order.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ListWaitsResponse
      additionalProperties: false
      description: ListWaitsResponse lists current waits.
    holdfast.v1.Lock:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Name of the lock.
        holders:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Holder'
          title: holders
          description: Current holders, sorted by grant ID. Truncated to 1,000 entries or 1 MiB.
        holdersTotal:
          type: integer
          title: holders_total
          description: Total number of holders, including those omitted from `holders`.
        permits:
          type: integer
          title: permits
          description: Total number of permits if the name is in use as a semaphore; otherwise 0 (HF-27.8).
        permitsTaken:
          type: integer
          title: permits_taken
          description: Number of permits that holders and tombstones have taken.
        waiters:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Waiter'
          title: waiters
          description: Waiting requests in queue order. Truncated to 1,000 entries or 1 MiB.
        waitersTotal:
          type: integer
          title: waiters_total
          description: Total number of waiters, including those omitted from `waiters`.
        tombstones:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Tombstone'
          title: tombstones
          description: |-
            Tombstones of ended grants whose lock delay or minimum hold has not expired (HF-4.11, HF-28.1).
             Sorted by grant ID, and truncated to 1,000 entries.
        tombstonesTotal:
          type: integer
          title: tombstones_total
          description: Total number of tombstones, including those omitted from `tombstones`.
        subtreeLocksTotal:
          type: integer
          title: subtree_locks_total
          description: Total number of holders and tombstones in the mode S, SIX or X, which covers every name below this one.
        freeze:
          title: freeze
          description: The freeze that would stop an exclusive request for this name, if any (HF-28.7).
          $ref: '#/components/schemas/holdfast.v1.Freeze'
        coveredBy:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.WaitStep'
          title: covered_by
          description: |-
            What keeps this name from being granted although it is not a claim on the name itself: the grace
             period of a recovery, and the holders, tombstones and waiters of its ancestors in the mode S, SIX
             or X. One in S or SIX still admits readers. Only `GetLock` sets this field, and lists the first 16
             (HF-9.1).
      title: Lock
      additionalProperties: false
      description: Lock describes the state of one lock name.
    holdfast.v1.LockActivity:
      type: object
      properties:
        accuracy:
          title: accuracy
          description: Accuracy of the other fields.
          $ref: '#/components/schemas/holdfast.v1.StatsAccuracy'
        requests:
          type:
            - integer
            - string
          title: requests
          format: int64
          description: Acquires and conversions that arrived, except for those rejected with an error.
        acquisitions:
          type:
            - integer
            - string
          title: acquisitions
          format: int64
          description: Acquires that were granted, immediately or after a wait, including re-entries.
        contended:
          type:
            - integer
            - string
          title: contended
          format: int64
          description: Requests that were queued or refused on arrival. Divide by `requests` for the contention ratio.
        refused:
          type:
            - integer
            - string
          title: refused
          format: int64
          description: Requests that did not wait and got the outcome HELD.
        timeouts:
          type:
            - integer
            - string
          title: timeouts
          format: int64
          description: Waits that reached their wait limit.
        cancellations:
          type:
            - integer
            - string
          title: cancellations
          format: int64
          description: Waits that were cancelled or revoked, or whose session ended.
        expirations:
          type:
            - integer
            - string
          title: expirations
          format: int64
          description: Grants that ended because their session, lease or maximum hold time expired.
        revocations:
          type:
            - integer
            - string
          title: revocations
          format: int64
          description: Grants that an operator revoked.
        deadlocks:
          type:
            - integer
            - string
          title: deadlocks
          format: int64
          description: Deadlocks that were resolved, by aborting a request or by reordering a queue.
        maxQueueLength:
          type:
            - integer
            - string
          title: max_queue_length
          format: int64
          description: Length of the longest queue that a request joined, including that request.
        waitTime:
          title: wait_time
          description: Durations of the waits that ended, with any outcome. Requests that did not wait are left out.
          $ref: '#/components/schemas/holdfast.v1.DurationStats'
        holdTime:
          title: hold_time
          description: Durations of the grants that ended, for any reason.
          $ref: '#/components/schemas/holdfast.v1.DurationStats'
      title: LockActivity
      additionalProperties: false
      description: |-
        LockActivity counts the events of a period (HF-19.1). A request or grant with several locks
         counts once for each name or prefix that covers any of them. Retries are not counted again.
    holdfast.v1.LockDependency:
      type: object
      properties:
        heldClass:
          type: string
          title: held_class
          description: Class of the lock that was held.
        requestedClass:
          type: string
          title: requested_class
          description: Class of the lock that was requested.
        held:
          title: held
          description: The held claim of the first occurrence.
          $ref: '#/components/schemas/holdfast.v1.Claim'
        requested:
          title: requested
          description: The requested claim of the first occurrence.
          $ref: '#/components/schemas/holdfast.v1.Claim'
        principal:
          type: string
          title: principal
          description: Principal of the first occurrence. Empty if authentication is disabled.
        sessionMetadata:
          type: string
          title: session_metadata
          description: Session metadata of the first occurrence, cut off after 256 bytes.
        count:
          type:
            - integer
            - string
          title: count
          format: int64
          description: Number of occurrences since `first_time`.
        firstTime:
          title: first_time
          description: Time of the first occurrence.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        lastTime:
          title: last_time
          description: Time of the latest occurrence.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        heldRank:
          type: integer
          title: held_rank
          description: Rank of `held`. Set only for a violation.
        requestedRank:
          type: integer
          title: requested_rank
          description: Rank of `requested`. Set only for a violation.
        rejected:
          type: boolean
          title: rejected
          description: True for a violation whose requests failed with LOCK_ORDER_VIOLATED.
      title: LockDependency
      additionalProperties: false
      description: |-
        LockDependency records that clients requested a lock of one class while they held a lock of another
         class, or of the same one. A class is a name whose IDs are replaced by `*`, as in `orders/*`.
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
        - LOCK_EVENT_KIND_RELEASE_REQUESTED
      description: LockEventKind is the type of a `WatchLocks` message (HF-9.3).
    holdfast.v1.LockPolicy:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace, or `*` for all. Required.
        prefix:
          type: string
          title: prefix
          description: Lock name prefix, matched by whole segments. Empty matches every name.
        minTtl:
          title: min_ttl
          description: |-
            Minimum TTL of a grant, up to 24 h. The TTL of a grant is that of its session, or its lease if
             that is shorter.
          $ref: '#/components/schemas/google.protobuf.Duration'
        maxTtl:
          title: max_ttl
          description: Maximum TTL of a grant, from 1 s to 24 h.
          $ref: '#/components/schemas/google.protobuf.Duration'
        minHold:
          title: min_hold
          description: Minimum hold time of requests that specify none, up to 30 days.
          $ref: '#/components/schemas/google.protobuf.Duration'
        maxHold:
          title: max_hold
          description: |-
            Maximum hold time of requests that specify none, from 100 ms to 30 days. A request with a longer
             `max_hold` or `min_hold` is rejected. It also limits subtree locks above the prefix (HF-28.5).
          $ref: '#/components/schemas/google.protobuf.Duration'
        lockDelay:
          title: lock_delay
          description: Lock delay of requests that specify none, up to 60 s.
          $ref: '#/components/schemas/google.protobuf.Duration'
        maxWaiters:
          type: integer
          title: max_waiters
          description: Maximum number of waiters on each name that a request claims explicitly.
        permits:
          type: integer
          title: permits
          description: Number of permits of each semaphore under the prefix, up to 1,000,000.
        rank:
          type: integer
          title: rank
          description: Rank for lock ordering. An owner must acquire locks in order of increasing rank.
        ordering:
          type: string
          title: ordering
          description: |-
            Treatment of a request that violates the lock order: `off`, `warn` or `enforce` (HF-29.2).
             Default: `warn`.
      title: LockPolicy
      additionalProperties: false
      description: |-
        LockPolicy sets limits and defaults for a lock name and its descendants (HF-28.5). For each field,
         the entry with the longest matching prefix that sets it wins; at equal length, a named namespace
         wins over `*`. A field that is 0 or empty is not set. Changes apply to later requests only.
    holdfast.v1.LockStats:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace of the name, or `*` for the whole cluster.
        name:
          type: string
          title: name
          description: Lock name or prefix. Empty for a whole namespace.
        holders:
          type:
            - integer
            - string
          title: holders
          format: int64
          description: Number of grants held now, as GetLock counts them.
        waiters:
          type:
            - integer
            - string
          title: waiters
          format: int64
          description: Number of requests waiting now, as GetLock counts them.
        activity:
          title: activity
          description: What happened during the period.
          $ref: '#/components/schemas/holdfast.v1.LockActivity'
        waited:
          title: waited
          description: |-
            Set only in `most_contended`, which it orders: the total waiting time of the requests for exactly
             this name, including those that still wait. It is a lower bound unless that list is exact.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: LockStats
      additionalProperties: false
      description: LockStats describes a name together with its descendants.
    holdfast.v1.LockSummary:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Full name, such as `orders/42`.
        hasChildren:
          type: boolean
          title: has_children
          description: True if a name below this one is in use.
        restricted:
          type: boolean
          title: restricted
          description: True if the caller may read only part of the subtree. The remaining fields are then omitted.
        mode:
          title: mode
          description: Combined mode of all holders, including implied ones. Unspecified if there is no holder.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        holdersTotal:
          type: integer
          title: holders_total
          description: Number of grants on this name or below it.
        permits:
          type: integer
          title: permits
          description: Total number of permits if the name is in use as a semaphore; otherwise 0 (HF-27.8).
        permitsTaken:
          type: integer
          title: permits_taken
          description: Number of permits that holders and tombstones have taken.
        waitersTotal:
          type: integer
          title: waiters_total
          description: Number of requests in this name's queue, which includes acquires of names below it.
        tombstonesTotal:
          type: integer
          title: tombstones_total
          description: Number of lock-delay tombstones on this name or below it.
        oldestHolder:
          title: oldest_holder
          description: The oldest of the grants, if there is one.
          $ref: '#/components/schemas/holdfast.v1.Holder'
      title: LockSummary
      additionalProperties: false
      description: LockSummary summarizes a name and its subtree.
    holdfast.v1.Member:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: |-
            ID of the node. It is stored in the node's data directory and is independent of its address
             (HF-10.8).
        peerAddress:
          type: string
          title: peer_address
          description: Address (`host:port`) at which other nodes reach this member.
        clientUrl:
          type: string
          title: client_url
          description: Base URL of the member's client API; empty if the member could not be reached.
        role:
          title: role
          description: Raft role of the member.
          $ref: '#/components/schemas/holdfast.v1.MemberRole'
        reachable:
          type: boolean
          title: reachable
          description: True if the responding node could reach this member.
        appliedIndex:
          type:
            - integer
            - string
          title: applied_index
          format: int64
          description: Last Raft index that the member applied; 0 if the member could not be reached.
        name:
          type: string
          title: name
          description: Name of the node, which is the prefix of its ID. Names need not be unique.
        lag:
          type:
            - integer
            - string
          title: lag
          format: int64
          description: |-
            Number of log entries by which `applied_index` trails the most advanced reachable member; 0 if
             the member could not be reached. Members are sampled at slightly different times, so a small
             lag is normal under load.
        standby:
          title: standby
          description: Set if the member is a reachable standby.
          $ref: '#/components/schemas/holdfast.v1.StandbyStatus'
        kind:
          title: kind
          description: Purpose of the member. It is known even if the member cannot be reached.
          $ref: '#/components/schemas/holdfast.v1.MemberKind'
        zone:
          type: string
          title: zone
          description: Failure domain that the member last reported; empty if it has none or has never been reached.
        serverVersion:
          type: string
          title: server_version
          description: Software version that the member last reported; empty if it has never been reached.
        maxSemanticsVersion:
          type: integer
          title: max_semantics_version
          description: Highest semantics version that the member supports (HF-10.7); 0 if it has never been reached.
        health:
          title: health
          description: Condition of the member; unset if it could not be reached.
          $ref: '#/components/schemas/holdfast.v1.MemberHealth'
      title: Member
      additionalProperties: false
      description: Member describes one node of the cluster.
    holdfast.v1.MemberEncryption:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: ID of the member.
        error:
          type: string
          title: error
          description: Why the member could not be reached, rotate its keys or find its wrapping key; otherwise empty.
        wrappingKey:
          type: string
          title: wrapping_key
          description: |-
            ID of the wrapping key that the member needs to restart: a KMS URI, or `file:` and a
             fingerprint. Empty if the member is not encrypted or did not respond.
        configuredKeys:
          type: array
          items:
            type: string
          title: configured_keys
          description: IDs of the wrapping keys that are currently configured, in order.
        dataKey:
          type: string
          title: data_key
          description: ID of the data key that encrypts new data.
        oldDataKeys:
          type: array
          items:
            type: string
          title: old_data_keys
          description: IDs of the data keys that have not been retired yet.
        rotateTime:
          title: rotate_time
          description: When `data_key` was generated.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
      title: MemberEncryption
      additionalProperties: false
      description: MemberEncryption describes the keys of one member.
    holdfast.v1.MemberHealth:
      type: object
      properties:
        uptime:
          title: uptime
          description: Time since the node started.
          $ref: '#/components/schemas/google.protobuf.Duration'
        diskSizeBytes:
          type:
            - integer
            - string
          title: disk_size_bytes
          format: int64
          description: Size of the file system that holds the data directory; 0 if it is unknown.
        diskAvailableBytes:
          type:
            - integer
            - string
          title: disk_available_bytes
          format: int64
          description: Space available on that file system.
        diskWriteLatency:
          title: disk_write_latency
          description: Median duration of the last 128 writes to the Raft log, including fsync.
          $ref: '#/components/schemas/google.protobuf.Duration'
        memoryUsage:
          type: number
          title: memory_usage
          format: double
          description: Live memory as a fraction of the memory limit, from 0 to 1.
        certificateExpireTime:
          title: certificate_expire_time
          description: Earliest expiry of the certificates on the node's ports; unset without TLS.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        caExpireTime:
          title: ca_expire_time
          description: Earliest expiry of the CAs that the node trusts; unset without TLS.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        tlsReloadFailed:
          type: boolean
          title: tls_reload_failed
          description: True while the TLS files on disk are invalid and the node uses earlier ones.
        insecure:
          type: boolean
          title: insecure
          description: True if the node runs with --insecure and lacks TLS or authentication (HF-13.2).
      title: MemberHealth
      additionalProperties: false
      description: MemberHealth is a node's report on its own condition.
    holdfast.v1.MemberKind:
      type: string
      title: MemberKind
      enum:
        - MEMBER_KIND_UNSPECIFIED
        - MEMBER_KIND_REGULAR
        - MEMBER_KIND_GATEWAY
        - MEMBER_KIND_STANDBY
      description: |-
        MemberKind is the purpose of a member. It is fixed when the node's data directory is created
         (HF-26.1).
    holdfast.v1.MemberRole:
      type: string
      title: MemberRole
      enum:
        - MEMBER_ROLE_UNSPECIFIED
        - MEMBER_ROLE_LEADER
        - MEMBER_ROLE_FOLLOWER
        - MEMBER_ROLE_LEARNER
      description: MemberRole is the Raft role of a member.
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
        Mode is the access mode of a lock. Two owners can hold the same name only if their modes are
         compatible (HF-3.1).
    holdfast.v1.MoveNamespaceRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Namespace to move. Required.
        cluster:
          type: string
          title: cluster
          description: Name of the target cluster. Required.
        drainTimeout:
          title: drain_timeout
          description: 'Time that holders have to release their locks, from 100 ms to 24 h (default: 1 min).'
          $ref: '#/components/schemas/google.protobuf.Duration'
        revoke:
          type: boolean
          title: revoke
          description: Revoke the grants that remain at the deadline, instead of aborting.
        create:
          type: boolean
          title: create
          description: Fail if the namespace has another home in which it is listed or has locks.
      title: MoveNamespaceRequest
      additionalProperties: false
      description: MoveNamespaceRequest describes a move.
    holdfast.v1.MoveNamespaceResponse:
      type: object
      properties:
        entry:
          title: entry
          description: The namespace. Its move is unset if it was already served by the target.
          $ref: '#/components/schemas/holdfast.v1.DirectoryEntry'
      title: MoveNamespaceResponse
      additionalProperties: false
      description: MoveNamespaceResponse confirms that the move is recorded.
    holdfast.v1.MovePhase:
      type: string
      title: MovePhase
      enum:
        - MOVE_PHASE_UNSPECIFIED
        - MOVE_PHASE_DRAINING
        - MOVE_PHASE_REVOKING
        - MOVE_PHASE_ACTIVATING
        - MOVE_PHASE_COMPLETED
        - MOVE_PHASE_ABORTING
        - MOVE_PHASE_ABORTED
      description: MovePhase is the progress of a move.
    holdfast.v1.NamespaceHome:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: Name of the namespace.
        cluster:
          type: string
          title: cluster
          description: Name of the cluster.
        clusterId:
          type: string
          title: cluster_id
          description: ID of the cluster; empty if it is not known.
        generation:
          type:
            - integer
            - string
          title: generation
          format: int64
          description: Generation of the placement, which increases with every move.
        endpoints:
          type: array
          items:
            type: string
          title: endpoints
          description: Base URLs of the cluster's client API, including the scheme.
        epoch:
          type: integer
          title: epoch
          description: Last known epoch of the cluster.
      title: NamespaceHome
      additionalProperties: false
      description: |-
        NamespaceHome identifies the cluster that serves a namespace. It may be stale, in which case that
         cluster redirects again (HF-30.10).
    holdfast.v1.NamespaceInfo:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Name of the namespace.
        restricted:
          type: boolean
          title: restricted
          description: True if the caller may read only part of the namespace. The counts are then omitted.
        locks:
          type:
            - integer
            - string
          title: locks
          format: int64
          description: Number of names in use, including ancestors.
        sessions:
          type:
            - integer
            - string
          title: sessions
          format: int64
          description: Number of live sessions.
        waiters:
          type:
            - integer
            - string
          title: waiters
          format: int64
          description: Number of queued requests.
      title: NamespaceInfo
      additionalProperties: false
      description: NamespaceInfo summarizes a namespace.
    holdfast.v1.NamespaceMove:
      type: object
      properties:
        id:
          type:
            - integer
            - string
          title: id
          format: int64
          description: Distinguishes the moves of one namespace. Later moves have higher IDs.
        source:
          type: string
          title: source
          description: Name of the cluster that the namespace leaves.
        target:
          type: string
          title: target
          description: Name of the cluster that receives it.
        phase:
          title: phase
          description: Progress of the move.
          $ref: '#/components/schemas/holdfast.v1.MovePhase'
        startTime:
          title: start_time
          description: When the move started.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        deadline:
          title: deadline
          description: When the drain times out.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        revoke:
          type: boolean
          title: revoke
          description: Whether the deadline revokes the remaining grants instead of aborting the move.
        remainingGrants:
          type: integer
          title: remaining_grants
          description: Grants that the source reported last. Only the directory cluster sets it.
        remainingTombstones:
          type: integer
          title: remaining_tombstones
          description: Lock delays and minimum holds that the source reported last. Only the directory cluster sets it.
        error:
          type: string
          title: error
          description: Why the move was aborted, or the failure that currently delays it.
        startedBy:
          type: string
          title: started_by
          description: Principal that started the move.
      title: NamespaceMove
      additionalProperties: false
      description: NamespaceMove describes a move.
    holdfast.v1.OidcSignIn:
      type: object
      properties:
        provider:
          type: string
          title: provider
          description: Name of the provider in `auth.oidc`.
        issuer:
          type: string
          title: issuer
          description: Issuer URL, at which the provider's endpoints are discovered.
        clientId:
          type: string
          title: client_id
          description: OAuth client ID.
        scopes:
          type: array
          items:
            type: string
          title: scopes
          description: Scopes to request. They include `openid`.
        useAccessToken:
          type: boolean
          title: use_access_token
          description: |-
            True if the bearer token is the access token, because the audience that the node requires is
             not the client ID. Otherwise it is the ID token.
      title: OidcSignIn
      additionalProperties: false
      description: OidcSignIn describes a public OIDC client for the authorization code flow with PKCE.
    holdfast.v1.OpenSessionRequest:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: |-
            Namespace of the session and all of its locks. It must match `[a-z][a-z0-9-]{0,62}` and must
             not start with `sys` (HF-1.2). Default: `default`.
        ttl:
          title: ttl
          description: |-
            Time for which the session stays alive without a renewal, from 1 s to 24 h. A session with a
             TTL under 5 s may not survive a failover (HF-2.1). Default: 30 s.
          $ref: '#/components/schemas/google.protobuf.Duration'
        metadata:
          type: string
          title: metadata
          description: |-
            Free-form description of the client, such as program, host and process ID, that appears in
             listings. At most 4 KiB.
        nonce:
          type: string
          title: nonce
          description: |-
            Client-generated idempotency key, at most 128 bytes. A retry with the same nonce returns the
             same session (HF-7.4).
      title: OpenSessionRequest
      additionalProperties: false
      description: OpenSessionRequest contains the settings of a new session.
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
          description: Effective TTL of the session.
          $ref: '#/components/schemas/google.protobuf.Duration'
        deadlines:
          title: deadlines
          description: The session deadline. Only `session_ms` is set.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: OpenSessionResponse
      additionalProperties: false
      description: OpenSessionResponse describes the new session.
    holdfast.v1.Operation:
      type: object
      allOf:
        - properties:
            traceparent:
              type: string
              title: traceparent
              description: |-
                W3C `traceparent` of this operation, because a batch combines operations from different traces.
                 It has no effect on the result or on deduplication, and a malformed value is ignored (HF-22.1).
                 Default: the context in the request's headers.
            tracestate:
              type: string
              title: tracestate
              description: W3C `tracestate` that accompanies `traceparent`. It is ignored if it exceeds 512 bytes.
        - oneOf:
            - type: object
              properties:
                acquire:
                  title: acquire
                  description: Acquires one or more locks.
                  $ref: '#/components/schemas/holdfast.v1.AcquireRequest'
              title: acquire
              required:
                - acquire
            - type: object
              properties:
                cancel:
                  title: cancel
                  description: Cancels a queued request.
                  $ref: '#/components/schemas/holdfast.v1.CancelRequest'
              title: cancel
              required:
                - cancel
            - type: object
              properties:
                convert:
                  title: convert
                  description: Changes or drops a claim of a grant.
                  $ref: '#/components/schemas/holdfast.v1.ConvertRequest'
              title: convert
              required:
                - convert
            - type: object
              properties:
                release:
                  title: release
                  description: Releases a grant.
                  $ref: '#/components/schemas/holdfast.v1.ReleaseRequest'
              title: release
              required:
                - release
            - type: object
              properties:
                renew:
                  title: renew
                  description: Renews the lease of a grant.
                  $ref: '#/components/schemas/holdfast.v1.RenewRequest'
              title: renew
              required:
                - renew
      title: Operation
      additionalProperties: false
      description: Operation is one element of a batch. It wraps the request message of the corresponding RPC.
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
              description: Result of a cancellation.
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
              description: Set if the operation failed.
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
      description: OperationResult is the result of one operation in a batch.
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
      description: |-
        Outcome is the result of an acquire or conversion (HF-4.2). Contention is reported as an outcome,
         never as an error. Every outcome except QUEUED is final.
    holdfast.v1.Policy:
      type: object
      properties:
        roles:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Role'
          title: roles
          description: Roles, with unique names. An action that no role allows is denied.
        quotas:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Quota'
          title: quotas
          description: Quotas and rate limits.
        audit:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.AuditRule'
          title: audit
          description: Locks whose operations are audited. Administrative actions and denials are always audited.
        locks:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.LockPolicy'
          title: locks
          description: |-
            Limits and defaults for the locks under a prefix, at most 1,000. They also apply while
             authentication is disabled.
      title: Policy
      additionalProperties: false
      description: |-
        Policy is the replicated configuration of access control, quotas and auditing. A policy file is
         this message in YAML or JSON.
    holdfast.v1.PredictedOutcome:
      type: object
      properties:
        waiter:
          title: waiter
          description: The request, without its position.
          $ref: '#/components/schemas/holdfast.v1.Waiter'
        outcome:
          title: outcome
          description: Its outcome.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        delay:
          title: delay
          description: Time from the revocation to the outcome. It is 0 unless a lock delay applies.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: PredictedOutcome
      additionalProperties: false
      description: PredictedOutcome is how a queued request would end.
    holdfast.v1.PreviewRevokeRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session. Required.
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of one of its grants, or 0 for the whole session.
        namespace:
          type: string
          title: namespace
          description: If set, the session must be in this namespace.
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds from its local state, which may be out of date. By default the read
             is linearizable (HF-9.1).
      title: PreviewRevokeRequest
      additionalProperties: false
      description: PreviewRevokeRequest identifies a grant or a session.
    holdfast.v1.PreviewRevokeResponse:
      type: object
      properties:
        allowed:
          type: boolean
          title: allowed
          description: True if the caller is allowed to perform the revocation.
        lost:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.HeldGrant'
          title: lost
          description: The grants that would be revoked, oldest first.
        lostTotal:
          type: integer
          title: lost_total
          description: Total number of such grants.
        next:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.PredictedOutcome'
          title: next
          description: The requests that would be granted, in order.
        nextTotal:
          type: integer
          title: next_total
          description: Total number of such requests.
        aborted:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.PredictedOutcome'
          title: aborted
          description: |-
            The requests that would end without a grant, such as those of a revoked session and those whose
             wait limit expires during the lock delay.
        incomplete:
          type: boolean
          title: incomplete
          description: True if too many grants and requests are involved. `next` and `aborted` are then unknown.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: PreviewRevokeResponse
      additionalProperties: false
      description: |-
        PreviewRevokeResponse is what a revocation would do, if all other holders keep their locks and no
         request arrives in the meantime. Each list is truncated to 100 entries or 1 MiB.
    holdfast.v1.PromoteMemberRequest:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: Node ID of the learner. Required.
      title: PromoteMemberRequest
      additionalProperties: false
      description: PromoteMemberRequest identifies the learner to promote.
    holdfast.v1.PromoteMemberResponse:
      type: object
      title: PromoteMemberResponse
      additionalProperties: false
      description: PromoteMemberResponse confirms that the node is a voter.
    holdfast.v1.PromoteStandbyRequest:
      type: object
      properties:
        grace:
          title: grace
          description: Time without grants, from 0 to 24 h (HF-23.3). The default is 30 s.
          $ref: '#/components/schemas/google.protobuf.Duration'
        force:
          type: boolean
          title: force
          description: Promote even if a standby is in contact with the primary.
        exclude:
          type: array
          items:
            type: string
          title: exclude
          description: Names or IDs of at most 64 standbys that will never run again, and need not agree (HF-25.5).
        epoch:
          type: integer
          title: epoch
          description: Lowest epoch to use. By default, the epoch comes from the clock (HF-23.4).
        dryRun:
          type: boolean
          title: dry_run
          description: Choose a standby, but change nothing.
      title: PromoteStandbyRequest
      additionalProperties: false
      description: PromoteStandbyRequest configures a promotion.
    holdfast.v1.PromoteStandbyResponse:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: ID of the standby. It gets a new ID in the new epoch.
        previousEpoch:
          type: integer
          title: previous_epoch
          description: Epoch that the promotion ends.
        index:
          type:
            - integer
            - string
          title: index
          format: int64
          description: Last index in the standby's log.
        lag:
          title: lag
          description: The standby's lag, as in StandbyStatus. Changes that are more recent may be lost.
          $ref: '#/components/schemas/google.protobuf.Duration'
        longestTtl:
          title: longest_ttl
          description: Longest session TTL in the state that the standby has applied. `grace` should be no shorter.
          $ref: '#/components/schemas/google.protobuf.Duration'
        standbyIds:
          type: array
          items:
            type: string
          title: standby_ids
          description: Sorted IDs of the standbys that responded, including the chosen one.
      title: PromoteStandbyResponse
      additionalProperties: false
      description: PromoteStandbyResponse describes the standby that was chosen.
    holdfast.v1.Quota:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: |-
            Namespace to limit. `*` gives these limits to each namespace that has no quota of its own.
             Exactly one of `namespace` and `principal` must be set.
        principal:
          type: string
          title: principal
          description: Principal to limit. `*` gives these limits to each principal that has no quota of its own.
        maxSessions:
          type: integer
          title: max_sessions
          description: Maximum number of live sessions.
        maxGrants:
          type: integer
          title: max_grants
          description: Maximum number of grants, including queued acquires.
        maxWaiters:
          type: integer
          title: max_waiters
          description: Maximum number of queued requests.
        maxWatches:
          type: integer
          title: max_watches
          description: Maximum number of open WatchLocks streams on each node.
        maxBytes:
          type:
            - integer
            - string
          title: max_bytes
          format: int64
          description: Maximum size of the replicated state, in bytes.
        rate:
          type: integer
          title: rate
          description: Maximum sustained number of operations per second.
        burst:
          type: integer
          title: burst
          description: 'Maximum number of operations in a burst (default: `rate`).'
      title: Quota
      additionalProperties: false
      description: |-
        Quota limits one namespace or one principal. A request must satisfy the quotas of both. A limit
         of 0 means unlimited.
    holdfast.v1.QuotaUsage:
      type: object
      properties:
        namespace:
          type: string
          title: namespace
          description: The namespace, or empty for a principal.
        principal:
          type: string
          title: principal
          description: The principal. Without authentication, all callers count as the empty principal.
        quota:
          title: quota
          description: The quota that applies, which may be the one for `*`. A limit of 0 means unlimited.
          $ref: '#/components/schemas/holdfast.v1.Quota'
        sessions:
          type:
            - integer
            - string
          title: sessions
          format: int64
          description: Number of live sessions.
        grants:
          type:
            - integer
            - string
          title: grants
          format: int64
          description: Number of grants, including queued acquires.
        waiters:
          type:
            - integer
            - string
          title: waiters
          format: int64
          description: Number of queued requests.
        bytes:
          type:
            - integer
            - string
          title: bytes
          format: int64
          description: Size of the replicated state, in bytes (HF-16.2).
      title: QuotaUsage
      additionalProperties: false
      description: QuotaUsage is what one namespace or principal uses of its quota (HF-16.1).
    holdfast.v1.ReleaseCause:
      type: string
      title: ReleaseCause
      enum:
        - RELEASE_CAUSE_UNSPECIFIED
        - RELEASE_CAUSE_CONTENTION
        - RELEASE_CAUSE_OPERATOR
      description: ReleaseCause is the origin of a release request.
    holdfast.v1.ReleaseNotice:
      type: object
      properties:
        cause:
          title: cause
          description: Who asked for the release.
          $ref: '#/components/schemas/holdfast.v1.ReleaseCause'
        reason:
          type: string
          title: reason
          description: The operator's explanation, if one was provided.
        deadlineMs:
          type:
            - integer
            - string
          title: deadline_ms
          format: int64
          description: |-
            Cluster time at which the grant is revoked, in milliseconds, or 0 if it will not be. Convert it
             to local time like the values in `Deadlines`.
      title: ReleaseNotice
      additionalProperties: false
      description: |-
        ReleaseNotice describes a request that the holder release its grant (HF-28.9). It is never
         withdrawn. Its cause can change only from CONTENTION to OPERATOR, and its deadline can only move
         earlier.
    holdfast.v1.ReleaseRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant to release. Required.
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
          description: |-
            Idempotency key, unique within the session. A retry with the same ID returns the original
             result and is not executed again. 0 disables deduplication (HF-7.1). IDs start at 1, or at 2 in
             an implicit session (HF-4.12).
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: |-
            Acknowledges that the client has the final result of every request ID up to and including this
             one. The server drops those deduplication entries (HF-7.2). 0 acknowledges nothing.
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with SESSION_NOT_FOUND unless the session is in this namespace.
        waiveMinHold:
          type: boolean
          title: waive_min_hold
          description: |-
            If true and this release ends the grant, the rest of its minimum hold is waived (HF-28.2). Set it
             if the protected work did not run. SDKs set it for a grant that the application never received.
      title: ReleaseRequest
      additionalProperties: false
      description: ReleaseRequest identifies the grant to release.
    holdfast.v1.ReleaseResponse:
      type: object
      properties:
        depth:
          type: integer
          title: depth
          description: Remaining reentrancy depth. 0 means that the grant has ended.
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: For a replayed response, the Raft index of the original result; otherwise 0 (HF-7.2).
        cluster:
          title: cluster
          description: |-
            Identity and epoch of the responding cluster. Unset within `Execute`; see
             `ExecuteResponse.cluster`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ReleaseResponse
      additionalProperties: false
      description: ReleaseResponse reports the result of a release.
    holdfast.v1.RemoveMemberRequest:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: Node ID of the member. Required.
      title: RemoveMemberRequest
      additionalProperties: false
      description: RemoveMemberRequest identifies the member to remove.
    holdfast.v1.RemoveMemberResponse:
      type: object
      title: RemoveMemberResponse
      additionalProperties: false
      description: RemoveMemberResponse confirms that the node is no longer a member.
    holdfast.v1.RenewRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant to renew. Required.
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
          description: |-
            Idempotency key, unique within the session. A retry with the same ID returns the original
             result and is not executed again. 0 disables deduplication (HF-7.1). IDs start at 1, or at 2 in
             an implicit session (HF-4.12).
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: |-
            Acknowledges that the client has the final result of every request ID up to and including this
             one. The server drops those deduplication entries (HF-7.2). 0 acknowledges nothing.
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with SESSION_NOT_FOUND unless the session is in this namespace.
        lease:
          title: lease
          description: |-
            New lease duration for this and later renewals, from 100 ms to 30 days. The lease deadline never
             moves earlier, and a grant without a lease does not gain one (HF-28.3). Default: unchanged.
          $ref: '#/components/schemas/google.protobuf.Duration'
        minHold:
          title: min_hold
          description: |-
            New minimum hold time, counted from this renewal, up to 30 days. It replaces the previous one,
             even if that would end later (HF-28.3). Default, or 0: unchanged.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: RenewRequest
      additionalProperties: false
      description: RenewRequest identifies the grant whose lease is renewed.
    holdfast.v1.RenewResponse:
      type: object
      properties:
        grant:
          title: grant
          description: The grant with its updated deadlines.
          $ref: '#/components/schemas/holdfast.v1.Grant'
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        firstIndex:
          type:
            - integer
            - string
          title: first_index
          format: int64
          description: For a replayed response, the Raft index of the original result; otherwise 0 (HF-7.2).
        cluster:
          title: cluster
          description: |-
            Identity and epoch of the responding cluster. Unset within `Execute`; see
             `ExecuteResponse.cluster`.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: RenewResponse
      additionalProperties: false
      description: RenewResponse reports the deadlines after a renewal.
    holdfast.v1.RenewSessionRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session to renew. Required.
        acked:
          type:
            - integer
            - string
          title: acked
          format: int64
          description: |-
            Acknowledges that the client has the final result of every request ID up to and including this
             one. The server drops those deduplication entries (HF-7.2). 0 acknowledges nothing.
      title: RenewSessionRequest
      additionalProperties: false
      description: RenewSessionRequest identifies the session to renew.
    holdfast.v1.RenewSessionResponse:
      type: object
      properties:
        deadlines:
          title: deadlines
          description: The new session deadline. Only `session_ms` is set.
          $ref: '#/components/schemas/holdfast.v1.Deadlines'
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: RenewSessionResponse
      additionalProperties: false
      description: RenewSessionResponse reports the deadline after a renewal.
    holdfast.v1.RequestReleaseRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant. Required.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session that holds the grant. Required.
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with NOT_HOLDER unless the grant is in this namespace.
        reason:
          type: string
          title: reason
          description: Optional explanation that is delivered to the holder. At most 1 KiB.
        revokeAfter:
          title: revoke_after
          description: |-
            Time after which the grant is revoked, from 100 ms to 30 days. An earlier deadline of a previous
             request stays in effect. Default: the grant is not revoked.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: RequestReleaseRequest
      additionalProperties: false
      description: RequestReleaseRequest identifies the grant whose holder is asked to release it.
    holdfast.v1.RequestReleaseResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
        grant:
          title: grant
          description: The grant, with the release request that is now in effect.
          $ref: '#/components/schemas/holdfast.v1.Grant'
      title: RequestReleaseResponse
      additionalProperties: false
      description: RequestReleaseResponse confirms that the request was recorded.
    holdfast.v1.RevokeGrantRequest:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant to revoke. Required.
        reason:
          type: string
          title: reason
          description: Optional explanation that is delivered to the holder. At most 4 KiB.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: |-
            Session that holds the grant. Required, because grant IDs are sequential and a mistyped one
             would end another grant. The call fails with NOT_HOLDER if the two do not match (HF-5.3).
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with NOT_HOLDER unless the grant is in this namespace.
      title: RevokeGrantRequest
      additionalProperties: false
      description: RevokeGrantRequest identifies the grant to revoke.
    holdfast.v1.RevokeGrantResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: RevokeGrantResponse
      additionalProperties: false
      description: RevokeGrantResponse confirms that the grant has ended.
    holdfast.v1.RevokeSessionRequest:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session to revoke. Required.
        reason:
          type: string
          title: reason
          description: Optional explanation that is delivered to the session's client. At most 4 KiB.
        namespace:
          type: string
          title: namespace
          description: If set, the call fails with SESSION_NOT_FOUND unless the session is in this namespace.
      title: RevokeSessionRequest
      additionalProperties: false
      description: RevokeSessionRequest identifies the session to revoke.
    holdfast.v1.RevokeSessionResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: RevokeSessionResponse
      additionalProperties: false
      description: RevokeSessionResponse confirms that the session has ended.
    holdfast.v1.RevokeTokenRequest:
      type: object
      properties:
        id:
          type: string
          title: id
          description: ID of the token. Required.
      title: RevokeTokenRequest
      additionalProperties: false
      description: RevokeTokenRequest identifies the token to revoke.
    holdfast.v1.RevokeTokenResponse:
      type: object
      title: RevokeTokenResponse
      additionalProperties: false
      description: RevokeTokenResponse confirms that the token is no longer valid.
    holdfast.v1.Role:
      type: object
      properties:
        name:
          type: string
          title: name
          description: Name of the role.
        subjects:
          type: array
          items:
            type: string
          title: subjects
          description: |-
            Principals and groups that have the role: `token:NAME`, `cert:COMMON_NAME`,
             `spiffe://DOMAIN/PATH`, `oidc:PROVIDER:SUBJECT` or `group:PROVIDER:GROUP`. A final `*` after
             `:` or `/` matches any suffix.
        rules:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Rule'
          title: rules
          description: Actions that the role allows.
      title: Role
      additionalProperties: false
      description: Role grants actions to principals and groups.
    holdfast.v1.RotateEncryptionKeysRequest:
      type: object
      title: RotateEncryptionKeysRequest
      additionalProperties: false
      description: RotateEncryptionKeysRequest has no parameters. Keys come only from each node's configuration.
    holdfast.v1.RotateEncryptionKeysResponse:
      type: object
      properties:
        status:
          title: status
          description: Status of the cluster. A member with an error may not have rotated its keys.
          $ref: '#/components/schemas/holdfast.v1.EncryptionStatus'
      title: RotateEncryptionKeysResponse
      additionalProperties: false
      description: RotateEncryptionKeysResponse reports the result of a rotation.
    holdfast.v1.Rule:
      type: object
      properties:
        actions:
          type: array
          items:
            type: string
          title: actions
          description: |-
            Lock actions are `lock`, `read` and `revoke`. Cluster actions are `monitor`, `operate`, `audit`
             and `admin`, which implies all other actions. A rule cannot mix the two kinds.
        namespace:
          type: string
          title: namespace
          description: Namespace, or `*` for all. Required for lock actions, and must be empty for cluster actions.
        prefix:
          type: string
          title: prefix
          description: |-
            Lock name prefix, matched by whole segments: `jobs` matches `jobs` and `jobs/a`, but not
             `jobs2`. Empty matches every name.
      title: Rule
      additionalProperties: false
      description: Rule allows actions on a set of locks, or on the cluster.
    holdfast.v1.SaveBackupRequest:
      type: object
      title: SaveBackupRequest
      additionalProperties: false
      description: SaveBackupRequest has no parameters.
    holdfast.v1.SaveBackupResponse:
      type: object
      properties:
        data:
          type: string
          title: data
          format: byte
          description: The next bytes of the backup file, at most 256 KiB.
        progress:
          type: number
          title: progress
          format: double
          description: Fraction of the state that the node has read, from 0 to 1.
      title: SaveBackupResponse
      additionalProperties: false
      description: SaveBackupResponse is one part of a backup.
    holdfast.v1.SearchLocksRequest:
      type: object
      properties:
        query:
          type: string
          title: query
          description: String to find anywhere in the full name, 1 to 512 bytes. The case of ASCII letters is ignored.
        prefix:
          type: string
          title: prefix
          description: 'Restricts the search to this name and its descendants (HF-1.3). Default: all locks.'
        namespace:
          type: string
          title: namespace
          description: 'Namespace to read from. Default: `default`.'
        pageSize:
          type: integer
          title: page_size
          description: 'Maximum number of locks to return, from 1 to 1,000. Default: 100.'
        pageToken:
          type: string
          title: page_token
          description: The `next_page_token` of the previous response. Empty for the first page.
        stale:
          type: boolean
          title: stale
          description: |-
            If true, the node responds from its local state, which may be out of date. By default the read
             is linearizable (HF-9.1).
      title: SearchLocksRequest
      additionalProperties: false
      description: SearchLocksRequest selects a page of matching locks.
    holdfast.v1.SearchLocksResponse:
      type: object
      properties:
        locks:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.LockSummary'
          title: locks
          description: |-
            Matches, sorted by name. The work of one call is limited, so a page can be short or empty even
             if more follow.
        nextPageToken:
          type: string
          title: next_page_token
          description: Opaque value to pass as `page_token` to get the next page. Empty on the last page.
        stamp:
          title: stamp
          description: Log position and cluster time of the state that was read.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: SearchLocksResponse
      additionalProperties: false
      description: SearchLocksResponse is a page of matching locks.
    holdfast.v1.SessionEventKind:
      type: string
      title: SessionEventKind
      enum:
        - SESSION_EVENT_KIND_UNSPECIFIED
        - SESSION_EVENT_KIND_STATE
        - SESSION_EVENT_KIND_OUTCOME
        - SESSION_EVENT_KIND_LOST
        - SESSION_EVENT_KIND_ENDED
        - SESSION_EVENT_KIND_RELEASE_REQUESTED
      description: SessionEventKind is the type of an `Events` message.
    holdfast.v1.SessionInfo:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session.
        namespace:
          type: string
          title: namespace
          description: Namespace that the session belongs to.
        metadata:
          type: string
          title: metadata
          description: Metadata provided when the session was opened.
        ttl:
          title: ttl
          description: Time for which the session stays alive without a renewal.
          $ref: '#/components/schemas/google.protobuf.Duration'
        expiresIn:
          title: expires_in
          description: Time until the session expires unless it is renewed.
          $ref: '#/components/schemas/google.protobuf.Duration'
        age:
          title: age
          description: Cluster time elapsed since the session was opened.
          $ref: '#/components/schemas/google.protobuf.Duration'
        grants:
          type: integer
          title: grants
          description: Number of grants that the session holds.
        waiting:
          type: integer
          title: waiting
          description: Number of the session's queued requests.
        implicit:
          type: boolean
          title: implicit
          description: True if the session was opened implicitly by an acquire (HF-4.12).
        principal:
          type: string
          title: principal
          description: Principal that owns the session. Empty if authentication is disabled.
      title: SessionInfo
      additionalProperties: false
      description: SessionInfo describes a live session.
    holdfast.v1.SetPolicyRequest:
      type: object
      properties:
        policy:
          title: policy
          description: The new policy. Required.
          $ref: '#/components/schemas/holdfast.v1.Policy'
        expectedRevision:
          type:
            - integer
            - string
            - "null"
          title: expected_revision
          format: int64
          description: If set, the request fails unless this is the current revision.
      title: SetPolicyRequest
      additionalProperties: false
      description: SetPolicyRequest contains the new policy.
    holdfast.v1.SetPolicyResponse:
      type: object
      properties:
        revision:
          type:
            - integer
            - string
          title: revision
          format: int64
          description: Revision of the policy. Setting an identical policy does not increase it.
      title: SetPolicyResponse
      additionalProperties: false
      description: SetPolicyResponse confirms that the policy is in effect.
    holdfast.v1.Stamp:
      type: object
      properties:
        index:
          type:
            - integer
            - string
          title: index
          format: int64
          description: Raft index of the log entry.
        offset:
          type: integer
          title: offset
          description: Zero-based position of the command within the entry.
        timeMs:
          type:
            - integer
            - string
          title: time_ms
          format: int64
          description: |-
            Cluster time of the entry, in milliseconds. Cluster time measures elapsed time and stops while
             there is no leader; it is not a wall-clock timestamp.
      title: Stamp
      additionalProperties: false
      description: Stamp is the log position and cluster time at which a command was applied (HF-2.9).
    holdfast.v1.StandbyStatus:
      type: object
      properties:
        lag:
          title: lag
          description: |-
            The standby has every entry that the leader had applied this long ago (HF-25.3). Unset if it
             has not caught up since it started.
          $ref: '#/components/schemas/google.protobuf.Duration'
        promoting:
          type: boolean
          title: promoting
          description: True while the standby is being promoted.
        promotionError:
          type: string
          title: promotion_error
          description: Why its last promotion failed; empty if none has failed since its process started.
      title: StandbyStatus
      additionalProperties: false
      description: StandbyStatus is a standby's report on its own state.
    holdfast.v1.StatsAccuracy:
      type: string
      title: StatsAccuracy
      enum:
        - STATS_ACCURACY_UNSPECIFIED
        - STATS_ACCURACY_EXACT
        - STATS_ACCURACY_LOWER_BOUND
        - STATS_ACCURACY_UNTRACKED
      description: |-
        StatsAccuracy says how much of a name's activity the node has kept. A node tracks a bounded
         number of names, and prefers contended and busy ones (HF-19.4).
    holdfast.v1.StatsInterval:
      type: object
      properties:
        startTime:
          title: start_time
          description: Start of the interval.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        endTime:
          title: end_time
          description: End of the interval.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        activity:
          title: activity
          description: What happened to the selected locks during the interval.
          $ref: '#/components/schemas/holdfast.v1.LockActivity'
      title: StatsInterval
      additionalProperties: false
      description: StatsInterval is one point of a time series.
    holdfast.v1.SuspectedDeadlock:
      type: object
      properties:
        sessions:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.SuspectedSession'
          title: sessions
          description: |-
            The first 100 sessions of the cycle. Each waits for the grant of the next, and the last for that of
             the first. A single session waits for its own grant, which also happens when one of its tasks is slow.
        age:
          title: age
          description: Cluster time for which the whole cycle has existed.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: SuspectedDeadlock
      additionalProperties: false
      description: |-
        SuspectedDeadlock is a cycle of sessions that have waited for each other's grants for at least 10
         seconds (HF-8.8). The server aborts nothing, because it cannot tell whether the task that holds a grant
         is the one that waits.
    holdfast.v1.SuspectedSession:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: ID of the session.
        principal:
          type: string
          title: principal
          description: Principal that owns the session. Empty if authentication is disabled.
        sessionMetadata:
          type: string
          title: session_metadata
          description: Metadata of the session.
        held:
          title: held
          description: The claim of its grant that blocks the previous session. It may be implied by a claim on a descendant.
          $ref: '#/components/schemas/holdfast.v1.Claim'
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of that grant.
        heldFor:
          title: held_for
          description: Cluster time for which that grant has been held.
          $ref: '#/components/schemas/google.protobuf.Duration'
        wanted:
          title: wanted
          description: The claim of its request that is blocked. It may be implied by a claim on a descendant.
          $ref: '#/components/schemas/holdfast.v1.Claim'
        waited:
          title: waited
          description: Cluster time for which that request has waited.
          $ref: '#/components/schemas/google.protobuf.Duration'
        behindWaiter:
          type: boolean
          title: behind_waiter
          description: True if the next session's grant blocks a request ahead in the queue, and not this request itself.
      title: SuspectedSession
      additionalProperties: false
      description: |-
        SuspectedSession is one session of a suspected deadlock. A name that the caller may not read is
         `$redacted`, and the fields that describe its grant or request are unset. If both names are, so are the
         fields that describe the session (HF-15.8).
    holdfast.v1.ThawRequest:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: The prefix exactly as it was frozen.
        namespace:
          type: string
          title: namespace
          description: 'Namespace of `prefix`. Default: `default`.'
      title: ThawRequest
      additionalProperties: false
      description: ThawRequest identifies the freeze to end.
    holdfast.v1.ThawResponse:
      type: object
      properties:
        stamp:
          title: stamp
          description: Log position and cluster time at which the command was applied.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
      title: ThawResponse
      additionalProperties: false
      description: ThawResponse confirms that the freeze has ended.
    holdfast.v1.Tombstone:
      type: object
      properties:
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the grant that ended.
        mode:
          title: mode
          description: Mode in which the grant held this name. Requests that conflict with it are blocked.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        take:
          type: integer
          title: take
          description: Number of permits of this name that stay taken until the tombstone expires (HF-27.3).
        expiresIn:
          title: expires_in
          description: Time until the tombstone expires.
          $ref: '#/components/schemas/google.protobuf.Duration'
        minHold:
          type: boolean
          title: min_hold
          description: True if the tombstone lasts until the end of a minimum hold, and false for a lock delay.
        principal:
          type: string
          title: principal
          description: Principal that owned the grant. Empty if authentication is disabled.
      title: Tombstone
      additionalProperties: false
      description: |-
        Tombstone describes a grant that has ended but still blocks conflicting requests until its lock
         delay (HF-4.11) or minimum hold (HF-28.1) expires.
    holdfast.v1.TransferLeadershipRequest:
      type: object
      properties:
        nodeId:
          type: string
          title: node_id
          description: Node ID of the voter that should become leader. If empty, the current leader chooses one.
      title: TransferLeadershipRequest
      additionalProperties: false
      description: TransferLeadershipRequest selects the next leader.
    holdfast.v1.TransferLeadershipResponse:
      type: object
      properties:
        leaderId:
          type: string
          title: leader_id
          description: Node ID of the new leader; empty if it is not known yet.
      title: TransferLeadershipResponse
      additionalProperties: false
      description: TransferLeadershipResponse identifies the new leader.
    holdfast.v1.Wait:
      type: object
      properties:
        waiter:
          title: waiter
          description: The request. Its `mode` is that of its first claim.
          $ref: '#/components/schemas/holdfast.v1.Waiter'
        blockers:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.WaitStep'
          title: blockers
          description: 'The first 16 blockers: holders, then tombstones, then waiters in queue order (HF-4.2).'
        blockersTotal:
          type: integer
          title: blockers_total
          description: Total number of direct blockers.
        parentGrantIds:
          type: array
          items:
            type:
              - integer
              - string
            format: int64
          title: parent_grant_ids
          description: |-
            IDs of the grants in which the request is nested, in ascending order (HF-5.4). A request that
             waits for one of them also waits for this request (HF-8.1).
      title: Wait
      additionalProperties: false
      description: Wait is a queued request with its direct blockers.
    holdfast.v1.WaitStep:
      type: object
      properties:
        distance:
          type: integer
          title: distance
          description: Distance from the request in the wait-for graph. 1 is a direct blocker.
        blocker:
          title: blocker
          description: The blocking holder, tombstone or waiter.
          $ref: '#/components/schemas/holdfast.v1.Blocker'
        age:
          title: age
          description: Time for which the blocker has held or waited for the lock.
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionMetadata:
          type: string
          title: session_metadata
          description: Metadata of the blocker's session.
        sessionExpiresIn:
          title: session_expires_in
          description: Time until the blocker's session expires unless it is renewed.
          $ref: '#/components/schemas/google.protobuf.Duration'
        sessionAtRisk:
          type: boolean
          title: session_at_risk
          description: |-
            True if less than a third of the session's TTL remains, which suggests that its client has
             stopped renewing it.
        principal:
          type: string
          title: principal
          description: Principal that owns the blocker's session. Empty if authentication is disabled.
        metadata:
          type: string
          title: metadata
          description: Metadata of the blocker's grant or request.
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: |-
            All claims that the blocker's grant or request named. They show the cause of a conflict on an
             ancestor.
        blocksStep:
          type: integer
          title: blocks_step
          description: |-
            One-based index of the earlier step whose owner, or a request nested in whose grant, waits for
             this blocker. 0 for a direct blocker.
        waiting:
          type: boolean
          title: waiting
          description: |-
            True if the blocker's owner, or a request nested in its grant, is itself waiting. A holder that
             is not waiting is a root cause of the wait.
        lockDelay:
          title: lock_delay
          description: For a tombstone, the remaining lock delay. For a holder, the delay that a revocation would start.
          $ref: '#/components/schemas/google.protobuf.Duration'
      title: WaitStep
      additionalProperties: false
      description: WaitStep is one blocker in the chain that `ExplainWait` returns.
    holdfast.v1.Waiter:
      type: object
      properties:
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session that made the request.
        owner:
          type: string
          title: owner
          description: Owner key within the session (HF-2.4).
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: Request ID of the acquire or conversion; 0 if it has none.
        mode:
          title: mode
          description: Mode requested on this name.
          $ref: '#/components/schemas/holdfast.v1.Mode'
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: All claims that the request named.
        position:
          type: integer
          title: position
          description: Position in the queue of this name, where 1 is next.
        priority:
          type: integer
          title: priority
          format: int32
          description: Priority of the request, from -100 to 100.
        age:
          title: age
          description: Cluster time elapsed since the request arrived.
          $ref: '#/components/schemas/google.protobuf.Duration'
        waitLeft:
          title: wait_left
          description: Time remaining until the wait limit expires.
          $ref: '#/components/schemas/google.protobuf.Duration'
        metadata:
          type: string
          title: metadata
          description: Metadata from the request.
        converts:
          type:
            - integer
            - string
          title: converts
          format: int64
          description: ID of the grant being converted; 0 for an acquire.
        deferred:
          type: boolean
          title: deferred
          description: True if the request is deferred to avoid a deadlock with another declaration (HF-29.7).
        principal:
          type: string
          title: principal
          description: Principal that owns the session. Empty if authentication is disabled.
        sessionMetadata:
          type: string
          title: session_metadata
          description: Metadata of the waiter's session.
        frozen:
          type: boolean
          title: frozen
          description: True if the request is waiting for a freeze to end (HF-28.7).
      title: Waiter
      additionalProperties: false
      description: Waiter describes one queued request on a lock name.
    holdfast.v1.WatchLocksRequest:
      type: object
      properties:
        prefix:
          type: string
          title: prefix
          description: 'Restricts the stream to this name and its descendants (HF-1.3). Default: all locks.'
        namespace:
          type: string
          title: namespace
          description: 'Namespace to watch. Default: `default`.'
        cursor:
          type: string
          title: cursor
          description: |-
            Cursor of the last message received, or empty to start at the node's current position. The call
             fails with COMPACTED if the events after the cursor are no longer available.
      title: WatchLocksRequest
      additionalProperties: false
      description: WatchLocksRequest selects the lock events to stream.
    holdfast.v1.WatchLocksResponse:
      type: object
      properties:
        kind:
          title: kind
          description: Type of the event.
          $ref: '#/components/schemas/holdfast.v1.LockEventKind'
        claims:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Claim'
          title: claims
          description: Lock names and modes of the affected grant or request.
        sessionId:
          type:
            - integer
            - string
          title: session_id
          format: int64
          description: Session of the affected grant or request.
        owner:
          type: string
          title: owner
          description: Owner key within the session (HF-2.4).
        requestId:
          type:
            - integer
            - string
          title: request_id
          format: int64
          description: ID of the affected request; 0 if it has none.
        grantId:
          type:
            - integer
            - string
          title: grant_id
          format: int64
          description: ID of the affected grant; 0 if the event does not concern a grant.
        token:
          type:
            - integer
            - string
          title: token
          format: int64
          description: Fencing token of the grant.
        outcome:
          title: outcome
          description: Final outcome, if the event ends a wait.
          $ref: '#/components/schemas/holdfast.v1.Outcome'
        ended:
          title: ended
          description: End reason, if the event ends a grant.
          $ref: '#/components/schemas/holdfast.v1.EndReason'
        cycle:
          title: cycle
          description: The cycle, if the event concerns a deadlock.
          $ref: '#/components/schemas/holdfast.v1.Cycle'
        detail:
          type: string
          title: detail
          description: The operator's explanation for a revocation, if one was provided.
        stamp:
          title: stamp
          description: Log position and cluster time of the event.
          $ref: '#/components/schemas/holdfast.v1.Stamp'
        cursor:
          type: string
          title: cursor
          description: Opaque stream position. Pass it in a new request, to any node, to resume after this message.
        cluster:
          title: cluster
          description: Identity and epoch of the cluster that produced this message.
          $ref: '#/components/schemas/holdfast.v1.ClusterRef'
        parentGrantIds:
          type: array
          items:
            type:
              - integer
              - string
            format: int64
          title: parent_grant_ids
          description: For GRANTED, the IDs of the grants in which the grant is nested, in ascending order (HF-5.4).
      title: WatchLocksResponse
      additionalProperties: false
      description: WatchLocksResponse is one lock event.
    holdfast.v1.WhoAmIRequest:
      type: object
      title: WhoAmIRequest
      additionalProperties: false
      description: WhoAmIRequest is empty.
    holdfast.v1.WhoAmIResponse:
      type: object
      properties:
        principal:
          type: string
          title: principal
          description: The caller's principal. Empty if authentication is disabled.
        groups:
          type: array
          items:
            type: string
          title: groups
          description: Groups that the caller belongs to.
        method:
          type: string
          title: method
          description: 'Authentication method: `token`, `certificate`, `oidc` or `none`.'
        expireTime:
          title: expire_time
          description: Expiry of the credential. Unset if it does not expire.
          $ref: '#/components/schemas/google.protobuf.Timestamp'
        roles:
          type: array
          items:
            $ref: '#/components/schemas/holdfast.v1.Role'
          title: roles
          description: The caller's roles, without their subjects.
      title: WhoAmIResponse
      additionalProperties: false
      description: WhoAmIResponse describes the caller.
paths:
  /holdfast.v1.AdminService/ClearTombstone:
    post:
      tags:
        - AdminService
      summary: ClearTombstone
      description: |-
        ClearTombstone ends a minimum hold or lock delay early (HF-28.4). It requires the `revoke` action
         on the tombstone's names, and fails with INVALID_ARGUMENT if there is no such tombstone.
      operationId: AdminService_ClearTombstone
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ClearTombstoneRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ClearTombstoneResponse'
  /holdfast.v1.AdminService/Freeze:
    post:
      tags:
        - AdminService
      summary: Freeze
      description: |-
        Freeze stops new grants under a prefix until it is thawed. Holders keep their locks (HF-28.7). It
         requires the `revoke` action on the prefix, and fails with QUOTA_EXCEEDED if the namespace has 100
         freezes or the cluster has 10,000. Freezing a prefix again replaces its reason.
      operationId: AdminService_Freeze
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.FreezeRequest'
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
                $ref: '#/components/schemas/holdfast.v1.FreezeResponse'
  /holdfast.v1.AdminService/ListDeadlocks:
    post:
      tags:
        - AdminService
      summary: ListDeadlocks
      description: |-
        ListDeadlocks returns recently resolved deadlocks, of which the server retains the last 1,000
         (HF-8.5), and the deadlocks that it currently suspects (HF-8.8).
      operationId: AdminService_ListDeadlocks
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
  /holdfast.v1.AdminService/ListFreezes:
    post:
      tags:
        - AdminService
      summary: ListFreezes
      description: ListFreezes returns the frozen prefixes of a namespace.
      operationId: AdminService_ListFreezes
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ListFreezesRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ListFreezesResponse'
  /holdfast.v1.AdminService/RequestRelease:
    post:
      tags:
        - AdminService
      summary: RequestRelease
      description: |-
        RequestRelease asks the holder of a grant to release it, and optionally revokes the grant after a
         deadline (HF-28.10). It has the permissions and errors of RevokeGrant.
      operationId: AdminService_RequestRelease
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.RequestReleaseRequest'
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
                $ref: '#/components/schemas/holdfast.v1.RequestReleaseResponse'
  /holdfast.v1.AdminService/RevokeGrant:
    post:
      tags:
        - AdminService
      summary: RevokeGrant
      description: |-
        RevokeGrant forcibly ends a grant and notifies the holder through its session's event stream.
         The grant's lock delay applies (HF-4.11). It fails with NOT_HOLDER if the specified session
         does not hold the grant (HF-5.3).
      operationId: AdminService_RevokeGrant
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        RevokeSession forcibly ends a session together with its grants and queued requests (HF-2.3). It
         fails with SESSION_EXPIRED or SESSION_NOT_FOUND if the session is not alive.
      operationId: AdminService_RevokeSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
  /holdfast.v1.AdminService/Thaw:
    post:
      tags:
        - AdminService
      summary: Thaw
      description: |-
        Thaw ends a freeze (HF-28.8). It requires the `revoke` action on the prefix, and fails with
         INVALID_ARGUMENT unless exactly that prefix is frozen.
      operationId: AdminService_Thaw
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ThawRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ThawResponse'
  /holdfast.v1.AuditService/GetAuditCheckpoints:
    post:
      tags:
        - AuditService
      summary: GetAuditCheckpoints
      description: |-
        GetAuditCheckpoints returns signed checkpoints that cover everything the node has recorded.
         Stored elsewhere, they let `holdfast audit verify` detect truncation.
      operationId: AuditService_GetAuditCheckpoints
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.GetAuditCheckpointsRequest'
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
                $ref: '#/components/schemas/holdfast.v1.GetAuditCheckpointsResponse'
  /holdfast.v1.AuditService/ListAuditRecords:
    post:
      tags:
        - AuditService
      summary: ListAuditRecords
      description: ListAuditRecords returns records, newest first. It does not verify them.
      operationId: AuditService_ListAuditRecords
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ListAuditRecordsRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ListAuditRecordsResponse'
  /holdfast.v1.AuthService/CheckAccess:
    post:
      tags:
        - AuthService
      summary: CheckAccess
      description: |-
        CheckAccess reports whether an action is allowed, without performing it. Checking on behalf of
         another principal requires the `admin` action.
      operationId: AuthService_CheckAccess
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.CheckAccessRequest'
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
                $ref: '#/components/schemas/holdfast.v1.CheckAccessResponse'
  /holdfast.v1.AuthService/CreateToken:
    post:
      tags:
        - AuthService
      summary: CreateToken
      description: CreateToken creates an API token. It requires the `admin` action.
      operationId: AuthService_CreateToken
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.CreateTokenRequest'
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
                $ref: '#/components/schemas/holdfast.v1.CreateTokenResponse'
  /holdfast.v1.AuthService/GetPolicy:
    post:
      tags:
        - AuthService
      summary: GetPolicy
      description: GetPolicy returns the current policy. It requires the `audit` or `admin` action.
      operationId: AuthService_GetPolicy
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.GetPolicyRequest'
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
                $ref: '#/components/schemas/holdfast.v1.GetPolicyResponse'
  /holdfast.v1.AuthService/GetSignInOptions:
    post:
      tags:
        - AuthService
      summary: GetSignInOptions
      description: |-
        GetSignInOptions tells a browser how to obtain a credential. It needs neither a credential nor
         a quorum (HF-21.3).
      operationId: AuthService_GetSignInOptions
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.GetSignInOptionsRequest'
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
                $ref: '#/components/schemas/holdfast.v1.GetSignInOptionsResponse'
  /holdfast.v1.AuthService/ListTokens:
    post:
      tags:
        - AuthService
      summary: ListTokens
      description: |-
        ListTokens returns the API tokens, without their secrets. It requires the `audit` or `admin`
         action.
      operationId: AuthService_ListTokens
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ListTokensRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ListTokensResponse'
  /holdfast.v1.AuthService/RevokeToken:
    post:
      tags:
        - AuthService
      summary: RevokeToken
      description: |-
        RevokeToken invalidates an API token. It requires the `admin` action. It does not end sessions:
         they expire unless they are renewed with another token of the same name.
      operationId: AuthService_RevokeToken
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.RevokeTokenRequest'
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
                $ref: '#/components/schemas/holdfast.v1.RevokeTokenResponse'
  /holdfast.v1.AuthService/SetPolicy:
    post:
      tags:
        - AuthService
      summary: SetPolicy
      description: |-
        SetPolicy atomically replaces the policy. It requires the `admin` action. An invalid policy
         fails with INVALID_ARGUMENT and changes nothing.
      operationId: AuthService_SetPolicy
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.SetPolicyRequest'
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
                $ref: '#/components/schemas/holdfast.v1.SetPolicyResponse'
  /holdfast.v1.AuthService/WhoAmI:
    post:
      tags:
        - AuthService
      summary: WhoAmI
      description: WhoAmI returns the caller's identity and roles. Any authenticated caller may use it.
      operationId: AuthService_WhoAmI
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.WhoAmIRequest'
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
                $ref: '#/components/schemas/holdfast.v1.WhoAmIResponse'
  /holdfast.v1.BackupService/SaveBackup: {}
  /holdfast.v1.BrowseService/GetSession:
    post:
      tags:
        - BrowseService
      summary: GetSession
      description: |-
        GetSession returns a session with its grants and waits (HF-9.8). It fails with
         SESSION_NOT_FOUND if the session is unknown, or if it is another principal's and the caller may
         not read its whole namespace.
      operationId: BrowseService_GetSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.GetSessionRequest'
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
                $ref: '#/components/schemas/holdfast.v1.GetSessionResponse'
  /holdfast.v1.BrowseService/ListChildren:
    post:
      tags:
        - BrowseService
      summary: ListChildren
      description: |-
        ListChildren returns one level of the lock hierarchy (HF-9.6). Its cost does not depend on the
         number of locks further down.
      operationId: BrowseService_ListChildren
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ListChildrenRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ListChildrenResponse'
  /holdfast.v1.BrowseService/ListNamespaces:
    post:
      tags:
        - BrowseService
      summary: ListNamespaces
      description: |-
        ListNamespaces returns the namespaces in which the caller may read something: those that are in
         use, those that its roles name, and `default` (HF-9.5).
      operationId: BrowseService_ListNamespaces
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ListNamespacesRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ListNamespacesResponse'
  /holdfast.v1.BrowseService/ListQuotaUsage:
    post:
      tags:
        - BrowseService
      summary: ListQuotaUsage
      description: |-
        ListQuotaUsage returns the usage and quota of every namespace, and then of every principal, that
         has state in the cluster (HF-9.5). It requires the `audit` or `admin` action.
      operationId: BrowseService_ListQuotaUsage
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ListQuotaUsageRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ListQuotaUsageResponse'
  /holdfast.v1.BrowseService/ListWaits:
    post:
      tags:
        - BrowseService
      summary: ListWaits
      description: |-
        ListWaits returns the longest current waits with their direct blockers (HF-9.7). These are the
         edges of the wait-for graph, whose nodes are identified by session ID and owner key.
      operationId: BrowseService_ListWaits
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ListWaitsRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ListWaitsResponse'
  /holdfast.v1.BrowseService/PreviewRevoke:
    post:
      tags:
        - BrowseService
      summary: PreviewRevoke
      description: |-
        PreviewRevoke predicts the effect of `AdminService.RevokeGrant` or `RevokeSession` (HF-9.9). It
         needs only read access. It fails with NOT_HOLDER for a grant, or SESSION_NOT_FOUND for a session,
         that is unknown, has ended or is not visible.
      operationId: BrowseService_PreviewRevoke
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.PreviewRevokeRequest'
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
                $ref: '#/components/schemas/holdfast.v1.PreviewRevokeResponse'
  /holdfast.v1.BrowseService/SearchLocks:
    post:
      tags:
        - BrowseService
      summary: SearchLocks
      description: |-
        SearchLocks returns the locks whose names contain a string (HF-9.6). It scans the names, so it
         should not be polled.
      operationId: BrowseService_SearchLocks
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.SearchLocksRequest'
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
                $ref: '#/components/schemas/holdfast.v1.SearchLocksResponse'
  /holdfast.v1.ClusterService/AddMember:
    post:
      tags:
        - ClusterService
      summary: AddMember
      description: |-
        AddMember adds a node to the cluster. The node starts as a learner, and the leader promotes it
         once it is stable and needed as a voter (HF-26.2).
      operationId: ClusterService_AddMember
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
          required: true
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
  /holdfast.v1.ClusterService/Diagnose:
    post:
      tags:
        - ClusterService
      summary: Diagnose
      description: |-
        Diagnose runs the checks of `holdfast cluster doctor` on all members (HF-26.9). It requires the
         `monitor` action, but no quorum. Every member dials every other and tests the backup store, so a
         call can take a few seconds, and is not meant for frequent polling.
      operationId: ClusterService_Diagnose
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.DiagnoseRequest'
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
                $ref: '#/components/schemas/holdfast.v1.DiagnoseResponse'
  /holdfast.v1.ClusterService/GetStatus:
    post:
      tags:
        - ClusterService
      summary: GetStatus
      description: GetStatus returns the responding node's view of the cluster. It does not require a quorum.
      operationId: ClusterService_GetStatus
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        PromoteMember promotes a learner to a voter without waiting for the stabilization time. It
         rejects gateways and standbys (HF-26.1).
      operationId: ClusterService_PromoteMember
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
  /holdfast.v1.ClusterService/PromoteStandby:
    post:
      tags:
        - ClusterService
      summary: PromoteStandby
      description: |-
        PromoteStandby starts a new epoch from the most advanced reachable standby, which ends all
         sessions (HF-25.4). Only a standby accepts it. It returns once the standbys have agreed; poll
         `GetStatus` for the result. A refusal is an INVALID_ARGUMENT without a field.
      operationId: ClusterService_PromoteStandby
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.PromoteStandbyRequest'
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
                $ref: '#/components/schemas/holdfast.v1.PromoteStandbyResponse'
  /holdfast.v1.ClusterService/RemoveMember:
    post:
      tags:
        - ClusterService
      summary: RemoveMember
      description: RemoveMember removes a node from the cluster.
      operationId: ClusterService_RemoveMember
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        TransferLeadership transfers leadership to another voter. Sessions, grants and queues are
         preserved.
      operationId: ClusterService_TransferLeadership
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
  /holdfast.v1.EncryptionService/GetEncryptionStatus:
    post:
      tags:
        - EncryptionService
      summary: GetEncryptionStatus
      description: GetEncryptionStatus reports which keys each member uses (HF-18.7).
      operationId: EncryptionService_GetEncryptionStatus
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.GetEncryptionStatusRequest'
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
                $ref: '#/components/schemas/holdfast.v1.GetEncryptionStatusResponse'
  /holdfast.v1.EncryptionService/RotateEncryptionKeys:
    post:
      tags:
        - EncryptionService
      summary: RotateEncryptionKeys
      description: |-
        RotateEncryptionKeys makes each member generate a new data key, and wrap its keyset with the
         first of its configured keys (HF-18.5). Members then retire their old data keys in the
         background. The call is safe to repeat.
      operationId: EncryptionService_RotateEncryptionKeys
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.RotateEncryptionKeysRequest'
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
                $ref: '#/components/schemas/holdfast.v1.RotateEncryptionKeysResponse'
  /holdfast.v1.HistoryService/GetHistory:
    post:
      tags:
        - HistoryService
      summary: GetHistory
      description: |-
        GetHistory returns the holds and waits of a lock that overlap a period. It requires the `read`
         action on the name, and fails with INVALID_ARGUMENT if history is disabled on the node.
      operationId: HistoryService_GetHistory
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.GetHistoryRequest'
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
                $ref: '#/components/schemas/holdfast.v1.GetHistoryResponse'
  /holdfast.v1.LockService/Acquire:
    post:
      tags:
        - LockService
      summary: |-
        Acquire requests one or more locks atomically and blocks until the request has a final outcome,
         at the latest when its wait limit expires (HF-4.2). Without a session ID it opens an implicit
         session that ends with the grant (HF-4.12).
      description: It fails with QUEUE_FULL or QUOTA_EXCEEDED when a limit is reached (HF-12).
      operationId: LockService_Acquire
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        Cancel aborts a queued acquire or conversion and returns its final outcome. If the request was
         granted first, the response contains the grant, which the caller must use or release (HF-4.9).
      operationId: LockService_Cancel
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      summary: |-
        Convert changes the mode of one claim of a grant, or drops the claim (HF-5.2). A downgrade
         takes effect immediately. An upgrade blocks up to its wait limit, keeps the old mode while it
         waits, and produces a new fencing token.
      description: |-
        It fails with NOT_HOLDER if the session does not hold the grant, and with CONVERSION_WAITING if
         another conversion of the grant is queued.
      operationId: LockService_Convert
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      summary: |-
        Execute applies a batch of operations for one session, in order. The batch is not atomic: each
         operation has its own result, and a failure does not stop later operations (HF-7.6). A
         malformed operation, however, causes the whole call to be rejected.
      description: |-
        Execute never waits for a lock. An acquire or conversion that has to wait returns QUEUED, and
         `SessionService.Events` delivers its final outcome.
      operationId: LockService_Execute
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: ExplainWait returns the chain of blockers that a queued request is waiting for (HF-9.2).
      operationId: LockService_ExplainWait
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: GetLock returns the holders, waiters and lock-delay tombstones of one lock (HF-9.1).
      operationId: LockService_GetLock
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: ListLocks returns a page of the locks at and below a prefix, sorted by name (HF-9.1).
      operationId: LockService_ListLocks
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        Release decrements the reentrancy depth of a grant and ends the grant when the depth reaches 0.
         It fails with NOT_HOLDER if the session does not hold the grant (HF-5.3).
      operationId: LockService_Release
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        Renew restarts the lease of a grant, if it has one (HF-2.5). Like every command, it also renews
         the session. It fails with NOT_HOLDER if the session does not hold the grant.
      operationId: LockService_Renew
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
  /holdfast.v1.NamespaceService/AbortMove:
    post:
      tags:
        - NamespaceService
      summary: AbortMove
      description: AbortMove returns a draining namespace to service. It fails once the new home has been committed.
      operationId: NamespaceService_AbortMove
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.AbortMoveRequest'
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
                $ref: '#/components/schemas/holdfast.v1.AbortMoveResponse'
  /holdfast.v1.NamespaceService/ForceReconcile:
    post:
      tags:
        - NamespaceService
      summary: ForceReconcile
      description: |-
        ForceReconcile makes a recovered cluster serve the namespaces in its own state without consulting
         other clusters. If one has moved since the backup, two clusters can grant the same lock.
      operationId: NamespaceService_ForceReconcile
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ForceReconcileRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ForceReconcileResponse'
  /holdfast.v1.NamespaceService/ForgetCluster:
    post:
      tags:
        - NamespaceService
      summary: ForgetCluster
      description: |-
        ForgetCluster gives the namespaces of a permanently lost cluster to the directory cluster. If the
         lost cluster is in fact running, two clusters can grant the same lock.
      operationId: NamespaceService_ForgetCluster
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ForgetClusterRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ForgetClusterResponse'
  /holdfast.v1.NamespaceService/GetDirectory:
    post:
      tags:
        - NamespaceService
      summary: GetDirectory
      description: |-
        GetDirectory lists the clusters and their namespaces. A member cluster responds from its copy of
         the directory, which may be stale.
      operationId: NamespaceService_GetDirectory
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.GetDirectoryRequest'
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
                $ref: '#/components/schemas/holdfast.v1.GetDirectoryResponse'
  /holdfast.v1.NamespaceService/MoveNamespace:
    post:
      tags:
        - NamespaceService
      summary: MoveNamespace
      description: |-
        MoveNamespace starts a move, which continues in the background. Follow it with GetDirectory. If the
         namespace is already in the target cluster or moving there, the call changes nothing.
      operationId: NamespaceService_MoveNamespace
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.MoveNamespaceRequest'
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
                $ref: '#/components/schemas/holdfast.v1.MoveNamespaceResponse'
  /holdfast.v1.SessionService/CloseSession:
    post:
      tags:
        - SessionService
      summary: CloseSession
      description: |-
        CloseSession ends a session. The server ends the session's queued requests, releases its
         grants, and grants the freed locks to the next waiters (HF-2.3). It fails with SESSION_EXPIRED
         or SESSION_NOT_FOUND if the session has already ended.
      operationId: SessionService_CloseSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        ListSessions returns a page of the live sessions in a namespace, sorted by ID (HF-9.1). A
         caller that may read only part of the namespace sees only its own sessions (HF-15.7).
      operationId: SessionService_ListSessions
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        OpenSession creates a session (HF-2.1). It is idempotent if the request has a nonce (HF-7.4).
         It fails with INVALID_TTL if the TTL is out of range, and with QUOTA_EXCEEDED if the session
         limit is reached.
      operationId: SessionService_OpenSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
      description: |-
        RenewSession extends the session deadline to one TTL from now, as every other command on the
         session also does (HF-2.2). It does not renew the leases of individual grants. It fails with
         SESSION_EXPIRED or SESSION_NOT_FOUND if the session is not alive.
      operationId: SessionService_RenewSession
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
  /holdfast.v1.StatsService/GetStats:
    post:
      tags:
        - StatsService
      summary: GetStats
      description: |-
        GetStats returns the statistics of a lock, a prefix, a namespace or the cluster. It requires the
         `read` action on some name under the prefix, and covers only the names that the caller may read.
         It fails with INVALID_ARGUMENT if statistics are disabled on the node.
      operationId: StatsService_GetStats
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.GetStatsRequest'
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
                $ref: '#/components/schemas/holdfast.v1.GetStatsResponse'
  /holdfast.v1.StatsService/ListInversions:
    post:
      tags:
        - StatsService
      summary: ListInversions
      description: |-
        ListInversions returns the locks that were acquired in inconsistent orders during the last
         24 hours, and the violations of the policy's ranks (HF-29.3). It requires the `read` action on some
         name in the namespace, and covers only the classes whose names the caller may all read. It fails
         with INVALID_ARGUMENT if statistics are disabled on the node.
      operationId: StatsService_ListInversions
      parameters:
        - name: Connect-Protocol-Version
          in: header
          required: true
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
              $ref: '#/components/schemas/holdfast.v1.ListInversionsRequest'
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
                $ref: '#/components/schemas/holdfast.v1.ListInversionsResponse'
tags:
  - name: AdminService
    description: AdminService lets operators revoke grants and sessions, freeze locks and inspect deadlocks.
  - name: AuditService
    description: |-
      AuditService reads the audit log of the node that receives the call (HF-17). Its methods require
       the `audit` action, which reveals the lock names of all namespaces.
  - name: AuthService
    description: |-
      AuthService manages the policy and API tokens, and lets callers inspect their own access.
       While authentication is disabled, anyone may use it, and roles and tokens are stored but not
       enforced (HF-15.11).
  - name: BackupService
    description: BackupService takes backups on demand. `GetStatusResponse.backup` describes scheduled backups.
  - name: LockService
    description: |-
      LockService acquires, converts, releases and inspects locks. Any node accepts any call and
       forwards it to the leader if necessary.

       Contention is reported as an `Outcome` in a successful response. A failed call carries an `Error`
       detail. Besides the errors listed on each method, a call can fail validation or fail with
       NOT_LEADER, NO_QUORUM, OUTCOME_UNKNOWN, SHUTTING_DOWN or RATE_LIMITED. A command that identifies
       a session can also fail with SESSION_EXPIRED or SESSION_NOT_FOUND, and one with a request ID with
       STALE_REQUEST or REQUEST_ID_REUSED.
  - name: SessionService
    description: |-
      SessionService manages sessions. A session represents a live client: the client must renew it
       within its TTL, and when it ends, so do all of its grants and queued requests (HF-2.3).
  - name: BrowseService
    description: |-
      BrowseService provides the reads with which operators explore a cluster, such as in the web
       console. No method changes anything. Responses contain only what the caller may read (HF-15.7,
       HF-15.8).
  - name: ClusterService
    description: |-
      ClusterService reports cluster health and manages membership and leadership. If a change fails
       with OUTCOME_UNKNOWN, check `GetStatus` before repeating it.
  - name: EncryptionService
    description: |-
      EncryptionService manages encryption at rest. The responding node contacts every member, and
       reports a member's failure in `MemberEncryption.error`. Both methods require the `operate` action.
  - name: HistoryService
    description: HistoryService reads the lock history of the node that receives the call (HF-20).
  - name: NamespaceService
    description: |-
      NamespaceService places namespaces in clusters. GetDirectory requires the `monitor` action, and the
       other methods require `admin`. MoveNamespace, AbortMove and ForgetCluster are served by the directory
       cluster; other clusters fail with WRONG_CLUSTER and give its address.
  - name: StatsService
    description: |-
      StatsService reports how locks were used during the last hour (HF-19). Every node derives the
       statistics from the Raft log, so any node can answer and a failover loses nothing.
