package recovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const lookupTimeout = 2 * time.Second

// Surveyor looks for the nodes of the cluster that a recovery replaces. The command uses it before it writes
// the new node, and that node uses it again before it first serves (HF-23.9).
type Surveyor struct {
	Prober     peerport.Prober
	LookupHost func(ctx context.Context, host string) ([]string, error)
}

// Sighting is what was found at a peer address.
type Sighting struct {
	Address string
	// Peer is zero if Err is set. See peerport.Port.Identify for the errors.
	peerport.Peer
	Err error
}

// Listening reports whether something accepts connections at the address.
func (s Sighting) Listening() bool { return !errors.Is(s.Err, peerport.ErrNoListener) }

// In reports whether the node belongs to any incarnation of a cluster.
func (s Sighting) In(clusterID string) bool {
	return datadir.ParseIncarnation(s.Cluster).ClusterID == clusterID
}

// Survey probes host:port addresses concurrently. For each address, in order, it returns a Sighting for every
// IP address that is listening, or a single one if none is.
func (s Surveyor) Survey(ctx context.Context, addresses []string) []Sighting {
	found := make([][]Sighting, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { found[i] = s.probeAll(ctx, address) })
	}
	wg.Wait()
	return slices.Concat(found...)
}

func (s Surveyor) probeAll(ctx context.Context, address string) []Sighting {
	host, port, _ := net.SplitHostPort(address)
	lookup, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, _ := s.LookupHost(lookup, host) // a name that does not resolve is unreachable
	found := make([]Sighting, len(ips))
	var wg sync.WaitGroup
	for i, ip := range ips {
		wg.Go(func() {
			peer, err := s.Prober.Identify(ctx, net.JoinHostPort(ip, port))
			found[i] = Sighting{address, peer, err}
		})
	}
	wg.Wait()
	found = slices.DeleteFunc(found, func(s Sighting) bool { return !s.Listening() })
	if len(found) == 0 {
		return []Sighting{{Address: address, Err: peerport.ErrNoListener}}
	}
	return found
}

// CheckNoQuorum returns an *Error if one of the nodes leads the given cluster.
func CheckNoQuorum(clusterID string, found []Sighting) error {
	i := slices.IndexFunc(found, func(s Sighting) bool { return s.Quorum && s.In(clusterID) })
	if i < 0 {
		return nil
	}
	return &Error{
		Problem: fmt.Sprintf("the cluster still has a quorum: its leader is node %s at %s", quoteUnprintable(found[i].Node), quoteUnprintable(found[i].Address)),
		Advice: "start this node with its data directory or, if that is lost or damaged, with an empty one and --join, which keeps all locks; " +
			"to end all locks and discard newer changes on purpose, stop every node first; see docs/guides/disaster-recovery.md",
	}
}

// OldMember is a member of the configuration that a recovery replaces.
type OldMember struct {
	NodeID    string `json:"nodeId"`
	Role      string `json:"role"`
	Address   string `json:"peerAddress"`
	Listening bool   `json:"listening"`
	// Empty is set if the node that listens at the address has lost its data.
	Empty bool `json:"empty"`
}

// ProbeOldMembers surveys the members of a stopped node and the addresses in its --join.
func (s Surveyor) ProbeOldMembers(ctx context.Context, state *raftnode.StoredState, join []string) ([]OldMember, []Sighting) {
	members, addresses := make([]OldMember, len(state.Members)), slices.Clone(join)
	for i, description := range state.Members {
		m := &members[i]
		_, _ = fmt.Sscan(description, &m.NodeID, &m.Role, &m.Address)
		if strings.HasSuffix(m.Address, ":0") { // a recovered node has no address until it starts
			m.Address = ""
		} else if !slices.Contains(addresses, m.Address) {
			addresses = append(addresses, m.Address)
		}
	}
	found := s.Survey(ctx, addresses)
	for i, m := range members {
		at := func(s Sighting) bool { return s.Address == m.Address && s.Listening() }
		members[i].Listening = slices.ContainsFunc(found, at)
		members[i].Empty = members[i].Listening && !slices.ContainsFunc(found, func(s Sighting) bool { return at(s) && !s.Empty })
	}
	return members, found
}

// CheckClusterLost returns an *Error if the cluster of the node in dir may still work, or may have been
// recovered already (HF-23.7).
func CheckClusterLost(dir string, members []OldMember) error {
	for _, marker := range []struct{ file, problem string }{
		{datadir.SupersededMarker, "the cluster has already been recovered"}, {datadir.YieldedMarker, "this node has found a running cluster"},
	} {
		if evidence, err := os.ReadFile(filepath.Join(dir, marker.file)); err == nil {
			return &Error{
				Problem: marker.problem + ": " + quoteUnprintable(strings.TrimSpace(string(evidence))),
				Advice:  "join that cluster with an empty data directory, or use --force if it is lost too",
			}
		}
	}
	var voters, listening int
	var running []string
	for _, m := range members {
		mayHaveData := m.Listening && !m.Empty
		if mayHaveData && datadir.KindOf(m.NodeID) == datadir.Regular {
			running = append(running, m.Address)
		}
		if m.Role != "voter" {
			continue
		}
		voters++
		if mayHaveData {
			listening++
		}
	}
	const otherwise = "otherwise stop those nodes first; if they have lost their data and use TLS, --config lets this command ask them"
	if 2*listening > voters {
		return &Error{
			Problem: fmt.Sprintf("the cluster may still have a quorum: %d of %d voters accept connections", listening, voters),
			Advice:  "check holdfast cluster status; if it is healthy, start this node again, with an empty data directory if necessary; " + otherwise,
		}
	}
	if len(running) > 0 { // a recovered node is a quorum by itself
		return &Error{
			Problem: fmt.Sprintf("the cluster may already have been recovered, or have fewer voters: a node is listening at %s", strings.Join(running, " and ")),
			Advice:  "check holdfast cluster status there; if it is healthy, join it with an empty data directory; " + otherwise,
		}
	}
	return nil
}

// quoteUnprintable keeps text from a file or a peer from injecting terminal escapes into a message.
func quoteUnprintable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}
