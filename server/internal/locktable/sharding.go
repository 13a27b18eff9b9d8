package locktable

import (
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxTokenFloor leaves a later epoch for a recovery (HF-23.1).
const maxTokenFloor = (lockcmd.EpochOrigin+lockcmd.MaxEpoch)*lockcmd.TokensPerEpoch - 1

// Sharding returns the cluster's name, role and directory.
func (t *Table) Sharding() lockcmd.Sharding { return t.globals.sharding }

// Guard returns the guard that commands must carry.
func (t *Table) Guard() lockcmd.IncarnationGuard {
	return lockcmd.IncarnationGuard{Epoch: t.globals.epoch, DirectoryID: t.globals.sharding.DirectoryID, DirectoryEpoch: t.globals.sharding.DirectoryEpoch}
}

// TokenCounter returns a value that no fencing token of this table exceeds.
func (t *Table) TokenCounter() uint64 { return t.globals.tokenCounter }

func (t *Table) refuse(reason error) {
	t.reject(lockcmd.PlacementRefused)
	t.result.Err = reason
}

func (t *Table) requireGuard(guard lockcmd.IncarnationGuard) bool {
	ok := t.globals.sharding.Enabled() && guard == t.Guard()
	if !ok {
		t.reject(lockcmd.WrongIncarnation)
	}
	return ok
}

func (t *Table) requireTokenFloor(floor uint64) bool {
	if t.globals.version != lockcmd.InitialVersion && lockcmd.IsV0Token(floor) {
		return true
	}
	if floor > maxTokenFloor {
		t.refuse(fmt.Errorf("the token floor %d exceeds %d", floor, uint64(maxTokenFloor)))
	}
	return floor <= maxTokenFloor
}

// publishSharding must follow every change of globals.sharding.
func (t *Table) publishSharding() {
	if t.admission.Sharding != t.globals.sharding {
		t.admission = t.admission.Clone()
		t.admission.Sharding = t.globals.sharding
	}
}

// enableSharding reconciles only a directory cluster that is in use. An idle one may have been wiped, or
// restored from a backup that predates the sharding, so other clusters may have its namespaces.
func (t *Table) enableSharding(c *lockcmd.EnableSharding) {
	switch s := t.globals.sharding; {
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
		t.globals.sharding = lockcmd.Sharding{Name: strings.Clone(c.Name), IsDirectory: c.IsDirectory, Reconciled: t.hasLiveSession()}
		t.publishSharding()
		t.succeed()
	}
}

func (t *Table) hasLiveSession() bool { return len(t.sessions) > t.endedSessions.len() }

func (t *Table) attachDirectory(c *lockcmd.AttachDirectory) {
	if !t.requireGuard(c.Guard) {
		return
	}
	s := &t.globals.sharding
	s.DirectoryID, s.DirectoryEpoch = strings.Clone(c.DirectoryID), c.DirectoryEpoch
	if !s.IsDirectory && t.Guard() != c.Guard {
		t.globals.apiTokenVersion = 0 // the versions of two incarnations are not comparable
	}
	t.publishSharding()
	t.succeed()
}

func (t *Table) reconcile(c *lockcmd.Reconcile) {
	if !t.requireGuard(c.Guard) || !t.requireTokenFloor(c.TokenFloor) {
		return
	}
	t.globals.tokenCounter = max(t.globals.tokenCounter, c.TokenFloor)
	t.globals.sharding.Reconciled = true
	t.publishSharding()
	t.succeed()
}
