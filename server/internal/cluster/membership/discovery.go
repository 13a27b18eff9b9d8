package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// A node without state finds its cluster by discovery (HF-10.9). In each round, it calls
// Describe on every address in --join. If any node belongs to a cluster, this node joins that
// cluster. Otherwise, with BootstrapExpect = N, the node with the lowest ID bootstraps a cluster of
// N voters once all N report that they have no state and see the same N nodes.

const (
	maxDiscoveryInterval = 500 * time.Millisecond
	discoveryWarnAfter   = 2 * time.Second
	resolveTimeout       = 10 * time.Second
)

// DiscoveryConfig holds the dependencies and settings of a node that has not opened Raft yet. Only the
// bootstrap settings are optional.
type DiscoveryConfig struct {
	Dir   *datadir.Dir
	Port  *peerport.Port
	Peers *Peers
	// Join lists the host:port peer addresses in --join, and LookupHost resolves their names.
	Join       []string
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// BootstrapExpect is the number of nodes that create a cluster together, or 0 to only join one.
	BootstrapExpect int
	// BootstrapWait is how long the node listens for an existing cluster before it creates one.
	BootstrapWait time.Duration
	// CheckStoreUnused returns an error with a hint if the backup store may have backups of an earlier cluster.
	CheckStoreUnused func(context.Context) error
	Logger           *slog.Logger
}

// Discovery finds or bootstraps the cluster of a node without state. It is also the peer service of
// that node, of which it implements only Describe. It is safe for concurrent use.
type Discovery struct {
	peerv1connect.UnimplementedPeerServiceHandler

	config DiscoveryConfig
	nodeID string
	state  atomic.Pointer[discoveryState] // nil once the node has chosen a cluster
}

// discoveryState is the outcome of the last round. It is immutable once published.
type discoveryState struct {
	candidates []string // see survey.candidates
	waitingFor error
}

// NewDiscovery returns a Discovery that contacts no node until Run is called. The caller must serve it on
// the peer port first, because the other nodes ask for this one's confirmation.
func NewDiscovery(config DiscoveryConfig) *Discovery {
	d := &Discovery{config: config, nodeID: config.Dir.NodeID()}
	d.state.Store(&discoveryState{waitingFor: errors.New("contacting the nodes in --join")})
	return d
}

// WaitingFor returns the reason why the node has no cluster, or nil once it has chosen one.
func (d *Discovery) WaitingFor() error {
	if state := d.state.Load(); state != nil {
		return state.waitingFor
	}
	return nil
}

// Describe implements PeerService. It reports that this node has no state.
func (d *Discovery) Describe(context.Context, *peerv1.DescribeRequest) (*peerv1.DescribeResponse, error) {
	state := d.state.Load()
	if state == nil {
		return nil, connect.NewError(connect.CodeUnavailable, "node is starting")
	}
	return d.describe(state), nil
}

func (d *Discovery) describe(state *discoveryState) *peerv1.DescribeResponse {
	return &peerv1.DescribeResponse{
		NodeId:          d.nodeID,
		PeerAddress:     d.config.Port.Addr(),
		BootstrapExpect: uint32(d.config.BootstrapExpect),
		CandidateIds:    state.candidates,

		SemanticsVersionMax: lockcmd.MaxSemanticsVersion,
		ClockMicros:         time.Now().UnixMicro(),
	}
}

// survey is the result of one round of discovery.
type survey struct {
	nodes       map[string]*peerv1.DescribeResponse // by node ID, including this node
	unreachable error                               // nil if every address is accounted for
	objection   error                               // see bootstrapGuard
}

// Run blocks until the data directory belongs to a cluster or ctx is done. It must be called only once.
func (d *Discovery) Run(ctx context.Context) error {
	started := time.Now()
	guard := bootstrapGuard{contactedBy: d.config.Port.ContactedBy(), listenUntil: started.Add(d.config.BootstrapWait)}
	logged := ""
	for interval := initialJoinBackoff; ; interval = min(2*interval, maxDiscoveryInterval) {
		found := d.survey(ctx, d.describe(d.state.Load()))
		if ctx.Err() != nil {
			return &JoinError{d.WaitingFor()}
		}
		found.objection = guard.objection()
		persist, err := d.decide(ctx, found)
		if err == nil {
			d.state.Store(nil) // stop reporting "no state" before writing state
			if err := persist(); err != nil {
				return err
			}
			d.config.Port.SetClusterID(d.config.Dir.Incarnation().String())
			return nil
		}
		err = errors.New(strings.ReplaceAll(err.Error(), "\n", "; ")) // errors.Join separates with newlines
		d.state.Store(&discoveryState{candidates: found.candidates(), waitingFor: err})
		if time.Since(started) > discoveryWarnAfter && err.Error() != logged {
			logged = err.Error()
			d.config.Logger.Warn("waiting for a cluster", "reason", err)
		}
		if !sleep.For(ctx, interval) {
			return &JoinError{err}
		}
	}
}

// decide returns a function that persists this node's cluster, or the reason to keep waiting.
func (d *Discovery) decide(ctx context.Context, found survey) (persist func() error, waitReason error) {
	dir := d.config.Dir
	clusterID, initial, err := found.existingCluster()
	if err != nil {
		return nil, err
	}
	if clusterID != "" {
		d.config.Logger.Info("joining cluster", "cluster", clusterID)
		if slices.ContainsFunc(initial, func(f datadir.InitialMember) bool { return f.ID == dir.NodeID() }) {
			return func() error { return dir.BootstrapWith(clusterID, initial) }, nil
		}
		return func() error { return dir.Join(clusterID) }, nil
	}
	if d.config.BootstrapExpect == 0 {
		return nil, errors.Join(errors.New("no cluster member is reachable at the addresses in --join"), found.unreachable)
	}
	if initial, err = found.initialMembers(d.config.BootstrapExpect); err != nil {
		return nil, err
	}
	if first := initial[0]; first.ID != dir.NodeID() {
		return nil, fmt.Errorf("node %s at %s is responsible for bootstrapping; check its log", first.ID, first.Address)
	}
	if err := d.config.CheckStoreUnused(ctx); err != nil {
		return nil, fmt.Errorf("%w; %s", err, hintOf(err))
	}
	for _, f := range initial[1:] {
		if _, err := d.config.Peers.probe(ctx, f.ID, f.Address); err != nil {
			return nil, fmt.Errorf("node %s is not reachable at %s; check its --advertise: %w", f.ID, f.Address, err)
		}
	}
	clusterID = datadir.NewClusterID()
	d.config.Logger.Info("bootstrapping cluster", "cluster", clusterID, "voters", initial)
	return func() error { return dir.BootstrapWith(clusterID, initial) }, nil
}

func (v survey) nodeIDs() []string { return slices.Sorted(maps.Keys(v.nodes)) }

// candidates returns the nodes with which this node is willing to bootstrap. It returns nil while
// any address is unreachable, because the node at that address may have state, or if it objects.
func (v survey) candidates() []string {
	if v.unreachable != nil || v.objection != nil {
		return nil
	}
	return v.nodeIDs()
}

// existingCluster returns the latest incarnation that the surveyed nodes belong to, if any, and its
// initial members if one of the nodes reports them.
func (v survey) existingCluster() (clusterID string, initial []datadir.InitialMember, err error) {
	var member *peerv1.DescribeResponse
	for _, id := range v.nodeIDs() {
		switch node := v.nodes[id]; {
		case node.GetClusterId() == "":
		case member != nil && node.GetClusterId() != member.GetClusterId():
			return "", nil, fmt.Errorf("--join lists nodes of different clusters: %s is in %s, %s is in %s",
				member.GetPeerAddress(), member.GetClusterId(), node.GetPeerAddress(), node.GetClusterId())
		case incarnationOf(member).Supersedes(incarnationOf(node)):
		case len(member.GetFounders()) == 0, incarnationOf(node).Supersedes(incarnationOf(member)):
			member = node
		}
	}
	for _, f := range member.GetFounders() {
		initial = append(initial, datadir.InitialMember{ID: f.GetNodeId(), Address: f.GetPeerAddress()})
	}
	return incarnationOf(member).String(), initial, nil
}

// initialMembers returns the voters of a new cluster, sorted by ID, or an error if bootstrapping is
// not safe yet. The caller has checked that no surveyed node has a cluster.
func (v survey) initialMembers(expect int) ([]datadir.InitialMember, error) {
	ids := v.nodeIDs()
	if v.unreachable != nil {
		return nil, fmt.Errorf("found %d of %d nodes, and every address in --join must respond: %w", len(ids), expect, v.unreachable)
	}
	if v.objection != nil {
		return nil, v.objection
	}
	if len(ids) != expect {
		return nil, fmt.Errorf("--bootstrap-expect is %d, but --join resolves to %d distinct nodes, including this one", expect, len(ids))
	}
	var initial []datadir.InitialMember
	for _, id := range ids {
		node := v.nodes[id]
		address := node.GetPeerAddress()
		if theirs := int(node.GetBootstrapExpect()); theirs != expect {
			return nil, fmt.Errorf("--bootstrap-expect is %d here, but %d on the node at %s", expect, theirs, address)
		}
		if slices.ContainsFunc(initial, func(f datadir.InitialMember) bool { return f.Address == address }) {
			return nil, fmt.Errorf("two nodes advertise %s; each needs its own --advertise", address)
		}
		initial = append(initial, datadir.InitialMember{ID: id, Address: address})
	}
	for _, f := range initial {
		if !slices.Equal(v.nodes[f.ID].GetCandidateIds(), ids) {
			return nil, fmt.Errorf("the node at %s has not confirmed nodes %s; check its log, and that --join lists all nodes on every node",
				f.Address, strings.Join(ids, ", "))
		}
	}
	return initial, nil
}

// survey calls Describe on all addresses in --join concurrently.
func (d *Discovery) survey(ctx context.Context, self *peerv1.DescribeResponse) survey {
	nodes := make([][]*peerv1.DescribeResponse, len(d.config.Join))
	errs := make([]error, len(d.config.Join))
	var wg sync.WaitGroup
	for i, address := range d.config.Join {
		wg.Go(func() { nodes[i], errs[i] = d.describeAll(ctx, address) })
	}
	wg.Wait()
	found := survey{nodes: map[string]*peerv1.DescribeResponse{self.GetNodeId(): self}, unreachable: errors.Join(errs...)}
	for _, node := range slices.Concat(nodes...) {
		if node.GetClusterId() == "" && datadir.KindOf(node.GetNodeId()) != datadir.Regular {
			continue // A gateway or standby takes no part in a bootstrap.
		}
		// A node with several addresses may have joined a cluster between two of its responses.
		if node != nil && found.nodes[node.GetNodeId()].GetClusterId() == "" {
			found.nodes[node.GetNodeId()] = node
		}
	}
	return found
}

// describeAll calls Describe on every IP address of host:port. Failed calls leave a nil response.
// It returns an error unless all IPv4 or all IPv6 addresses responded, since nodes often listen on
// only one address family.
func (d *Discovery) describeAll(ctx context.Context, address string) ([]*peerv1.DescribeResponse, error) {
	host, port, _ := net.SplitHostPort(address) // the caller has validated it
	lookup, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := d.config.LookupHost(lookup, host)
	if err != nil {
		return nil, err
	}
	slices.Sort(ips)
	ctx, cancel = context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	nodes, errs := make([]*peerv1.DescribeResponse, len(ips)), make([]error, len(ips))
	var wg sync.WaitGroup
	for i, ip := range ips {
		wg.Go(func() {
			// A pooled connection would outlive the handshake's check of the cluster ID.
			nodes[i], errs[i] = d.config.Peers.unpooledClient(net.JoinHostPort(ip, port)).Describe(ctx, &peerv1.DescribeRequest{})
		})
	}
	wg.Wait()
	failed := map[bool]bool{} // by whether the family is IPv4
	for i, ip := range ips {
		parsed, _ := netip.ParseAddr(ip)
		failed[parsed.Is4()] = failed[parsed.Is4()] || errs[i] != nil
	}
	for _, incomplete := range failed {
		if !incomplete {
			return nodes, nil
		}
	}
	return nodes, fmt.Errorf("%s: %w", address, errors.Join(errs...))
}
