package locktable

import (
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
)

// Sharding (HF-30).
//
// The table knows which namespaces it serves, and nothing about moves, deadlines or addresses. Package
// directory decides those and sends the commands below, which have no principal.

type (
	// EnableSharding gives the cluster its name and role, permanently (HF-30.1).
	EnableSharding struct {
		Name        string
		IsDirectory bool
	}

	// AttachDirectory replaces the directory in the guard (HF-30.2).
	AttachDirectory struct {
		Guard          IncarnationGuard
		DirectoryID    string
		DirectoryEpoch uint32
	}

	// SetPlacement advances the placement of a namespace. It succeeds without effect unless the new
	// placement comes after the current one (HF-30.3).
	SetPlacement struct {
		Guard      IncarnationGuard
		Placement  Placement
		TokenFloor uint64 // later tokens exceed it
		Settings   []byte // from ExportSettings; empty keeps the current settings
		// MayDecline makes the namespace Away in the new generation if the settings are refused. A duplicate
		// of the command then has no effect, so the namespace can safely go elsewhere.
		MayDecline bool
	}

	// ImportTombstones adds a page of tombstones to a namespace before it is served (HF-30.14). It succeeds
	// without effect if that page has been added, or if the placement has reached Generation.
	ImportTombstones struct {
		Guard      IncarnationGuard
		Namespace  string
		Generation uint64 // in which the namespace is to be served
		Index      uint32 // number of earlier pages
		Age        Millis // shortens the tombstones
		Page       []byte // from ExportTombstones
		Imposed    bool   // marks the tombstones as imposed (HF-4.14)
	}

	// Reconcile lets a new or recovered cluster serve its namespaces (HF-30.9).
	Reconcile struct {
		Guard      IncarnationGuard
		TokenFloor uint64 // later tokens exceed it
	}

	// UpdateDirectory writes directory records atomically (HF-30.12).
	UpdateDirectory struct {
		ExpectedRevision uint64
		Records          []catalog.DirectoryRecord
	}

	// SyncTokens replaces the API tokens that were copied from the directory cluster (HF-30.13).
	SyncTokens struct {
		Guard  IncarnationGuard
		Tokens []byte // from ExportTokens
	}
)

// IncarnationGuard identifies the incarnations of this cluster and of the directory for which a command is meant.
// The command is rejected with WrongIncarnation unless it equals Table.Guard (HF-30.2).
type IncarnationGuard struct {
	Epoch          uint32
	DirectoryID    string
	DirectoryEpoch uint32
}

// Sharding is the cluster's place among several clusters. The zero value means that it is not sharded.
type Sharding struct {
	Name           string
	IsDirectory    bool
	DirectoryID    string // empty until the first AttachDirectory
	DirectoryEpoch uint32
	Reconciled     bool // if false, the cluster serves no namespace
}

// Enabled reports whether the cluster is sharded.
func (s Sharding) Enabled() bool { return s.Name != "" }

// maxTokenFloor leaves a later epoch for a recovery (HF-23.1).
const maxTokenFloor = (EpochOrigin+MaxEpoch)*tokensPerEpoch - 1

// Sharding returns the cluster's name, role and directory.
func (t *Table) Sharding() Sharding { return t.globals.sharding }

// Guard returns the guard that commands must carry.
func (t *Table) Guard() IncarnationGuard {
	return IncarnationGuard{t.globals.epoch, t.globals.sharding.DirectoryID, t.globals.sharding.DirectoryEpoch}
}

// TokenCounter returns a value that no fencing token of this table exceeds.
func (t *Table) TokenCounter() uint64 { return t.globals.tokenCounter }

func (t *Table) refuse(reason error) {
	t.reject(PlacementRefused)
	t.result.Err = reason
}

func (t *Table) requireGuard(guard IncarnationGuard) bool {
	ok := t.globals.sharding.Enabled() && guard == t.Guard()
	if !ok {
		t.reject(WrongIncarnation)
	}
	return ok
}

func (t *Table) requireTokenFloor(floor uint64) bool {
	if t.globals.version != initialVersion && IsV0Token(floor) {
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
		t.admission = t.admission.clone()
		t.admission.Sharding = t.globals.sharding
	}
}

// enableSharding reconciles only a directory cluster that is in use. An idle one may have been wiped, or
// restored from a backup that predates the sharding, so other clusters may have its namespaces.
func (t *Table) enableSharding(c *EnableSharding) {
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
		t.globals.sharding = Sharding{Name: strings.Clone(c.Name), IsDirectory: c.IsDirectory, Reconciled: t.hasLiveSession()}
		t.publishSharding()
		t.succeed()
	}
}

func (t *Table) hasLiveSession() bool { return len(t.sessions) > t.endedSessions.len() }

func (t *Table) attachDirectory(c *AttachDirectory) {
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

func (t *Table) reconcile(c *Reconcile) {
	if !t.requireGuard(c.Guard) || !t.requireTokenFloor(c.TokenFloor) {
		return
	}
	t.globals.tokenCounter = max(t.globals.tokenCounter, c.TokenFloor)
	t.globals.sharding.Reconciled = true
	t.publishSharding()
	t.succeed()
}
