package doctor

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

const (
	// localTimeout bounds a member's own tests. It exceeds the timeout of a handshake between nodes.
	localTimeout = 2500 * time.Millisecond
	// collectTimeout leaves a member the time to report that one of its tests timed out.
	collectTimeout = localTimeout + time.Second
)

// Cluster is a node's access to the state of the whole cluster. It authorizes nothing.
type Cluster interface {
	Status(context.Context) *v1.GetStatusResponse
	ReadDirectory(context.Context) (*v1.GetDirectoryResponse, error)
	// Barrier blocks until this node has applied everything that was committed before the call.
	Barrier(context.Context) error
	// Load describes this node only.
	Load() overload.Status
}

// Config holds the dependencies and settings of a Doctor. Pointers and functions are required unless they
// say otherwise.
type Config struct {
	Node  *raftnode.Node
	Port  *peerport.Port
	Peers *membership.Peers
	// Cluster and Backups are functions because they are created later. Backups returns nil without a store.
	Cluster func() Cluster
	Backups func() *backup.Scheduler

	// Dir is the data directory. AuditDir is empty unless the audit log has its own.
	Dir, AuditDir string
	// StatDisk is the function of that name, or a test's replacement.
	StatDisk func(path string) (size, available uint64, err error)
	// AuditError returns the reason why the audit log cannot be written, or nil.
	AuditError func() error
	// MemoryLimit is in bytes, and 0 means unlimited. MemoryInUse returns a fraction of it.
	MemoryLimit int64
	MemoryInUse func() float64

	// ExpectedVoters is 0 on a gateway or standby (HF-26.10).
	ExpectedVoters         int
	Authenticates, Sharded bool
	ClientURL              string
	// ClientTLS and PeerTLS are nil without TLS.
	ClientTLS, PeerTLS *certstore.Store
	Key                encryption.KeySource
	// CheckFiles returns the results of checking the other files that the node needs to start.
	CheckFiles func() []error
}

// Doctor collects the facts. It implements rpc.Doctor and prometheus.Collector, and is safe for concurrent use.
type Doctor struct {
	config Config
	sample atomic.Pointer[sample] // never nil

	// Each of these admits one goroutine, so that callers cannot multiply the work or pile up on a hanging disk.
	collecting, readingFiles, probingStore chan struct{}

	rounds    atomic.Uint64 // collections that have started
	last      Facts         // guarded by collecting
	lastRound uint64        // guarded by collecting
}

// New returns a Doctor that has no samples until Run is called.
func New(config Config) *Doctor {
	d := &Doctor{config: config, collecting: make(chan struct{}, 1), readingFiles: make(chan struct{}, 1), probingStore: make(chan struct{}, 1)}
	d.sample.Store(&sample{at: time.Now()})
	return d
}

// Diagnose examines all members. Concurrent calls share a collection, but only one that started after them.
func (d *Doctor) Diagnose(ctx context.Context, withNames bool) (*v1.DiagnoseResponse, error) {
	started := d.rounds.Load()
	select {
	case d.collecting <- struct{}{}:
		defer func() { <-d.collecting }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if d.lastRound <= started {
		round, facts := d.rounds.Add(1), d.collect(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		d.last, d.lastRound = facts, round
	}
	facts := d.last
	facts.WithNames = withNames
	return &v1.DiagnoseResponse{
		Cluster: facts.Status.GetCluster(), NodeId: facts.Status.GetNodeId(), Healthy: facts.Status.GetHealthy(),
		Findings: Examine(facts).ToProto(),
	}, nil
}

func (d *Doctor) collect(ctx context.Context) Facts {
	cluster := d.config.Cluster()
	facts := Facts{
		Status: cluster.Status(ctx), Authenticates: d.config.Authenticates,
		Members: map[string]*peerv1.ExamineResponse{}, MemberErrors: map[string]error{},
	}
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex // guards the maps
	for _, m := range facts.Status.GetMembers() {
		if !m.GetReachable() {
			continue
		}
		wg.Go(func() {
			examine := d.Examine
			if m.GetNodeId() != d.config.Node.ID() {
				examine = d.config.Peers.MemberClient(raftnode.Member{ID: m.GetNodeId(), Address: m.GetPeerAddress()}).Examine
			}
			resp, err := examine(ctx, &peerv1.ExamineRequest{NodeId: m.GetNodeId(), BackupIndex: facts.Status.GetBackup().GetLastBackupIndex()})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				facts.MemberErrors[m.GetNodeId()] = err
			} else {
				facts.Members[m.GetNodeId()] = resp
			}
		})
	}
	directoryErr := errors.New("the cluster has no quorum")
	if facts.Status.GetHealthy() {
		wg.Go(func() { facts.CommitError = cluster.Barrier(ctx) })
		facts.Directory, directoryErr = cluster.ReadDirectory(ctx)
	}
	if d.config.Sharded {
		facts.DirectoryError = directoryErr
	}
	wg.Wait()
	facts.Now = time.Now()
	facts.Tokens, facts.Quotas = d.tokens(facts.Now), d.quotas()
	d.config.Node.View(func(t locktable.Table) { facts.Policy = t.AdmissionState().Policy.Document() })
	return facts
}
