package chaos

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// This file converts API messages to model types. It shares no conversion code with the server or
// the SDK, so that their bugs cannot cancel out in the recorded history.

// procedure decodes the messages of an RPC that carries commands.
type procedure struct {
	request  func() proto.Message
	response func() proto.Message
	commands func(proto.Message) []model.Command
	results  func(proto.Message, []model.Command) []observation
}

// observation is the result of one command as seen by the client. The zero value means unknown.
type observation struct {
	status check.Status
	time   model.Millis
	result model.Result
}

var procedures = map[string]procedure{
	"/holdfast.v1.LockService/Execute": {
		func() proto.Message { return &v1.ExecuteRequest{} }, func() proto.Message { return &v1.ExecuteResponse{} },
		func(m proto.Message) []model.Command { return batchCommands(m.(*v1.ExecuteRequest)) },
		func(m proto.Message, commands []model.Command) []observation {
			return observeBatch(m.(*v1.ExecuteResponse), commands)
		},
	},
	"/holdfast.v1.SessionService/OpenSession": {
		func() proto.Message { return &v1.OpenSessionRequest{} }, func() proto.Message { return &v1.OpenSessionResponse{} },
		func(m proto.Message) []model.Command {
			return []model.Command{openSessionCommand(m.(*v1.OpenSessionRequest))}
		},
		func(m proto.Message, _ []model.Command) []observation {
			r := m.(*v1.OpenSessionResponse)
			return []observation{observeDone(r.GetStamp(), r.GetSessionId(), r.GetDeadlines().GetSessionMs())}
		},
	},
	"/holdfast.v1.SessionService/RenewSession": {
		func() proto.Message { return &v1.RenewSessionRequest{} }, func() proto.Message { return &v1.RenewSessionResponse{} },
		func(m proto.Message) []model.Command {
			r := m.(*v1.RenewSessionRequest)
			return []model.Command{{Kind: "RenewSession", Session: r.GetSessionId(), Acked: r.GetAcked()}}
		},
		func(m proto.Message, commands []model.Command) []observation {
			r := m.(*v1.RenewSessionResponse)
			return []observation{observeDone(r.GetStamp(), commands[0].Session, r.GetDeadlines().GetSessionMs())}
		},
	},
	"/holdfast.v1.SessionService/CloseSession": {
		func() proto.Message { return &v1.CloseSessionRequest{} }, func() proto.Message { return &v1.CloseSessionResponse{} },
		func(m proto.Message) []model.Command {
			r := m.(*v1.CloseSessionRequest)
			return []model.Command{{Kind: "CloseSession", Session: r.GetSessionId(), Abandon: r.GetAbandon()}}
		},
		func(m proto.Message, commands []model.Command) []observation {
			return []observation{observeDone(m.(*v1.CloseSessionResponse).GetStamp(), commands[0].Session, 0)}
		},
	},
}

// millis rounds a duration up to whole milliseconds, as the server does.
func millis(d *durationpb.Duration) model.Millis {
	return (d.AsDuration() + time.Millisecond - 1).Milliseconds()
}

func openSessionCommand(r *v1.OpenSessionRequest) model.Command {
	return model.Command{Kind: "OpenSession", Namespace: cmp.Or(r.GetNamespace(), "default"), TTL: millis(r.GetTtl()), Metadata: r.GetMetadata(),
		Nonce: r.GetNonce()}
}

func batchCommands(r *v1.ExecuteRequest) (all []model.Command) {
	for _, op := range r.GetOperations() {
		var c model.Command
		switch o := op.GetOperation().(type) {
		case *v1.Operation_Acquire:
			c = acquireCommand(o.Acquire)
		case *v1.Operation_Release:
			c = model.Command{Kind: "Release", Request: o.Release.GetRequestId(), Grant: o.Release.GetGrantId(),
				WaiveMinHold: o.Release.GetWaiveMinHold()}
		case *v1.Operation_Convert:
			c = convertCommand(o.Convert)
		case *v1.Operation_Renew:
			c = model.Command{Kind: "Renew", Request: o.Renew.GetRequestId(), Grant: o.Renew.GetGrantId()}
		case *v1.Operation_Cancel:
			c = model.Command{Kind: "Cancel", Request: o.Cancel.GetRequestId()}
		}
		c.Session, c.Acked = r.GetSessionId(), r.GetAcked()
		all = append(all, c)
	}
	return all
}

func acquireCommand(r *v1.AcquireRequest) model.Command {
	c := model.Command{Kind: "Acquire", Request: r.GetRequestId(), Owner: r.GetOwner(), Wait: millis(r.GetWait()),
		Lease: millis(r.GetLease()), MaxHold: millis(r.GetMaxHold()), LockDelay: millis(r.GetLockDelay()),
		MinHold: millis(r.GetMinHold()), NotifyContention: r.GetNotifyContention(), Cached: r.GetCached(),
		Priority: r.GetPriority(), Metadata: r.GetMetadata(), NoReentry: r.Reentrant != nil && !r.GetReentrant(),
		ReleaseOwner: r.GetOnDeadlock() == v1.DeadlockAction_DEADLOCK_ACTION_RELEASE_OWNER,
		Parents:      parentsOf(r.GetParents()), Enclosing: parentsOf(r.GetEnclosing())}
	if r.GetName() != "" {
		c.Claims = []model.Claim{claimOf(r)}
	}
	for _, claim := range r.GetClaims() {
		c.Claims = append(c.Claims, claimOf(claim))
	}
	return c
}

func convertCommand(r *v1.ConvertRequest) model.Command {
	c := model.Command{Kind: "Convert", Request: r.GetRequestId(), Grant: r.GetGrantId(), Name: r.GetName(),
		Wait: millis(r.GetWait()), Priority: r.GetPriority(),
		ReleaseOwner: r.GetOnDeadlock() == v1.DeadlockAction_DEADLOCK_ACTION_RELEASE_OWNER,
		Parents:      parentsOf(r.GetParents())}
	if !r.GetDrop() {
		c.Mode = modeOf(r.GetMode())
	}
	return c
}

func parentsOf(refs []*v1.GrantRef) (parents []model.GrantRef) {
	for _, r := range refs {
		parents = append(parents, model.GrantRef{Grant: r.GetGrantId(), Session: r.GetSessionId()})
	}
	return parents
}

func modeOf(m v1.Mode) model.Mode {
	switch m {
	case v1.Mode_MODE_INTENTION_SHARED:
		return model.IS
	case v1.Mode_MODE_INTENTION_EXCLUSIVE:
		return model.IX
	case v1.Mode_MODE_SHARED:
		return model.S
	case v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE:
		return model.SIX
	default:
		return model.X
	}
}

func enumName(value fmt.Stringer, prefix string) string {
	w := strings.TrimPrefix(value.String(), prefix)
	if w == "UNSPECIFIED" {
		return ""
	}
	return w
}

func indexOf(s *v1.Stamp) model.Index { return model.Index{Entry: s.GetIndex(), Offset: s.GetOffset()} }

func observeDone(s *v1.Stamp, session uint64, deadline model.Millis) observation {
	return observation{check.Completed, s.GetTimeMs(), model.Result{At: indexOf(s), Outcome: "DONE", Session: session,
		SessionDeadline: deadline}}
}

// observeBatch returns the result of each command in an Execute response.
func observeBatch(r *v1.ExecuteResponse, commands []model.Command) (all []observation) {
	for i, op := range r.GetResults() {
		if i == len(commands) {
			break
		}
		s := observeDone(nil, commands[i].Session, r.GetDeadlines().GetSessionMs())
		result := &s.result
		switch o := op.GetResult().(type) {
		case *v1.OperationResult_Error:
			all = append(all, observeError(o.Error, commands[i], r.GetDeadlines().GetSessionMs()))
			continue
		case *v1.OperationResult_Acquire:
			s.time, result.At, result.First = o.Acquire.GetStamp().GetTimeMs(), indexOf(o.Acquire.GetStamp()), o.Acquire.GetFirstIndex()
			result.Outcome, result.Ended = enumName(o.Acquire.GetOutcome(), "OUTCOME_"), enumName(o.Acquire.GetEnded(), "END_REASON_")
			result.Grant = grantOf(o.Acquire.GetGrant())
		case *v1.OperationResult_Convert:
			s.time, result.At, result.First = o.Convert.GetStamp().GetTimeMs(), indexOf(o.Convert.GetStamp()), o.Convert.GetFirstIndex()
			result.Outcome, result.Ended = enumName(o.Convert.GetOutcome(), "OUTCOME_"), enumName(o.Convert.GetEnded(), "END_REASON_")
			result.Grant = grantOf(o.Convert.GetGrant())
		case *v1.OperationResult_Release:
			s.time, result.At, result.First = o.Release.GetStamp().GetTimeMs(), indexOf(o.Release.GetStamp()), o.Release.GetFirstIndex()
			result.Grant = model.GrantInfo{ID: commands[i].Grant, Depth: o.Release.GetDepth()}
		case *v1.OperationResult_Renew:
			s.time, result.At, result.First = o.Renew.GetStamp().GetTimeMs(), indexOf(o.Renew.GetStamp()), o.Renew.GetFirstIndex()
		case *v1.OperationResult_Cancel:
			s.time, result.At, result.First = o.Cancel.GetStamp().GetTimeMs(), indexOf(o.Cancel.GetStamp()), o.Cancel.GetFirstIndex()
			result.Outcome, result.Ended = enumName(o.Cancel.GetOutcome(), "OUTCOME_"), enumName(o.Cancel.GetEnded(), "END_REASON_")
			result.Grant = grantOf(o.Cancel.GetGrant())
		}
		all = append(all, s)
	}
	return all
}

func grantOf(g *v1.Grant) model.GrantInfo {
	info := model.GrantInfo{ID: g.GetId(), Token: g.GetToken(), Depth: g.GetDepth(), Cached: g.GetCached(),
		SessionDeadline: g.GetDeadlines().GetSessionMs(), LeaseDeadline: g.GetDeadlines().GetLeaseMs(), MaxHoldDeadline: g.GetDeadlines().GetMaxHoldMs()}
	for _, c := range g.GetClaims() {
		info.Claims = append(info.Claims, claimOf(c))
	}
	// A replay shows a recall that followed the grant.
	info.Notice.Cause = strings.ToLower(enumName(g.GetReleaseRequested().GetCause(), "RELEASE_CAUSE_"))
	return info
}

// observeError classifies an error (HF-7.3). An error with a stamp is a rejection by the lock
// table. Otherwise the reason determines whether the command was not done or its outcome is
// unknown.
func observeError(e *v1.Error, command model.Command, deadline model.Millis) observation {
	if e.GetStamp() != nil {
		s := observeDone(e.GetStamp(), command.Session, deadline)
		s.result.Outcome, s.result.Rejection = "REJECTED", enumName(e.GetReason(), "ERROR_REASON_")
		s.result.Ended = enumName(e.GetEnded(), "END_REASON_")
		return s
	}
	switch e.GetReason() {
	case v1.ErrorReason_ERROR_REASON_NOT_LEADER, v1.ErrorReason_ERROR_REASON_NO_QUORUM,
		v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN, v1.ErrorReason_ERROR_REASON_RATE_LIMITED:
		return observation{status: check.NotDone}
	default:
		return observation{}
	}
}

// decodeError extracts the holdfast.v1.Error detail from a Connect error body, or returns nil.
func decodeError(body []byte) *v1.Error {
	var failure struct {
		Details []struct {
			Type  string `json:"type"`
			Value string `json:"value"`
		} `json:"details"`
	}
	if json.Unmarshal(body, &failure) != nil {
		return nil
	}
	for _, d := range failure.Details {
		raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(d.Value, "="))
		e := &v1.Error{}
		if d.Type == "holdfast.v1.Error" && err == nil && proto.Unmarshal(raw, e) == nil {
			return e
		}
	}
	return nil
}

// claimFields is a Claim, or an AcquireRequest for one name.
type claimFields interface {
	GetName() string
	GetMode() v1.Mode
	GetPermits() uint32
	GetTake() uint32
}

func claimOf(c claimFields) model.Claim {
	if c.GetPermits() > 0 || c.GetTake() > 0 {
		return model.Claim{Name: c.GetName(), Mode: model.IX, Permits: c.GetPermits(), Take: max(1, c.GetTake())}
	}
	return model.Claim{Name: c.GetName(), Mode: modeOf(c.GetMode())}
}
