package directory

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

const (
	// confirmationTimeout is how long a request waits for a member to be confirmed, which normally takes one call.
	confirmationTimeout = time.Second
	gateInterval        = 10 * time.Millisecond
)

// Gate returns a proposer that passes nothing to next until the lock table knows what it may serve (HF-31.2,
// HF-31.16, HF-31.17). Audit records are exempt, because the changes that it waits for are audited.
func (n *Node) Gate(next router.Proposer) router.Proposer { return gatedProposer{next, n} }

type gatedProposer struct {
	router.Proposer
	node *Node
}

func (p gatedProposer) Submit(ctx context.Context, batch proposer.Batch) (proposer.Response, error) {
	if !isAuditRecord(batch) {
		if err := p.node.admit(ctx, batch.Commands...); err != nil {
			return proposer.Response{}, err
		}
	}
	return p.Proposer.Submit(ctx, batch)
}

func isAuditRecord(batch proposer.Batch) bool {
	if len(batch.Commands) != 1 {
		return false
	}
	_, ok := batch.Commands[0].(*lockcmd.RecordAction)
	return ok
}

// admit returns nil when the leader may propose the commands of a client. Reads and administration wait only for the
// first check, so that an operator can reach a member whose directory is down.
func (n *Node) admit(ctx context.Context, commands ...lockcmd.Command) error {
	if err := n.enable(ctx); err != nil || !n.isUnconfirmed(n.Local.AdmissionState().Sharding) {
		return err
	}
	blocked := func() bool {
		return slices.ContainsFunc(commands, func(c lockcmd.Command) bool { return mayUseLocks(n.Local.AdmissionState(), c) })
	}
	n.awaitConfirmation(ctx, func() bool { return blocked() || len(n.Directory) > 0 && !n.checked.Load() })
	if blocked() {
		return n.requireConfirmation()
	}
	return nil
}

// mayUseLocks reports whether a command can grant a lock, or make a client trust one for longer. The table itself
// refuses new sessions in a namespace that it does not serve.
func mayUseLocks(state *lockcmd.AdmissionState, command lockcmd.Command) bool {
	switch c := command.(type) { //nolint:gochecksumtype // the other commands have the session in their subject
	case *lockcmd.OpenSession:
		return state.Serves(c.Namespace)
	case *lockcmd.Acquire:
		return c.Session != 0 || state.Serves(c.Namespace)
	}
	return command.Subject().Session != 0
}

// altersEvidence reports whether a request changes the records that could reveal a revert of this cluster.
func (n *Node) altersEvidence(req proto.Message) bool {
	switch req := req.(type) {
	case *dirv1.ApplyRequest:
		return req.GetPlace() != nil || req.GetReconcile() != nil
	case *v1.MoveNamespaceRequest, *v1.AbortMoveRequest, *v1.ForgetClusterRequest:
		return n.Local.AdmissionState().Sharding.IsDirectory
	}
	return false
}

// admitChange holds back such a request while the cluster is unconfirmed.
func (n *Node) admitChange(ctx context.Context) error {
	n.awaitConfirmation(ctx, func() bool { return true })
	return n.requireConfirmation()
}

func (n *Node) awaitConfirmation(ctx context.Context, needed func() bool) {
	timeout := confirmationTimeout
	if n.Local.AdmissionState().Sharding.IsDirectory {
		timeout += inquiryTimeout
	}
	for deadline := time.Now().Add(timeout); n.isUnconfirmed(n.Local.AdmissionState().Sharding) && needed(); {
		if ctx.Err() != nil || time.Now().After(deadline) {
			return
		}
		time.Sleep(gateInterval)
	}
}

func (n *Node) requireConfirmation() error {
	s := n.Local.AdmissionState().Sharding
	if !n.isUnconfirmed(s) {
		return nil
	}
	condition := "the directory has confirmed its namespaces"
	if s.IsDirectory {
		condition = "it has compared the directory with the records of its members"
	}
	return apierror.Wrap(&v1.Error{
		Reason: apierror.NamespaceUnavailable, Message: "cluster " + s.Name + " grants no locks until " + condition,
		Hint: "the request had no effect; retry it, and run `holdfast cluster doctor` if the error persists",
	})
}
