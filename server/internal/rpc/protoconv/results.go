package protoconv

import (
	"fmt"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Applied is a command together with the result of applying it.
type Applied struct {
	*lockcmd.Result
	Command lockcmd.Command
	Time    lockcmd.Millis // cluster time of the log entry that produced the result
}

func (a Applied) stamp() *v1.Stamp { return toStamp(a.At, a.Time) }

// fillStamp is like stamp, but builds the message in s.
func (a Applied) fillStamp(s *v1.Stamp) *v1.Stamp {
	s.Index, s.Offset, s.TimeMs = a.At.Entry, a.At.Offset, a.Time
	return s
}

func (a Applied) sessionDeadlines() *v1.Deadlines {
	return toDeadlines(lockcmd.Deadlines{Session: a.SessionDeadline})
}

// Reply builds the reply to a call. applied has one element for each of Commands(call).
//
// A rejected lock operation is reported in its OperationResult. Any other rejected command makes
// the whole reply an error.
func Reply(call *peerv1.Call, applied []Applied, cluster *v1.ClusterRef) *peerv1.Reply {
	a, reply := applied[0], &peerv1.Reply{}
	switch c := call.GetCall().(type) {
	case *peerv1.Call_Execute:
		reply.Reply = &peerv1.Reply_Execute{Execute: executeResponse(c.Execute, applied, cluster)}
		return reply
	case *peerv1.Call_Operation:
		reply.Reply = &peerv1.Reply_Operation{Operation: OperationResult(a, cluster)}
		return reply
	case *peerv1.Call_Abandon:
		reply.Reply = &peerv1.Reply_Operation{Operation: OperationResult(a, cluster)}
		reply.AbandonedSessionId = uint64(a.Session)
		return reply
	case *peerv1.Call_RecordAction:
		reply.Reply = &peerv1.Reply_RecordAction{RecordAction: &peerv1.ActionRecorded{}}
	case *peerv1.Call_OpenSession:
		reply.Reply = &peerv1.Reply_OpenSession{OpenSession: &v1.OpenSessionResponse{
			SessionId: uint64(a.Session),
			Ttl:       toDuration(a.TTL),
			Deadlines: a.sessionDeadlines(),
			Stamp:     a.stamp(),
			Cluster:   cluster,
		}}
	case *peerv1.Call_RenewSession:
		reply.Reply = &peerv1.Reply_RenewSession{RenewSession: &v1.RenewSessionResponse{
			Deadlines: a.sessionDeadlines(), Stamp: a.stamp(), Cluster: cluster,
		}}
	case *peerv1.Call_CloseSession:
		reply.Reply = &peerv1.Reply_CloseSession{CloseSession: &v1.CloseSessionResponse{
			Stamp: a.stamp(), Cluster: cluster,
		}}
	case *peerv1.Call_RevokeGrant:
		reply.Reply = &peerv1.Reply_RevokeGrant{RevokeGrant: &v1.RevokeGrantResponse{
			Stamp: a.stamp(), Cluster: cluster,
		}}
	case *peerv1.Call_RevokeSession:
		reply.Reply = &peerv1.Reply_RevokeSession{RevokeSession: &v1.RevokeSessionResponse{
			Stamp: a.stamp(), Cluster: cluster,
		}}
	case *peerv1.Call_RequestRelease:
		reply.Reply = &peerv1.Reply_RequestRelease{RequestRelease: &v1.RequestReleaseResponse{
			Stamp: a.stamp(), Cluster: cluster, Grant: toGrant(&a.Grant),
		}}
	case *peerv1.Call_ClearTombstone:
		reply.Reply = &peerv1.Reply_ClearTombstone{ClearTombstone: &v1.ClearTombstoneResponse{Stamp: a.stamp(), Cluster: cluster}}
	case *peerv1.Call_Freeze:
		reply.Reply = &peerv1.Reply_Freeze{Freeze: &v1.FreezeResponse{Stamp: a.stamp(), Cluster: cluster}}
	case *peerv1.Call_Thaw:
		reply.Reply = &peerv1.Reply_Thaw{Thaw: &v1.ThawResponse{Stamp: a.stamp(), Cluster: cluster}}
	case *peerv1.Call_EndGracePeriod:
		reply.Reply = &peerv1.Reply_EndGracePeriod{EndGracePeriod: &v1.EndGracePeriodResponse{Skipped: toDuration(a.TTL)}}
	case *peerv1.Call_SetPolicy:
		reply.Reply = &peerv1.Reply_SetPolicy{SetPolicy: &v1.SetPolicyResponse{Revision: a.Revision}}
	case *peerv1.Call_CreateToken:
		reply.Reply = &peerv1.Reply_CreateToken{CreateToken: createdToken(a.Command.(*lockcmd.CreateToken))}
	case *peerv1.Call_RevokeToken:
		reply.Reply = &peerv1.Reply_RevokeToken{RevokeToken: &v1.RevokeTokenResponse{}}
	default:
		return ErrorReply(apierror.Unsupported("call", fmt.Sprintf("%T", c)))
	}
	if a.Outcome == lockcmd.Rejected {
		return ErrorReply(rejectionError(a))
	}
	return reply
}

// ErrorReply returns the reply to a failed call.
func ErrorReply(err *v1.Error) *peerv1.Reply {
	return &peerv1.Reply{Reply: &peerv1.Reply_Error{Error: err}}
}

// ErrorResult returns the result of a failed operation.
func ErrorResult(err *v1.Error) *v1.OperationResult {
	return &v1.OperationResult{Result: &v1.OperationResult_Error{Error: err}}
}

// OperationResult converts the result of an operation that was sent outside a batch.
func OperationResult(a Applied, cluster *v1.ClusterRef) *v1.OperationResult {
	builder := resultBuilder{cluster: cluster}
	return builder.build(a)
}

func executeResponse(req *v1.ExecuteRequest, applied []Applied, cluster *v1.ClusterRef) *v1.ExecuteResponse {
	acquires, releases := countOperations(req.GetOperations())
	builder := resultBuilder{
		acquires: make([]acquireResultStorage, acquires),
		releases: make([]releaseResultStorage, releases),
	}
	resp := &v1.ExecuteResponse{
		Results:   make([]*v1.OperationResult, len(applied)),
		Deadlines: applied[len(applied)-1].sessionDeadlines(),
		Cluster:   cluster,
	}
	trimmer := newResultTrimmer(len(applied))
	for i, a := range applied {
		resp.Results[i] = builder.build(trimmer.trim(a))
	}
	return resp
}

// resultBuilder converts the results of the operations of one request.
type resultBuilder struct {
	cluster  *v1.ClusterRef // nil in a batch, where ExecuteResponse carries it once
	acquires []acquireResultStorage
	releases []releaseResultStorage
}

// acquireResultStorage holds the result of an acquire and its submessages in one allocation.
type acquireResultStorage struct {
	result   v1.OperationResult
	oneof    v1.OperationResult_Acquire
	response v1.AcquireResponse
	stamp    v1.Stamp
	grant    grantStorage
}

// releaseResultStorage holds the result of a release and its submessages in one allocation.
type releaseResultStorage struct {
	result   v1.OperationResult
	oneof    v1.OperationResult_Release
	response v1.ReleaseResponse
	stamp    v1.Stamp
}

func (b *resultBuilder) build(a Applied) *v1.OperationResult {
	if a.Outcome == lockcmd.Rejected {
		return ErrorResult(rejectionError(a))
	}
	switch c := a.Command.(type) { //nolint:gochecksumtype // other commands are not operations
	case *lockcmd.Acquire:
		if err := failureError(a.Outcome, a.Cause); err != nil {
			err.Stamp = a.stamp()
			return ErrorResult(err)
		}
		return b.acquire(a, c.Session == 0)
	case *lockcmd.Release:
		return b.release(a)
	case *lockcmd.Convert:
		return b.convert(a)
	case *lockcmd.Renew:
		return b.renew(a, c.SetMetadata)
	case *lockcmd.Cancel:
		return b.cancel(a)
	default:
		return ErrorResult(apierror.Unsupported("operation", c.Kind()))
	}
}

func (b *resultBuilder) acquire(a Applied, implicitSession bool) *v1.OperationResult {
	s := allocate(&b.acquires)
	s.response = v1.AcquireResponse{
		Outcome:       outcomes[a.Outcome],
		Grant:         s.grant.fill(&a.Grant),
		Position:      uint32(a.Position),
		Blockers:      toBlockers(a.Blockers...),
		BlockersTotal: uint32(a.BlockersTotal),
		Cycle:         toCycle(a.Cycle),
		Ended:         endReasons[a.Ended],
		Detail:        activity.OutcomeReason(a.Outcome, a.Ended, a.Detail, a.Cause),
		RetryAfter:    toRetryAfter(a.Outcome, a.Cause, a.Time),
		Recalling:     lockcmd.IsRecalling(a.Cause),
		Stamp:         a.fillStamp(&s.stamp),
		FirstIndex:    a.First,
		Cluster:       b.cluster,
	}
	if implicitSession {
		s.response.SessionId = uint64(a.Session)
	}
	s.oneof.Acquire, s.result.Result = &s.response, &s.oneof
	return &s.result
}

func (b *resultBuilder) release(a Applied) *v1.OperationResult {
	s := allocate(&b.releases)
	s.response = v1.ReleaseResponse{
		Depth:      a.Grant.Depth,
		Stamp:      a.fillStamp(&s.stamp),
		FirstIndex: a.First,
		Cluster:    b.cluster,
	}
	s.oneof.Release, s.result.Result = &s.response, &s.oneof
	return &s.result
}

func (b *resultBuilder) convert(a Applied) *v1.OperationResult {
	return &v1.OperationResult{Result: &v1.OperationResult_Convert{Convert: &v1.ConvertResponse{
		Outcome:       outcomes[a.Outcome],
		Grant:         toGrant(&a.Grant),
		Position:      uint32(a.Position),
		Blockers:      toBlockers(a.Blockers...),
		BlockersTotal: uint32(a.BlockersTotal),
		Cycle:         toCycle(a.Cycle),
		Ended:         endReasons[a.Ended],
		Detail:        activity.OutcomeReason(a.Outcome, a.Ended, a.Detail, a.Cause),
		RetryAfter:    toRetryAfter(a.Outcome, a.Cause, a.Time),
		Recalling:     lockcmd.IsRecalling(a.Cause),
		Stamp:         a.stamp(),
		FirstIndex:    a.First,
		Cluster:       b.cluster,
	}}}
}

func (b *resultBuilder) renew(a Applied, metadataSet bool) *v1.OperationResult {
	return &v1.OperationResult{Result: &v1.OperationResult_Renew{Renew: &v1.RenewResponse{
		Grant:       toGrant(&a.Grant),
		MetadataSet: metadataSet,
		WasCached:   a.Grant.WasCached,
		Stamp:       a.stamp(),
		FirstIndex:  a.First,
		Cluster:     b.cluster,
	}}}
}

func (b *resultBuilder) cancel(a Applied) *v1.OperationResult {
	return &v1.OperationResult{Result: &v1.OperationResult_Cancel{Cancel: &v1.CancelResponse{
		Outcome:    outcomes[a.Outcome],
		Grant:      toGrant(&a.Grant),
		Cycle:      toCycle(a.Cycle),
		Ended:      endReasons[a.Ended],
		Stamp:      a.stamp(),
		FirstIndex: a.First,
		Cluster:    b.cluster,
	}}}
}
