package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// keepAlive renews the session and lease that a command refers to, or begins a term. Apply calls it for the
// whole batch before any deadline expires (HF-2.8).
func (t *engine) keepAlive(command lockcmd.Command) {
	switch c := command.(type) { //nolint:gochecksumtype // the other commands have no session
	case *lockcmd.Acquire:
		if c.Session != 0 {
			t.extendIfAlive(c.Session, c.Principal)
		} else if c.Nonce != "" {
			t.extendByNonce(state.AcquireNonce(c))
		}
	case *lockcmd.Cancel:
		if c.Session != 0 {
			t.extendIfAlive(c.Session, c.Principal)
		} else {
			t.extendByNonce(state.CancelNonce(c))
		}
	case *lockcmd.Release:
		t.extendCaller(&c.Caller, c.Namespace)
	case *lockcmd.Convert:
		t.extendCaller(&c.Caller, c.Namespace)
	case *lockcmd.Renew:
		t.extendCaller(&c.Caller, c.Namespace)
		if c.ShortenAfter == 0 {
			t.renewBeforeExpiry(c)
		}
	case *lockcmd.OpenSession:
		if c.Nonce != "" {
			t.extendByNonce(state.OpenSessionNonce(c))
		}
	case *lockcmd.RenewSession:
		t.extendIfAlive(c.Session, c.Principal)
	case *lockcmd.CloseSession:
		t.extendIfAlive(c.Session, c.Principal)
	case *lockcmd.BeginTerm:
		t.beginTerm(c)
	}
}

// dispatch executes a command and fills in t.result.
func (t *engine) dispatch(command lockcmd.Command) {
	switch c := command.(type) {
	case *lockcmd.Bootstrap:
		t.bootstrap(c)
	case *lockcmd.OpenSession:
		t.openSession(c)
	case *lockcmd.RenewSession:
		t.renewSession(c)
	case *lockcmd.CloseSession:
		t.closeSession(c)
	case *lockcmd.Acquire:
		t.acquire(c)
	case *lockcmd.Release:
		t.release(c)
	case *lockcmd.Convert:
		t.convert(c)
	case *lockcmd.Renew:
		t.renew(c)
	case *lockcmd.Cancel:
		t.cancel(c)
	case *lockcmd.RequestRelease:
		t.requestRelease(c)
	case *lockcmd.ClearTombstone:
		t.clearTombstone(c)
	case *lockcmd.Freeze:
		t.freeze(c)
	case *lockcmd.Thaw:
		t.thaw(c)
	case *lockcmd.RevokeGrant:
		t.revokeGrant(c)
	case *lockcmd.RevokeSession:
		t.revokeSession(c)
	case *lockcmd.SetLimits:
		t.setLimits(c)
	case *lockcmd.SetSemantics:
		t.setSemantics(c)
	case *lockcmd.EndGrace:
		t.endGrace(c)
	case *lockcmd.Recover:
		t.recoverCluster(c)
	case *lockcmd.SetMemoryFull:
		t.setMemoryFull(c)
	case *lockcmd.SetCapacity:
		t.setCapacity(c)
	case *lockcmd.SetPolicy:
		t.setPolicy(c)
	case *lockcmd.CreateToken:
		t.createToken(c)
	case *lockcmd.RevokeToken:
		t.revokeToken(c)
	case *lockcmd.EnableSharding:
		t.enableSharding(c)
	case *lockcmd.AttachDirectory:
		t.attachDirectory(c)
	case *lockcmd.SetPlacement:
		t.setPlacement(c)
	case *lockcmd.ImportTombstones:
		t.importTombstones(c)
	case *lockcmd.Reconcile:
		t.reconcile(c)
	case *lockcmd.UpdateDirectory:
		t.updateDirectory(c)
	case *lockcmd.SyncTokens:
		t.syncTokens(c)
	case *lockcmd.BeginTerm, *lockcmd.RecordAction: // keepAlive has begun the term
		t.succeed()
	}
}
