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

// What travels is translated here once more, apart from the code of server and SDK, so that a mistake
// in theirs is not made here too.

// procedure is one kind of call that carries commands.
type procedure struct {
	request  func() proto.Message
	response func() proto.Message
	commands func(proto.Message) []model.Command
	results  func(proto.Message, []model.Command) []seen
}

// seen is what an answer says of one command.
type seen struct {
	fate   check.Status
	time   model.Millis
	result model.Result
}

var procedures = map[string]procedure{
	"/holdfast.v1.LockService/Execute": {
		func() proto.Message { return &v1.ExecuteRequest{} }, func() proto.Message { return &v1.ExecuteResponse{} },
		func(m proto.Message) []model.Command { return ofBatch(m.(*v1.ExecuteRequest)) },
		func(m proto.Message, of []model.Command) []seen { return batchSeen(m.(*v1.ExecuteResponse), of) },
	},
	"/holdfast.v1.SessionService/OpenSession": {
		func() proto.Message { return &v1.OpenSessionRequest{} }, func() proto.Message { return &v1.OpenSessionResponse{} },
		func(m proto.Message) []model.Command { return []model.Command{ofOpening(m.(*v1.OpenSessionRequest))} },
		func(m proto.Message, _ []model.Command) []seen {
			r := m.(*v1.OpenSessionResponse)
			return []seen{done(r.GetStamp(), r.GetSessionId(), r.GetDeadlines().GetSessionMs())}
		},
	},
	"/holdfast.v1.SessionService/RenewSession": {
		func() proto.Message { return &v1.RenewSessionRequest{} }, func() proto.Message { return &v1.RenewSessionResponse{} },
		func(m proto.Message) []model.Command {
			r := m.(*v1.RenewSessionRequest)
			return []model.Command{{Kind: "RenewSession", Session: r.GetSessionId(), Acked: r.GetAcked()}}
		},
		func(m proto.Message, of []model.Command) []seen {
			r := m.(*v1.RenewSessionResponse)
			return []seen{done(r.GetStamp(), of[0].Session, r.GetDeadlines().GetSessionMs())}
		},
	},
	"/holdfast.v1.SessionService/CloseSession": {
		func() proto.Message { return &v1.CloseSessionRequest{} }, func() proto.Message { return &v1.CloseSessionResponse{} },
		func(m proto.Message) []model.Command {
			r := m.(*v1.CloseSessionRequest)
			return []model.Command{{Kind: "CloseSession", Session: r.GetSessionId(), Abandon: r.GetAbandon()}}
		},
		func(m proto.Message, of []model.Command) []seen {
			return []seen{done(m.(*v1.CloseSessionResponse).GetStamp(), of[0].Session, 0)}
		},
	},
}

// millis rounds up: nobody waits, or holds, for less than he asked for.
func millis(d *durationpb.Duration) model.Millis {
	return (d.AsDuration() + time.Millisecond - 1).Milliseconds()
}

func ofOpening(r *v1.OpenSessionRequest) model.Command {
	return model.Command{Kind: "OpenSession", Namespace: cmp.Or(r.GetNamespace(), "default"), TTL: millis(r.GetTtl()), Metadata: r.GetMetadata(),
		Nonce: r.GetNonce()}
}

func ofBatch(r *v1.ExecuteRequest) (all []model.Command) {
	for _, op := range r.GetOperations() {
		var c model.Command
		switch o := op.GetOperation().(type) {
		case *v1.Operation_Acquire:
			c = ofAcquire(o.Acquire)
		case *v1.Operation_Release:
			c = model.Command{Kind: "Release", Request: o.Release.GetRequestId(), Grant: o.Release.GetGrantId()}
		case *v1.Operation_Convert:
			c = ofConvert(o.Convert)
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

func ofAcquire(r *v1.AcquireRequest) model.Command {
	c := model.Command{Kind: "Acquire", Request: r.GetRequestId(), Owner: r.GetOwner(), Wait: millis(r.GetWait()),
		Lease: millis(r.GetLease()), MaxHold: millis(r.GetMaxHold()), LockDelay: millis(r.GetLockDelay()),
		Priority: r.GetPriority(), Metadata: r.GetMetadata(), NoReentry: r.Reentrant != nil && !r.GetReentrant(),
		ReleaseOwner: r.GetOnDeadlock() == v1.DeadlockAction_DEADLOCK_ACTION_RELEASE_OWNER,
		Parents:      parentsOf(r.GetParents())}
	if r.GetName() != "" {
		c.Claims = []model.Claim{{Name: r.GetName(), Mode: modeOf(r.GetMode())}}
	}
	for _, claim := range r.GetClaims() {
		c.Claims = append(c.Claims, model.Claim{Name: claim.GetName(), Mode: modeOf(claim.GetMode())})
	}
	return c
}

func ofConvert(r *v1.ConvertRequest) model.Command {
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

func word(value fmt.Stringer, prefix string) string {
	w := strings.TrimPrefix(value.String(), prefix)
	if w == "UNSPECIFIED" {
		return ""
	}
	return w
}

func at(s *v1.Stamp) model.Index { return model.Index{Entry: s.GetIndex(), Offset: s.GetOffset()} }

func done(s *v1.Stamp, session uint64, deadline model.Millis) seen {
	return seen{check.Completed, s.GetTimeMs(), model.Result{At: at(s), Outcome: "DONE", Session: session,
		SessionDeadline: deadline}}
}

// batchSeen gives what a batch's answer says of each of its commands.
func batchSeen(r *v1.ExecuteResponse, of []model.Command) (all []seen) {
	for i, op := range r.GetResults() {
		if i == len(of) {
			break
		}
		s := done(nil, of[i].Session, r.GetDeadlines().GetSessionMs())
		result := &s.result
		switch o := op.GetResult().(type) {
		case *v1.OperationResult_Error:
			all = append(all, refusedBy(o.Error, of[i], r.GetDeadlines().GetSessionMs()))
			continue
		case *v1.OperationResult_Acquire:
			s.time, result.At, result.First = o.Acquire.GetStamp().GetTimeMs(), at(o.Acquire.GetStamp()), o.Acquire.GetFirstIndex()
			result.Outcome, result.Ended = word(o.Acquire.GetOutcome(), "OUTCOME_"), word(o.Acquire.GetEnded(), "END_REASON_")
			result.Grant = grantOf(o.Acquire.GetGrant())
		case *v1.OperationResult_Convert:
			s.time, result.At, result.First = o.Convert.GetStamp().GetTimeMs(), at(o.Convert.GetStamp()), o.Convert.GetFirstIndex()
			result.Outcome, result.Ended = word(o.Convert.GetOutcome(), "OUTCOME_"), word(o.Convert.GetEnded(), "END_REASON_")
			result.Grant = grantOf(o.Convert.GetGrant())
		case *v1.OperationResult_Release:
			s.time, result.At, result.First = o.Release.GetStamp().GetTimeMs(), at(o.Release.GetStamp()), o.Release.GetFirstIndex()
			result.Grant = model.GrantInfo{ID: of[i].Grant, Depth: o.Release.GetDepth()}
		case *v1.OperationResult_Renew:
			s.time, result.At, result.First = o.Renew.GetStamp().GetTimeMs(), at(o.Renew.GetStamp()), o.Renew.GetFirstIndex()
		case *v1.OperationResult_Cancel:
			s.time, result.At, result.First = o.Cancel.GetStamp().GetTimeMs(), at(o.Cancel.GetStamp()), o.Cancel.GetFirstIndex()
			result.Outcome, result.Ended = word(o.Cancel.GetOutcome(), "OUTCOME_"), word(o.Cancel.GetEnded(), "END_REASON_")
			result.Grant = grantOf(o.Cancel.GetGrant())
		}
		all = append(all, s)
	}
	return all
}

func grantOf(g *v1.Grant) model.GrantInfo {
	info := model.GrantInfo{ID: g.GetId(), Token: g.GetToken(), Depth: g.GetDepth(),
		SessionDeadline: g.GetDeadlines().GetSessionMs(), LeaseDeadline: g.GetDeadlines().GetLeaseMs(), MaxHoldDeadline: g.GetDeadlines().GetMaxHoldMs()}
	for _, c := range g.GetClaims() {
		info.Claims = append(info.Claims, model.Claim{Name: c.GetName(), Mode: modeOf(c.GetMode())})
	}
	return info
}

// refusedBy is what an error says: with a place in the log it was decided there, else nothing was done,
// or nobody knows (HF-7.3).
func refusedBy(e *v1.Error, of model.Command, deadline model.Millis) seen {
	if e.GetStamp() != nil {
		s := done(e.GetStamp(), of.Session, deadline)
		s.result.Outcome, s.result.Rejection = "REJECTED", word(e.GetReason(), "ERROR_REASON_")
		s.result.Ended = word(e.GetEnded(), "END_REASON_")
		return s
	}
	switch e.GetReason() {
	case v1.ErrorReason_ERROR_REASON_NOT_LEADER, v1.ErrorReason_ERROR_REASON_NO_QUORUM,
		v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN, v1.ErrorReason_ERROR_REASON_RATE_LIMITED:
		return seen{fate: check.NotDone}
	default:
		return seen{}
	}
}

// errorIn finds the error of the contract in the body of a failed call.
func errorIn(body []byte) *v1.Error {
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
