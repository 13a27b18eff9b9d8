package directory

import (
	"context"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// Gate returns a proposer that passes nothing to next until the lock table knows what it may serve (HF-31.2,
// HF-31.10). Audit records are exempt, because the changes that it waits for are audited.
func (n *Node) Gate(next router.Proposer) router.Proposer { return gatedProposer{next, n} }

type gatedProposer struct {
	router.Proposer
	node *Node
}

func (p gatedProposer) Submit(ctx context.Context, batch proposer.Batch) (proposer.Response, error) {
	if !isAuditRecord(batch) {
		if err := p.node.Admit(ctx); err != nil {
			return proposer.Response{}, err
		}
	}
	return p.Proposer.Submit(ctx, batch)
}

func isAuditRecord(batch proposer.Batch) bool {
	if len(batch.Commands) != 1 {
		return false
	}
	_, ok := batch.Commands[0].(*locktable.RecordAction)
	return ok
}
