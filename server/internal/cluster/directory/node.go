// Package directory distributes namespaces over several clusters. One cluster stores the directory, and
// its leader brings the placement records of all clusters in line with it. DESIGN.md explains why two
// clusters never serve one namespace.
package directory

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Local is this node's access to its own cluster.
type Local interface {
	// View calls read with the local lock table, which may be stale.
	View(read func(locktable.Table))
	// AdmissionState returns a part of that table without locking it.
	AdmissionState() *lockcmd.AdmissionState
	// Term returns the current Raft term.
	Term() uint64
	// Barrier succeeds if this node is still the leader, so that its table has every earlier command.
	Barrier(ctx context.Context) error
	// Reverted starts a grace period with tokens above a floor, and reports the evidence to operators.
	Reverted(ctx context.Context, evidence string, tokenFloor uint64) error
	// Diverged stops this node for good, because its cluster has lost decisions that others have acted on.
	Diverged(ctx context.Context, evidence string)
	// IsLeader reports whether this node accepts commands.
	IsLeader() bool
	// Submit commits a command. After an error, the command may still be applied.
	Submit(ctx context.Context, command lockcmd.Command) (lockcmd.Result, error)
	// Audit runs an action and records it in the audit log. The empty principal stands for this node.
	Audit(ctx context.Context, principal, action, target string, run func() error) error
}

// Transport calls other clusters.
type Transport interface {
	// Call sends a request of DirectoryService to the endpoints until one of them succeeds.
	Call(ctx context.Context, endpoints []string, req proto.Message) (proto.Message, error)
}

// Config configures a Node. The first three fields are empty on a node without sharding settings.
type Config struct {
	Name      string
	Clusters  map[string][]string // endpoints by cluster name; set only in the directory cluster
	Directory []string            // endpoints of the directory cluster; set only in a member

	Authenticates bool // whether this node authenticates its clients
	StartOffline  bool // a member confirms itself if the directory does not

	Local        Local
	Confirmation Confirmation
	Transport    Transport
	Logger       *slog.Logger
	Now          func() time.Time
	// CheckClock returns the evidence that the date of Now is wrong, or nil.
	CheckClock func() error
}

// Node is one node's part in sharding. It is safe for concurrent use.
type Node struct {
	Config
	enabled atomic.Bool // EnableSharding has been applied or refused
	decoded atomic.Pointer[storedDirectory]
	tokens  atomic.Pointer[tokenExport]
	moves   *prometheus.CounterVec

	pageBytes int // of the tombstones in an export; tests lower it

	checked atomic.Bool // a membership check has finished
	resumed resumption  // only checkMembership uses it

	// mu guards the fields below, which any failover may lose. It is never held during a call.
	mu          sync.Mutex
	changed     chan struct{}                     // closed and replaced when this node changes the directory
	polls       map[string]pollResult             // by cluster name
	lossSeen    map[uint64]time.Time              // when this node first saw a loss, by its version
	problem     string                            // error of the last call to supervise
	aborts      map[string]abortDetail            // by namespace
	progress    map[string]*dirv1.InspectResponse // the last report of each cluster that was not unconfirmed
	refusal     string                            // why the last request for a confirmation failed
	lastContact time.Time
	lastSweep   time.Time
	exportSeen  map[string]seenExport // by namespace
}

// New returns a Node. The caller must also call Run.
func New(config Config) *Node {
	return &Node{
		Config: config, moves: newMoveCounter(), pageBytes: locktable.ExportPageBytes,
		changed: make(chan struct{}), polls: map[string]pollResult{}, lossSeen: map[uint64]time.Time{}, aborts: map[string]abortDetail{},
		exportSeen: map[string]seenExport{}, progress: map[string]*dirv1.InspectResponse{},
	}
}

// Handle executes a request of NamespaceService or DirectoryService on the leader. The caller must have
// validated and authorized it.
func (n *Node) Handle(ctx context.Context, principal string, req proto.Message) (proto.Message, error) {
	if err := n.enable(ctx); err != nil {
		return nil, err
	}
	if n.altersEvidence(req) {
		if err := n.admitChange(ctx); err != nil {
			return nil, err
		}
	}
	switch req := req.(type) {
	case *dirv1.IdentifyRequest:
		return &dirv1.IdentifyResponse{}, n.identify(req)
	case *dirv1.CheckMembershipRequest:
		return n.answerMember(ctx, req)
	case *dirv1.InspectRequest:
		return n.inspect(req)
	case *dirv1.ApplyRequest:
		return n.apply(ctx, principal, req)
	case *v1.GetDirectoryRequest:
		return n.describe(), nil
	case *v1.MoveNamespaceRequest:
		return n.startMove(ctx, principal, req)
	case *v1.AbortMoveRequest:
		return n.abortMove(ctx, req)
	case *v1.ForgetClusterRequest:
		return n.forgetCluster(ctx, req)
	case *v1.ForceReconcileRequest:
		return &v1.ForceReconcileResponse{}, n.forceReconcile(ctx, req)
	}
	return nil, apierror.Wrap(apierror.Unsupported("request", proto.MessageName(req)))
}

// enable marks the cluster as sharded if the settings say so. The leader must call it before it proposes
// a client's command, because a restored table may predate the sharding (HF-31.2). A cluster that
// contradicts the settings keeps working as before, and GetDirectory reports the conflict.
func (n *Node) enable(ctx context.Context) error {
	if n.Name == "" || n.enabled.Load() {
		return nil
	}
	if n.load().Name == "" {
		if _, err := n.Local.Submit(ctx, &lockcmd.EnableSharding{Name: n.Name, IsDirectory: len(n.Clusters) > 0}); err != nil {
			return err
		}
	}
	n.enabled.Store(true)
	return nil
}

// checkSettings compares this node's settings with the replicated state.
func (n *Node) checkSettings(s state) error {
	switch {
	case s.Name == n.Name && s.IsDirectory == (len(n.Clusters) > 0):
		return nil
	case s.Name == "":
		return refusef("a cluster with sessions cannot become a member; end them and restart the leader")
	case s.IsDirectory:
		return refusef("this is the directory cluster, so its leader needs --sharding-name %s and --sharding-clusters", s.Name)
	}
	return refusef("this is a member cluster, so its leader needs --sharding-name %s and --sharding-directory", s.Name)
}

// Locate returns the cluster to which a client should be redirected, or nil if none is known. It must
// not be called within a view of the table.
func (n *Node) Locate(namespace string) *v1.NamespaceHome {
	s := n.load()
	entry := entryOf(s.dir, namespace)
	home := s.locate(entry.GetHome())
	if home != nil {
		home.Namespace, home.Generation = namespace, entry.GetGeneration()
	}
	return home
}

// call sends a request to a cluster. The directory cluster is never called through its endpoints, which
// would lead a restored copy to the live cluster.
func call[Response proto.Message](ctx context.Context, n *Node, s state, name string, req proto.Message) (Response, error) {
	var resp proto.Message
	var err error
	if name == s.Name {
		resp, err = n.Handle(ctx, "", req)
	} else {
		resp, err = n.Transport.Call(ctx, s.dir.GetClusters()[name].GetEndpoints(), req)
	}
	typed, _ := resp.(Response)
	return typed, err
}

// submit commits a command, and turns its rejection into an error.
func (n *Node) submit(ctx context.Context, command lockcmd.Command) error {
	result, err := n.Local.Submit(ctx, command)
	switch {
	case err != nil || result.Outcome != lockcmd.Rejected:
		return err
	case result.Rejection == lockcmd.RevisionMismatch:
		return errConflict
	case result.Rejection == lockcmd.WrongIncarnation:
		return errWrongIncarnation
	case result.Err != nil:
		return refusef("%v", result.Err)
	}
	return refusef("the command was rejected with code %d", result.Rejection)
}

var (
	errConflict         = refusef("the directory changed during the request; try again")
	errWrongIncarnation = refusef("the change is from or for another incarnation")
)

// refusef returns the error for a request that the current state does not allow.
func refusef(format string, args ...any) error {
	return apierror.Wrap(&v1.Error{Reason: apierror.InvalidArgument, Message: fmt.Sprintf(format, args...)})
}

func isRefusal(err error) bool { return apierror.Detail(err).GetReason() == apierror.InvalidArgument }

func invalidf(field, format string, args ...any) error {
	return apierror.Wrap(apierror.Invalid(field, fmt.Sprintf(format, args...), ""))
}

// errorText returns the message of an error, or "" for nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return strings.ToValidUTF8(err.Error(), "?")
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
