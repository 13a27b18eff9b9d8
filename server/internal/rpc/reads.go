package rpc

import (
	"context"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// tableView is the lock table together with what the caller may see of it.
type tableView struct {
	locktable.Table
	filter redact.Filter
}

// mayRead requires read access to a lock.
func mayRead(namespace, name string) guard.Requirement {
	return guard.Requirement{Action: policy.Read, Namespace: namespace, Name: name}
}

// mayReadPartOf requires read access to at least one name at or below prefix.
func mayReadPartOf(namespace, prefix string) guard.Requirement {
	return guard.Requirement{Action: policy.Read, Namespace: namespace, Name: prefix, Partial: true}
}

// readTable authorizes the caller, calls read to fill in resp, and redacts resp (HF-15.7). The read is
// linearizable unless stale is true (HF-9.1). read blocks the state machine, so it should do no more
// than copy data out.
func (s *Services) readTable(ctx context.Context, stale bool, need guard.Requirement, resp proto.Message, read func(*tableView)) error {
	if err := s.beginRead(ctx, stale, need); err != nil {
		return err
	}
	return s.viewTable(ctx, need, resp, read)
}

// beginRead is the first half of readTable. It applies the limits and waits for the read barrier.
func (s *Services) beginRead(ctx context.Context, stale bool, need guard.Requirement) error {
	if err := s.admitRead(ctx, need); err != nil {
		return apierror.ToConnect(err)
	}
	if !stale || s.Guard.NeedsFreshState(ctx) && !s.router.SyncedWithin(maxPolicyAge) {
		if err := s.router.WaitLinearizable(ctx); err != nil {
			return apierror.ToConnect(err)
		}
	}
	return apierror.ToConnect(admission.AcquireReadPermit(ctx))
}

// viewTable is the second half of readTable. A long read calls it repeatedly.
func (s *Services) viewTable(ctx context.Context, need guard.Requirement, resp proto.Message, read func(*tableView)) error {
	view := &tableView{filter: redact.Filter{Namespace: need.Namespace}}
	var denied *v1.Error
	s.Node.View(func(t locktable.Table) { // The policy and the locks come from the same log position.
		view.Table = t
		view.filter.Access, denied = s.Guard.AuthorizeAt(ctx, t.AdmissionState(), need)
		if denied == nil {
			read(view)
		}
	})
	if denied != nil {
		return apierror.ToConnect(denied)
	}
	view.filter.Response(resp)
	return nil
}
