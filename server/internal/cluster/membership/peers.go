package membership

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2/connecthttp"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// Peers holds RPC clients for other nodes and the results of polling them. It is safe for
// concurrent use.
type Peers struct {
	port     *peerport.Port
	pooled   *http.Client
	unpooled *http.Client
	pollNow  chan struct{} // wakes Manager.pollMembers

	mu         sync.RWMutex
	clients    map[string]peerv1connect.PeerServiceClient // by peer address
	known      map[string]peer                            // by node ID
	nonMembers []string                                   // addresses of recently seen non-members, oldest first
}

// peer is a member's last Describe response, which is nil if it has never responded.
type peer struct {
	*peerv1.DescribeResponse
	reachable    bool // the last poll succeeded
	respondedAt  time.Time
	readyAt      time.Time     // when it last reported that it was ready
	minRoundTrip time.Duration // of the polls at its current address, which leaves out the effect of load
}

// NewPeers returns Peers whose clients dial through port.
func NewPeers(port *peerport.Port) *Peers {
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	transport := &http.Transport{
		Protocols: protocols,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := port.DialContext(ctx, network, address)
			if err != nil {
				// ErrNotSent lets the router retry even a request that is not idempotent.
				return nil, fmt.Errorf("%w to %s: %w", router.ErrNotSent, address, err)
			}
			return conn, nil
		},
		HTTP2: &http.HTTP2Config{
			// Pings make calls fail that are blocked on a partitioned leader.
			SendPingTimeout: time.Second,
			PingTimeout:     time.Second,
		},
		IdleConnTimeout: 2 * time.Minute,
	}
	noKeepAlive := transport.Clone()
	noKeepAlive.DisableKeepAlives = true
	return &Peers{
		port:     port,
		pooled:   &http.Client{Transport: transport},
		unpooled: &http.Client{Transport: noKeepAlive},
		pollNow:  make(chan struct{}, 1),
		clients:  make(map[string]peerv1connect.PeerServiceClient),
		known:    make(map[string]peer),
	}
}

// Client returns a pooled client for the peer service at addr.
func (p *Peers) Client(addr string) peerv1connect.PeerServiceClient {
	p.mu.RLock()
	c := p.clients[addr]
	p.mu.RUnlock()
	if c != nil {
		return c
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.clients[addr] == nil {
		p.clients[addr] = peerv1connect.NewPeerServiceClient(rpcclient.New(p.pooled, "http://"+addr, connecthttp.WithCompressors()))
	}
	return p.clients[addr]
}

// MemberClient returns a pooled client for the peer service of a member, at its last known address.
func (p *Peers) MemberClient(member raftnode.Member) peerv1connect.PeerServiceClient {
	return p.Client(p.Address(member))
}

// Address returns the last known address of a member, which may be newer than the configured one.
func (p *Peers) Address(member raftnode.Member) string {
	return p.port.AddressOf(member.ID, member.Address)
}

// PooledHTTP returns the HTTP client behind Client, for the other services on the peer port.
func (p *Peers) PooledHTTP() connecthttp.HTTPClient { return p.pooled }

// UnpooledHTTP is like PooledHTTP, but its client dials for every call.
func (p *Peers) UnpooledHTTP() connecthttp.HTTPClient { return p.unpooled }

// PollSoon makes the Manager poll the members without waiting for its interval. It does not block, and
// may be called before the Manager exists.
func (p *Peers) PollSoon() {
	select {
	case p.pollNow <- struct{}{}:
	default:
	}
}

// ClientURL returns a node's advertised client URL, or "" if it is unknown.
func (p *Peers) ClientURL(nodeID string) string {
	known, _ := p.get(nodeID)
	return known.GetClientUrl()
}

// get returns the result of the last poll of a member.
func (p *Peers) get(nodeID string) (peer, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	known, ok := p.known[nodeID]
	return known, ok
}

// unpooledClient returns a client that dials for every call. A pooled connection would keep
// reaching the same node after the address has started to route to another.
func (p *Peers) unpooledClient(addr string) peerv1connect.PeerServiceClient {
	return peerv1connect.NewPeerServiceClient(rpcclient.New(p.unpooled, "http://"+addr, connecthttp.WithCompressors()))
}

const maxNonMembers = 8

// addNonMember records the address of a node that is not in the local Raft configuration. Describe
// passes it on, so that members can find each other through a node whose configuration is stale.
func (p *Peers) addNonMember(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.nonMembers, addr) {
		p.nonMembers = append(p.nonMembers[max(0, len(p.nonMembers)+1-maxNonMembers):], addr)
	}
}

func (p *Peers) nonMemberAddresses() []string {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return slices.Clone(p.nonMembers)
}

// recordPoll stores a poll result. After a failure, it keeps the previous response.
func (p *Peers) recordPoll(nodeID string, resp *peerv1.DescribeResponse, roundTrip time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.known[nodeID]
	if err != nil || resp.GetNodeId() != nodeID {
		known.reachable = false
		p.known[nodeID] = known
		return
	}
	if known.DescribeResponse == nil || known.GetPeerAddress() != resp.GetPeerAddress() || roundTrip < known.minRoundTrip {
		known.minRoundTrip = roundTrip
	}
	known.DescribeResponse, known.reachable, known.respondedAt = resp, true, time.Now()
	if resp.GetReady() {
		known.readyAt = known.respondedAt
	}
	p.known[nodeID] = known
}

// prune deletes the poll results and clients of former members.
func (p *Peers) prune(isMember func(nodeID string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id := range p.known {
		if !isMember(id) {
			delete(p.clients, p.known[id].GetPeerAddress())
			delete(p.known, id)
		}
	}
}

// Close closes the idle connections.
func (p *Peers) Close() { p.pooled.CloseIdleConnections() }

// probe checks, over a new connection, that the given node responds at peerAddr.
func (p *Peers) probe(ctx context.Context, nodeID, peerAddr string) (*peerv1.DescribeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := p.unpooledClient(peerAddr).Describe(ctx, &peerv1.DescribeRequest{})
	if err == nil && resp.GetNodeId() != nodeID {
		return nil, fmt.Errorf("address belongs to node %s", resp.GetNodeId())
	}
	return resp, err
}
