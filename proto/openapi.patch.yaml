# JSON merge patch that adds constraints the proto files cannot express to the OpenAPI document.
# `make generate` applies it; `make openapi-test` checks the result against a real server.
paths:
  # Omit the streaming methods.
  /holdfast.v1.BackupService/SaveBackup: null
  /holdfast.v1.LockService/WatchLocks: null
  /holdfast.v1.SessionService/Events: null
  /holdfast.v1.AuthService/GetSignInOptions:
    post: {security: []}
  # These messages need a session only outside Execute, so the requirement belongs to the call.
  /holdfast.v1.LockService/Cancel:
    post: {requestBody: {content: {application/json: {schema: {required: [sessionId]}}}}}
  /holdfast.v1.LockService/Convert:
    post: {requestBody: {content: {application/json: {schema: {required: [sessionId]}}}}}
  /holdfast.v1.LockService/Release:
    post: {requestBody: {content: {application/json: {schema: {required: [sessionId]}}}}}
  /holdfast.v1.LockService/Renew:
    post: {requestBody: {content: {application/json: {schema: {required: [sessionId]}}}}}
components:
  schemas:
    google.protobuf.Duration:
      # The format "duration" means ISO 8601.
      format: null
      pattern: '^[0-9]{1,12}(\.[0-9]{1,9})?s$'
      description: Seconds followed by `s`, with up to nine fractional digits.
      examples: [30s, 0.5s]
    connect-timeout-header: {type: integer, minimum: 1, maximum: 9999999999}
    connect.error: {required: [code, message]}
    connect.error_details.Any:
      required: [type, value]
      properties:
        type: {description: Always `holdfast.v1.Error`.}
        value: {format: null, description: 'The message in binary protobuf, as base64 without padding.'}
        debug:
          oneOf: null
          discriminator: null
          description: The same message in JSON.
          $ref: '#/components/schemas/holdfast.v1.Error'

    # Requests.
    holdfast.v1.AcquireRequest: {anyOf: [{required: [name]}, {required: [claims]}]}
    holdfast.v1.ConvertRequest: {required: [grantId], anyOf: [{required: [mode]}, {required: [drop, name]}]}
    holdfast.v1.ExplainWaitRequest: {anyOf: [{required: [name]}, {required: [sessionId, requestId]}]}
    holdfast.v1.AddMemberRequest: {required: [nodeId, peerAddress]}
    holdfast.v1.CancelRequest: {required: [requestId]}
    holdfast.v1.CheckAccessRequest: {required: [action]}
    holdfast.v1.Claim: {required: [name]}
    holdfast.v1.ClearTombstoneRequest: {required: [grantId, name]}
    holdfast.v1.CloseSessionRequest: {required: [sessionId]}
    holdfast.v1.CreateTokenRequest: {required: [name]}
    holdfast.v1.ExecuteRequest: {required: [sessionId, operations]}
    holdfast.v1.FreezeRequest: {required: [reason]}
    holdfast.v1.MoveNamespaceRequest: {required: [namespace, cluster]}
    holdfast.v1.AbortMoveRequest: {required: [namespace]}
    holdfast.v1.ForgetClusterRequest: {required: [cluster]}
    holdfast.v1.ForceReconcileRequest: {required: [cluster]}
    holdfast.v1.GetSessionRequest: {required: [sessionId]}
    holdfast.v1.PreviewRevokeRequest: {required: [sessionId]}
    holdfast.v1.SearchLocksRequest: {required: [query]}
    holdfast.v1.GetHistoryRequest: {required: [name]}
    holdfast.v1.GetLockRequest: {required: [name]}
    holdfast.v1.GrantRef: {required: [grantId]}
    holdfast.v1.PromoteMemberRequest: {required: [nodeId]}
    holdfast.v1.ReleaseRequest: {required: [grantId]}
    holdfast.v1.ReadmitMemberRequest: {required: [nodeId]}
    holdfast.v1.RemoveMemberRequest: {required: [nodeId]}
    holdfast.v1.RenewRequest: {required: [grantId]}
    holdfast.v1.RenewSessionRequest: {required: [sessionId]}
    holdfast.v1.RequestReleaseRequest: {required: [grantId, sessionId]}
    holdfast.v1.RevokeGrantRequest: {required: [grantId, sessionId]}
    holdfast.v1.RevokeSessionRequest: {required: [sessionId]}
    holdfast.v1.RevokeTokenRequest: {required: [id]}
    holdfast.v1.SetPolicyRequest: {required: [policy]}
    holdfast.v1.CheckPolicyRequest: {required: [policy]}

    # Responses. JSON omits zero values, so only a field that is never zero can be required.
    holdfast.v1.AcquireResponse: {required: [outcome, stamp]}
    holdfast.v1.ApiToken: {required: [id, name, createTime, expireTime]}
    holdfast.v1.Blocker: {required: [name, mode, kind]}
    holdfast.v1.CancelResponse: {required: [outcome, stamp]}
    holdfast.v1.CloseSessionResponse: {required: [stamp, cluster]}
    holdfast.v1.ConvertResponse: {required: [outcome, stamp]}
    holdfast.v1.CreateTokenResponse: {required: [token, secret]}
    holdfast.v1.Cycle: {required: [steps]}
    holdfast.v1.CycleStep: {required: [name, mode]}
    holdfast.v1.Deadlock: {required: [cycle, stamp]}
    holdfast.v1.Error: {required: [reason, message]}
    holdfast.v1.ExecuteResponse: {required: [results, cluster]}
    holdfast.v1.ExplainWaitResponse: {required: [stamp, cluster]}
    holdfast.v1.GetLockResponse: {required: [lock, stamp, cluster]}
    holdfast.v1.GetStatsResponse: {required: [nodeId, startTime, endTime, total, cluster]}
    holdfast.v1.GetStatusResponse: {required: [nodeId]}
    holdfast.v1.Tombstone: {required: [grantId, mode]}
    holdfast.v1.Grant: {required: [id, token]}
    holdfast.v1.Holder: {required: [sessionId, mode, grant]}
    holdfast.v1.ListDeadlocksResponse: {required: [stamp, cluster]}
    holdfast.v1.ListLocksResponse: {required: [stamp, cluster]}
    holdfast.v1.ListSessionsResponse: {required: [stamp, cluster]}
    holdfast.v1.Lock: {required: [name]}
    holdfast.v1.Member:
      required: [nodeId, role]
      # The only duration that can be negative.
      properties: {clockOffset: {$ref: null, type: string, pattern: '^-?[0-9]{1,12}(\.[0-9]{1,9})?s$'}}
    holdfast.v1.OpenSessionResponse: {required: [sessionId, ttl, deadlines, stamp, cluster]}
    holdfast.v1.ReleaseResponse: {required: [stamp]}
    holdfast.v1.RenewResponse: {required: [grant, stamp]}
    holdfast.v1.RenewSessionResponse: {required: [deadlines, stamp, cluster]}
    holdfast.v1.RevokeGrantResponse: {required: [stamp, cluster]}
    holdfast.v1.RevokeSessionResponse: {required: [stamp, cluster]}
    holdfast.v1.SessionInfo: {required: [sessionId, namespace, ttl]}
    holdfast.v1.SuspectedDeadlock: {required: [sessions, age]}
    holdfast.v1.SuspectedSession: {required: [held, wanted]}
    holdfast.v1.Waiter: {required: [sessionId, claims]}
    holdfast.v1.WaitStep: {required: [distance, blocker]}
    holdfast.v1.WhoAmIResponse: {required: [method]}
