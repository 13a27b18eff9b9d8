package lockcmd

import (
	"cmp"
	"fmt"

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

// PlacementState is what a cluster does with a namespace.
type PlacementState uint8

// The states of one generation, in order.
const (
	Serving  PlacementState = iota
	Draining                // only holders get new grants (HF-30.4)
	Revoking                // the holders' sessions have ended, and nothing is granted (HF-30.5)
	Lapsed                  // the move has timed out, so the namespace grants locks again (HF-30.4)
	Sealed                  // no longer served, and ready for export (HF-30.6)
	Away                    // in another cluster
)

func (s PlacementState) String() string {
	if s > Away {
		return fmt.Sprintf("state %d", s)
	}
	return [...]string{"serving", "draining", "revoking", "lapsed", "sealed", "away"}[s]
}

// Placement is this cluster's part in serving one namespace.
type Placement struct {
	Namespace  string
	Generation uint64
	State      PlacementState
	Home       string // name of a cluster; the table does not interpret it
}

// After reports whether p supersedes other.
func (p Placement) After(other Placement) bool {
	return cmp.Or(cmp.Compare(p.Generation, other.Generation), cmp.Compare(p.State, other.State)) > 0
}
