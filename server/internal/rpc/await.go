package rpc

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/waiters"
)

// Waiters park calls that wait, at the leader.
type Waiters interface {
	Await(ctx context.Context, call waiters.Call) (waiters.Answer, error)
}

// parks tells whether an operation may wait. An acquire without a session counts as one that does:
// if its call breaks off the node must cancel it, and those who wait are looked after.
func parks(op *v1.Operation) bool {
	acquire := op.GetAcquire()
	return waits(op) || acquire != nil && acquire.GetSessionId() == 0
}

// waits tells whether an operation has time to wait.
func waits(op *v1.Operation) bool {
	return op.GetAcquire().GetWait().AsDuration() > 0 || op.GetConvert().GetWait().AsDuration() > 0
}

// giveNonce gives an acquire without a session a nonce if it has none, so that it can be tried
// again, at another node too, without being done twice (HF-4.12).
func giveNonce(acquire *v1.AcquireRequest) (given bool) {
	if acquire == nil || acquire.GetSessionId() != 0 || acquire.GetNonce() != "" {
		return false
	}
	acquire.Nonce = rand.Text()
	return true
}

// await brings an operation that may wait to the leader, and gives its final outcome. If that is not known, or the
// caller has gone, and nobody could ask again, it looks after what an acquire without a session may have led to.
func (s *Services) await(ctx context.Context, op *v1.Operation) (*v1.OperationResult, error) {
	nodeNonce := giveNonce(op.GetAcquire())
	command, invalid := operation(alone, op, locktable.Caller{Principal: principal(ctx)}, new(commandRoom))
	if invalid != nil {
		return nil, &Failure{invalid}
	}
	if waits(op) {
		if refusal := s.Budget.stay(callBytes); refusal != nil {
			return nil, &Failure{refusal}
		}
		defer s.Budget.leave(callBytes)
	}
	result, detail := s.awaitOutcome(ctx, op, command)
	left := ctx.Err() != nil
	unknown := detail.GetReason() == v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN
	if unknown && (left || nodeNonce) || result != nil && left && nodeNonce {
		if left || s.stopping.Err() != nil {
			s.abandon(ctx, command, nodeNonce)
		} else {
			go s.recovered("cancel", func() { s.abandon(ctx, command, nodeNonce) }) // the caller need not wait for it
		}
	}
	if detail != nil {
		return nil, &Failure{detail}
	}
	return result, nil
}

// awaitOutcome tries until there is an outcome, or no hope. The wait belongs to the state: if the leader
// goes, or the connection to it, the same request is found again.
func (s *Services) awaitOutcome(
	ctx context.Context, op *v1.Operation, command locktable.Command,
) (*v1.OperationResult, *v1.Error) {
	r := s.retry([]locktable.Command{command})
	for {
		start := time.Now()
		result := s.tryAwait(ctx, op, command)
		detail := result.GetError()
		if detail == nil {
			return result, nil
		}
		if waits(op) && detail.GetReason() == v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN &&
			time.Since(start) > pauseMost {
			// It waited for some time before it broke: patience begins anew.
			r.until = time.Now().Add(patience)
		}
		if s.stopping.Err() != nil || !r.again(ctx, detail) {
			return nil, r.verdict(detail)
		}
	}
}

// isAlone tells an acquire without a session.
func isAlone(command locktable.Command) bool {
	acquire, ok := command.(*locktable.Acquire)
	return ok && acquire.Session == 0
}

func abandonment(acquire *locktable.Acquire) *peerv1.Call {
	return &peerv1.Call{Principal: acquire.Principal, Call: &peerv1.Call_Abandon{
		Abandon: &peerv1.Abandon{Namespace: acquire.Namespace, Nonce: acquire.Nonce},
	}}
}

// deserted cancels an acquire that another node has brought and has not come back for, if this node leads. If it does
// not, the other one may have found whoever does.
func (s *Services) deserted(ctx context.Context, acquire *locktable.Acquire) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	call := abandonment(acquire)
	room := new(callRoom)
	if commands, invalid := commandsOf(call, &room.commands); invalid == nil {
		s.carry(ctx, call, commands, room)
	}
}

// abandon cancels an acquire without a session whose caller does not hear what came of it (HF-4.12). If the
// grant came first, and nobody can ask for it again, it is released. Whatever kept the answer from the caller may keep
// this from being done, too, so it is tried for as long as the acquire may have an effect; then its ttl ends it.
func (s *Services) abandon(ctx context.Context, command locktable.Command, release bool) {
	if !isAlone(command) {
		return
	}
	acquire := command.(*locktable.Acquire)
	ctx = context.WithoutCancel(ctx)
	over := time.After(time.Duration(acquire.WaitLimit+acquire.TTL) * time.Millisecond)
	for !s.tryAbandon(ctx, acquire, release) {
		select {
		case <-time.After(patience):
		case <-over:
			return
		case <-s.stopping.Done():
			return
		}
	}
}

func (s *Services) tryAbandon(ctx context.Context, acquire *locktable.Acquire, release bool) (done bool) {
	call := abandonment(acquire)
	reply, err := s.bring(ctx, call)
	came := reply.GetOperation().GetCancel()
	if err != nil || !release || came.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		return err == nil
	}
	call.Call = &peerv1.Call_Operation{Operation: &v1.Operation{
		Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{
			GrantId: came.GetGrant().GetId(), SessionId: reply.GetAbandonedSessionId(),
		}},
	}}
	_, err = s.bring(ctx, call)
	return err == nil
}

// tryAwait parks an operation at whoever leads at this moment.
func (s *Services) tryAwait(ctx context.Context, op *v1.Operation, command locktable.Command) *v1.OperationResult {
	if s.Proposer.Leads() {
		return s.park(ctx, waiters.Call{Command: command})
	}
	_, addr := s.otherLeader()
	if addr == "" {
		return errorResult(noQuorum())
	}
	ctx, cancel := until(ctx, s.stopping)
	defer cancel()
	request := &peerv1.AwaitRequest{Principal: principal(ctx)}
	switch o := op.GetOperation().(type) {
	case *v1.Operation_Acquire:
		request.Call = &peerv1.AwaitRequest_Acquire{Acquire: o.Acquire}
	case *v1.Operation_Convert:
		request.Call = &peerv1.AwaitRequest_Convert{Convert: o.Convert}
	}
	response, err := s.Peers.Client(addr).Await(s.whileLeading(ctx, addr), request)
	switch {
	case err != nil && ctx.Err() != nil:
		return errorResult(unknownOutcome(fmt.Errorf("%w: %w", proposer.ErrOutcomeUnknown, context.Cause(ctx))))
	case err != nil:
		return errorResult(s.peerError(err))
	}
	switch reply := response.GetReply().(type) {
	case *peerv1.AwaitResponse_Acquire:
		return &v1.OperationResult{Result: &v1.OperationResult_Acquire{Acquire: reply.Acquire}}
	case *peerv1.AwaitResponse_Convert:
		return &v1.OperationResult{Result: &v1.OperationResult_Convert{Convert: reply.Convert}}
	}
	return errorResult(response.GetError())
}

// park parks an operation here.
func (s *Services) park(ctx context.Context, call waiters.Call) *v1.OperationResult {
	s.Observer.Parked(1)
	defer s.Observer.Parked(-1)
	given, err := s.Waiters.Await(ctx, call)
	if errors.Is(err, waiters.ErrDeserted) {
		s.deserted(ctx, call.Command.(*locktable.Acquire))
	}
	if err != nil {
		return errorResult(s.submitError(err))
	}
	a := answer{Result: &given.Result, time: given.Time}
	tally{}.count(call.Command, &a).tell(s.Observer)
	result := a.operation(call.Command, new(resultRoom))
	setCluster(result, s.ownCluster())
	return result
}

func errorResult(detail *v1.Error) *v1.OperationResult {
	return &v1.OperationResult{Result: &v1.OperationResult_Error{Error: detail}}
}

// until gives a context that ends also when another one does, for the same cause.
func until(ctx, end context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	unhook := context.AfterFunc(end, func() { cancel(context.Cause(end)) })
	return ctx, func() {
		unhook()
		cancel(nil)
	}
}

// do carries out an operation that was called by itself, and gives its result as a caller of this
// node sees it.
func (s *Services) do(ctx context.Context, op *v1.Operation) (*v1.OperationResult, error) {
	result, err := s.attend(ctx, op)
	if err != nil {
		return nil, err
	}
	if detail := result.GetError(); detail != nil {
		return nil, &Failure{detail}
	}
	s.addressed(result)
	return result, nil
}

func (s *Services) attend(ctx context.Context, op *v1.Operation) (*v1.OperationResult, error) {
	if parks(op) {
		return s.await(ctx, op)
	}
	reply, err := s.bring(ctx, &peerv1.Call{
		Principal: principal(ctx), Call: &peerv1.Call_Operation{Operation: op},
	})
	return reply.GetOperation(), err
}

// ownCluster names the history that the table of this node belongs to.
func (s *Services) ownCluster() *v1.ClusterRef {
	id, epoch := s.Cluster()
	return &v1.ClusterRef{ClusterId: id, Epoch: epoch}
}

// addressed completes a result for a caller of this node: where the leader is, and how long a
// grant may be relied on.
func (s *Services) addressed(result *v1.OperationResult) {
	switch r := result.GetResult().(type) {
	case *v1.OperationResult_Acquire:
		s.address(r.Acquire.GetCluster())
		expires(r.Acquire.GetGrant(), r.Acquire.GetStamp())
	case *v1.OperationResult_Release:
		s.address(r.Release.GetCluster())
	case *v1.OperationResult_Convert:
		s.address(r.Convert.GetCluster())
		expires(r.Convert.GetGrant(), r.Convert.GetStamp())
	case *v1.OperationResult_Renew:
		s.address(r.Renew.GetCluster())
		expires(r.Renew.GetGrant(), r.Renew.GetStamp())
	case *v1.OperationResult_Cancel:
		s.address(r.Cancel.GetCluster())
		expires(r.Cancel.GetGrant(), r.Cancel.GetStamp())
	}
}

// address tells the caller where the leader is.
func (s *Services) address(cluster *v1.ClusterRef) {
	if cluster != nil {
		cluster.Term, cluster.Leader = s.Node.Term(), s.leaderURL()
	}
}

// expires tells how long a grant may be relied on, as of an answer that was stamped just now.
func expires(g *v1.Grant, at *v1.Stamp) {
	d := g.GetDeadlines()
	if d == nil {
		return
	}
	least := earliest(locktable.Deadlines{
		Session: d.GetSessionMs(), Lease: d.GetLeaseMs(), MaxHold: d.GetMaxHoldMs(),
	})
	g.ExpiresIn = left(least, at.GetTimeMs())
}
