package holdfast

import (
	"context"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// declarationKey is the context key of one client's declaration.
type declarationKey struct{ c *Client }

// Declare returns a context for one run of a job that holds at most the given locks. The job can then
// acquire them one at a time, in any order, with that context or its children. The server defers a
// request while granting it could lead to a deadlock with other declared jobs (HF-11.28).
//
// List each name once, in the strongest mode or with the most permits that the job may need. An
// acquire of anything else returns [ErrDeclarationViolated]. Declare makes no RPC, and the declaration
// needs no cleanup: it is in effect only while the job holds or waits for a lock.
//
// Call Declare for each run, because concurrent runs that share a context count as one job.
// Declarations do not nest: if ctx already has one, Declare returns ctx. Detached acquires ignore it.
func (c *Client) Declare(ctx context.Context, locks ...Lockable) context.Context {
	return c.DeclareWithID(ctx, session.NewNonce(), locks...)
}

// DeclareWithID is like [Client.Declare] for a job that spans processes. Each process passes the same
// locks and the same ID, which has 1 to 128 bytes and is unique to this run of the job (HF-29.5).
func (c *Client) DeclareWithID(ctx context.Context, id string, locks ...Lockable) context.Context {
	if c.declarationOf(ctx, nil) != nil {
		return ctx
	}
	return context.WithValue(ctx, declarationKey{c}, &session.Declaration{ID: id, Claims: c.All(locks...).claims})
}

// declarationOf returns the declaration of ctx or else of its handle or the parent, or nil.
func (c *Client) declarationOf(ctx context.Context, parent *Handle) *session.Declaration {
	if d, ok := ctx.Value(declarationKey{c}).(*session.Declaration); ok {
		return d
	}
	for _, h := range [...]*Handle{scopeOf(ctx, c).handle, parent} { // Bind does not keep the values of the acquire's context
		if h != nil && h.declaration != nil {
			return h.declaration
		}
	}
	return nil
}
