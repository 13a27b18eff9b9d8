// Package transport wraps hashicorp/raft's network transport. It filters inbound and outbound
// requests to work around safety and liveness problems in the library, tracks follower progress,
// and replicates entries in parallel with the leader's own write.
package transport

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
)

const (
	// Timeout is the I/O deadline of one request.
	Timeout = 2 * time.Second
	// PoolSize is the number of idle connections kept per peer.
	PoolSize = 3

	maxChunkBytes = 1 << 20 // entry data per request; fits within Timeout at 5 Mbit/s
	retryInterval = 50 * time.Millisecond
	pollInterval  = time.Millisecond
)

// Node is the view of the local node that outbound requests are checked against. Its methods are
// called concurrently, possibly before raft.NewRaft has returned, and must not block.
type Node interface {
	// Leads reports whether this node is the leader of term and id is a member at address.
	Leads(term uint64, id raft.ServerID, address raft.ServerAddress) bool
	// TermEnded reports whether this node has moved on from term.
	TermEnded(term uint64) bool
	// MustWithhold reports whether the leader of term may not yet send the entry at index to id.
	MustWithhold(term uint64, id raft.ServerID, index uint64) bool
	// ExtendAppend may add committed entries to args. Unlike the other methods, it can read from disk.
	ExtendAppend(id raft.ServerID, args *raft.AppendEntriesRequest)
	// CanCampaign reports whether this node is a voter.
	CanCampaign() bool
	// CommitIndex returns this node's commit index. Only FillHeader calls it.
	CommitIndex() uint64
}

// Config configures a Transport.
type Config struct {
	ID       raft.ServerID
	Node     Node
	Streams  Streams
	Watchdog *datadir.Watchdog
	FailStop *datadir.FailStop
	Logger   hclog.Logger
	// Guard is consulted on every ballot and every request of a leader. Serve requires it.
	Guard *rollback.Guard
	// Stopped aborts long requests when closed. Raft waits for them before it closes the transport.
	Stopped <-chan struct{}
	// OnStreamClosed is called with a peer's ID when a connection from it closes. It must not block.
	OnStreamClosed func(node string)
	// StallTimeout is how long a partly received request may make no progress.
	StallTimeout time.Duration
	// A pre-vote that was rejected in favor of a known leader is retried every PreVoteInterval,
	// for up to ElectionTimeout.
	ElectionTimeout, PreVoteInterval time.Duration
}

// Transport implements raft.Transport. It is safe for concurrent use.
type Transport struct {
	*raft.NetworkTransport
	id              raft.ServerID
	node            Node
	watchdog        *datadir.Watchdog
	failStop        *datadir.FailStop
	guard           *rollback.Guard
	stopped         <-chan struct{}
	electionTimeout time.Duration
	preVoteInterval time.Duration

	pendingConfig atomic.Pointer[termConfiguration] // see SetPendingConfig
	abandonedTerm atomic.Uint64                     // see AbandonElection
	requests      chan raft.RPC                     // inbound; must be unbuffered for waitForMainLoop

	// mu guards followers and orders Go before Close. It is never held together with Progress.mu.
	mu         sync.Mutex
	followers  map[raft.ServerID]*Progress
	goroutines sync.WaitGroup
	closed     chan struct{}
	closeOnce  sync.Once
}

// New returns a Transport that owns cfg.Streams. Inbound requests wait until Serve is called.
func New(cfg Config) *Transport {
	return &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  StreamLayer{Streams: cfg.Streams, onClosed: cfg.OnStreamClosed, stallTimeout: cfg.StallTimeout},
			Logger:  cfg.Logger,
			MaxPool: PoolSize,
			Timeout: Timeout,
			// Disable pipelining. A rejected append can deadlock the pipeline's sender and its
			// response reader, while heartbeats keep succeeding.
			MaxRPCsInFlight: 1,
		}),
		id:              cfg.ID,
		node:            cfg.Node,
		watchdog:        cfg.Watchdog,
		failStop:        cfg.FailStop,
		guard:           cfg.Guard,
		stopped:         cfg.Stopped,
		electionTimeout: cfg.ElectionTimeout,
		preVoteInterval: cfg.PreVoteInterval,
		closed:          make(chan struct{}),
		requests:        make(chan raft.RPC),
		followers:       map[raft.ServerID]*Progress{},
	}
}

// Header returns the RPC header for requests that Raft does not build itself.
func (t *Transport) Header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.id), Addr: []byte(t.LocalAddr())}
}

// SetHeartbeatHandler ignores the handler, so that heartbeats go through Raft's main loop. The
// handler would change the term concurrently with that loop. An old leader could then append an
// entry under the new leader's term, and logs would diverge (hashicorp/raft issue 695). The cost is
// that a heartbeat waits for a disk write in progress.
//
// Raft calls this method after loading its state and before starting any goroutine, which is
// exactly when storage errors must become fatal.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {
	t.failStop.Arm()
}

// withReconnect repeats request if its connection turns out to be broken. After a peer restarts,
// all pooled connections to it are, and each would otherwise lose a request such as a vote. Every
// Raft request except InstallSnapshot can safely be repeated.
func (t *Transport) withReconnect(id raft.ServerID, request func() error) error {
	err := request()
	for range PoolSize {
		if err == nil {
			return nil
		}
		t.Progress(id).resetAckedCommit()
		if !slices.ContainsFunc(brokenConnErrors, func(b error) bool { return errors.Is(err, b) }) {
			break
		}
		err = request()
	}
	return err
}

// brokenConnErrors includes net.ErrClosed because this node closes a pooled connection itself when
// the certificate that the peer presented on it expires.
var brokenConnErrors = []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed}

// waitToRetry waits 50ms after a dial error or disk stall, and reports whether to try again. If
// Raft saw these errors it would back off for up to 10s, and a restarted node that is needed for a
// quorum would block commits for that long.
func (t *Transport) waitToRetry(id raft.ServerID, target raft.ServerAddress, term uint64, err error) bool {
	var dial dialError
	if !errors.As(err, &dial) && !errors.Is(err, errDiskStalled) {
		return false
	}
	select {
	case <-time.After(retryInterval):
	case <-t.closed:
		return false
	case <-t.failStop.Failed(): // Raft's main loop may have exited with its state still Leader
		return false
	}
	return t.node.Leads(term, id, target)
}

// Progress returns the replication state of a peer, creating it on first use.
func (t *Transport) Progress(id raft.ServerID) *Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.followers[id]
	if p == nil {
		p = newProgress(id)
		t.followers[id] = p
	}
	return p
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress,
	args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if t.node.TermEnded(args.Term) {
		return ErrStaleTerm
	}
	failpoint.Reach("before-sending-snapshot")
	p := t.Progress(id)
	p.SetSnapshot(Position{args.LastLogIndex, args.Term})
	err := t.NetworkTransport.InstallSnapshot(id, DialAddress(id, target), args, resp, abortableReader{data, t.stopped})
	if err != nil || !resp.Success {
		p.SetSnapshot(Position{})
	}
	// Hold a dial error back until the peer is reachable, to avoid Raft's backoff. Raft then
	// retries with the newest snapshot.
	ping := &raft.AppendEntriesRequest{RPCHeader: args.RPCHeader, Term: args.Term}
	for pingErr := err; t.waitToRetry(id, target, args.Term, pingErr); {
		pingErr = t.heartbeat(id, target, ping, &raft.AppendEntriesResponse{})
	}
	return err
}

var errStopped = errors.New("snapshot transfer aborted: the node is stopping")

// abortableReader ends a snapshot transfer when the node stops, since Raft's shutdown would wait
// for it. Losing leadership does not end the transfer: the follower cannot respond to heartbeats
// meanwhile, so a leader that needs it for a quorum would never finish.
type abortableReader struct {
	snapshot io.Reader
	stopped  <-chan struct{}
}

func (w abortableReader) Read(b []byte) (int, error) {
	select {
	case <-w.stopped:
		return 0, errStopped
	default:
		return w.snapshot.Read(b)
	}
}

// SendTimeoutNow makes a node start an election. The target may be this node, in which case the
// request still travels over the network to reach Raft's main loop.
func (t *Transport) SendTimeoutNow(id raft.ServerID, address raft.ServerAddress) error {
	return t.TimeoutNow(id, address, &raft.TimeoutNowRequest{RPCHeader: t.Header()}, &raft.TimeoutNowResponse{})
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	failpoint.Reach("before-timeout-now")
	return t.withReconnect(id, func() error {
		return t.NetworkTransport.TimeoutNow(id, DialAddress(id, target), args, resp)
	})
}

// Go runs f in a goroutine that Close waits for. It does nothing after Close.
func (t *Transport) Go(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-t.closed:
	default:
		t.goroutines.Go(f)
	}
}

// Close implements raft.WithClose.
func (t *Transport) Close() error {
	t.mu.Lock()
	t.closeOnce.Do(func() { close(t.closed) })
	t.mu.Unlock()
	t.CloseStreams()
	err := t.NetworkTransport.Close()
	t.goroutines.Wait()
	return err
}
