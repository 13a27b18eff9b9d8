// Package scripted is the cluster that an SDK talks to in a transcript (see TRANSCRIPTS.md). It has no lock
// rules and no real time. It records each message, and responds as the transcript says or else with success.
package scripted

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const (
	hostSuffix = ".test:7480"
	// Cluster time has its own origin, so an SDK that confuses it with its clock fails.
	clusterTimeOrigin = 1000 * time.Hour
)

// Cluster has the nodes n1, n2 and n3, and the node "other", which is a second cluster.
type Cluster struct {
	Scheme   string     // of the URLs in responses
	Messages []*Message // everything that the SDK has sent, in order

	now     time.Duration
	timers  []timer // ordered by time
	nodes   map[string]*node
	leader  string
	term    uint64
	rules   []*Rule
	calls   []*call
	replies []*pb.Reply

	index    uint64 // of the latest command
	lastID   int64  // of sessions, grants and tokens
	sessions map[uint64]*session
	grants   map[int64]*grant
}

type node struct {
	name, clusterID            string
	epoch                      uint32
	cut, frozen, streamsFrozen bool
}

type timer struct {
	at   time.Duration
	fire func()
}

// New returns a healthy cluster that n1 leads.
func New() *Cluster {
	c := &Cluster{Scheme: "http", leader: "n1", term: 1, lastID: 1_000_000_000_000_000, nodes: map[string]*node{},
		sessions: map[uint64]*session{}, grants: map[int64]*grant{}}
	for name, clusterID := range map[string]string{"n1": "main", "n2": "main", "n3": "main", "other": "other"} {
		c.nodes[name] = &node{name: name, clusterID: clusterID}
	}
	return c
}

// URL returns the base URL of a node.
func (c *Cluster) URL(name string) string { return c.Scheme + "://" + name + hostSuffix }

// Now returns the virtual time since the start of the transcript.
func (c *Cluster) Now() time.Duration { return c.now }

// NextTimer returns the time at which the cluster next acts on its own, or limit if that is sooner.
func (c *Cluster) NextTimer(limit time.Duration) time.Duration {
	if len(c.timers) == 0 {
		return limit
	}
	return min(limit, c.timers[0].at)
}

// SetTime moves the clock, at most to NextTimer, and fires the timers that are due.
func (c *Cluster) SetTime(now time.Duration) {
	c.now = now
	for len(c.timers) > 0 && c.timers[0].at <= now {
		t := c.timers[0]
		c.timers = c.timers[1:]
		t.fire()
	}
}

func (c *Cluster) after(delay time.Duration, fire func()) {
	if delay == 0 {
		fire()
		return
	}
	t := timer{c.now + delay, fire}
	i := slices.IndexFunc(c.timers, func(other timer) bool { return other.at > t.at })
	if i < 0 {
		i = len(c.timers)
	}
	c.timers = slices.Insert(c.timers, i, t)
}

// NextReply removes and returns the oldest reply that the SDK has not received, or nil.
func (c *Cluster) NextReply() *pb.Reply {
	if len(c.replies) == 0 {
		return nil
	}
	r := c.replies[0]
	c.replies = c.replies[1:]
	return r
}

// Cut resets the calls to the named nodes, or to all, and refuses new ones.
func (c *Cluster) Cut(names []string) error {
	return c.changeNodes(names, func(n *node) {
		n.cut, n.frozen, n.streamsFrozen = true, false, false
		for _, k := range c.calls {
			if k.node == n && !k.ended {
				k.outbox, k.finished = nil, false
				c.finish(k, disconnect(pb.Disconnect_DISCONNECT_RESET))
			}
		}
	})
}

// Freeze holds back the requests and replies of the named nodes, or of all. With streams, it holds back only
// the replies of streams.
func (c *Cluster) Freeze(names []string, streams bool) error {
	return c.changeNodes(names, func(n *node) { n.frozen, n.streamsFrozen = !streams, streams })
}

// Heal undoes Cut and Freeze, and delivers what was held back.
func (c *Cluster) Heal(names []string) error {
	if err := c.changeNodes(names, func(n *node) { n.cut, n.frozen, n.streamsFrozen = false, false, false }); err != nil {
		return err
	}
	for _, k := range c.calls {
		c.flush(k)
		if err := c.serve(k); err != nil {
			return err
		}
	}
	return nil
}

// Elect makes a node the leader in a new term.
func (c *Cluster) Elect(name string) error {
	return c.changeNodes([]string{name}, func(*node) {
		c.leader = name
		c.term++
		for _, k := range c.calls {
			if k.polling {
				c.endPoll(k)
			}
		}
	})
}

// SetIdentity sets the epoch that a node reports, and its cluster ID unless that is empty.
func (c *Cluster) SetIdentity(name, clusterID string, epoch uint32) error {
	return c.changeNodes([]string{name}, func(n *node) {
		n.epoch = epoch
		if clusterID != "" {
			n.clusterID = clusterID
		}
	})
}

func (c *Cluster) changeNodes(names []string, change func(*node)) error {
	if len(names) == 0 {
		names = []string{"n1", "n2", "n3", "other"}
	}
	for _, name := range names {
		n, err := c.node(name)
		if err != nil {
			return err
		}
		change(n)
	}
	return nil
}

func (c *Cluster) node(name string) (*node, error) {
	n := c.nodes[strings.TrimSuffix(name, hostSuffix)]
	if n == nil {
		return nil, fmt.Errorf("unknown node %q: must be one of n1, n2, n3, other", name)
	}
	return n, nil
}

func (c *Cluster) ref(n *node) *v1.ClusterRef {
	ref := &v1.ClusterRef{ClusterId: n.clusterID, Epoch: n.epoch, Term: c.term}
	leader := c.nodes[c.leader]
	if n != leader && n.clusterID == leader.clusterID && n.epoch == leader.epoch {
		ref.Leader = c.URL(c.leader)
	}
	return ref
}

// clusterTime returns the cluster time, in milliseconds, after a delay.
func (c *Cluster) clusterTime(delay time.Duration) int64 {
	return (clusterTimeOrigin + c.now + delay).Milliseconds()
}

func (c *Cluster) nextStamp() *v1.Stamp {
	c.index++
	return &v1.Stamp{Index: c.index, TimeMs: c.clusterTime(0)}
}

func (c *Cluster) nextID() int64 {
	c.lastID++
	return c.lastID
}
