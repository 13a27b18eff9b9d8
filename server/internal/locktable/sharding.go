package locktable

import (
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxTokenFloor leaves a later epoch for a recovery (HF-23.1).
const maxTokenFloor = (lockcmd.EpochOrigin+lockcmd.MaxEpoch)*lockcmd.TokensPerEpoch - 1

func (t *engine) Sharding() lockcmd.Sharding { return t.state.Globals.Sharding }

func (t *engine) Guard() lockcmd.IncarnationGuard {
	return lockcmd.IncarnationGuard{Epoch: t.state.Globals.Epoch, DirectoryID: t.state.Globals.Sharding.DirectoryID, DirectoryEpoch: t.state.Globals.Sharding.DirectoryEpoch}
}

func (t *engine) TokenCounter() uint64 { return t.state.Globals.TokenCounter }

func (t *engine) refuse(reason error) {
	t.reject(lockcmd.PlacementRefused)
	t.result.Err = reason
}

func (t *engine) requireGuard(guard lockcmd.IncarnationGuard) bool {
	ok := t.state.Globals.Sharding.Enabled() && guard == t.Guard()
	if !ok {
		t.reject(lockcmd.WrongIncarnation)
	}
	return ok
}

func (t *engine) requireTokenFloor(floor uint64) bool {
	if t.state.Globals.Version != lockcmd.InitialVersion && lockcmd.IsV0Token(floor) {
		return true
	}
	if floor > maxTokenFloor {
		t.refuse(fmt.Errorf("the token floor %d exceeds %d", floor, uint64(maxTokenFloor)))
	}
	return floor <= maxTokenFloor
}

// enableSharding reconciles only a directory cluster that is in use. An idle one may have been wiped, or
// restored from a backup that predates the sharding, so other clusters may have its namespaces.
func (t *engine) enableSharding(c *lockcmd.EnableSharding) {
	switch s := t.state.Globals.Sharding; {
	case c.Name == "":
		t.refuse(errors.New("the cluster name is empty"))
	case s.Enabled() && s.Name != c.Name:
		t.refuse(fmt.Errorf("the cluster is already named %s", s.Name))
	case s.Enabled() && s.IsDirectory != c.IsDirectory:
		t.refuse(errors.New("a cluster cannot change between directory and member"))
	case s.Enabled():
		t.succeed()
	case !c.IsDirectory && t.hasLiveSession():
		t.refuse(errors.New("a cluster with open sessions cannot become a member"))
	default:
		t.state.Globals.Sharding = lockcmd.Sharding{Name: strings.Clone(c.Name), IsDirectory: c.IsDirectory, Reconciled: t.hasLiveSession()}
		t.state.PublishSharding()
		t.succeed()
	}
}

func (t *engine) hasLiveSession() bool { return len(t.state.Sessions) > t.state.EndedSessions.Len() }

func (t *engine) attachDirectory(c *lockcmd.AttachDirectory) {
	if !t.requireGuard(c.Guard) {
		return
	}
	s := &t.state.Globals.Sharding
	s.DirectoryID, s.DirectoryEpoch = strings.Clone(c.DirectoryID), c.DirectoryEpoch
	if !s.IsDirectory && t.Guard() != c.Guard {
		t.state.Globals.APITokenVersion = 0 // the versions of two incarnations are not comparable
	}
	t.state.PublishSharding()
	t.succeed()
}

func (t *engine) reconcile(c *lockcmd.Reconcile) {
	if !t.requireGuard(c.Guard) || !t.requireTokenFloor(c.TokenFloor) {
		return
	}
	t.state.Globals.TokenCounter = max(t.state.Globals.TokenCounter, c.TokenFloor)
	t.state.Globals.Sharding.Reconciled = true
	t.state.PublishSharding()
	t.succeed()
}
