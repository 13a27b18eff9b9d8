package raftnode

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// Streams carries Raft between the nodes; peerport has one.
type Streams interface {
	net.Listener
	// Dial connects to a node, and fails if another one is found at the address. Connections that are
	// accepted have a method Node, which tells who has dialled.
	Dial(node, address string, timeout time.Duration) (net.Conn, error)
	// Ask asks a node whether the process of a third one has ended; Answer sets who answers that here.
	Ask(node, address, about string, timeout time.Duration) (bool, error)
	Answer(gone func(node string) bool)
}

// streamLayer makes Streams into what Raft calls a stream layer. It marks errors of dialling, tells when a
// stream that another node has dialled ends, and ends one on which a request stands still.
type streamLayer struct {
	Streams
	ended func(node string)
	stall time.Duration // see Timing.Stall
}

type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// Dial implements raft.StreamLayer.
func (s streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	node, addr, _ := strings.Cut(string(address), "@")
	conn, err := s.Streams.Dial(node, addr, timeout)
	if err != nil {
		return nil, dialError{err}
	}
	return conn, nil
}

// Accept implements net.Listener.
func (s streamLayer) Accept() (net.Conn, error) {
	conn, err := s.Streams.Accept()
	if from, ok := conn.(interface{ Node() string }); ok && err == nil && s.ended != nil {
		return &stream{Conn: conn, stall: s.stall, ended: func() { s.ended(from.Node()) }}, nil
	}
	return conn, err
}

// stream is a connection that Raft reads requests from. Raft closes it whenever it ends.
type stream struct {
	net.Conn
	stall time.Duration
	amid  bool // a request has begun that is not answered yet
	once  sync.Once
	ended func()
}

// Read waits for a request for as long as it takes, but not for the rest of one: a snapshot is read on Raft's main
// loop, and while that waits for a leader that has frozen the node does not vote. Raft reads on after an error.
func (s *stream) Read(b []byte) (int, error) {
	if s.amid {
		_ = s.SetReadDeadline(time.Now().Add(s.stall)) // fails only if the read will
	}
	s.amid = true
	n, err := s.Conn.Read(b)
	if err != nil {
		_ = s.Conn.Close()
	}
	return n, err
}

// Write answers a request.
func (s *stream) Write(b []byte) (int, error) {
	if s.amid {
		s.amid = false
		_ = s.SetReadDeadline(time.Time{})
	}
	return s.Conn.Write(b)
}

func (s *stream) Close() error {
	err := s.Conn.Close()
	s.once.Do(s.ended)
	return err
}

// at is the form in which streamLayer is told which node Raft means; Raft dials addresses only.
func at(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + address
}

const (
	transportTimeout = 2 * time.Second
	partBytes        = 1 << 20 // of entries in one request: they get through in that time at 5 Mbit/s
	transportPool    = 3
	retryEvery       = 50 * time.Millisecond
)

// transport is Raft's network transport with some of its habits changed.
type transport struct {
	*raft.NetworkTransport
	streams Streams
	disk    *diskClock
	stop    *failStop
	aside   bool // see Seams.HeartbeatsAside
	ahead   bool // see Seams.CommitsAhead
	timing  Timing
	stopped <-chan struct{} // closed when the node ends; Raft waits for its requests before it closes the transport
	closed  chan struct{}
	once    sync.Once

	// leads tells whether the node leads that term and that node is a member of the cluster at that
	// address.
	leads atomic.Pointer[func(term uint64, id raft.ServerID, address raft.ServerAddress) bool]
	// members is the last entry of them that this node has begun to write as the leader.
	members atomic.Pointer[membersInTerm]
	rules   atomic.Pointer[rules]
	// forfeited is the term in which this node asks for no votes, while it is a candidate.
	forfeited atomic.Uint64
	requests  chan raft.RPC // of other nodes, on their way to Raft

	mu        sync.Mutex
	followers map[raft.ServerID]*follower
	senders   sync.WaitGroup
}

// rules are what a sender has to ask its node: the methods with these names.
type rules struct {
	withholds func(term uint64, id raft.ServerID, index uint64) bool
	term      func() uint64
	mayStand  func() bool
}

func newTransport(streams streamLayer, disk *diskClock, stop *failStop, log hclogger) *transport {
	return &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  streams,
			Logger:  log,
			MaxPool: transportPool,
			Timeout: transportTimeout,
			// One request at a time: with more, one that is rejected can leave the sender and the
			// receiver of replies waiting for each other for ever, while heartbeats go on.
			MaxRPCsInFlight: 1,
		}),
		streams:   streams.Streams,
		disk:      disk,
		stop:      stop,
		closed:    make(chan struct{}),
		requests:  make(chan raft.RPC),
		followers: map[raft.ServerID]*follower{},
	}
}

// SetHeartbeatHandler does nothing, so that heartbeats go through Raft's main loop like every
// other request. The handler would run beside the main loop and change the term under it, after
// which logs can diverge. The price is that a heartbeat waits for a write in progress.
//
// Raft calls it when it has restored its state and is about to start its goroutines: from here on
// an error of the storage is fatal instead of a reason not to start.
func (t *transport) SetHeartbeatHandler(handler func(raft.RPC)) {
	if t.aside {
		t.NetworkTransport.SetHeartbeatHandler(handler)
	}
	t.stop.running.Store(true)
}

// AppendEntries implements raft.Transport. It sends nothing while the disk hangs, so that the
// others elect a leader that can write: neither heartbeats nor the appends that tell followers
// what is committed pass the disk.
//
// A follower takes all it has for committed up to the index that it is told, also what another leader has
// left there. So it is told no more than what it has in common with this one once it accepts the request.
func (t *transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if isHeartbeat(args) {
		return t.heartbeat(id, target, args, resp)
	}
	if t.isOver(args.Term) {
		return errReignOver
	}
	if err := t.awaitDue(id, target, args); err != nil {
		return err
	}
	if !t.ahead {
		args.LeaderCommitIndex = min(args.LeaderCommitIndex, lastOf(args))
	}
	err := t.appendEntries(id, target, args, resp)
	if err == nil && len(args.Entries) > 0 && t.members.Load().moves(args.Term, id, target) {
		return errMoved
	}
	return err
}

// errMoved has Raft append once more. After a success it reads its record of the follower without the lock, under which it
// is about to write the new address there.
var errMoved = errors.New("the member has got another address")

// errReignOver ends a request of a term that is over. Raft makes one after a pause without a look at that, from a log or a snapshot
// that the next leader may have written.
var errReignOver = errors.New("this node is in a later term")

func (t *transport) isOver(term uint64) bool {
	rules := t.rules.Load()
	return rules != nil && rules.term() != term
}

// errWithheld ends a request whose entries were never due.
var errWithheld = errors.New("not committed while this node leads and that one is a member")

// awaitDue waits until the entries of a request may go to a node.
func (t *transport) awaitDue(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest) error {
	rules := t.rules.Load()
	for len(args.Entries) > 0 && rules != nil && rules.withholds(args.Term, id, lastOf(args)) {
		if !t.stillLeads(args.Term, id, target) {
			return errWithheld
		}
		select {
		case <-time.After(lookAgain):
		case <-t.stopped:
			return errWithheld
		}
	}
	return nil
}

type membersInTerm struct {
	raft.Configuration
	term uint64
}

// moves tells whether a member is given another address in that term.
func (m *membersInTerm) moves(term uint64, id raft.ServerID, from raft.ServerAddress) bool {
	return m != nil && m.term == term &&
		slices.ContainsFunc(m.Servers, func(s raft.Server) bool { return s.ID == id && s.Address != from })
}

func (t *transport) appendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	f := t.follower(id)
	if f.begin(args, resp) {
		return nil
	}
	failpoint.Reach("before-send")
	confirmed := false
	defer func() { f.end(args, confirmed) }()
	for {
		err := errSilent
		if !t.disk.silent() {
			err = t.inParts(id, target, *args, resp)
		}
		if err == nil {
			failpoint.Reach("after-send")
			confirmed = resp.Success
			return nil
		}
		if !t.retry(id, target, args.Term, err) {
			return err
		}
	}
}

// inParts sends a large request as several, until one is refused. Raft bounds a request by its entries, which are
// batches; one with more bytes than the way takes within the time-out would fail for ever.
func (t *transport) inParts(
	id raft.ServerID, target raft.ServerAddress, rest raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	for {
		part := rest
		n := firstPart(rest.Entries)
		if n < len(rest.Entries) {
			part.Entries = rest.Entries[:n]
			part.LeaderCommitIndex = min(rest.LeaderCommitIndex, lastOf(&part))
		}
		err := t.again(id, func() error { return t.NetworkTransport.AppendEntries(id, at(id, target), &part, resp) })
		if err != nil || !resp.Success || n == len(rest.Entries) {
			return err
		}
		if t.disk.silent() || !t.stillLeads(rest.Term, id, target) { // Raft waits for this before it stops
			return errBrokenOff
		}
		last := part.Entries[n-1]
		rest.PrevLogEntry, rest.PrevLogTerm, rest.Entries = last.Index, last.Term, rest.Entries[n:]
	}
}

var errBrokenOff = errors.New("the rest is not sent: this node does not lead, or its disk hangs")

// firstPart is how many entries fit into a request; one always does.
func firstPart(entries []*raft.Log) int {
	bytes := 0
	for i, e := range entries {
		if bytes += len(e.Data); bytes > partBytes && i > 0 {
			return i
		}
	}
	return len(entries)
}

// errSilent is why a node whose disk hangs sends nothing.
var errSilent = errors.New("a write to the disk hangs")

// heartbeat also fails when the follower knows a newer term, which Raft would take for contact.
func (t *transport) heartbeat(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if t.disk.silent() {
		return errSilent
	}
	err := t.again(id, func() error { return t.NetworkTransport.AppendEntries(id, at(id, target), args, resp) })
	if err == nil && resp.Term > args.Term {
		return fmt.Errorf("node %s is in term %d, after ours (%d)", id, resp.Term, args.Term)
	}
	if err == nil && resp.Success {
		t.follower(id).answered(args.Term)
	}
	return err
}

func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// again makes a request once more if its connection was found broken. Those that wait in the pool are,
// once the other node was started anew; without this, the votes of an election would be lost with them.
// Every request of Raft may arrive twice, save the one that brings a snapshot.
func (t *transport) again(id raft.ServerID, request func() error) error {
	err := request()
	for range transportPool {
		if err == nil {
			return nil
		}
		t.follower(id).doubt()
		if !slices.ContainsFunc(broken, func(b error) bool { return errors.Is(err, b) }) {
			break
		}
		err = request()
	}
	return err
}

var broken = []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE}

// retry waits before another attempt to reach a node that cannot be dialled. Raft itself would wait
// longer each time, up to ten seconds, and leave a node that is back without entries for so long;
// if that node was needed for a majority, nothing could be committed meanwhile.
func (t *transport) retry(id raft.ServerID, target raft.ServerAddress, term uint64, err error) bool {
	var dial dialError
	if !errors.As(err, &dial) && !errors.Is(err, errSilent) {
		return false
	}
	select {
	case <-time.After(retryEvery):
	case <-t.closed:
		return false
	case <-t.stop.failed: // Raft's main loop may have ended as a leader's
		return false
	}
	return t.stillLeads(term, id, target)
}

func (t *transport) stillLeads(term uint64, id raft.ServerID, target raft.ServerAddress) bool {
	leads := t.leads.Load()
	return leads != nil && (*leads)(term, id, target)
}

// follower gives what is known of another member.
func (t *transport) follower(id raft.ServerID) *follower {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[id]
	if f == nil {
		f = newFollower(id)
		t.followers[id] = f
	}
	return f
}

// InstallSnapshot implements raft.Transport, as TimeoutNow does.
func (t *transport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress,
	args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if t.isOver(args.Term) {
		return errReignOver
	}
	failpoint.Reach("before-sending-snapshot")
	f := t.follower(id)
	f.gets(position{args.LastLogIndex, args.Term})
	err := t.NetworkTransport.InstallSnapshot(id, at(id, target), args, resp, whileRunning{data, t.stopped})
	if err != nil || !resp.Success {
		f.gets(position{})
	}
	// Raft is told of a node that cannot be dialled when it is back, and then sends the snapshot that is the newest.
	ping := &raft.AppendEntriesRequest{RPCHeader: args.RPCHeader, Term: args.Term}
	for away := err; t.retry(id, target, args.Term, away); {
		away = t.heartbeat(id, target, ping, &raft.AppendEntriesResponse{})
	}
	return err
}

// whileRunning is a snapshot that breaks off when the node ends: Raft would not stop before it has been sent. It does outlast the
// reign, which ends for lack of this very follower if that is needed for a majority.
type whileRunning struct {
	snapshot io.Reader
	stopped  <-chan struct{}
}

func (w whileRunning) Read(b []byte) (int, error) {
	select {
	case <-w.stopped:
		return 0, ErrStopped
	default:
		return w.snapshot.Read(b)
	}
}

func (t *transport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	failpoint.Reach("before-calling-to-lead")
	return t.again(id, func() error { return t.NetworkTransport.TimeoutNow(id, at(id, target), args, resp) })
}

// send begins a goroutine that Close waits for, unless it is too late.
func (t *transport) send(sender func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-t.closed:
	default:
		t.senders.Go(sender)
	}
}

// Close implements raft.WithClose.
func (t *transport) Close() error {
	t.mu.Lock()
	t.once.Do(func() { close(t.closed) })
	t.mu.Unlock()
	t.CloseStreams()
	err := t.NetworkTransport.Close()
	t.senders.Wait()
	return err
}
