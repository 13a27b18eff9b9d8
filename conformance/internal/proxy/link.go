package proxy

import (
	"slices"
	"sync"
	"time"
)

// What is kept and read is bounded, so that a client gone wild shows as a failure and not as a machine
// without memory.
const (
	callsMost  = 50_000   // in the trace of one client
	answerMost = 16 << 10 // of what a stream told
	bytesMost  = 16 << 20 // of one message
)

// Rule does harm to the calls that carry an operation.
type Rule struct {
	Op     string // kind of operation, or any
	Action string // lose-request, lose-reply, twice, delay, late, answer
	Delay  time.Duration
	Reason string   // with answer: of the catalogue, or INTERNAL, UNKNOWN, UNAVAILABLE without a detail
	Leader string   // with answer: name of the node that the error calls the leader
	Nodes  []string // only at these nodes; nil: at all
	Skip   int      // let so many pass first
	Times  int      // do it so often; 0: for ever

	applied bool
}

// Call is one call as it was seen.
type Call struct {
	At       time.Time
	Took     time.Duration
	Node     string
	Method   string
	Protocol string
	Session  uint64
	Ops      []Op
	Answer   string // in a few words
	Harm     string // what was done to it
	Done     bool
}

// Link is all of one client's fronts.
type Link struct {
	TLS   *TLS // nil: none
	start time.Time

	mu       sync.Mutex
	rules    []*Rule
	calls    []*Call
	wild     bool // more calls than are kept
	sessions []uint64
	fronts   []*Front
}

// NewLink makes the fronts for a client, one for each node.
func NewLink(nodes map[string]string, secured *TLS) (*Link, error) {
	l := &Link{TLS: secured, start: time.Now()}
	names := make([]string, 0, len(nodes))
	for name := range nodes {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		f, err := newFront(l, name, nodes[name])
		if err != nil {
			l.Close()
			return nil, err
		}
		l.fronts = append(l.fronts, f)
	}
	return l, nil
}

// URL is where the client reaches a node; empty if there is no such node.
func (l *Link) URL(node string) string {
	for _, f := range l.fronts {
		if f.node == node {
			return f.url
		}
	}
	return ""
}

// URLs are the fronts of the named nodes, or of all.
func (l *Link) URLs(only []string) []string {
	var urls []string
	inOrderGiven := func(a, b *Front) int { return slices.Index(only, a.node) - slices.Index(only, b.node) }
	for _, f := range slices.SortedStableFunc(slices.Values(l.fronts), inOrderGiven) {
		if len(only) == 0 || slices.Contains(only, f.node) {
			urls = append(urls, f.url)
		}
	}
	return urls
}

// Add adds a rule; the first that fits a call is applied.
func (l *Link) Add(r Rule) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rules = append(l.rules, &r)
}

// Unapplied are the rules that have done nothing to any call.
func (l *Link) Unapplied() (rules []Rule) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.rules {
		if !r.applied {
			rules = append(rules, *r)
		}
	}
	return rules
}

// Cut breaks all connections to the named nodes, or to all, and refuses new ones.
func (l *Link) Cut(only []string) { l.each(only, func(f *Front) { f.gate.sever() }) }

// Freeze lets nothing through and breaks nothing.
func (l *Link) Freeze(only []string) { l.each(only, func(f *Front) { f.gate.freeze() }) }

// FreezeStreams is Freeze for what streams tell; all else passes, as with a proxy that collects long answers.
func (l *Link) FreezeStreams(only []string) { l.each(only, func(f *Front) { f.streams.freeze() }) }

// Heal ends Cut, Freeze and FreezeStreams; rules stay.
func (l *Link) Heal() {
	l.each(nil, func(f *Front) {
		f.gate.heal()
		f.streams.heal()
	})
}

// Clear ends all harm, rules too.
func (l *Link) Clear() {
	l.mu.Lock()
	l.rules = nil
	l.mu.Unlock()
	l.Heal()
}

func (l *Link) each(only []string, do func(*Front)) {
	for _, front := range l.fronts {
		if len(only) == 0 || slices.Contains(only, front.node) {
			do(front)
		}
	}
}

// Calls is the trace so far.
func (l *Link) Calls() []Call {
	l.mu.Lock()
	defer l.mu.Unlock()
	calls := make([]Call, 0, len(l.calls))
	for _, c := range l.calls {
		calls = append(calls, *c)
	}
	return calls
}

// Wild says whether the client made more calls than any case can need.
func (l *Link) Wild() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wild
}

// Sessions are those that the client has opened, the latest last.
func (l *Link) Sessions() []uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.sessions)
}

// Start is when the trace begins.
func (l *Link) Start() time.Time { return l.start }

// Close ends all fronts.
func (l *Link) Close() {
	l.Clear()
	for _, f := range l.fronts {
		f.close()
	}
}
